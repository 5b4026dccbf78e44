//! Tests the Helm chart and `deploy/`. Their output must work with Kubernetes, with the binary, and
//! with the procedures in their READMEs.

mod api;
mod configuration;
mod deploy;
mod drain;
mod manifests;
mod network;
mod render;
mod upgrade;
mod values;
