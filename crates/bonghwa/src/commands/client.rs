//! The HTTP API of a running server, as the commands call it.

use anyhow::{Context, Result, bail};
use bonghwa_promconfig::shown_url;
use clap::Args;
use reqwest::{RequestBuilder, Response};
use serde_json::Value;

/// The server's address, the caller's token and the tenant.
#[derive(Args)]
pub struct Address {
    /// URL of the server's HTTP API.
    #[arg(
        long,
        env = "BONGHWA_ADDRESS",
        default_value = "http://127.0.0.1:7800",
        global = true
    )]
    address: String,
    /// The tenant, if the server has several. `a|b` reads both tenants.
    #[arg(long, global = true)]
    tenant: Option<String>,
    /// The caller's token, if the server requires authentication.
    #[arg(long, env = "BONGHWA_TOKEN", hide_env_values = true, global = true)]
    token: Option<String>,
}

impl Address {
    /// Builds a GET request.
    pub fn get(&self, path: &str) -> RequestBuilder {
        client().get(self.url(path))
    }

    /// Builds a POST request.
    pub fn post(&self, path: &str) -> RequestBuilder {
        client().post(self.url(path))
    }

    /// Builds a DELETE request.
    pub fn delete(&self, path: &str) -> RequestBuilder {
        client().delete(self.url(path))
    }

    fn url(&self, path: &str) -> String {
        let scheme = if self.address.contains("://") {
            ""
        } else {
            "http://"
        };
        format!("{scheme}{}{path}", self.address.trim_end_matches('/'))
    }

    /// Adds the tenant and the token to a request.
    pub fn identify(&self, request: RequestBuilder) -> RequestBuilder {
        let request = match &self.tenant {
            Some(tenant) => request.header("x-scope-orgid", tenant),
            None => request,
        };
        match &self.token {
            Some(token) => request.bearer_auth(token),
            None => request,
        }
    }

    /// Sends a request. An unsuccessful response becomes an error with the server's message.
    pub async fn send(&self, request: RequestBuilder) -> Result<Response> {
        let request = self.identify(request);
        let response = request
            .send()
            .await
            .map_err(reqwest::Error::without_url)
            .with_context(|| format!("no server answers at {}", shown_url(&self.address)))?;
        let status = response.status();
        if status.is_success() || status == reqwest::StatusCode::SWITCHING_PROTOCOLS {
            return Ok(response);
        }
        let text = response.text().await.unwrap_or_default();
        let message = serde_json::from_str::<Value>(&text)
            .ok()
            .and_then(|v| Some(v.get("error").unwrap_or(&v).as_str()?.to_owned()));
        bail!("{status}: {}", message.unwrap_or(text).trim_end());
    }
}

/// A live tail upgrades its connection, which HTTP/2 cannot do.
fn client() -> reqwest::Client {
    let client = reqwest::Client::builder().http1_only();
    client.build().unwrap_or_default()
}
