//! The permission that each route requires. No listener serves a path that is missing here, even
//! with authentication off. This forces an access decision for every new route.

use std::sync::LazyLock;

use matchit::Router;

/// The permission that a route requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// The route requires no permission.
    Nothing,
    /// Valid credentials, with any permissions.
    Caller,
    /// The permission `read`, for the tenants that the request names.
    Read,
    /// The permission `write`, for the one tenant that the request names.
    Write,
    /// The permission `admin`, or `read` for all tenants: the answer names nodes and tenants, but
    /// shows no records.
    Overview,
    /// The permission `admin`. It covers any tenant that the request names, and the whole cluster.
    Admin,
    /// [`Needs::Read`] for a GET, and [`Needs::Manage`] for a change.
    Alerts,
    /// The permission `alerts`, for the one tenant that the request names.
    Manage,
}

impl Needs {
    /// Returns the permission that a request with this method requires.
    pub fn of(self, method: &http::Method) -> Needs {
        match self {
            Needs::Alerts if method.is_safe() => Needs::Read,
            Needs::Alerts => Needs::Manage,
            other => other,
        }
    }

    /// Returns the text that `bonghwa config rights` prints for this permission.
    pub fn as_str(self) -> &'static str {
        match self {
            Needs::Nothing => "nothing",
            Needs::Caller => "caller",
            Needs::Read => "read",
            Needs::Write => "write",
            Needs::Overview => "overview",
            Needs::Admin => "admin",
            Needs::Alerts => "read|alerts",
            Needs::Manage => "alerts",
        }
    }
}

