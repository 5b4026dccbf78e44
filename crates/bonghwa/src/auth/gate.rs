//! The gate in front of a listener's routes. It authenticates the caller, checks its permissions,
//! and resolves the tenants.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use anyhow::{Context, Result};
use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::middleware::{self, Next};
use axum::response::Response;
use bonghwa_cluster::{ClusterView, StoredTenants, seam};
use bonghwa_model::{Signal, TenantId, TenantSet};
use bonghwa_protocol::MetaClient;
use bonghwa_querier::Revoked;
use futures::{FutureExt, StreamExt, stream};
use http::{HeaderMap, HeaderValue, StatusCode, header};

use super::browsers::Sites;
use super::callers::{Caller, Callers};
use super::proof::{Admission, Proof, Source};
use super::proxy::TrustedProxy;
use super::refusal::{Refusal, Speaks, json_error};
use super::routes::{self, Needs};
use super::sign_in::SignIn;
use super::watch::Watched;
use crate::config::Config;
use crate::tenancy::Tenancy;

/// The header that names a request's tenants. The gate overwrites it with the tenants that it
/// resolved.
const TENANT: &str = "x-scope-orgid";

/// Admits authorized requests, or all requests if authentication is off.
pub struct Gate {
    callers: Option<Arc<Watched>>,
    proxy: TrustedProxy,
    sign_in: Arc<SignIn>,
    sites: Sites,
    tenancy: Tenancy,
    stored: OnceLock<Arc<StoredTenants>>,
}

impl Gate {
    /// Creates the gate from the configuration. Fails if the file of callers is invalid.
    pub fn open(config: &Config) -> Result<Arc<Self>> {
        let callers = match config.auth.enabled {
            true => Some(Arc::new(
                Watched::open(&config.auth.file).context("auth.file")?,
            )),
            false => None,
        };
        Ok(Arc::new(Gate {
            proxy: TrustedProxy::new(&config.auth.proxy)?,
            sign_in: Arc::new(SignIn::new(config, callers.clone()).context("auth.oidc")?),
            callers,
            sites: Sites::new(config),
            tenancy: config.tenancy,
            stored: OnceLock::new(),
        }))
    }

    /// Tells the gate which tenants have data. With `tenancy: single`, queries read all of them.
    pub fn follow(&self, tenants: Arc<StoredTenants>) {
        self.stored.get_or_init(|| tenants);
    }

    /// Makes this node's sessions valid on all nodes of the cluster, and theirs here.
    pub fn share_sessions(&self, meta: Arc<dyn MetaClient>, view: Arc<ClusterView>) {
        self.sign_in.cookies.share_keys(meta, view);
    }

    /// Returns the routes for signing in. They must be behind the gate.
    pub fn router(&self) -> Router {
        self.sign_in.router()
    }

    /// Finds the first proof of a request that a caller accepts. A proxy may pass
    /// on an `Authorization` that was meant for itself, so a wrong one does not end the search.
    fn authenticate(
        &self,
        callers: &Callers,
        needs: Needs,
        request: &Request,
    ) -> Result<Admission, Refusal> {
        let headers = request.headers();
        let admit = |proof: Proof, source| {
            let caller = callers.find(&proof, needs)?;
            Some(Admission {
                caller,
                proof,
                source,
            })
        };
        let presented = Proof::of_headers(headers);
        if let Some(found) = presented.and_then(|proof| admit(proof, Source::Authorization)) {
            return Ok(found);
        }

        let peer = request.extensions().get::<SocketAddr>();
        let person = peer.and_then(|peer| self.proxy.person(peer.ip(), headers));
        if let Some(person) = person {
            let name = person.name.clone();
            return admit(Proof::Person(person), Source::Proxy).ok_or_else(|| {
                let message = format!(
                    "user {name} has no access: have the user or a group added to auth.file"
                );
                Refusal::new(StatusCode::FORBIDDEN, "credentials", message)
            });
        }

        let session = self.sign_in.session(headers);
        let found = session.and_then(|session| {
            let source = Source::Session(session.time_left());
            admit(session.value, source)
        });
        found.ok_or_else(|| {
            let message = "Authorization has no valid credentials: send `Bearer TOKEN`, or Basic \
                           with user name and password, of a caller in auth.file";
            Refusal::new(StatusCode::UNAUTHORIZED, "credentials", message)
        })
    }

