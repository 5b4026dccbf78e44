//! Hides the secrets in a URL before it is logged or shown.

use url::{Position, Url};

const HIDDEN: &str = "<hidden>";

/// Hides the user, the password, the values of parameters, and the fragment.
pub fn shown_url(text: &str) -> String {
    if !text.contains(['@', '?', '#']) {
        return text.to_owned();
    }
    // A password with a slash moves the `@` out of the authority.
    let is_clear = |url: &Url| url.has_host() && !url.path().contains('@');
    let Some(url) = Url::parse(text).ok().filter(is_clear) else {
        return HIDDEN.to_owned();
    };
    let mut shown = url[..Position::BeforeUsername].to_owned();
    if !url.username().is_empty() || url.password().is_some() {
        shown += &format!("{HIDDEN}@");
    }
    shown += &url[Position::BeforeHost..Position::AfterPath];
    if let Some(query) = url.query() {
        let hide = |pair: &str| match pair.split_once('=') {
            Some((name, _)) => format!("{name}={HIDDEN}"),
            None => HIDDEN.to_owned(),
        };
        shown += &format!("?{}", Vec::from_iter(query.split('&').map(hide)).join("&"));
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_hidden() {
        for (text, expected) in [
            ("http://sd:80/a", "http://sd:80/a"),
            ("http://ann:hush@sd:81/a", "http://<hidden>@sd:81/a"),
            ("https://hush@sd", "https://<hidden>@sd/"),
            ("http://sd/?k=a@b&hush#x", "http://sd/?k=<hidden>&<hidden>"),
            ("ann:hush@sd/a", "<hidden>"),
            ("http://ann:1/hush@sd", "<hidden>"),
            ("http://ann:hu#sh@sd", "<hidden>"),
        ] {
            assert_eq!(shown_url(text), expected);
        }
    }
}
