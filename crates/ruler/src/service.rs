//! The identity of a service. Services of one name differ by environment, cluster and namespace.
//! Only this file knows the attributes and labels that carry them.

use bonghwa_alerting::{Alert, Labels, annotation, clip, rfc3339};
use serde::{Deserialize, Serialize};

use crate::TimeRange;
use crate::data::literal;
use crate::error::Result;
use crate::rows::Row;

/// The label of each part in alerts, and its resource attributes. The first attribute wins.
const PARTS: [(&str, &[&str]); 3] = [
    (
        "environment",
        &["deployment.environment.name", "deployment.environment"],
    ),
    ("cluster", &["cluster", "k8s.cluster.name"]),
    ("service_namespace", &["service.namespace"]),
];

/// Longer names are cut, because meta stores them.
const MAX_LENGTH: usize = 200;

/// A service. A part that the service does not name is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Service {
    pub name: String,
    pub environment: String,
    pub cluster: String,
    pub namespace: String,
}

impl Service {
    fn new(name: &str, parts: [&str; 3]) -> Self {
        let [environment, cluster, namespace] = parts.map(|part| clip(part, MAX_LENGTH));
        Service {
            name: clip(name, MAX_LENGTH),
            environment,
            cluster,
            namespace,
        }
    }

    fn parts(&self) -> [&str; 3] {
        [&self.environment, &self.cluster, &self.namespace]
    }

    pub fn of_resource(name: &str, resource: &Labels) -> Self {
        let parts = PARTS.map(|(_, keys)| first(resource, keys.iter().copied()));
        Service::new(name, parts)
    }

    /// Reads the labels of an alert or a series. A job is `namespace/name`.
    pub fn of_labels(labels: &Labels) -> Self {
        let job = first(labels, ["exported_job", "job"]);
        let name = first(labels, ["service", "service_name"]);
        // A name may have a slash of its own, as in `@acme/api`.
        let split = job.split_once('/').filter(|_| job != name);
        let (namespace, job) = split.unwrap_or(("", job));

        let mut parts = PARTS.map(|(label, keys)| {
            let spelled = keys.iter().map(|key| key.replace('.', "_"));
            first(labels, [label.to_owned()].into_iter().chain(spelled))
        });
        if parts[2].is_empty() {
            parts[2] = namespace;
        }
        match name {
            "" => Service::new(job, parts),
            name => Service::new(name, parts),
        }
    }

    /// Reads the columns of [`Service::sql_columns`].
    pub fn of_row(row: Row<'_>) -> Result<Self> {
        let [environment, cluster, namespace] = PARTS.map(|(label, _)| row.text(label));
        Ok(Service::new(
            row.text("service_name")?,
            [environment?, cluster?, namespace?],
        ))
    }

    /// Returns the four SQL columns that identify the service of a row.
    pub fn sql_columns() -> String {
        let parts = PARTS.map(|(label, keys)| format!("{} AS {label}", sql_part(keys)));
        format!("service_name, {}", parts.join(", "))
    }

    /// Returns the labels of `target_info` that tell services apart, for a PromQL grouping.
    pub fn promql_labels() -> String {
        let keys = PARTS.iter().flat_map(|(_, keys)| *keys);
        Vec::from_iter(keys.map(|key| key.replace('.', "_"))).join(", ")
    }

    /// Returns the labels that name the service in an alert.
    pub fn labels(&self) -> Labels {
        let names = PARTS.map(|(label, _)| label);
        let parts = names.into_iter().zip(self.parts());
        let all = parts.chain([("service", &*self.name)]);
        let named = all.filter(|(_, value)| !value.is_empty());
        named
            .map(|(name, value)| (name.into(), value.into()))
            .collect()
    }

