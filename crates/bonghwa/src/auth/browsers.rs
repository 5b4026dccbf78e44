//! Keeps the pages of other sites from acting through a user's browser.
//!
//! A browser sends a form or opens a WebSocket for any page, with the user's cached credentials,
//! and from inside the user's network. It names the page in `Origin`. Over HTTPS and to localhost,
//! it also sends `Sec-Fetch-Site`. Other clients send neither header, and always pass.
//!
//! A site can also point its own DNS name at this server (DNS rebinding). Its pages then have the
//! server's origin, and only `Host` gives them away.

use std::net::IpAddr;

use http::uri::Authority;
use http::{HeaderMap, Request, header};
use url::Url;

use super::routes::Needs;
use crate::config::Config;

/// The sites that may use this server.
#[derive(Default)]
pub(super) struct Sites {
    /// The patterns of `allowed_hosts`.
    hosts: Vec<String>,
    /// The patterns of `distributor.allowed_origins`.
    senders: Vec<String>,
    external_url: Option<Url>,
}

/// Why a request seems to come from another site.
#[derive(Debug, thiserror::Error)]
pub(super) enum Foreign {
    #[error("Host is {0:?}, which is not in allowed_hosts: add it there, or use a listed name")]
    Host(String),
    #[error(
        "Origin is {0:?}, and a page of another site may not send telemetry: add it to \
         distributor.allowed_origins"
    )]
    Sender(String),
    #[error(
        "Origin is {0:?}, and a page of another site may not change data or tail logs: use \
         Bonghwa's own pages. Behind a proxy, pass on Host or X-Forwarded-Host, or set external_url"
    )]
    Page(String),
}

impl Foreign {
    /// Returns the label `reason` for the metric of refusals.
    pub(super) fn reason(&self) -> &'static str {
        match self {
            Foreign::Host(_) => "host",
            Foreign::Sender(_) | Foreign::Page(_) => "origin",
        }
    }
}

impl Sites {
    pub(super) fn new(config: &Config) -> Self {
        Sites {
            hosts: patterns(&config.allowed_hosts),
            senders: patterns(&config.distributor.allowed_origins),
            external_url: Url::parse(&config.external_url).ok(),
        }
    }

    /// Checks a request that requires this permission.
    pub(super) fn check<B>(&self, needs: Needs, request: &Request<B>) -> Result<(), Foreign> {
        // These routes use no credentials of the browser. An alert's id is its own secret.
        if needs == Needs::Nothing {
            return Ok(());
        }
        let headers = request.headers();
        // HTTP/2 carries the host in the URI.
        let host = text(headers, "host")
            .or_else(|| request.uri().authority().map(Authority::as_str))
            .unwrap_or_default();
        if !self.allows_host(host) {
            return Err(Foreign::Host(host.to_owned()));
        }

        // A browser hides the answer to a query from other sites, but not a WebSocket's messages.
        let changes = !request.method().is_safe() && needs != Needs::Read;
        if !changes && !headers.contains_key(header::UPGRADE) {
            return Ok(());
        }
        let origin = text(headers, "origin");
        let is_own = match text(headers, "sec-fetch-site") {
            Some(site) => matches!(site, "same-origin" | "none"),
            None => origin.is_none_or(|origin| self.is_own(origin, host, headers)),
        };
        let origin = origin.unwrap_or_default();
        match needs {
            _ if is_own => Ok(()),
            Needs::Write if matches_any(&self.senders, origin) => Ok(()),
            Needs::Write => Err(Foreign::Sender(origin.to_owned())),
            _ => Err(Foreign::Page(origin.to_owned())),
        }
    }

    fn allows_host(&self, host: &str) -> bool {
        if self.hosts.is_empty() {
            return true;
        }
        let Ok(authority) = host.parse::<Authority>() else {
            return false;
        };
        let name = authority.host().trim_end_matches('.').to_lowercase();
        // No other site can own an address or `localhost`.
        name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || name == "localhost"
            || self.external_url.as_ref().and_then(Url::host_str) == Some(&name)
            || matches_any(&self.hosts, &name)
    }

    /// Returns whether a page came from this server, directly or through a proxy.
    fn is_own(&self, origin: &str, host: &str, headers: &HeaderMap) -> bool {
        let Ok(page) = Url::parse(origin) else {
            return false;
        };
        // A proxy may end TLS, so only the page knows the scheme.
        let served_it = |host: &str| {
            Url::parse(&format!("{}://{}", page.scheme(), host.trim()))
                .is_ok_and(|own| own.origin() == page.origin())
        };
        // A page cannot set this header on a form or a WebSocket. The first proxy comes first.
        let forwarded = text(headers, "x-forwarded-host").and_then(|all| all.split(',').next());
        served_it(host)
            || forwarded.is_some_and(served_it)
            || self.external_url.as_ref().map(Url::origin) == Some(page.origin())
    }
}

