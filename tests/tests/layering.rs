//! Checks the direction of dependencies:
//! `bonghwa -> roles -> {query, replog, cluster} -> {block, wire, ring} -> protocol -> model`.
//! Roles never depend on each other. Only crates that host a log may use RocksDB, and only crates
//! that answer queries may use DataFusion.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

const ROLES: [&str; 7] = [
    "distributor",
    "ingester",
    "meta",
    "querier",
    "ruler",
    "compactor",
    "scraper",
];
/// No product crate may depend on these crates.
const TOOLS: [&str; 5] = ["testkit", "sim", "xtask", "tests", "benches"];

/// The layers, from top to bottom. A crate may depend only on crates in lower layers.
const LAYERS: [&[&str]; 9] = [
    &["bonghwa", "console"],
    &ROLES,
    &["query", "alerting", "replog", "cluster"],
    &["streams"],
    &["promql", "logql", "traceql", "block", "wire", "ring"],
    &["gotemplate"],
    &["timeseries"],
    &["protocol", "promconfig", "tsdb"],
    &["model", "seam"],
];

/// Dependencies that are allowed despite the layers, each with its reason.
const ALSO: [(&str, &str); 2] = [
    // `query` reads the catalog from `cluster`, which holds a role's view of the cluster, including
    // the ring.
    ("query", "cluster"),
    // The binary's web pages show the state of its roles.
    ("bonghwa", "console"),
];

/// External crates with restricted use. Each entry has the dependency and the crates that may use
/// it.
const RESERVED: [(&str, &[&str]); 4] = [
    ("rocksdb", &["replog"]),
    ("openraft", &["replog", "ingester", "meta"]),
    ("datafusion", &["query", "querier", "ruler", "bonghwa"]),
    ("tikv-jemallocator", &["bonghwa"]),
];

/// Crates without I/O and async.
const PURE: [&str; 7] = [
    "model",
    "timeseries",
    "wire",
    "ring",
    "promql",
    "logql",
    "traceql",
];
const IMPURE: [&str; 7] = [
    "tokio",
    "hyper",
    "axum",
    "tonic",
    "reqwest",
    "object_store",
    "rocksdb",
];

/// Maps each workspace crate to its normal dependencies. All names are without the `bonghwa-`
/// prefix.
fn dependencies() -> Result<BTreeMap<String, BTreeSet<String>>> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args([
            "metadata",
            "--format-version",
            "1",
            "--no-deps",
            "--offline",
        ])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let metadata: Value = serde_json::from_slice(&output.stdout)?;
    let packages = metadata["packages"].as_array().context("no packages")?;
    packages
        .iter()
        .map(|package| {
            let name = package["name"].as_str().context("no name")?;
            let normal = package["dependencies"]
                .as_array()
                .context("no dependencies")?;
            let normal = normal
                .iter()
                .filter(|d| d["kind"].is_null())
                .filter_map(|d| d["name"].as_str());
            Ok((short(name), normal.map(short).collect()))
        })
        .collect()
}

fn short(name: &str) -> String {
    name.strip_prefix("bonghwa-").unwrap_or(name).to_owned()
}

fn layer(name: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&name))
}

#[test]
fn dependencies_point_down() -> Result<()> {
    let crates = dependencies()?;
    let mut wrong = vec![];
    for (name, dependencies) in crates
        .iter()
        .filter(|(name, _)| !TOOLS.contains(&name.as_str()))
    {
        let own = layer(name)
            .with_context(|| format!("{name} has no layer: give it one in this test"))?;
        for dependency in dependencies.iter().filter(|d| crates.contains_key(*d)) {
            let below = layer(dependency).is_some_and(|l| l > own);
            if !below && !ALSO.contains(&(name, dependency)) {
                wrong.push(format!("{name} -> {dependency}"));
            }
        }
    }
    ensure!(
        wrong.is_empty(),
        "against the direction: {}",
        wrong.join(", ")
    );
    Ok(())
}

/// The binary may also depend on `replog`, because it opens the node's single log store, which both
/// roles share.
#[test]
fn only_ingester_and_meta_see_the_replicated_log() -> Result<()> {
    for (name, dependencies) in dependencies()? {
        if dependencies.contains("replog") {
            let allowed = ["ingester", "meta", "bonghwa"].contains(&name.as_str())
                || TOOLS.contains(&name.as_str());
            ensure!(allowed, "{name} sees replog");
        }
    }
    Ok(())
}

#[test]
fn reserved_crates_stay_where_they_belong() -> Result<()> {
    for (name, dependencies) in dependencies()?
        .iter()
        .filter(|(name, _)| !TOOLS.contains(&name.as_str()))
    {
        for (dependency, who) in RESERVED {
            ensure!(
                !dependencies.contains(dependency) || who.contains(&name.as_str()),
                "{name} sees {dependency}"
            );
        }
    }
    Ok(())
}

#[test]
fn pure_crates_have_no_io() -> Result<()> {
    let crates = dependencies()?;
    for name in PURE {
        let Some(dependencies) = crates.get(name) else {
            continue;
        };
        for impure in IMPURE {
            ensure!(
                !dependencies.contains(impure),
                "{name} is pure and sees {impure}"
            );
        }
    }
    Ok(())
}

/// Returns the enabled features of each package. Features enabled for build scripts are merged with
/// the others, because `cargo tree` shows only some of them.
fn features(of: &[&str]) -> Result<BTreeMap<String, BTreeSet<String>>> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args([
            "tree",
            "--offline",
            "--locked",
            "--prefix",
            "none",
            "--format",
            "{p} [{f}]",
        ])
        .args(of)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let mut features: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (package, named) in String::from_utf8(output.stdout)?
        .lines()
        .filter_map(|line| line.split_once(" ["))
    {
        let named = named
            .trim_end_matches(" (*)")
            .split([',', ']'])
            .filter(|feature| !feature.is_empty());
        features
            .entry(package.into())
            .or_default()
            .extend(named.map(Into::into));
    }
    Ok(features)
}

/// An extra feature would make the test build recompile that dependency, and every crate that
/// depends on it.
#[test]
fn tests_add_no_features_to_the_servers_dependencies() -> Result<()> {
    let workspace = features(&["--workspace", "--edges", "normal,build,dev"])?;
    for package in ["bonghwa", "bonghwa-benches", "bonghwa-sim"] {
        // Select the packages in the same way as `cargo xtask` does.
        let alone = features(&[
            "--package",
            "bonghwa",
            "--package",
            package,
            "--edges",
            "normal,build",
        ])?;
        let other: Vec<&str> = alone
            .keys()
            .filter(|name| alone.get(*name) != workspace.get(*name))
            .map(String::as_str)
            .collect();
        ensure!(
            other.is_empty(),
            "dependencies of {package} have other features than in the workspace; \
             name the missing ones in the workspace's Cargo.toml: {}",
            other.join(", ")
        );
    }
    Ok(())
}
