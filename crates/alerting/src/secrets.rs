//! Keeps tokens and passwords out of errors, logs and alerts. A provider's answer may repeat any
//! part of the request, as the error page of a proxy does.

use std::cmp::Reverse;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use regex::Regex;
use url::{Url, form_urlencoded};

const HIDDEN: &str = "<secret>";
/// A shorter text would be found in unrelated words.
const MIN_SECRET: usize = 4;
/// A part of a URL may be a token if it is this long, whatever its name is.
const MIN_UNNAMED: usize = 9;
/// Parameters with one of these in their name hold a secret.
const SECRET_NAMES: [&str; 8] = [
    "token",
    "secret",
    "pass",
    "auth",
    "session",
    "signature",
    "credential",
    "key",
];

/// The texts that must not be shown.
#[derive(Clone, Default)]
pub(crate) struct Secrets(Vec<String>);

impl Secrets {
    /// Adds a secret, in each spelling in which an answer may have it.
    pub fn add(&mut self, secret: &str) {
        if secret.len() < MIN_SECRET {
            return;
        }
        let encoded = String::from_iter(form_urlencoded::byte_serialize(secret.as_bytes()));
        let json = secret.replace('\\', "\\\\").replace('"', "\\\"");
        let html = crate::message::entities(secret).replace('"', "&quot;");
        let spellings = [json.replace('/', "\\/"), json, html, encoded];
        self.0.extend(spellings.into_iter().chain([secret.into()]));

        // A secret may contain another one, so the longest must be hidden first.
        self.0
            .sort_by_cached_key(|secret| (Reverse(secret.len()), secret.clone()));
        self.0.dedup();
    }

    /// Adds the parts of a URL that may be secret.
    pub fn add_url(&mut self, text: &str) {
        let Ok(url) = Url::parse(text) else {
            return;
        };
        self.add(url.password().unwrap_or(url.username()));
        for part in url.path().split('/').chain([url.path()]) {
            if part.len() >= MIN_UNNAMED {
                self.add(part);
            }
        }

        for pair in url.query().unwrap_or_default().split('&') {
            let (name, value) = pair.split_once('=').unwrap_or(("", pair));
            if is_secret_name(name) || value.len() >= MIN_UNNAMED {
                self.add(value);
                for (_, decoded) in form_urlencoded::parse(format!("={value}").as_bytes()) {
                    self.add(&decoded);
                }
            }
        }
    }

    /// Adds the value of a header with credentials, such as `Bearer TOKEN`.
    pub fn add_header(&mut self, value: &str) {
        let (scheme, credentials) = value.split_once(' ').unwrap_or(("", value));
        self.add(credentials);
        if scheme == "Basic"
            && let Ok(pair) = STANDARD.decode(credentials)
            && let Some((_, password)) = String::from_utf8_lossy(&pair).split_once(':')
        {
            self.add(password);
        }
    }

    pub fn hide(&self, text: String) -> String {
        let secrets = self.0.iter();
        secrets.fold(text, |text, secret| text.replace(secret, HIDDEN))
    }
}

/// Returns whether a parameter's name suggests that its value is a secret.
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_lowercase();
    name == "sig" || SECRET_NAMES.iter().any(|word| name.contains(word))
}

/// Returns a URL without the values of the parameters whose names suggest a secret.
pub fn without_secret_parameters(url: &str) -> String {
    let Some((address, query)) = url.split_once('?') else {
        return url.to_owned();
    };
    let shown = |pair: &str| match pair.split_once('=') {
        Some((name, _)) if is_secret_name(name) => format!("{name}={HIDDEN}"),
        _ => pair.to_owned(),
    };
    let pairs = Vec::from_iter(query.split('&').map(shown));
    format!("{address}?{}", pairs.join("&"))
}

/// Removes misplaced values and URLs from a parser's message.
pub(crate) fn without_values(message: &str) -> String {
    static VALUES: LazyLock<Option<Regex>> = LazyLock::new(|| {
        Regex::new(r#"(invalid type: string )"(?:[^"\\]|\\.)*"|(https?://)[^\s`"]+"#).ok()
    });
    VALUES.as_ref().map_or_else(String::new, |values| {
        let replacement = format!("${{1}}${{2}}{HIDDEN}");
        values.replace_all(message, replacement).into_owned()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_spelling_of_a_secret_is_shown() {
        let mut secrets = Secrets::default();
        secrets.add_url("https://ann:pa55@a.example/hooks/T1/x9Yz8Wv7Ut?v=1&token=a%2Fb%26c");
        secrets.add_header("Bearer tok-1");
        secrets.add_header(&format!("Basic {}", STANDARD.encode("bob:hunter2")));

        for (answer, shown) in [
            ("POST /hooks/T1/x9Yz8Wv7Ut?v=1", "POST <secret>?v=1"),
            ("no hook x9Yz8Wv7Ut", "no hook <secret>"),
            ("?v=1&amp;token=a%2Fb%26c", "?v=1&amp;token=<secret>"),
            ("a/b&c, a/b&amp;c, a\\/b&c", "<secret>, <secret>, <secret>"),
            ("ann:pa55 bob:hunter2", "ann:<secret> bob:<secret>"),
            ("Bearer tok-1", "Bearer <secret>"),
            ("hooks need v=1", "hooks need v=1"),
        ] {
            assert_eq!(secrets.hide(answer.into()), shown);
        }
    }

    #[test]
    fn only_secret_parameters_are_left_out() {
        for (url, shown) in [
            ("http://a/up?deep=1", "http://a/up?deep=1"),
            ("http://a?API_KEY=k&b", "http://a?API_KEY=<secret>&b"),
        ] {
            assert_eq!(without_secret_parameters(url), shown);
        }
    }
}
