//! Signs a person in at an OpenID Connect provider, by the authorization code flow with PKCE.

use std::error::Error;
use std::time::Duration;

use bonghwa_cluster::seam::{self, Instant};
use openidconnect::core::{
    CoreAuthDisplay, CoreAuthPrompt, CoreAuthenticationFlow, CoreClientAuthMethod,
    CoreErrorResponseType, CoreGenderClaim, CoreJsonWebKey, CoreJweContentEncryptionAlgorithm,
    CoreJwsSigningAlgorithm, CoreProviderMetadata, CoreRevocableToken, CoreRevocationErrorResponse,
    CoreTokenIntrospectionResponse, CoreTokenType,
};
use openidconnect::{
    AdditionalClaims, AuthType, AuthorizationCode, ClientId, ClientSecret, CsrfToken,
    EmptyExtraTokenFields, EndpointMaybeSet, EndpointNotSet, EndpointSet, IdTokenFields, IssuerUrl,
    Nonce, OAuth2TokenResponse as _, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, Scope,
    StandardErrorResponse, StandardTokenResponse, UserInfoClaims,
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use url::Url;

use super::proof::Person;
use crate::config::Oidc;

/// How long the provider's endpoints and keys are cached. So strangers cannot make Bonghwa flood
/// the provider, and new keys still arrive soon.
const REDISCOVER: Duration = Duration::from_secs(30);
/// The time limit of one request to the provider.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The provider of `auth.oidc`.
pub(super) struct Provider {
    config: Oidc,
    issuer: IssuerUrl,
    redirect_url: RedirectUrl,
    http: reqwest::Client,
    discovered: Mutex<Option<(Instant, CoreProviderMetadata)>>,
}

/// The secrets of one sign-in. The browser keeps them in a cookie until it comes back.
#[derive(Serialize, Deserialize)]
pub(super) struct Attempt {
    pub state: CsrfToken,
    nonce: Nonce,
    verifier: PkceCodeVerifier,
}

/// A step of a sign-in that failed.
#[derive(Debug, thiserror::Error)]
#[error("{step}: {cause}")]
pub(super) struct ProviderError {
    step: &'static str,
    cause: String,
}

impl Provider {
    pub(super) fn new(config: &Oidc) -> anyhow::Result<Self> {
        // A redirect could take the client's secret to another host.
        let http = reqwest::Client::builder()
            .redirect(reqwest::redirect::Policy::none())
            .timeout(TIMEOUT);
        Ok(Provider {
            config: config.clone(),
            issuer: IssuerUrl::new(config.issuer.clone())?,
            redirect_url: RedirectUrl::new(config.redirect_url.clone())?,
            http: http.build()?,
            discovered: Mutex::default(),
        })
    }

    /// Returns whether the browser comes back over HTTPS.
    pub(super) fn returns_securely(&self) -> bool {
        self.redirect_url.url().scheme() == "https"
    }

    /// Returns the provider's page to send the browser to.
    pub(super) async fn begin(&self) -> Result<(Url, Attempt), ProviderError> {
        let (challenge, verifier) = PkceCodeChallenge::new_random_sha256();
        let (page, state, nonce) = self
            .client()
            .await?
            .authorize_url(
                CoreAuthenticationFlow::AuthorizationCode,
                CsrfToken::new_random,
                Nonce::new_random,
            )
            .add_scopes(self.config.scopes.iter().cloned().map(Scope::new))
            .set_pkce_challenge(challenge)
            .url();
        let attempt = Attempt {
            state,
            nonce,
            verifier,
        };
        Ok((page, attempt))
    }

    /// Exchanges the code that the browser brought back.
    pub(super) async fn finish(
        &self,
        attempt: Attempt,
        code: String,
    ) -> Result<Person, ProviderError> {
        const EXCHANGE: &str = "the provider gave no token; check auth.oidc.client_secret";
        const VERIFY: &str = "the ID token is not valid";
        const USER_INFO: &str = "the user's claims cannot be read";

        let client = self.client().await?;
        let tokens = client
            .exchange_code(AuthorizationCode::new(code))
            .map_err(failed(EXCHANGE))?
            .set_pkce_verifier(attempt.verifier)
            .request_async(&self.http)
            .await
            .map_err(failed(EXCHANGE))?;
        let id_token = tokens.extra_fields().id_token().ok_or(ProviderError {
            step: VERIFY,
            cause: "it is missing".into(),
        })?;
        // Some providers list further audiences. Then `azp` must name this client.
        let verifier = client.id_token_verifier();
        let verifier = verifier.set_other_audience_verifier_fn(|_| true);
        let verified = id_token.claims(&verifier, &attempt.nonce);
        let verified = verified.map_err(failed(VERIFY))?;
        if verified.audiences().len() > 1 && verified.authorized_party() != Some(client.client_id())
        {
            return Err(ProviderError {
                step: VERIFY,
                cause: "it was issued to another client".into(),
            });
        }
        let mut sources = vec![serde_json::to_value(verified).map_err(failed(VERIFY))?];

        // The standard puts the claims of scopes there, and only some providers repeat them.
        let known = person(&self.config, verified.subject(), &sources);
        let subject = Some(verified.subject().clone());
        if (!known.is_verified || known.groups.is_empty())
            && let Ok(request) = client.user_info(tokens.access_token().clone(), subject)
        {
            let answer: Result<UserInfo, _> = request.request_async(&self.http).await;
            match answer.map_err(failed(USER_INFO)) {
                Ok(more) => sources.extend(serde_json::to_value(more)),
                Err(error) => tracing::warn!("a sign-in has only the ID token's claims: {error}"),
            }
        }
        Ok(person(&self.config, verified.subject(), &sources))
    }

    async fn client(&self) -> Result<Client, ProviderError> {
        let metadata = self.metadata().await?;
        // The standard's default is the header, which some providers do not take.
        let methods = metadata.token_endpoint_auth_methods_supported();
        let takes_header =
            methods.is_none_or(|all| all.contains(&CoreClientAuthMethod::ClientSecretBasic));
        let secret = Some(self.config.client_secret.clone()).filter(|secret| !secret.is_empty());
        let id = ClientId::new(self.config.client_id.clone());

        let client = Client::from_provider_metadata(metadata, id, secret.map(ClientSecret::new));
        let client = client.set_redirect_uri(self.redirect_url.clone());
        Ok(match takes_header {
            true => client,
            false => client.set_auth_type(AuthType::RequestBody),
        })
    }

    async fn metadata(&self) -> Result<CoreProviderMetadata, ProviderError> {
        if let Some((at, metadata)) = &*self.discovered.lock()
            && at.elapsed() < REDISCOVER
        {
            return Ok(metadata.clone());
        }
        let metadata = CoreProviderMetadata::discover_async(self.issuer.clone(), &self.http)
            .await
            .map_err(failed("the provider was not found; check auth.oidc.issuer"))?;
        *self.discovered.lock() = Some((seam::now(), metadata.clone()));
        Ok(metadata)
    }
}

/// Reads a person from sets of claims. A verified name has precedence, and then an earlier set.
fn person(config: &Oidc, subject: &str, sources: &[Value]) -> Person {
    let users = sources.iter().filter_map(|claims| {
        let name = claim(claims, &config.user_claim)?.as_str()?;
        // Many providers let users enter any address.
        let is_verified = config.user_claim != "email" || claims["email_verified"] == true;
        Some((name, is_verified))
    });
    let user = users.min_by_key(|(_, is_verified)| !is_verified);
    let (name, is_verified) = user.unwrap_or((subject, false));

    let listed = sources
        .iter()
        .find_map(|claims| claim(claims, &config.groups_claim));
    let groups = match listed {
        Some(Value::Array(groups)) => groups.iter().filter_map(Value::as_str).collect(),
        Some(Value::String(group)) => vec![group.as_str()],
        _ => Vec::new(),
    };
    Person {
        name: name.to_owned(),
        is_verified,
        groups: groups.into_iter().map(str::to_owned).collect(),
    }
}

/// Finds a claim. Some are named like URLs, so the whole name is tried before its dots count.
fn claim<'a>(claims: &'a Value, name: &str) -> Option<&'a Value> {
    let nested = || {
        name.split('.')
            .try_fold(claims, |inner, key| inner.get(key))
    };
    claims.get(name).or_else(nested)
}

