//! The routes under `/auth/`, by which a browser gets and drops its session cookie.
//!
//! The cookie holds the proof that bought it, and the gate checks that against the file of callers
//! on every request. So a changed password or a removed caller ends a session at once.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Query, State};
use axum::response::{AppendHeaders, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use bonghwa_protocol::RpcError;
use http::{HeaderMap, StatusCode, header};
use openidconnect::CsrfToken;
use serde::{Deserialize, Serialize};

use super::callers::{Callers, Digest};
use super::cookies::{Cookies, Sealed};
use super::oidc::{Attempt, Provider, ProviderError};
use super::proof::{Admission, Person, Proof, Source};
use super::refusal::json_error;
use super::routes::Needs;
use super::watch::Watched;
use super::whoami::Whoami;
use crate::config::{Config, Oidc};

const SESSION: &str = "bonghwa_session";
const ATTEMPT: &str = "bonghwa_attempt";
/// How long a user may take at the provider.
const ATTEMPT_LIFETIME: Duration = Duration::from_secs(15 * 60);
/// The way from `/auth/oidc/...` to the console. It is relative, so a proxy may add a prefix.
const CONSOLE: &str = "../../ui/";

/// The ways to sign in.
pub(super) struct SignIn {
    pub cookies: Cookies,
    callers: Option<Arc<Watched>>,
    provider: Option<Provider>,
    lifetime: Duration,
    serves_tls: bool,
}

impl SignIn {
    pub(super) fn new(config: &Config, callers: Option<Arc<Watched>>) -> anyhow::Result<Self> {
        let oidc = &config.auth.oidc;
        let provider = (!oidc.issuer.is_empty()).then(|| Provider::new(oidc));
        Ok(SignIn {
            cookies: Cookies::new(&oidc.client_secret),
            callers,
            provider: provider.transpose()?,
            lifetime: config.auth.session_lifetime.0,
            serves_tls: config.public_tls_files().is_some(),
        })
    }

    /// Returns the session of a request.
    pub(super) fn session(&self, headers: &HeaderMap) -> Option<Sealed<Proof>> {
        let session: Sealed<Proof> = self.cookies.open(SESSION, headers)?;
        let is_orphaned = matches!(session.value, Proof::Person(_)) && self.provider.is_none();
        (!is_orphaned).then_some(session)
    }

    pub(super) fn router(self: &Arc<Self>) -> Router {
        Router::new()
            .route("/api/v1/whoami", get(whoami))
            .route("/auth/methods", get(methods))
            .route("/auth/sign-in", post(sign_in))
            .route("/auth/sign-out", post(sign_out))
            .route("/auth/oidc/begin", get(begin))
            .route(Oidc::CALLBACK, get(callback))
            .with_state(self.clone())
    }

    /// A proxy may have ended TLS. The page's origin shows that, whatever the proxy passes on.
    fn is_secure(&self, headers: &HeaderMap) -> bool {
        let origin = headers.get(header::ORIGIN);
        self.serves_tls || origin.is_some_and(|origin| origin.as_bytes().starts_with(b"https:"))
    }
}

async fn whoami(
    State(site): State<Arc<SignIn>>,
    admitted: Option<Extension<Admission>>,
) -> Json<Whoami> {
    Json(match (admitted, &site.callers) {
        (Some(admission), Some(callers)) => Whoami::of(&admission, &callers.current()),
        _ => Whoami::anybody(),
    })
}

#[derive(Serialize)]
struct Methods {
    oidc: bool,
}

async fn methods(State(site): State<Arc<SignIn>>) -> Json<Methods> {
    Json(Methods {
        oidc: site.provider.is_some(),
    })
}

/// Only a token or a password buys a session, so a session cannot prolong itself.
async fn sign_in(
    State(site): State<Arc<SignIn>>,
    admitted: Option<Extension<Admission>>,
    headers: HeaderMap,
) -> Response {
    let admitted = admitted.filter(|admitted| admitted.source == Source::Authorization);
    let Some(Extension(Admission { proof, .. })) = admitted else {
        let message = "Authorization has no valid credentials: a sign-in needs a caller's token \
                       or password, and auth.enabled";
        return json_error(StatusCode::UNAUTHORIZED, message);
    };
    let is_secure = site.is_secure(&headers);
    match site
        .cookies
        .seal(SESSION, proof, site.lifetime, is_secure)
        .await
    {
        Ok(cookie) => (StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)]).into_response(),
        Err(error) => json_error(
            StatusCode::SERVICE_UNAVAILABLE,
            &Failure::NoKey(error).to_string(),
        ),
    }
}