    /// Returns the tenants of a request with `tenancy: single`. A caller still reads only the
    /// tenants that it may read.
    fn of_one_team(&self, needs: Needs, request: &Request) -> Option<HeaderValue> {
        // PromQL and LogQL label each series with its tenant if they read several, so they get only
        // those with their data.
        let signals = match request.uri().path() {
            // All writes go to the default tenant, so only its overrides apply.
            "/api/overrides" | "/tempo/api/overrides" => &[][..],
            path if path.starts_with("/loki/") => &[Signal::Logs],
            path if [
                "/api/search",
                "/api/v2/search",
                "/api/metrics/",
                "/jaeger/api/",
            ]
            .iter()
            .any(|api| path.contains(api)) =>
            {
                &[Signal::Traces]
            }
            path if path.ends_with("/sql") || path.contains("/traces/") => &Signal::ALL,
            _ => &[Signal::Metrics],
        };
        let mut tenants = self
            .stored
            .get()
            .filter(|_| needs == Needs::Read)
            .map(|stored| stored.with(signals))
            .unwrap_or_default();
        if let Some(callers) = &self.callers {
            let Admission { caller, .. } =
                self.authenticate(&callers.current(), needs, request).ok()?;
            tenants.retain(|tenant| caller.stranger(&tenant.into()).is_none());
        }
        tenants.insert(TenantId::default_tenant());
        HeaderValue::from_str(&Vec::from_iter(tenants.iter().map(TenantId::as_str)).join("|")).ok()
    }

    /// Puts the routes behind the gate.
    pub fn guard(self: &Arc<Self>, router: Router, speaks: Speaks) -> Router {
        let gate = self.clone();
        router.layer(middleware::from_fn(move |request: Request, next: Next| {
            let gate = gate.clone();
            async move { gate.pass(speaks, request, next).await }
        }))
    }

    async fn pass(&self, speaks: Speaks, mut request: Request, next: Next) -> Response {
        let Some(needs) = routes::needs(request.uri().path()) else {
            return speaks.not_served(&request);
        };
        if let Some(tenant) = tenant_of_websocket(&request) {
            request.headers_mut().entry(TENANT).or_insert(tenant);
        }
        if self.tenancy == Tenancy::Single
            && needs != Needs::Admin
            && let Some(tenants) = self.of_one_team(needs, &request)
        {
            request.headers_mut().insert(TENANT, tenants);
        }
        let needs = needs.of(request.method());
        if let Err(foreign) = self.sites.check(needs, &request) {
            let refusal =
                Refusal::new(StatusCode::FORBIDDEN, foreign.reason(), foreign.to_string());
            return speaks.refuse(needs, &request, refusal);
        }
        let Some(callers) = &self.callers else {
            return next.run(request).await;
        };
        let admitted = match needs {
            Needs::Nothing => {
                request.headers_mut().remove(TENANT);
                Ok(None)
            }
            _ => self.admit(callers, needs, &mut request),
        };
        let revoked = match admitted {
            Ok(revoked) => revoked,
            Err(refusal) => return speaks.refuse(needs, &request, refusal),
        };

        // No handler needs this header. Removing it keeps it out of the logs.
        request.headers_mut().remove(header::AUTHORIZATION);
        match revoked {
            Some(revoked) => read_until(revoked, request, next).await,
            None => next.run(request).await,
        }
    }

    /// Authorizes a request, and writes its tenants into it. For a read, returns the signal that
    /// ends it. A change runs to its end, because half a change is worse than a late one.
    fn admit(
        &self,
        callers: &Watched,
        needs: Needs,
        request: &mut Request,
    ) -> Result<Option<Revoked>, Refusal> {
        let admission = self.authenticate(&callers.current(), needs, request)?;
        if needs == Needs::Caller {
            request.extensions_mut().insert(admission);
            return Ok(None);
        }

        let tenants = authorize(
            &admission.caller,
            needs,
            request.uri().path(),
            request.headers(),
        )?;
        let headers = request.headers_mut();
        headers.remove(TENANT);
        if let Some(tenants) = tenants {
            headers.insert(TENANT, tenants);
        }
        Ok((needs == Needs::Read).then(|| revocation(callers, admission, headers.clone())))
    }
}

/// A browser cannot set headers on a WebSocket, so the parameter `tenant` stands in for one.
fn tenant_of_websocket(request: &Request) -> Option<HeaderValue> {
    request.headers().get(header::UPGRADE)?;
    let mut parameters = url::form_urlencoded::parse(request.uri().query()?.as_bytes());
    let (_, tenant) = parameters.find(|(name, _)| name == "tenant")?;
    HeaderValue::from_str(&tenant).ok()
}

