//! Tests authentication. Every caller tries every endpoint for every tenant, and must get the
//! expected status. Also tests the auth file: the server reports errors in it, applies changes to
//! it, and never shows its secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bonghwa_testkit::{grpc, tools, wait};
use bonghwa_tests::callers::{ADMIN, CALLERS, Caller, FILE, Guarded, READER_A, with_headers};
use reqwest::Method;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// A request that tests one route.
struct Probe {
    /// The route, as `bonghwa config rights` lists it.
    route: &'static str,
    method: Method,
    path: &'static str,
    body: &'static str,
    /// The status that an authorized caller gets.
    good: u16,
}

fn probe(
    route: &'static str,
    method: Method,
    path: &'static str,
    body: &'static str,
    good: u16,
) -> Probe {
    Probe {
        route,
        method,
        path,
        body,
        good,
    }
}

/// Returns a probe for every method of every HTTP route.
fn probes() -> Vec<Probe> {
    let get = |route, path, good| probe(route, Method::GET, path, "", good);
    let mut probes: Vec<Probe> = [
        "/health",
        "/ready",
        "/version",
        "/metrics",
        "/ring",
        "/config",
        "/admin/limits",
        "/api/v1/whoami",
        "/auth/methods",
        "/auth/oidc/begin",
        "/auth/oidc/callback",
        "/ui",
        "/ui/",
    ]
    .into_iter()
    .chain(["/-/healthy", "/-/ready", "/api/echo", "/tempo/api/echo"])
    .map(|route| get(route, route, 200))
    .collect();
    probes.extend([
        probe("/auth/sign-in", Method::POST, "/auth/sign-in", "", 204),
        probe("/auth/sign-out", Method::POST, "/auth/sign-out", "", 204),
        probe("/admin/flush", Method::POST, "/admin/flush", "", 200),
        probe("/admin/compact", Method::POST, "/admin/compact", "", 200),
        get("/admin/deletes", "/admin/deletes", 200),
        get("/ui/{*path}", "/ui/index.html", 200),
        probe(
            "/admin/deletes",
            Method::POST,
            "/admin/deletes",
            r#"{"signal":"logs","tenant":"a"}"#,
            201,
        ),
        probe(
            "/admin/deletes/{id}",
            Method::DELETE,
            "/admin/deletes/999999",
            "",
            404,
        ),
        get("/admin/limits/{tenant}", "/admin/limits/a", 200),
        probe(
            "/admin/limits/{tenant}",
            Method::PUT,
            "/admin/limits/a",
            "{}",
            200,
        ),
        probe(
            "/admin/limits/{tenant}",
            Method::DELETE,
            "/admin/limits/a",
            "",
            200,
        ),
        probe(
            "/admin/nodes/{name}/drain",
            Method::POST,
            "/admin/nodes/nobody/drain",
            "",
            404,
        ),
        probe(
            "/admin/nodes/{name}/drain",
            Method::DELETE,
            "/admin/nodes/nobody/drain",
            "",
            404,
        ),
        get("/api/v1/sql", "/api/v1/sql?query=SELECT%201", 200),
        probe(
            "/api/v1/sql",
            Method::POST,
            "/api/v1/sql",
            r#"{"query":"SELECT 1"}"#,
            200,
        ),
        get("/jaeger/api/services", "/jaeger/api/services", 200),
        get(
            "/jaeger/api/services/{name}/operations",
            "/jaeger/api/services/a/operations",
            200,
        ),
        get("/jaeger/api/traces", "/jaeger/api/traces?service=a", 200),
        get("/jaeger/api/traces/{id}", "/jaeger/api/traces/1a2b", 404),
        get("/jaeger/api/dependencies", "/jaeger/api/dependencies", 200),
        get("/api/traces/{id}", "/api/traces/1a2b", 404),
        get("/api/v2/traces/{id}", "/api/v2/traces/1a2b", 404),
        get("/tempo/api/traces/{id}", "/tempo/api/traces/1a2b", 404),
        get(
            "/tempo/api/v2/traces/{id}",
            "/tempo/api/v2/traces/1a2b",
            404,
        ),
    ]);
    // The Prometheus API. Each entry has the route, an example path, and whether the route also
    // accepts a POST form.
    let prometheus = [
        ("/api/v1/query", "/api/v1/query?query=1", true),
        (
            "/api/v1/query_range",
            "/api/v1/query_range?query=1&start=0&end=1&step=1",
            true,
        ),
        ("/api/v1/labels", "/api/v1/labels", true),
        (
            "/api/v1/label/{name}/values",
            "/api/v1/label/job/values",
            false,
        ),
        ("/api/v1/series", "/api/v1/series?match[]=up", true),
        ("/api/v1/metadata", "/api/v1/metadata", false),
        ("/api/v1/format_query", "/api/v1/format_query?query=1", true),
        ("/api/v1/parse_query", "/api/v1/parse_query?query=1", true),
        (
            "/api/v1/status/buildinfo",
            "/api/v1/status/buildinfo",
            false,
        ),
        (
            "/prometheus/api/v1/query",
            "/prometheus/api/v1/query?query=1",
            true,
        ),
        (
            "/prometheus/api/v1/query_range",
            "/prometheus/api/v1/query_range?query=1&start=0&end=1&step=1",
            true,
        ),
        (
            "/prometheus/api/v1/labels",
            "/prometheus/api/v1/labels",
            true,
        ),
        (
            "/prometheus/api/v1/label/{name}/values",
            "/prometheus/api/v1/label/job/values",
            false,
        ),
        (
            "/prometheus/api/v1/series",
            "/prometheus/api/v1/series?match[]=up",
            true,
        ),
        (
            "/prometheus/api/v1/metadata",
            "/prometheus/api/v1/metadata",
            false,
        ),
        (
            "/prometheus/api/v1/format_query",
            "/prometheus/api/v1/format_query?query=1",
            true,
        ),
        (
            "/prometheus/api/v1/parse_query",
            "/prometheus/api/v1/parse_query?query=1",
            true,
        ),
        (
            "/prometheus/api/v1/status/buildinfo",
            "/prometheus/api/v1/status/buildinfo",
            false,
        ),
    ];
    // Nothing is scraped here: the lists are empty.
    for path in ["targets", "targets/metadata", "scrape_pools"] {
        for prefix in ["", "/prometheus"] {
            let path: &'static str = format!("{prefix}/api/v1/{path}").leak();
            probes.push(get(path, path, 200));
        }
    }
    for (route, path, forms) in prometheus {
        probes.push(get(route, path, 200));
        if forms {
            probes.push(probe(route, Method::POST, path, "", 200));
        }
    }
    for prefix in ["", "/prometheus"] {
        for (route, path, method, good) in PROMETHEUS {
            // Each route is listed once for each prefix. The strings are leaked, so that they live
            // until the tests end.
            let [route, path] = [route, path].map(|path| &*format!("{prefix}{path}").leak());
            probes.push(probe(route, method.clone(), path, "", *good));
        }
    }
    let writes = [
        "/v1/logs",
        "/v1/metrics",
        "/v1/traces",
        "/otlp/v1/logs",
        "/otlp/v1/metrics",
        "/otlp/v1/traces",
        "/api/v1/otlp/v1/metrics",
    ];
    probes.extend(writes.map(|route| probe(route, Method::POST, route, "{}", 200)));
    // An authorized caller gets 415, because remote write does not accept JSON.
    probes.extend(REMOTE_WRITE.map(|route| probe(route, Method::POST, route, "{}", 415)));
    probes.push(probe(
        "/loki/api/v1/push",
        Method::POST,
        "/loki/api/v1/push",
        r#"{"streams":[]}"#,
        204,
    ));
    probes.push(probe("/api/traces", Method::POST, "/api/traces", "", 415));
    probes.push(probe(
        "/api/v2/spans",
        Method::POST,
        "/api/v2/spans",
        "[]",
        202,
    ));
    for route in ["/api/overrides", "/tempo/api/overrides"] {
        probes.extend([
            get(route, route, 200),
            probe(route, Method::POST, route, "{}", 405),
        ]);
    }
    for (prefix, route) in ["/loki/api/v1", "/loki/api/v1/loki/api/v1"]
        .iter()
        .flat_map(|p| LOKI.split(' ').map(move |r| (p, r)))
    {
        let path = format!(
            "{prefix}/{}?query=%7Ba=%22b%22%7D",
            route.replace(['{', '}'], "")
        );
        probes.push(get(
            format!("{prefix}/{route}").leak(),
            path.leak(),
            if route == "tail" { 400 } else { 200 },
        ));
    }
    for (method, good) in [
        (Method::GET, 200),
        (Method::POST, 400),
        (Method::DELETE, 404),
    ] {
        probes.push(probe(
            "/loki/api/v1/delete",
            method,
            "/loki/api/v1/delete",
            "",
            good,
        ));
    }
    for route in ["", "/tempo"].iter().flat_map(|prefix| {
        TEMPO
            .split(' ')
            .map(move |route| format!("{prefix}/api/{route}"))
    }) {
        let path = route.replace(['{', '}'], "")
            + if route.contains("metrics") {
                "?q=%7B%7D%7Crate()"
            } else {
                ""
            };
        probes.push(get(route.leak(), path.leak(), 200));
    }
    for (prefixes, routes) in ALARMS {
        for (prefix, (method, route, good)) in prefixes
            .iter()
            .flat_map(|prefix| routes.iter().map(move |route| (prefix, route)))
        {
            let route = format!("{prefix}{route}").leak();
            probes.push(probe(
                route,
                method.clone(),
                route.replace(['{', '}'], "").leak(),
                "[]",
                *good,
            ));
        }
    }
    probes
}