/// Every route of every public listener, in the notation of axum's router.
pub const ROUTES: &[(&str, Needs)] = &[
    ("/health", Needs::Nothing),
    ("/ready", Needs::Nothing),
    ("/-/healthy", Needs::Nothing),
    ("/-/ready", Needs::Nothing),
    ("/version", Needs::Nothing),
    // The console's files hold no data.
    ("/", Needs::Nothing),
    ("/silences", Needs::Nothing),
    ("/ui", Needs::Nothing),
    ("/ui/", Needs::Nothing),
    ("/ui/{*path}", Needs::Nothing),
    ("/api/v1/whoami", Needs::Caller),
    ("/auth/methods", Needs::Nothing),
    ("/auth/sign-in", Needs::Caller),
    ("/auth/sign-out", Needs::Caller),
    ("/auth/oidc/begin", Needs::Nothing),
    ("/auth/oidc/callback", Needs::Nothing),
    ("/api/v1/dashboards", Needs::Alerts),
    ("/api/v1/dashboards/{uid}", Needs::Alerts),
    ("/metrics", Needs::Overview),
    ("/ring", Needs::Overview),
    ("/config", Needs::Admin),
    ("/admin/compact", Needs::Admin),
    ("/admin/deletes", Needs::Admin),
    ("/admin/deletes/{id}", Needs::Admin),
    ("/admin/flush", Needs::Admin),
    ("/admin/limits", Needs::Admin),
    ("/admin/limits/{tenant}", Needs::Admin),
    ("/admin/nodes/{name}/drain", Needs::Admin),
    ("/api/v1/sql", Needs::Read),
    ("/api/v1/query", Needs::Read),
    ("/api/v1/query_range", Needs::Read),
    ("/api/v1/labels", Needs::Read),
    ("/api/v1/label/{name}/values", Needs::Read),
    ("/api/v1/series", Needs::Read),
    ("/api/v1/metadata", Needs::Read),
    ("/api/v1/format_query", Needs::Read),
    ("/api/v1/parse_query", Needs::Read),
    ("/api/v1/status/buildinfo", Needs::Read),
    ("/api/v1/targets", Needs::Read),
    ("/api/v1/targets/metadata", Needs::Read),
    ("/api/v1/scrape_pools", Needs::Read),
    ("/prometheus/api/v1/query", Needs::Read),
    ("/prometheus/api/v1/query_range", Needs::Read),
    ("/prometheus/api/v1/labels", Needs::Read),
    ("/prometheus/api/v1/label/{name}/values", Needs::Read),
    ("/prometheus/api/v1/series", Needs::Read),
    ("/prometheus/api/v1/metadata", Needs::Read),
    ("/prometheus/api/v1/format_query", Needs::Read),
    ("/prometheus/api/v1/parse_query", Needs::Read),
    ("/prometheus/api/v1/status/buildinfo", Needs::Read),
    ("/api/v1/query_exemplars", Needs::Read),
    ("/api/v1/read", Needs::Read),
    ("/api/v1/cardinality/label_names", Needs::Read),
    ("/api/v1/cardinality/label_values", Needs::Read),
    ("/api/v1/cardinality/active_series", Needs::Read),
    ("/api/v1/status/tsdb", Needs::Read),
    ("/federate", Needs::Read),
    ("/api/v1/status/runtimeinfo", Needs::Overview),
    ("/api/v1/status/config", Needs::Admin),
    ("/api/v1/status/flags", Needs::Admin),
    ("/api/v1/admin/tsdb/delete_series", Needs::Admin),
    ("/api/v1/admin/tsdb/clean_tombstones", Needs::Admin),
    ("/api/v1/admin/tsdb/snapshot", Needs::Admin),
    ("/prometheus/api/v1/query_exemplars", Needs::Read),
    ("/prometheus/api/v1/read", Needs::Read),
    ("/prometheus/api/v1/cardinality/label_names", Needs::Read),
    ("/prometheus/api/v1/cardinality/label_values", Needs::Read),
    ("/prometheus/api/v1/cardinality/active_series", Needs::Read),
    ("/prometheus/api/v1/status/tsdb", Needs::Read),
    ("/prometheus/federate", Needs::Read),
    ("/prometheus/api/v1/status/runtimeinfo", Needs::Overview),
    ("/prometheus/api/v1/status/config", Needs::Admin),
    ("/prometheus/api/v1/status/flags", Needs::Admin),
    ("/prometheus/api/v1/admin/tsdb/delete_series", Needs::Admin),
    (
        "/prometheus/api/v1/admin/tsdb/clean_tombstones",
        Needs::Admin,
    ),
    ("/prometheus/api/v1/admin/tsdb/snapshot", Needs::Admin),
    ("/prometheus/api/v1/targets", Needs::Read),
    ("/prometheus/api/v1/targets/metadata", Needs::Read),
    ("/prometheus/api/v1/scrape_pools", Needs::Read),
    ("/api/echo", Needs::Read),
    ("/api/traces/{id}", Needs::Read),
    ("/api/v2/traces/{id}", Needs::Read),
    ("/tempo/api/echo", Needs::Read),
    ("/tempo/api/traces/{id}", Needs::Read),
    ("/tempo/api/v2/traces/{id}", Needs::Read),
    ("/api/search", Needs::Read),
    ("/api/search/tags", Needs::Read),
    ("/api/v2/search/tags", Needs::Read),
    ("/api/search/tag/{name}/values", Needs::Read),
    ("/api/v2/search/tag/{name}/values", Needs::Read),
    ("/api/metrics/query_range", Needs::Read),
    ("/api/metrics/query", Needs::Read),
    ("/api/status/buildinfo", Needs::Read),
    ("/tempo/api/search", Needs::Read),
    ("/tempo/api/search/tags", Needs::Read),
    ("/tempo/api/v2/search/tags", Needs::Read),
    ("/tempo/api/search/tag/{name}/values", Needs::Read),
    ("/tempo/api/v2/search/tag/{name}/values", Needs::Read),
    ("/tempo/api/metrics/query_range", Needs::Read),
    ("/tempo/api/metrics/query", Needs::Read),
    ("/tempo/api/status/buildinfo", Needs::Read),
    ("/api/overrides", Needs::Read),
    ("/tempo/api/overrides", Needs::Read),
    ("/jaeger/api/services", Needs::Read),
    ("/jaeger/api/services/{name}/operations", Needs::Read),
    ("/jaeger/api/traces", Needs::Read),
    ("/jaeger/api/traces/{id}", Needs::Read),
    ("/jaeger/api/dependencies", Needs::Read),
    ("/silences/{id}", Needs::Alerts),
    ("/api/v1/rules", Needs::Alerts),
    ("/api/v1/alerts", Needs::Alerts),
    ("/api/v1/alertmanagers", Needs::Alerts),
    ("/api/v1/errors", Needs::Alerts),
    ("/api/v1/errors/{id}", Needs::Alerts),
    ("/prometheus/api/v1/rules", Needs::Alerts),
    ("/prometheus/api/v1/alerts", Needs::Alerts),
    ("/prometheus/api/v1/alertmanagers", Needs::Alerts),
    ("/mimir/prometheus/api/v1/rules", Needs::Alerts),
    ("/mimir/prometheus/api/v1/alerts", Needs::Alerts),
    ("/mimir/prometheus/api/v1/alertmanagers", Needs::Alerts),
    ("/api/v2/status", Needs::Alerts),
    ("/api/v2/receivers", Needs::Alerts),
    ("/api/v2/alerts", Needs::Alerts),
    ("/api/v2/alerts/groups", Needs::Alerts),
    ("/api/v2/silences", Needs::Alerts),
    ("/api/v2/silence/{id}", Needs::Alerts),
    ("/alertmanager/api/v2/status", Needs::Alerts),
    ("/alertmanager/api/v2/receivers", Needs::Alerts),
    ("/alertmanager/api/v2/alerts", Needs::Alerts),
    ("/alertmanager/api/v2/alerts/groups", Needs::Alerts),
    ("/alertmanager/api/v2/silences", Needs::Alerts),
    ("/alertmanager/api/v2/silence/{id}", Needs::Alerts),
    ("/mimir/prometheus/config/v1/rules", Needs::Alerts),
    (
        "/mimir/prometheus/config/v1/rules/{namespace}",
        Needs::Alerts,
    ),
    (
        "/mimir/prometheus/config/v1/rules/{namespace}/{group}",
        Needs::Alerts,
    ),
    // This route shows the secrets of receivers.
    ("/mimir/api/v1/alerts", Needs::Manage),
    // The alert's id serves as the credential.
    ("/alerts/{id}", Needs::Nothing),
    ("/alerts/{id}/silence", Needs::Nothing),
    ("/alerts/{id}/decide", Needs::Nothing),
    ("/runbooks/{name}", Needs::Nothing),
    ("/loki/api/v1/query", Needs::Read),
    ("/loki/api/v1/query_range", Needs::Read),
    ("/loki/api/v1/context", Needs::Read),
    ("/loki/api/v1/label", Needs::Read),
    ("/loki/api/v1/labels", Needs::Read),
    ("/loki/api/v1/label/{name}/values", Needs::Read),
    ("/loki/api/v1/series", Needs::Read),
    ("/loki/api/v1/index/stats", Needs::Read),
    ("/loki/api/v1/index/volume", Needs::Read),
    ("/loki/api/v1/index/volume_range", Needs::Read),
    ("/loki/api/v1/patterns", Needs::Read),
    ("/loki/api/v1/detected_labels", Needs::Read),
    ("/loki/api/v1/detected_fields", Needs::Read),
    ("/loki/api/v1/detected_field/{name}/values", Needs::Read),
    ("/loki/api/v1/format_query", Needs::Read),
    ("/loki/api/v1/status/buildinfo", Needs::Read),
    ("/loki/api/v1/drilldown-limits", Needs::Read),
    ("/loki/api/v1/tail", Needs::Read),
    ("/loki/api/v1/loki/api/v1/query", Needs::Read),
    ("/loki/api/v1/loki/api/v1/query_range", Needs::Read),
    ("/loki/api/v1/loki/api/v1/context", Needs::Read),
    ("/loki/api/v1/loki/api/v1/label", Needs::Read),
    ("/loki/api/v1/loki/api/v1/labels", Needs::Read),
    ("/loki/api/v1/loki/api/v1/label/{name}/values", Needs::Read),
    ("/loki/api/v1/loki/api/v1/series", Needs::Read),
    ("/loki/api/v1/loki/api/v1/index/stats", Needs::Read),
    ("/loki/api/v1/loki/api/v1/index/volume", Needs::Read),
    ("/loki/api/v1/loki/api/v1/index/volume_range", Needs::Read),
    ("/loki/api/v1/loki/api/v1/patterns", Needs::Read),
    ("/loki/api/v1/loki/api/v1/detected_labels", Needs::Read),
    ("/loki/api/v1/loki/api/v1/detected_fields", Needs::Read),
    (
        "/loki/api/v1/loki/api/v1/detected_field/{name}/values",
        Needs::Read,
    ),
    ("/loki/api/v1/loki/api/v1/format_query", Needs::Read),
    ("/loki/api/v1/loki/api/v1/status/buildinfo", Needs::Read),
    ("/loki/api/v1/loki/api/v1/drilldown-limits", Needs::Read),
    ("/loki/api/v1/loki/api/v1/tail", Needs::Read),
    ("/loki/api/v1/delete", Needs::Admin),
    ("/loki/api/v1/rules", Needs::Alerts),
    ("/loki/api/v1/rules/{namespace}", Needs::Alerts),
    ("/loki/api/v1/rules/{namespace}/{group}", Needs::Alerts),
    ("/api/prom/rules", Needs::Alerts),
    ("/api/prom/rules/{namespace}", Needs::Alerts),
    ("/api/prom/rules/{namespace}/{group}", Needs::Alerts),
    ("/loki/prometheus/api/v1/rules", Needs::Alerts),
    ("/loki/prometheus/api/v1/alerts", Needs::Alerts),
    ("/loki/prometheus/api/v1/alertmanagers", Needs::Alerts),
    ("/loki/api/v1/push", Needs::Write),
    ("/api/traces", Needs::Write),
    ("/api/v2/spans", Needs::Write),
    ("/jaeger.api_v2.CollectorService/PostSpans", Needs::Write),
    ("/v1/logs", Needs::Write),
    ("/v1/metrics", Needs::Write),
    ("/v1/traces", Needs::Write),
    ("/otlp/v1/logs", Needs::Write),
    ("/otlp/v1/metrics", Needs::Write),
    ("/otlp/v1/traces", Needs::Write),
    ("/api/v1/otlp/v1/metrics", Needs::Write),
    ("/api/v1/write", Needs::Write),
    ("/api/v1/push", Needs::Write),
    ("/prometheus/api/v1/write", Needs::Write),
    ("/prometheus/api/v1/push", Needs::Write),
    (
        "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
        Needs::Write,
    ),
    (
        "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
        Needs::Write,
    ),
    (
        "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
        Needs::Write,
    ),
];