/// The library's errors say little without their sources.
fn failed<E: Error>(step: &'static str) -> impl FnOnce(E) -> ProviderError {
    move |error| {
        let sources = std::iter::successors(error.source(), |&source| source.source());
        let cause = sources.fold(error.to_string(), |text, source| {
            format!("{text}: {source}")
        });
        ProviderError { step, cause }
    }
}

/// The claims that the standard does not name.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct OtherClaims {
    #[serde(flatten)]
    claims: Map<String, Value>,
}

impl AdditionalClaims for OtherClaims {}

type UserInfo = UserInfoClaims<OtherClaims, CoreGenderClaim>;

type TokenFields = IdTokenFields<
    OtherClaims,
    EmptyExtraTokenFields,
    CoreGenderClaim,
    CoreJweContentEncryptionAlgorithm,
    CoreJwsSigningAlgorithm,
>;

/// The library's `CoreClient` after discovery, with [`OtherClaims`].
type Client = openidconnect::Client<
    OtherClaims,
    CoreAuthDisplay,
    CoreGenderClaim,
    CoreJweContentEncryptionAlgorithm,
    CoreJsonWebKey,
    CoreAuthPrompt,
    StandardErrorResponse<CoreErrorResponseType>,
    StandardTokenResponse<TokenFields, CoreTokenType>,
    CoreTokenIntrospectionResponse,
    CoreRevocableToken,
    CoreRevocationErrorResponse,
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointMaybeSet,
    EndpointMaybeSet,
>;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_address_counts_only_if_its_own_source_has_verified_it() {
        let read = |sources: &[Value]| {
            let found = person(&Oidc::default(), "subject", sources);
            (found.name, found.is_verified)
        };
        let verified = json!({"email": "a@shop.example", "email_verified": true});
        let entered = json!({"email": "b@shop.example"});

        assert_eq!(
            read(&[json!({}), verified.clone()]),
            ("a@shop.example".into(), true)
        );
        assert_eq!(
            read(&[entered.clone(), verified]),
            ("a@shop.example".into(), true)
        );
        assert_eq!(
            read(&[entered, json!({"email_verified": true})]),
            ("b@shop.example".into(), false)
        );
        assert_eq!(read(&[json!({})]), ("subject".into(), false));
    }

    #[test]
    fn groups_are_found_in_each_shape() {
        for (name, claims) in [
            ("groups", json!({"groups": ["dev", 7]})),
            ("role", json!({"role": "dev"})),
            ("realm.roles", json!({"realm": {"roles": ["dev"]}})),
            (
                "https://a.example/g",
                json!({"https://a.example/g": ["dev"]}),
            ),
        ] {
            let config = Oidc {
                groups_claim: name.into(),
                ..Oidc::default()
            };
            assert_eq!(person(&config, "", &[claims]).groups, ["dev"], "{name}");
        }
    }
}