/// Returns a signal that completes when a request with these headers may no longer read.
fn revocation(callers: &Watched, admission: Admission, headers: HeaderMap) -> Revoked {
    let Admission { proof, source, .. } = admission;
    let mut versions = callers.subscribe();
    let refuses = move |callers: &Arc<Callers>| {
        let caller = callers.find(&proof, Needs::Read);
        caller.is_none_or(|caller| authorize(&caller, Needs::Read, "", &headers).is_err())
    };
    let signal = async move {
        let removed = async {
            let is_stopping = versions.wait_for(refuses).await.is_err();
            if is_stopping {
                std::future::pending::<()>().await;
            }
        };
        match source {
            Source::Session(left) => drop(seam::timeout(left, removed).await),
            Source::Authorization | Source::Proxy => removed.await,
        }
    };
    Revoked(signal.boxed().shared())
}

/// Serves a read. The query, a streamed answer or a live tail ends when its caller loses access.
async fn read_until(revoked: Revoked, mut request: Request, next: Next) -> Response {
    request.extensions_mut().insert(revoked.clone());
    let response = tokio::select! {
        biased;
        response = next.run(request) => response,
        () = revoked.0.clone() => {
            return json_error(StatusCode::FORBIDDEN, Revoked::MESSAGE);
        }
    };
    if response.body().size_hint().exact().is_some() {
        return response;
    }
    response.map(|body| {
        let mut chunks = body.into_data_stream();
        let mut revoked = revoked.0.fuse();
        // The error aborts the body, so the caller cannot take it for a whole answer.
        Body::from_stream(stream::poll_fn(move |context| {
            if revoked.poll_unpin(context).is_ready() {
                return std::task::Poll::Ready(Some(Err(axum::Error::new(Revoked::MESSAGE))));
            }
            chunks.poll_next_unpin(context)
        }))
    })
}

/// Checks a caller's rights. Returns the request's tenants as a header value.
fn authorize(
    caller: &Caller,
    needs: Needs,
    path: &str,
    headers: &HeaderMap,
) -> Result<Option<HeaderValue>, Refusal> {
    let name = &caller.name;
    if let Some(right) = caller.lacks(needs) {
        let message = format!(
            "caller {name} lacks the right {right} that {path} needs: have it added to auth.file"
        );
        return Err(Refusal::new(StatusCode::FORBIDDEN, "right", message));
    }
    let named = named(headers)?;
    if !matches!(needs, Needs::Read | Needs::Write | Needs::Manage) {
        // An admin acts on any tenant. The tenant list in the file restricts only reads and writes.
        return named.as_ref().map_or(Ok(None), as_header);
    }
    let tenants = match (named, caller.only_tenant()) {
        (Some(named), _) => named,
        (None, Some(only)) => only.into(),
        (None, None) => {
            return Err(bad(format!(
                "X-Scope-OrgID is missing: caller {name} may use several tenants, name one of: {}",
                caller.tenants_in_words()
            )));
        }
    };
    if let Some(stranger) = caller.stranger(&tenants) {
        let message = format!(
            "X-Scope-OrgID names tenant {stranger}, which caller {name} may not use: name one of: {}",
            caller.tenants_in_words()
        );
        return Err(Refusal::new(StatusCode::FORBIDDEN, "tenant", message));
    }
    if needs != Needs::Read {
        tenants.only().map_err(|error| bad(error.to_string()))?;
    }
    as_header(&tenants)
}

/// Returns the tenants that the request names.
fn named(headers: &HeaderMap) -> Result<Option<TenantSet>, Refusal> {
    let mut values = headers.get_all(TENANT).iter();
    match (values.next(), values.next()) {
        (Some(only), None) => {
            let names = String::from_utf8_lossy(only.as_bytes());
            TenantSet::parse(&names)
                .map(Some)
                .map_err(|error| bad(error.to_string()))
        }
        (Some(_), Some(_)) => Err(bad(
            "X-Scope-OrgID is there twice: send it once, several tenants as a|b".to_owned(),
        )),
        (None, _) => Ok(None),
    }
}

/// Encodes tenants as the header value that handlers read.
fn as_header(tenants: &TenantSet) -> Result<Option<HeaderValue>, Refusal> {
    HeaderValue::from_str(&tenants.to_string())
        .map(Some)
        .map_err(|error| bad(error.to_string()))
}

