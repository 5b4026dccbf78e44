//! The programs of `tests/story`: a Spring Boot service, the OpenTelemetry Java agent, and an older
//! Collector.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::cargo::root;
use crate::go;
use crate::progress::{quietly, say};
use crate::setup::{Package, cache, debian, is, runs};

const JAVA: [Package; 2] = [
    Package {
        name: "default-jdk-headless",
        reason: "runs the tests' Spring Boot service",
        present: || runs("javac", &["-version"]),
    },
    Package {
        name: "maven",
        reason: "builds that service",
        present: || runs("mvn", &["--version"]),
    },
];

/// Builds the programs whose sources changed.
pub fn install() -> Result<()> {
    build("collector", &["go.mod", "go.sum", "main.go"], |dir| {
        let mut build = Command::new("go");
        build
            .arg("build")
            .current_dir(dir)
            .env("GOFLAGS", go::FLAGS)
            .env("PATH", go::path()?);
        quietly(
            "building the Collector 0.110.0, which has the loki exporter",
            &mut build,
        )
    })?;
    build(
        "shop",
        &["pom.xml", "src/main/java/shop/Shop.java"],
        |dir| {
            debian(&JAVA)?;
            let mut build = Command::new("mvn");
            build
                .args([
                    "--batch-mode",
                    "--quiet",
                    "compile",
                    "dependency:copy-dependencies",
                ])
                .current_dir(dir);
            quietly(
                "building a Spring Boot service, and fetching the Java agent",
                &mut build,
            )
        },
    )
}

/// Copies the sources into the tools cache, and builds them there.
fn build(name: &str, sources: &[&str], build: impl FnOnce(&Path) -> Result<()>) -> Result<()> {
    let (from, dir) = (
        root().join("tests/story").join(name),
        cache()?.join("story").join(name),
    );
    let texts = sources
        .iter()
        .map(|source| std::fs::read_to_string(from.join(source)))
        .collect::<Result<Vec<_>, _>>()?;
    if is(&dir.join("built-from"), &texts.concat()) {
        return Ok(());
    }
    say(&format!(
        "building tests/story/{name} into {}",
        dir.display()
    ));
    for (file, text) in sources.iter().map(|source| dir.join(source)).zip(&texts) {
        std::fs::create_dir_all(file.parent().unwrap_or(&dir))?;
        std::fs::write(file, text)?;
    }
    build(&dir)?;
    Ok(std::fs::write(dir.join("built-from"), texts.concat())?)
}
