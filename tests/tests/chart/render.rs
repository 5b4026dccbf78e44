//! Runs Helm on the chart, and reads what it renders.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::tools;
use serde_json::Value;

/// The values files in the chart's `ci` directory that are tested, each with its Kubernetes
/// version.
pub const CASES: [(&str, &str); 6] = [
    ("single", "1.30.0"),
    ("single-s3", "1.30.0"),
    ("cluster", "1.30.0"),
    ("cluster-zones", "1.30.0"),
    ("cluster-rebuild", "1.30.0"),
    // This case reads zones from pod labels, which needs Kubernetes 1.35.
    ("cluster-keda", "1.35.0"),
];

/// The release name and the namespace for all rendering. A release named after the product is the
/// hard case: the server could mistake the environment variables of its services for configuration.
pub const RELEASE: &str = "bonghwa";
pub const NAMESPACE: &str = "telemetry";

/// The rendered manifests of a release.
pub struct Rendered {
    pub text: String,
    pub objects: Vec<Value>,
}

/// A pod definition, from a workload's template or from the `helm test` pod.
pub struct Pod<'a> {
    pub owner: &'a Value,
    pub labels: &'a Value,
    pub spec: &'a Value,
}

pub fn repository() -> PathBuf {
    tools::tests_dir().join("..")
}

pub fn chart() -> PathBuf {
    repository().join("charts/bonghwa")
}

/// Runs Helm. Returns its output, as `Ok` if it succeeded and as `Err` if it failed.
pub fn helm(args: &[&str]) -> Result<std::result::Result<String, String>> {
    // Use a temporary home directory, because Helm caches cluster information there.
    let home = tempfile::tempdir()?;
    let mut command = Command::new(tools::helm()?);
    command
        .args(args)
        .env("HOME", home.path())
        .stdin(Stdio::null());
    let output = command.output().context("starting Helm")?;
    let [stdout, stderr] =
        [output.stdout, output.stderr].map(|b| String::from_utf8_lossy(&b).into_owned());
    Ok(if output.status.success() {
        Ok(stdout)
    } else {
        Err(stdout + &stderr)
    })
}

/// Renders the chart with a values file from `ci` and with extra Helm arguments.
pub fn try_render(
    case: &str,
    kubernetes: &str,
    more: &[&str],
) -> Result<std::result::Result<Rendered, String>> {
    let chart = chart().display().to_string();
    let values = format!("{chart}/ci/{case}-values.yaml");
    let fixed = [
        "template",
        RELEASE,
        &chart,
        "-n",
        NAMESPACE,
        "-f",
        &values,
        "--kube-version",
        kubernetes,
    ];
    match helm(&[&fixed[..], more].concat())? {
        Ok(text) => {
            let objects = documents(&text).with_context(|| format!("{case} with {more:?}"))?;
            ensure!(!objects.is_empty(), "{case} with {more:?} renders nothing");
            Ok(Ok(Rendered { text, objects }))
        }
        Err(complaint) => Ok(Err(complaint)),
    }
}

/// Renders the chart, and fails if Helm reports an error.
pub fn render(case: &str, kubernetes: &str, more: &[&str]) -> Result<Rendered> {
    try_render(case, kubernetes, more)?
        .map_err(|complaint| anyhow::anyhow!("{case} with {more:?}: {complaint}"))
}

/// All cases, rendered.
pub fn all() -> Result<Vec<(&'static str, Rendered)>> {
    CASES
        .into_iter()
        .map(|(case, kubernetes)| Ok((case, render(case, kubernetes, &[])?)))
        .collect()
}

/// Parses the documents of a YAML file. A duplicate key is an error.
pub fn documents(text: &str) -> Result<Vec<Value>> {
    let mut found = vec![];
    for document in text.split("\n---").filter(|d| !d.trim().is_empty()) {
        let document = document.strip_prefix("---").unwrap_or(document);
        let value: Value =
            serde_yaml_ng::from_str(document).with_context(|| document.to_owned())?;
        if !value.is_null() {
            found.push(value);
        }
    }
    Ok(found)
}

impl Rendered {
    pub fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Value> {
        self.objects.iter().filter(move |o| o["kind"] == kind)
    }

    pub fn named(&self, kind: &str, name: &str) -> Option<&Value> {
        self.objects
            .iter()
            .find(|o| o["kind"] == kind && o["metadata"]["name"] == name)
    }

    /// Returns the pod templates of all workloads, and the standalone pods.
    pub fn pods(&self) -> Vec<Pod<'_>> {
        let kinds = ["StatefulSet", "Deployment", "DaemonSet", "Job", "Pod"];
        self.objects
            .iter()
            .filter(|o| kinds.iter().any(|kind| o["kind"] == *kind))
            .map(Pod::of)
            .collect()
    }
}

impl<'a> Pod<'a> {
    fn of(owner: &'a Value) -> Self {
        let pod = if owner["kind"] == "Pod" {
            owner
        } else {
            &owner["spec"]["template"]
        };
        Pod {
            owner,
            labels: &pod["metadata"]["labels"],
            spec: &pod["spec"],
        }
    }

    /// Returns the kind and the name of the object that defines the pod.
    pub fn name(&self) -> String {
        let word = |value: &Value| value.as_str().unwrap_or("?").to_owned();
        format!(
            "{} {}",
            word(&self.owner["kind"]),
            word(&self.owner["metadata"]["name"])
        )
    }

    /// Whether `matchLabels`, or a service's selector, selects this pod.
    pub fn is_selected_by(&self, labels: &Value) -> bool {
        let wanted = labels.as_object().into_iter().flatten();
        wanted
            .into_iter()
            .all(|(key, value)| self.labels.get(key) == Some(value))
    }

    /// Returns all containers, including init containers.
    pub fn containers(&self) -> impl Iterator<Item = &Value> {
        let lists = ["initContainers", "containers"].map(|list| &self.spec[list]);
        lists
            .into_iter()
            .flat_map(|list| list.as_array().into_iter().flatten())
    }

    /// Returns the number of the container port that a service targets.
    pub fn port(&self, target: &Value) -> Option<u64> {
        let mut ports = self
            .containers()
            .flat_map(|c| c["ports"].as_array().into_iter().flatten());
        ports.find(|p| p["name"] == *target || p["containerPort"] == *target)?["containerPort"]
            .as_u64()
    }
}