fn bad(message: String) -> Refusal {
    Refusal::new(StatusCode::BAD_REQUEST, "header", message)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use axum::routing::{get, post};
    use tower::ServiceExt;

    use super::*;

    const CALLERS: &str = "callers:
  - { name: reader, token: reader, tenants: [a], rights: [read] }
  - { name: writer, token: writer, tenants: [a], rights: [write] }
  - { name: both, token: both, tenants: [a, b], rights: [read, write] }
  - { name: admin, token: admin, rights: [admin] }
  - { name: star, token: star, tenants: '*', rights: [read] }
";

    async fn gate(enabled: bool) -> Arc<Gate> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), CALLERS).unwrap();
        gate_of(enabled, file.path())
    }

    fn gate_of(enabled: bool, file: &std::path::Path) -> Arc<Gate> {
        let mut config = Config::default();
        config.auth.enabled = enabled;
        config.auth.file = file.to_owned();
        Gate::open(&config).unwrap()
    }

    #[tokio::test]
    async fn a_read_ends_when_its_caller_loses_the_tenant() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), CALLERS).unwrap();
        let endless = || async { Body::from_stream(stream::pending::<std::io::Result<String>>()) };
        let router = Router::new()
            .route("/api/v1/sql", get(endless))
            .route("/api/v1/query", get(std::future::pending::<()>));
        let router = gate_of(true, file.path()).guard(router, Speaks::Http);
        let ask = |path: &str, token: &str| {
            let request = http::Request::get(path)
                .header("authorization", format!("Bearer {token}"))
                .header(TENANT, "a");
            router.clone().oneshot(request.body(Body::empty()).unwrap())
        };
        let rows = |answer: Response| answer.into_body().into_data_stream();
        let mut revoked = rows(ask("/api/v1/sql", "reader").await.unwrap());
        let mut kept = rows(ask("/api/v1/sql", "both").await.unwrap());
        let mut running = Box::pin(ask("/api/v1/query", "reader"));
        assert!((&mut running).now_or_never().is_none());

        let moved = CALLERS.replace("reader, tenants: [a]", "reader, tenants: [b]");
        crate::identity::remember(&moved, file.path()).unwrap();
        assert!(revoked.next().await.unwrap().is_err());
        assert_eq!(running.await.unwrap().status(), StatusCode::FORBIDDEN);
        assert!(kept.next().now_or_never().is_none());
    }

    /// Builds routes that answer with the tenants that reach them.
    fn echo() -> Router {
        let echo = |headers: HeaderMap| async move {
            let tenants = headers
                .get_all(TENANT)
                .iter()
                .map(|t| t.to_str().unwrap().to_owned());
            let hidden = headers.get(header::AUTHORIZATION).is_none();
            format!(
                "{}{}",
                tenants.collect::<Vec<_>>().join("+"),
                if hidden { "" } else { " and Authorization" }
            )
        };
        Router::new()
            .route("/ready", get(echo))
            .route("/api/v1/sql", get(echo))
            .route("/v1/logs", post(echo))
            .route("/metrics", get(echo))
            .route("/admin/flush", post(echo))
            .route("/undecided", get(echo))
    }

    async fn send(gate: &Arc<Gate>, path: &str, headers: &[(&str, &str)]) -> (u16, String) {
        let method = if matches!(path, "/v1/logs" | "/admin/flush") {
            "POST"
        } else {
            "GET"
        };
        let request = headers.iter().fold(
            http::Request::builder().method(method).uri(path),
            |r, (k, v)| r.header(*k, *v),
        );
        let response = gate
            .guard(echo(), Speaks::Http)
            .oneshot(request.body(Body::empty()).unwrap())
            .await
            .unwrap();
        let status = response.status().as_u16();
        let challenged = response
            .headers()
            .get_all(header::WWW_AUTHENTICATE)
            .iter()
            .count();
        assert_eq!(challenged, if status == 401 { 2 } else { 0 }, "{path}");
        let body = axum::body::to_bytes(response.into_body(), 10_000)
            .await
            .unwrap();
        (status, String::from_utf8_lossy(&body).into_owned())
    }

    #[tokio::test]
    async fn requests_pass_for_the_tenants_of_their_callers() {
        let gate = gate(true).await;
        for (token, path, tenants, status, words) in [
            ("", "/ready", &["x"][..], 200, ""),
            (
                "",
                "/api/v1/sql",
                &[],
                401,
                "Authorization has no valid credentials",
            ),
            ("nobody", "/api/v1/sql", &["a"], 401, "Authorization"),
            ("reader", "/api/v1/sql", &[], 200, "a"),
            ("reader", "/api/v1/sql", &["a"], 200, "a"),
            ("reader", "/api/v1/sql", &["a|a"], 200, "a"),
            (
                "reader",
                "/api/v1/sql",
                &["b"],
                403,
                "tenant b, which caller reader may not use",
            ),
            ("reader", "/api/v1/sql", &["a|b"], 403, "tenant b"),
            ("reader", "/api/v1/sql", &["a", "b"], 400, "twice"),
            ("reader", "/api/v1/sql", &["a/b"], 400, "X-Scope-OrgID"),
            (
                "reader",
                "/api/v1/sql",
                &[""],
                400,
                "X-Scope-OrgID is empty",
            ),
            (
                "reader",
                "/v1/logs",
                &[],
                403,
                "lacks the right `write` that /v1/logs needs",
            ),
            (
                "reader",
                "/metrics",
                &[],
                403,
                "`admin`, or `read` for all tenants",
            ),
            ("reader", "/admin/flush", &[], 403, "the right `admin`"),
            ("writer", "/v1/logs", &[], 200, "a"),
            ("writer", "/v1/logs", &["b"], 403, "tenant b"),
            ("writer", "/api/v1/sql", &[], 403, "`read`"),
            ("both", "/api/v1/sql", &[], 400, "X-Scope-OrgID is missing"),
            ("both", "/api/v1/sql", &["b|a"], 200, "a|b"),
            ("both", "/api/v1/sql", &["b|c"], 403, "tenant c"),
            ("both", "/v1/logs", &["b"], 200, "b"),
            ("both", "/v1/logs", &["a|b"], 400, "goes to one tenant"),
            ("admin", "/admin/flush", &[], 200, ""),
            ("admin", "/admin/flush", &["a"], 200, "a"),
            ("admin", "/admin/flush", &["a", "b"], 400, "twice"),
            ("admin", "/metrics", &[], 200, ""),
            ("admin", "/api/v1/sql", &["a"], 403, "`read`"),
            ("star", "/api/v1/sql", &["any|thing"], 200, "any|thing"),
            ("star", "/api/v1/sql", &[], 400, "name one of: any"),
            ("star", "/metrics", &[], 200, ""),
            ("star", "/admin/flush", &[], 403, "`admin`"),
            ("admin", "/undecided", &[], 404, "not served"),
            ("", "/nowhere", &[], 404, "not served"),
        ] {
            let bearer = format!("Bearer {token}");
            let mut headers: Vec<(&str, &str)> = tenants
                .iter()
                .map(|tenant| ("x-scope-orgid", *tenant))
                .collect();
            headers.extend((!token.is_empty()).then_some(("authorization", bearer.as_str())));
            let (found, body) = send(&gate, path, &headers).await;
            assert_eq!(found, status, "{token} {path} {tenants:?}: {body}");
            if status == 200 {
                assert_eq!(body, words, "{token} {path} {tenants:?}");
            } else {
                assert!(body.contains(words), "{token} {path} {tenants:?}: {body}");
            }
        }
        let twice = [
            ("authorization", "Bearer reader"),
            ("authorization", "Bearer admin"),
        ];
        assert_eq!(send(&gate, "/api/v1/sql", &twice).await.0, 401);
    }

    #[tokio::test]
    async fn without_authentication_all_passes_that_has_a_decision() {
        let gate = gate(false).await;
        for (path, headers, status, body) in [
            ("/api/v1/sql", &[("x-scope-orgid", "b")][..], 200, "b"),
            ("/api/v1/sql", &[], 200, ""),
            ("/admin/flush", &[], 200, ""),
            (
                "/undecided",
                &[],
                404,
                "GET /undecided is not served here\n",
            ),
        ] {
            assert_eq!(
                send(&gate, path, headers).await,
                (status, body.to_owned()),
                "{path}"
            );
        }
    }

    #[tokio::test]
    async fn grpc_is_refused_in_its_own_words() {
        let gate = gate(true).await;
        let path = "/opentelemetry.proto.collector.logs.v1.LogsService/Export";
        for (path, headers, status) in [
            (path, &[] as &[(&str, &str)], "16"),
            (path, &[("authorization", "Bearer reader")], "7"),
            (path, &[("authorization", "Bearer both")], "3"),
            (
                "/grpc.health.v1.Health/Check",
                &[("authorization", "Bearer both")],
                "12",
            ),
        ] {
            let router = Router::new().route(path, post(|| async { "" }));
            let request = headers
                .iter()
                .fold(http::Request::post(path), |r, (k, v)| r.header(*k, *v));
            let request = request.body(Body::empty()).unwrap();
            let response = gate
                .guard(router, Speaks::Grpc)
                .oneshot(request)
                .await
                .unwrap();
            let code = response.headers()["grpc-status"].to_str().unwrap();
            assert_eq!((response.status().as_u16(), code), (200, status), "{path}");
            assert!(response.headers().contains_key("grpc-message"));
        }
    }
}