/// Returns a header's value. A value that is not ASCII counts as empty, not as missing.
fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let value = headers.get(name)?;
    Some(value.to_str().unwrap_or_default())
}

/// Normalizes configured origins or host names for [`matches_any`].
pub fn patterns(configured: &[String]) -> Vec<String> {
    let normal = |pattern: &String| pattern.trim_end_matches('/').to_lowercase();
    configured.iter().map(normal).collect()
}

/// Returns whether a pattern matches. One `*` in a pattern stands for any text.
pub fn matches_any(patterns: &[String], text: &str) -> bool {
    patterns
        .iter()
        .any(|pattern| match pattern.split_once('*') {
            Some((start, end)) => text
                .strip_prefix(start)
                .is_some_and(|rest| rest.ends_with(end)),
            None => pattern == text,
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the reason of the refusal, or "ok". `headers` is like `a=1 b=2`.
    fn verdict(sites: &Sites, needs: Needs, method: &str, headers: &str) -> &'static str {
        let mut request = Request::builder().method(method);
        for (name, value) in headers.split(' ').filter_map(|pair| pair.split_once('=')) {
            request = request.header(name, value);
        }
        let checked = sites.check(needs, &request.body(()).unwrap());
        checked.map_or_else(|foreign| foreign.reason(), |()| "ok")
    }

    #[test]
    fn only_own_pages_change_data_or_open_websockets() {
        let mut config = Config {
            external_url: "https://watch.example/bonghwa".into(),
            ..Config::default()
        };
        config.distributor.allowed_origins = vec!["https://*.shop.example/".into()];
        let sites = Sites::new(&config);
        for (headers, expected) in [
            ("host=box:7800", "ok"),
            ("host=box:7800 origin=http://box:7800", "ok"),
            ("host=[::1]:7800 origin=http://[::1]:7800", "ok"),
            ("host=BOX:443 origin=https://box", "ok"),
            ("host=box:7800 origin=http://box:3000", "origin"),
            ("host=box:7800 origin=http://other.example", "origin"),
            ("host=box origin=http://box.other.example", "origin"),
            ("host=box origin=null", "origin"),
            ("host=box origin=https://www.shop.example", "origin"),
            ("host=box sec-fetch-site=cross-site", "origin"),
            ("host=box sec-fetch-site=same-site", "origin"),
            // Behind a proxy that replaces Host.
            ("host=box origin=https://a sec-fetch-site=same-origin", "ok"),
            ("host=box origin=https://a x-forwarded-host=a,inner", "ok"),
            ("host=box origin=https://b x-forwarded-host=a", "origin"),
            ("host=box origin=https://watch.example", "ok"),
            ("host=box origin=http://watch.example", "origin"),
        ] {
            for (needs, method) in [(Needs::Admin, "POST"), (Needs::Manage, "DELETE")] {
                let found = verdict(&sites, needs, method, headers);
                assert_eq!(found, expected, "{method} {headers}");
            }
            let socket = format!("{headers} upgrade=websocket");
            let found = verdict(&sites, Needs::Read, "GET", &socket);
            assert_eq!(found, expected, "{socket}");
            assert_eq!(verdict(&sites, Needs::Read, "POST", headers), "ok");
            assert_eq!(verdict(&sites, Needs::Admin, "GET", headers), "ok");
        }
        for (origin, expected) in [("www.shop.example", "ok"), ("shop.example.net", "origin")] {
            let headers = format!("host=box origin=https://{origin} sec-fetch-site=cross-site");
            assert_eq!(verdict(&sites, Needs::Write, "POST", &headers), expected);
        }
    }

    #[test]
    fn only_listed_host_names_are_served() {
        let sites = Sites::new(&Config {
            allowed_hosts: vec!["Box".into(), "*.svc".into()],
            external_url: "https://watch.example".into(),
            ..Config::default()
        });
        for (host, expected) in [
            ("box:7800", "ok"),
            ("BOX.", "ok"),
            ("bonghwa.ops.svc:4318", "ok"),
            ("watch.example", "ok"),
            ("localhost:7800", "ok"),
            ("10.0.0.7:7800", "ok"),
            ("[::1]:7800", "ok"),
            ("box.other.example", "host"),
            ("", "host"),
        ] {
            let header = format!("host={host}");
            let found = verdict(&sites, Needs::Read, "GET", &header);
            assert_eq!(found, expected, "{host}");
            assert_eq!(verdict(&sites, Needs::Nothing, "GET", &header), "ok");
        }
    }
}
