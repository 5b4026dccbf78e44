//! Parses Loki's stream labels, and maps them to resource attributes.

use bonghwa_timeseries::unquote;

use super::Pairs;

/// The resource attributes that Loki turns into labels, by replacing each dot with `_`.
const ATTRIBUTES: &str = "service.name service.namespace service.instance.id service.version deployment.environment \
    deployment.environment.name cloud.region cloud.availability_zone k8s.cluster.name k8s.namespace.name k8s.pod.name \
    k8s.container.name container.name k8s.replicaset.name k8s.deployment.name k8s.statefulset.name k8s.daemonset.name \
    k8s.cronjob.name k8s.job.name";

/// The labels that can name a stream's service. As in Loki, the first one present is used.
const SERVICES: &str = "service_name service app application app_name name app_kubernetes_io_name container \
    container_name k8s_container_name component workload job k8s_job_name";

/// Returns the attribute that a label stands for.
pub(super) fn attribute(label: &str) -> &str {
    let spelled = |attribute: &&str| {
        attribute
            .bytes()
            .map(|b| if b == b'.' { b'_' } else { b })
            .eq(label.bytes())
    };
    ATTRIBUTES.split(' ').find(spelled).unwrap_or(label)
}

/// Returns whether a resource attribute is a stream label: its key has no dot, or Loki makes it a
/// label by default.
pub fn is_stream_label(key: &str) -> bool {
    !key.contains('.') || ATTRIBUTES.split(' ').any(|known| known == key)
}

/// Returns the service of a stream.
pub(super) fn service(labels: &Pairs) -> &str {
    let value = |name| {
        labels
            .iter()
            .find(|(label, value)| label == name && !value.is_empty())
    };
    SERVICES
        .split(' ')
        .find_map(value)
        .map_or("unknown_service", |(_, value)| value)
}

/// Parses stream labels of the form `{name="value", ...}`.
pub(super) fn parse(text: &str) -> Option<Pairs> {
    let mut rest = text
        .trim()
        .strip_prefix('{')?
        .strip_suffix('}')?
        .trim_start();
    let mut labels = Pairs::new();
    while !rest.is_empty() {
        let (name, after) = unquote(rest).or_else(|| {
            let end = rest
                .find(|c: char| !c.is_alphanumeric() && !"_.:".contains(c))
                .filter(|end| *end > 0)?;
            Some((rest[..end].to_owned(), &rest[end..]))
        })?;
        let (value, after) = unquote(after.trim_start().strip_prefix('=')?.trim_start())?;
        labels.push((name, value));
        rest = match after.trim_start() {
            "" => "",
            more => more.strip_prefix(',')?.trim_start(),
        };
    }
    Some(labels)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_read_as_go_writes_them() {
        let read = parse(r#" { a = "x,}\"\n", "b c"="\u00e9\xc3\xa9\101봉", } "#).unwrap();
        assert_eq!(
            read,
            [
                ("a".into(), "x,}\"\n".into()),
                ("b c".into(), "ééA봉".into())
            ]
        );
        for wrong in [
            "",
            "a=\"b\"",
            "{a=b}",
            "{a=\"b}",
            "{=\"b\"}",
            "{a=\"b\" c=\"d\"}",
            r#"{a="\u봉화"}"#,
            "{a=~\"b\"}",
        ] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}
