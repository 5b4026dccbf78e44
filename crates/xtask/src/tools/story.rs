//! The programs of `tests/story`: a Spring Boot service, the OpenTelemetry Java agent, and an older
//! Collector.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::go;
use crate::apt::{self, Package, runs};
use crate::paths::{cache, has_content, root};
use crate::progress::{quietly, say};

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

/// Builds the Collector 0.110 if its sources changed.
pub fn install_collector() -> Result<()> {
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
    })
}

/// Builds the Spring Boot service if its sources changed.
pub fn install_shop() -> Result<()> {
    build(
        "shop",
        &["pom.xml", "src/main/java/shop/Shop.java"],
        |dir| {
            apt::install(&JAVA)?;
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
    if has_content(&dir.join("built-from"), &texts.concat()) {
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
