//! Installs the missing tools for the build, the tests and the demo. It prints each tool that it
//! installs, with the reason.

mod collector;
mod compilers;
mod go;
mod helm;
pub mod python;
mod story;
mod unpacked;

use std::path::Path;

use anyhow::Result;

use crate::apt::{self, Package, runs};
use crate::cargo::{self, Profile};

/// Something that `cargo xtask setup` installs. Tests ask for a tool by this name, in
/// `bonghwa_testkit::tools`.
#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub enum Tool {
    /// The C and C++ compilers, and what RocksDB's bindings need
    Compilers,
    /// The OpenTelemetry SDK, DuckDB and pyarrow, in a virtual environment
    Python,
    /// Prometheus and promtool
    Prometheus,
    /// Alertmanager and amtool
    Alertmanager,
    /// node_exporter
    NodeExporter,
    /// What builds the Debian package
    Debhelper,
    /// Helm, built with Go
    Helm,
    /// The current OpenTelemetry Collector, built with Go
    Collector,
    /// The Collector 0.110, built with Go
    OldCollector,
    /// A Spring Boot service and the OpenTelemetry Java agent
    SpringBoot,
    /// What creates network namespaces
    Iproute,
    /// The tests' S3 server as a program
    S3,
}

impl Tool {
    /// The tools of `cargo xtask test`. None of them needs Go or Java.
    pub const QUICK_TIER: [Tool; 5] = [
        Tool::Python,
        Tool::Prometheus,
        Tool::Alertmanager,
        Tool::NodeExporter,
        Tool::Debhelper,
    ];

    /// Installs the tool if it is missing or out of date.
    pub fn install(self) -> Result<()> {
        match self {
            Tool::Compilers => apt::install(&compilers::PACKAGES),
            Tool::Python => python::install(),
            Tool::Prometheus => unpacked::PROMETHEUS.install(),
            Tool::Alertmanager => unpacked::ALERTMANAGER.install(),
            Tool::NodeExporter => unpacked::NODE_EXPORTER.install(),
            Tool::Debhelper => apt::install(&[DEBHELPER]),
            Tool::Helm => helm::install(),
            Tool::Collector => collector::install(),
            Tool::OldCollector => story::install_collector(),
            Tool::SpringBoot => story::install_shop(),
            Tool::Iproute => apt::install(&[IPROUTE]),
            Tool::S3 => cargo::build(Profile::Dev, &["--workspace", "--example=s3"], &[]),
        }
    }
}

/// Installs the tools one after another, because apt serves one caller at a time.
pub fn install(tools: &[Tool]) -> Result<()> {
    tools.iter().try_for_each(|tool| tool.install())
}

const DEBHELPER: Package = Package {
    name: "debhelper",
    reason: "builds the Debian package, and finds the libraries that it depends on",
    present: || Path::new("/usr/bin/dh").exists(),
};

const IPROUTE: Package = Package {
    name: "iproute2",
    reason: "gives each node of the tests' cluster a network of its own",
    present: || runs("ip", &["-V"]),
};