    /// Returns the names of all labels that can identify a service in an alert.
    pub fn label_names() -> impl Iterator<Item = &'static str> {
        PARTS.into_iter().map(|(label, _)| label).chain(["service"])
    }

    /// Returns whether this is the other service, with parts that the other one leaves empty.
    pub fn refines(&self, other: &Service) -> bool {
        let mut parts = self.parts().into_iter().zip(other.parts());
        self != other
            && self.name == other.name
            && parts.all(|(own, other)| other.is_empty() || own == other)
    }

    /// Returns the value of the label `job` in the service's series.
    pub fn job(&self) -> String {
        match &*self.namespace {
            "" => self.name.clone(),
            namespace => format!("{namespace}/{}", self.name),
        }
    }

    /// Selects the rows of exactly this service.
    pub fn rows(&self) -> ServiceRows {
        let mut condition = format!("service_name = {}", literal(&self.name));
        for ((_, keys), value) in PARTS.iter().zip(self.parts()) {
            condition += &format!(" AND {} = {}", sql_part(keys), literal(value));
        }
        ServiceRows(condition)
    }
}

/// A SQL condition for the rows of a service.
pub(crate) struct ServiceRows(String);

impl ServiceRows {
    /// Selects the rows that an alert is about. A rule of the user may leave out a part of the
    /// identity, or have a label such as `cluster` that the resources lack.
    pub fn of(alert: &Alert) -> Self {
        let service = Service::of_labels(&alert.labels);
        if alert.annotations.contains_key(annotation::BEGAN_AT) {
            return service.rows();
        }

        let mut condition = format!("service_name = {}", literal(alert.service()));
        for ((_, keys), value) in PARTS.iter().zip(service.parts()) {
            if !value.is_empty() {
                condition += &format!(" AND {} IN ('', {})", sql_part(keys), literal(value));
            }
        }
        ServiceRows(condition)
    }

    /// Returns the condition for the rows whose column is in a range.
    pub fn during(&self, column: &str, TimeRange { from, to }: TimeRange) -> String {
        let [from, to] = [from, to].map(rfc3339);
        format!("{} AND {column} >= '{from}' AND {column} < '{to}'", self.0)
    }
}

/// Adds the labels that identify an alert's service, if the alert names one.
pub(crate) fn with_identity(mut labels: Labels) -> Labels {
    if labels.contains_key("service") {
        for (name, value) in Service::of_labels(&labels).labels() {
            labels.entry(name).or_insert(value);
        }
    }
    labels
}

fn sql_part(keys: &[&str]) -> String {
    let value = |key| format!("nullif(CAST(resource['{key}'] AS TEXT), '')");
    format!(
        "coalesce({}, '')",
        Vec::from_iter(keys.iter().map(value)).join(", ")
    )
}

fn first(labels: &Labels, names: impl IntoIterator<Item = impl AsRef<str>>) -> &str {
    let mut values = names
        .into_iter()
        .filter_map(|name| labels.get(name.as_ref()));
    values
        .find(|value| !value.is_empty())
        .map_or("", String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(text: &str) -> Labels {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs
            .map(|(name, value)| (name.into(), value.into()))
            .collect()
    }

    #[test]
    fn a_slash_in_a_name_is_no_namespace() {
        let service = Service::of_resource("@acme/api", &Labels::new());
        let alert = labels("job=@acme/api service=@acme/api");
        assert_eq!(Service::of_labels(&alert), service);
    }

    #[test]
    fn a_service_refines_one_that_names_fewer_parts() {
        let [plain, prod, dev] = ["", "environment=prod", "environment=dev"]
            .map(|parts| Service::of_labels(&labels(&format!("service=pay {parts}"))));
        assert!(prod.refines(&plain));
        assert!(!plain.refines(&prod));
        assert!(!prod.refines(&prod));
        assert!(!dev.refines(&prod));
    }

    #[test]
    fn resources_series_and_alerts_name_the_same_service() {
        let resource = labels("deployment.environment=prod k8s.cluster.name=a service.namespace=n");
        let service = Service::of_resource("pay", &resource);
        let series = "job=collector exported_job=n/pay deployment_environment_name=prod cluster=a";

        assert_eq!(Service::of_labels(&labels(series)), service);
        assert_eq!(Service::of_labels(&service.labels()), service);
        assert_eq!(
            service.labels(),
            labels("service=pay environment=prod cluster=a service_namespace=n")
        );
    }
}