static BY_PATH: LazyLock<Router<Needs>> = LazyLock::new(|| {
    let mut router = Router::new();
    for (path, needs) in ROUTES {
        if let Err(error) = router.insert(*path, *needs) {
            unreachable!(
                "the paths are constants of this file, and a test inserts them: {path}: {error}"
            );
        }
    }
    router
});

/// Returns the permission that a path requires, matched as in axum's router. `None` if the path
/// must not be served.
pub fn needs(path: &str) -> Option<Needs> {
    BY_PATH.at(path).ok().map(|found| *found.value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_found_as_they_are_routed() {
        for (path, expected) in [
            ("/ready", Some(Needs::Nothing)),
            ("/api/traces/0a", Some(Needs::Read)),
            ("/admin/limits/shop", Some(Needs::Admin)),
            ("/admin/nodes/n-1/drain", Some(Needs::Admin)),
            ("/v1/logs", Some(Needs::Write)),
            ("/prometheus/api/v1/push", Some(Needs::Write)),
            ("/v1/logs/", None),
            ("//v1/logs", None),
            ("/V1/logs", None),
            ("/v1/%6cogs", None),
            ("/ready/../config", None),
            ("/api/traces/", None),
            ("/api/traces/a/b", None),
            ("/admin", None),
            ("/", Some(Needs::Nothing)),
            ("*", None),
            ("", None),
        ] {
            assert_eq!(needs(path), expected, "{path}");
        }
    }
}
