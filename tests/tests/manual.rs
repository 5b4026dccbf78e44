//! `docs/configuration.md` has every key, with its default and the comment of its field. To rewrite
//! the page, run `UPDATE_DOCS=1 cargo xtask test manual::`.

use std::fs;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::tools;
use serde_yaml_ng::Value;

/// Returns the comment and the type of a field in a struct or a protobuf message.
fn field<'a>(source: &'a str, owner: &str, name: &str) -> Option<(String, &'a str)> {
    let (_, rest) = ["struct", "message"]
        .iter()
        .find_map(|kind| source.split_once(&format!("{kind} {owner} {{")))?;
    let mut comment = Vec::new();
    for line in rest.lines().map(str::trim).take_while(|line| *line != "}") {
        let words = Vec::from_iter(line.split([' ', ':', ',']).filter(|word| !word.is_empty()));
        match words[..] {
            ["//" | "///", ..] => comment.push(line.trim_start_matches(['/', ' '])),
            [_, found, kind, ..] if found == name => return Some((comment.join(" "), kind)),
            _ if line.starts_with('#') => {}
            _ => comment.clear(),
        }
    }
    None
}

/// Renders the table of a section's keys, followed by the tables of its subsections.
fn tables(source: &str, owner: &str, prefix: &str, defaults: &Value) -> Result<String> {
    let (mut rows, mut sections) = (String::new(), String::new());
    for (name, value) in defaults.as_mapping().context("no section")? {
        let name = name.as_str().context("no name")?;
        let found = field(source, owner, name).filter(|(comment, _)| !comment.is_empty());
        let (comment, kind) = found.with_context(|| format!("{owner}::{name} has no comment"))?;
        if value.as_mapping().is_some_and(|keys| !keys.is_empty()) {
            let inner = tables(source, kind, &format!("{prefix}{name}."), value)?;
            sections += &format!("\n## {prefix}{name}\n\n{comment}\n{inner}");
        } else {
            let default = format!(
                "`{}`",
                serde_json::to_string(value)?
                    .replace('"', "")
                    .replace(',', ", ")
            );
            rows += &format!(
                "| `{prefix}{name}` | {} | {} |\n",
                default.replace("``", ""),
                comment.replace('|', "\\|")
            );
        }
    }
    Ok(format!(
        "\n| Key | Default | Meaning |\n|---|---|---|\n{rows}{sections}"
    ))
}

#[tokio::test]
async fn the_page_of_keys_follows_the_code() -> Result<()> {
    let root = tools::tests_dir().join("..");
    let mut source = fs::read_to_string(root.join("crates/bonghwa/src/config.rs"))?;
    for directory in ["crates/bonghwa/src/config", "proto/bonghwa/v1"] {
        for file in fs::read_dir(root.join(directory))? {
            source += &fs::read_to_string(file?.path())?;
        }
    }
    let defaults =
        serde_yaml_ng::from_str(&tools::run(&["config".as_ref(), "show".as_ref()]).await?)?;
    let (path, keys) = (
        root.join("docs/configuration.md"),
        tables(&source, "Config", "", &defaults)?,
    );
    let page = fs::read_to_string(&path)?;
    let (introduction, listed) = page
        .split_once("-->\n")
        .context("the page has lost its mark")?;
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return Ok(fs::write(path, format!("{introduction}-->\n{keys}"))?);
    }
    ensure!(
        listed == keys,
        "docs/configuration.md is out of date: run this test with UPDATE_DOCS=1"
    );
    Ok(())
}