const TEMPO: &str = "search search/tags v2/search/tags search/tag/{name}/values v2/search/tag/{name}/values \
    metrics/query_range metrics/query status/buildinfo";
const LOKI: &str = "query query_range context label labels label/{name}/values series index/stats index/volume \
    index/volume_range patterns detected_labels detected_fields detected_field/{name}/values format_query \
    status/buildinfo drilldown-limits tail";

/// A method, a route, and the status that the route returns for the body `[]`.
type Tried = (Method, &'static str, u16);

/// The routes of rules and alerts, by their prefixes.
const ALARMS: &[(&[&str], &[Tried])] = &[
    (
        &[
            "/api/v1",
            "/prometheus/api/v1",
            "/mimir/prometheus/api/v1",
            "/loki/prometheus/api/v1",
        ],
        &[
            (Method::GET, "/rules", 200),
            (Method::GET, "/alerts", 200),
            (Method::GET, "/alertmanagers", 200),
        ],
    ),
    (
        &["/api/v2", "/alertmanager/api/v2"],
        &[
            (Method::GET, "/status", 200),
            (Method::GET, "/receivers", 200),
            (Method::GET, "/alerts", 200),
            (Method::POST, "/alerts", 200),
            (Method::GET, "/alerts/groups", 200),
            (Method::GET, "/silences", 200),
            (Method::POST, "/silences", 400),
            (Method::GET, "/silence/{id}", 404),
            (Method::DELETE, "/silence/{id}", 404),
        ],
    ),
    (
        &[
            "/mimir/prometheus/config/v1/rules",
            "/loki/api/v1/rules",
            "/api/prom/rules",
        ],
        &[
            (Method::GET, "", 200),
            (Method::POST, "/{namespace}", 400),
            (Method::GET, "/{namespace}/{group}", 404),
            (Method::DELETE, "/{namespace}/{group}", 404),
        ],
    ),
    (
        &["/mimir/api/v1/alerts"],
        &[
            (Method::GET, "", 404),
            (Method::POST, "", 403),
            (Method::DELETE, "", 200),
        ],
    ),
    (
        &[""],
        &[
            (Method::GET, "/", 200),
            (Method::GET, "/silences", 200),
            (Method::POST, "/silences/{id}", 404),
            (Method::GET, "/alerts/{id}", 404),
            (Method::GET, "/alerts/{id}/silence", 404),
            (Method::POST, "/alerts/{id}/decide", 404),
            (Method::GET, "/runbooks/{name}", 404),
            (Method::GET, "/api/v1/dashboards", 200),
            (Method::GET, "/api/v1/dashboards/{uid}", 404),
            (Method::PUT, "/api/v1/dashboards/{uid}", 400),
            (Method::DELETE, "/api/v1/dashboards/{uid}", 404),
            (Method::GET, "/api/v1/errors", 200),
            (Method::GET, "/api/v1/errors/{id}", 404),
            (Method::POST, "/api/v1/errors/{id}", 400),
        ],
    ),
];

/// The other routes of the Prometheus API, each with an example path, a method, and the status for
/// authorized callers.
const PROMETHEUS: &[(&str, &str, Method, u16)] = &[
    ("/federate", "/federate?match[]=up", Method::GET, 200),
    (
        "/api/v1/query_exemplars",
        "/api/v1/query_exemplars?query=up",
        Method::GET,
        200,
    ),
    (
        "/api/v1/query_exemplars",
        "/api/v1/query_exemplars?query=up",
        Method::POST,
        200,
    ),
    // An authorized caller gets 415, because the request is not protobuf.
    ("/api/v1/read", "/api/v1/read", Method::POST, 415),
    (
        "/api/v1/cardinality/label_names",
        "/api/v1/cardinality/label_names",
        Method::GET,
        200,
    ),
    (
        "/api/v1/cardinality/label_names",
        "/api/v1/cardinality/label_names",
        Method::POST,
        200,
    ),
    (
        "/api/v1/cardinality/label_values",
        "/api/v1/cardinality/label_values?label_names[]=job",
        Method::GET,
        200,
    ),
    (
        "/api/v1/cardinality/label_values",
        "/api/v1/cardinality/label_values?label_names[]=job",
        Method::POST,
        200,
    ),
    (
        "/api/v1/cardinality/active_series",
        "/api/v1/cardinality/active_series?selector=up",
        Method::GET,
        200,
    ),
    (
        "/api/v1/cardinality/active_series",
        "/api/v1/cardinality/active_series?selector=up",
        Method::POST,
        200,
    ),
    (
        "/api/v1/status/tsdb",
        "/api/v1/status/tsdb",
        Method::GET,
        200,
    ),
    (
        "/api/v1/status/config",
        "/api/v1/status/config",
        Method::GET,
        200,
    ),
    (
        "/api/v1/status/flags",
        "/api/v1/status/flags",
        Method::GET,
        200,
    ),
    (
        "/api/v1/status/runtimeinfo",
        "/api/v1/status/runtimeinfo",
        Method::GET,
        200,
    ),
    (
        "/api/v1/admin/tsdb/delete_series",
        "/api/v1/admin/tsdb/delete_series?match[]=up",
        Method::POST,
        204,
    ),
    (
        "/api/v1/admin/tsdb/delete_series",
        "/api/v1/admin/tsdb/delete_series?match[]=up",
        Method::PUT,
        204,
    ),
    (
        "/api/v1/admin/tsdb/clean_tombstones",
        "/api/v1/admin/tsdb/clean_tombstones",
        Method::POST,
        204,
    ),
    (
        "/api/v1/admin/tsdb/clean_tombstones",
        "/api/v1/admin/tsdb/clean_tombstones",
        Method::PUT,
        204,
    ),
    (
        "/api/v1/admin/tsdb/snapshot",
        "/api/v1/admin/tsdb/snapshot",
        Method::POST,
        501,
    ),
    (
        "/api/v1/admin/tsdb/snapshot",
        "/api/v1/admin/tsdb/snapshot",
        Method::PUT,
        501,
    ),
];

/// Prometheus' remote write.
const REMOTE_WRITE: [&str; 4] = [
    "/api/v1/write",
    "/api/v1/push",
    "/prometheus/api/v1/write",
    "/prometheus/api/v1/push",
];

/// The calls over gRPC.
const CALLS: [&str; 4] = [
    "/jaeger.api_v2.CollectorService/PostSpans",
    "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
    "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
    "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
];

/// The values of the tenant header that the test tries.
const TENANTS: [Option<&str>; 4] = [None, Some("a"), Some("b"), Some("a|b")];

/// Returns the status with which the server must reject this caller, or `None` if the caller is
/// authorized.
fn refusal(caller: &Caller, needs: &str, tenants: Option<&str>) -> Option<u16> {
    let has = |right: &str| caller.rights.contains(&right);
    let all = caller.tenants == ["*"];
    let may = match needs {
        "nothing" => return None,
        _ if !caller.known => return Some(401),
        "caller" => true,
        "overview" => has("admin") || (has("read") && all),
        right => has(right),
    };
    if !may {
        return Some(403);
    }
    if !matches!(needs, "read" | "write" | "alerts") {
        return None;
    }
    let Some(tenants) = tenants else {
        return (all || caller.tenants.len() != 1).then_some(400);
    };
    let named: Vec<&str> = tenants.split('|').collect();
    if !all && named.iter().any(|tenant| !caller.tenants.contains(tenant)) {
        return Some(403);
    }
    (needs != "read" && named.len() > 1).then_some(400)
}

/// Returns the right that each route needs, as `bonghwa config rights` prints it.
async fn rights() -> Result<BTreeMap<String, String>> {
    let text = tools::run(&["config".as_ref(), "rights".as_ref()]).await?;
    let pair = |line: &str| -> Result<(String, String)> {
        let (needs, route) = line
            .split_once(' ')
            .with_context(|| format!("the line {line:?}"))?;
        Ok((route.trim().to_owned(), needs.to_owned()))
    };
    text.lines().map(pair).collect()
}

/// A table of results. Each row has the request that was tried, and one cell for each caller.
#[derive(Default)]
struct Table {
    rows: Vec<(String, Vec<String>)>,
    wrong: Vec<String>,
}

impl Table {
    /// Tries one request with all callers and tenants. `ask` sends the request and returns its
    /// status.
    async fn row(
        &mut self,
        what: String,
        needs: &str,
        good: u16,
        status_of: impl Fn(u16) -> u16,
        ask: impl AsyncFn(&[(&str, &str)]) -> Result<u16>,
    ) -> Result<()> {
        let mut cells = vec![];
        for caller in CALLERS {
            let mut cell: Vec<String> = vec![];
            for tenants in TENANTS {
                // Overrides and dashboards belong to one tenant, even if the caller may read several.
                let is_of_one =
                    what.ends_with("/overrides") && good == 200 || what.contains("/dashboards");
                let good = if is_of_one && tenants == Some("a|b") {
                    400
                } else {
                    good
                };
                let expected = refusal(caller, needs, tenants).map_or(good, &status_of);
                let found = ask(&caller.headers(tenants)).await?;
                if found != expected {
                    let tenants = tenants.unwrap_or("none");
                    let caller = caller.name;
                    self.wrong.push(format!(
                        "{what}, {caller}, tenants {tenants}: {found}, not {expected}"
                    ));
                }
                cell.push(found.to_string());
            }
            cell.dedup();
            cells.push(cell.join(" "));
        }
        self.rows.push((format!("{what} ({needs})"), cells));
        Ok(())
    }

    fn print(&self) {
        println!(
            "Status by caller; four where it depends on X-Scope-OrgID: none, a, b, a|b (equal neighbours once)."
        );
        let first = self
            .rows
            .iter()
            .map(|(what, _)| what.len())
            .max()
            .unwrap_or(0);
        let header = CALLERS
            .iter()
            .map(|c| format!(" | {:<15}", c.name))
            .collect::<String>();
        println!("{:first$}{header}", "");
        for (what, cells) in &self.rows {
            println!(
                "{what:first$}{}",
                cells
                    .iter()
                    .map(|c| format!(" | {c:<15}"))
                    .collect::<String>()
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_caller_at_every_endpoint_for_every_tenant() -> Result<()> {
    let mut guarded = Guarded::start().await?;
    let server = &guarded.server;
    let rights = rights().await?;
    let probes = probes();
    let tried: BTreeSet<&str> = probes.iter().map(|p| p.route).chain(CALLS).collect();
    let listed: BTreeSet<&str> = rights.keys().map(String::as_str).collect();
    ensure!(
        tried == listed,
        "tried but not listed, or listed but not tried: {:?}",
        tried.symmetric_difference(&listed)
    );

    let mut table = Table::default();
    for probe in &probes {
        let needs = &*rights[probe.route];
        let needs = needs.split_once('|').map_or(needs, |(get, change)| {
            if probe.method == Method::GET {
                get
            } else {
                change
            }
        });
        let (api, otlp) = (server.url(""), server.otlp_http());
        let listeners = if needs == "write" {
            vec![("api", api), ("otlp", otlp)]
        } else {
            vec![("api", api)]
        };
        for (listener, base) in listeners {
            let what = format!("{listener} {} {}", probe.method, probe.route);
            let ask = async |headers: &[(&str, &str)]| -> Result<u16> {
                let request = server
                    .http()
                    .request(probe.method.clone(), format!("{base}{}", probe.path));
                let request = request
                    .header("content-type", "application/json")
                    .body(probe.body);
                let answer = with_headers(request, headers).send().await?;
                let (status, challenge) = (
                    answer.status().as_u16(),
                    answer.headers().contains_key("www-authenticate"),
                );
                ensure!(
                    (status == 401) == challenge,
                    "{}: {status}, WWW-Authenticate: {challenge}",
                    probe.path
                );
                answer.bytes().await?;
                Ok(status)
            };
            table
                .row(what, needs, probe.good, |status| status, ask)
                .await?;
        }
    }
    for call in CALLS {
        let code = |status: u16| match status {
            401 => 16,
            403 => 7,
            _ => 3,
        };
        let ask = async |headers: &[(&str, &str)]| -> Result<u16> {
            Ok(grpc::call(&server.otlp_grpc(), call, headers, b"")
                .await?
                .status)
        };
        let short = call.split('.').next_back().unwrap_or(call);
        table
            .row(format!("grpc {short}"), &rights[call], 0, code, ask)
            .await?;
    }
    table.print();
    ensure!(table.wrong.is_empty(), "{}", table.wrong.join("\n"));
    guarded.server.stop().await
}

/// Sends unusual paths that a server could confuse with other paths. No normal client would send
/// them.
#[tokio::test(flavor = "multi_thread")]
async fn no_spelling_of_a_path_goes_around_the_gate() -> Result<()> {
    let mut guarded = Guarded::start().await?;
    let api = guarded.server.url("").replace("http://", "");
    for (target, status) in [
        ("/config", "401"),
        ("/config?a=/ready", "401"),
        ("http://elsewhere/config", "401"),
        ("//config", "404"),
        ("/config/", "404"),
        ("/./config", "404"),
        ("/ready/../config", "404"),
        ("/%63onfig", "404"),
        ("/ready%2f..%2fconfig", "404"),
        ("/config;ready", "404"),
        ("/CONFIG", "404"),
        ("/ready?/../config", "200"),
        ("/ready#/../config", "400"),
    ] {
        let mut stream = TcpStream::connect(&api).await?;
        let request = format!("GET {target} HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut answer = vec![];
        stream.read_to_end(&mut answer).await?;
        let answer = String::from_utf8_lossy(&answer);
        ensure!(
            !answer.contains("data_dir"),
            "{target} shows the configuration:\n{answer}"
        );
        let found = answer.split(' ').nth(1).unwrap_or_default();
        // A request target must not have a fragment, so a server may reject or ignore it.
        let fragment = target.contains('#') && matches!(found, "200" | "404");
        ensure!(
            found == status || fragment,
            "{target} answers {found}, not {status}:\n{answer}"
        );
    }
    guarded.server.stop().await
}

/// The longest time that the server may take to apply a change of the auth file.
const PATIENCE: Duration = Duration::from_secs(30);

async fn becomes(guarded: &Guarded, caller: &Caller, status: u16) -> Result<()> {
    let what = format!("{} is answered {status}", caller.name);
    wait::until(&what, PATIENCE, || answers(guarded, caller, status)).await
}

async fn answers(guarded: &Guarded, caller: &Caller, status: u16) -> Result<(), String> {
    match guarded.sql(caller, None, "SELECT 1").await {
        Ok(answer) if answer.status() == status => Ok(()),
        Ok(answer) => Err(answer.status().to_string()),
        Err(error) => Err(error.to_string()),
    }
}

async fn shows(guarded: &Guarded, line: &str) -> Result<(), String> {
    let answer = guarded
        .request(&ADMIN, None, Method::GET, "/metrics")
        .send()
        .await
        .map_err(|e| e.to_string())?;
    let text = answer.text().await.map_err(|e| e.to_string())?;
    if text.lines().any(|l| l == line) {
        Ok(())
    } else {
        Err(format!("/metrics does not show {line}"))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_version_of_the_file_holds_if_it_is_good() -> Result<()> {
    let mut guarded = Guarded::start().await?;
    let renewed = Caller {
        name: "with the new token",
        authorization: Some("Bearer hush-renewed"),
        ..READER_A
    };
    becomes(&guarded, &READER_A, 200).await?;
    guarded.rewrite(&FILE.replace("hush-reader-of-a,", "hush-renewed,"))?;
    becomes(&guarded, &renewed, 200).await?;
    becomes(&guarded, &READER_A, 401).await?;

    guarded.rewrite(&FILE.replace("tenants: [a]", "tenants: [a/b]"))?;
    wait::until("the broken file is noticed", PATIENCE, || {
        shows(&guarded, "bonghwa_auth_file_broken 1")
    })
    .await?;
    becomes(&guarded, &renewed, 200).await?;
    let log = guarded.server.log_tail();
    for words in [
        "auth.file: the callers stay as they were",
        "caller reader-a: tenants has",
    ] {
        ensure!(log.contains(words), "the log lacks {words:?}:\n{log}");
    }
    let refused = guarded
        .server
        .run(&["config", "check"])
        .await
        .err()
        .context("a broken file passes the check")?;
    ensure!(
        format!("{refused:#}").contains("caller reader-a: tenants has"),
        "{refused:#}"
    );

    guarded.rewrite(FILE)?;
    becomes(&guarded, &READER_A, 200).await?;
    wait::until("the good file is noticed", PATIENCE, || {
        shows(&guarded, "bonghwa_auth_file_broken 0")
    })
    .await?;
    guarded.server.run(&["config", "check"]).await?;
    guarded.server.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn no_secret_shows_anywhere() -> Result<()> {
    let mut guarded = Guarded::start().await?;
    for caller in CALLERS {
        guarded.sql(caller, Some("a"), "SELECT 1").await?;
        guarded
            .sql(caller, Some("nobody"), "SELECT nothing")
            .await?;
    }
    let mut shown = vec![
        guarded.server.run(&["config", "show"]).await?,
        guarded.server.run(&["config", "check"]).await?,
    ];
    for path in ["/config", "/metrics", "/ring"] {
        shown.push(
            guarded
                .request(&ADMIN, None, Method::GET, path)
                .send()
                .await?
                .text()
                .await?,
        );
    }
    guarded.server.stop().await?;
    shown.push(guarded.server.log_tail());
    for text in &shown {
        for secret in ["hush", "d3JpdGVyOnRlc3Q", "9f86d081"] {
            ensure!(!text.contains(secret), "{secret} shows:\n{text}");
        }
    }
    ensure!(
        shown[0].contains("auth.yaml"),
        "the file's name is no secret:\n{}",
        shown[0]
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_send_a_token() -> Result<()> {
    let mut guarded = Guarded::start().await?;
    let address = guarded.server.url("");
    let run = async |args: &[&str]| {
        let args: Vec<&std::ffi::OsStr> = args.iter().map(|arg| (*arg).as_ref()).collect();
        tools::run(&args).await
    };
    let query = [
        "query",
        "sql",
        "SELECT 1 AS one",
        "--output",
        "ndjson",
        "--address",
        &address,
    ];
    let refused = run(&query)
        .await
        .err()
        .context("a query without a token is answered")?;
    ensure!(format!("{refused:#}").contains("401"), "{refused:#}");
    let said = run(&[&query[..], &["--token", "hush-reader-of-a"]].concat()).await?;
    ensure!(said.trim() == r#"{"one":1}"#, "{said}");
    let ring = run(&["ring", "--address", &address, "--token", "hush-admin"]).await?;
    ensure!(ring.contains("catalog version"), "{ring}");
    // The token can also come from a shell variable. A server started from that shell must ignore
    // the variable.
    let help = run(&["query", "sql", "--help"]).await?;
    ensure!(help.contains("BONGHWA_TOKEN"), "{help}");
    guarded.server.stop().await
}