async fn sign_out() -> impl IntoResponse {
    let cookie = Cookies::removal(SESSION);
    (StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)])
}

/// Why a sign-in at the provider failed. The log gets the text, and the console only a code.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("auth.oidc.issuer is not set")]
    NoProvider,
    #[error(
        "this browser began no such sign-in, or took too long. The console and \
         auth.oidc.redirect_url must have the same host"
    )]
    NoAttempt,
    #[error("the provider answered {0:?}")]
    Refused(String),
    #[error(
        "no caller in auth.file has the user {:?} (verified: {}), or one of the groups {:?}",
        .0.name, .0.is_verified, .0.groups
    )]
    Unlisted(Person),
    #[error("meta cannot store the key for sessions: {0}")]
    NoKey(#[from] RpcError),
    #[error(transparent)]
    Provider(#[from] ProviderError),
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        tracing::warn!("a sign-in failed: {self}");
        let code = match self {
            Failure::NoAttempt => "expired",
            Failure::Refused(_) => "refused",
            Failure::Unlisted(_) => "unlisted",
            Failure::NoProvider | Failure::NoKey(_) | Failure::Provider(_) => "failed",
        };
        Redirect::to(&format!("{CONSOLE}?sign-in={code}")).into_response()
    }
}

async fn begin(State(site): State<Arc<SignIn>>) -> Result<Response, Failure> {
    let provider = site.provider.as_ref().ok_or(Failure::NoProvider)?;
    let (page, attempt) = provider.begin().await?;
    let is_secure = provider.returns_securely();
    let cookie = site
        .cookies
        .seal(ATTEMPT, attempt, ATTEMPT_LIFETIME, is_secure)
        .await?;
    Ok(([(header::SET_COOKIE, cookie)], Redirect::to(page.as_str())).into_response())
}

/// What the provider sends back through the browser.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Callback {
    state: String,
    code: Option<String>,
    error: String,
}

async fn callback(
    State(site): State<Arc<SignIn>>,
    Query(answer): Query<Callback>,
    headers: HeaderMap,
) -> Result<Response, Failure> {
    let (Some(provider), Some(callers)) = (&site.provider, &site.callers) else {
        return Err(Failure::NoProvider);
    };
    // Without this check, another site could sign the browser in as somebody else.
    let attempt = site.cookies.open::<Attempt>(ATTEMPT, &headers);
    let attempt = attempt.filter(|attempt| is_same(&attempt.value.state, &answer.state));
    let attempt = attempt.ok_or(Failure::NoAttempt)?.value;
    let code = answer.code.ok_or(Failure::Refused(answer.error))?;

    let person = provider.finish(attempt, code).await?;
    let proof = admit(person, &callers.current())?;
    let is_secure = provider.returns_securely();
    let session = site
        .cookies
        .seal(SESSION, proof, site.lifetime, is_secure)
        .await?;
    let cookies = AppendHeaders([
        (header::SET_COOKIE, session),
        (header::SET_COOKIE, Cookies::removal(ATTEMPT)),
    ]);
    Ok((cookies, Redirect::to(CONSOLE)).into_response())
}

fn is_same(state: &CsrfToken, given: &str) -> bool {
    let own = Digest::of(state.secret().as_bytes());
    own.same(&Digest::of(given.as_bytes())).into()
}

/// Returns the proof for a person's session. It keeps only the groups that give access, because a
/// cookie holds 4 kB and a user may be in hundreds of groups.
fn admit(person: Person, callers: &Callers) -> Result<Proof, Failure> {
    let mut kept = person.clone();
    kept.groups.retain(|group| callers.has_group(group));
    let proof = Proof::Person(kept);
    match callers.find(&proof, Needs::Caller) {
        Some(_) => Ok(proof),
        None => Err(Failure::Unlisted(person)),
    }
}
