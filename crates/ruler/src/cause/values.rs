//! Looks inside a request's URL. Its query parameters and the ids in its path become attributes.

use bonghwa_alerting::{Labels, is_secret_name};

/// The first character of a parameter's key. It keeps parameters apart from real attributes.
pub(super) const PARAMETER: char = '?';
const MAX_PARAMETERS: usize = 30;

/// Replaces the URL attributes of a span by their parts.
pub(super) fn split_url(attributes: &mut Labels) {
    let mut path = attributes.remove("url.path");
    let mut query = attributes.remove("url.query");
    // Older instrumentations have the path and the query in one text.
    if let Some(target) = attributes.remove("http.target") {
        let (own_path, own_query) = target.split_once('?').unwrap_or((&target, ""));
        path.get_or_insert_with(|| own_path.into());
        query.get_or_insert_with(|| own_query.into());
    }
    attributes.retain(|key, _| key != "url.full" && key != "http.url");

    let path = path.unwrap_or_default();
    let query = query.unwrap_or_default();
    let mut parameters = Vec::from_iter(url::form_urlencoded::parse(query.as_bytes()).into_owned());
    match attributes.get("http.route") {
        Some(route) => parameters.extend(ids(route, &path)),
        None => attributes.extend((!path.is_empty()).then(|| ("url.path".into(), path))),
    }

    for (name, value) in parameters.into_iter().take(MAX_PARAMETERS) {
        // A cause ends up in a chat.
        if !is_secret_name(&name) {
            attributes.insert(format!("{PARAMETER}{name}"), value);
        }
    }
}

/// Returns the values of a route's `{id}`, `:id` and `<int:id>` in a path.
fn ids(route: &str, path: &str) -> Vec<(String, String)> {
    if route.matches('/').count() != path.matches('/').count() {
        return Vec::new();
    }
    let id = |(pattern, value): (&str, &str)| {
        let name = match pattern.split_at_checked(1)? {
            ("{", rest) => rest.split([':', '}']).next()?,
            ("<", rest) => rest.trim_end_matches('>').rsplit(':').next()?,
            (":", name) => name,
            _ => return None,
        };
        Some((name.to_owned(), value.to_owned()))
    };
    route
        .split('/')
        .zip(path.split('/'))
        .filter_map(id)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_and_ids_become_attributes() {
        for (given, expected) in [
            (&[("url.query", "type=a+b&api_key=s")][..], "?type=a b"),
            (
                &[("http.target", "/u/7?x=1"), ("http.route", "/u/<int:id>")],
                "?id=7 ?x=1",
            ),
            (
                &[("url.path", "/u/7/8"), ("http.route", "/u/{a}/:b")],
                "?a=7 ?b=8",
            ),
            (&[("url.path", "/u/7")], "url.path=/u/7"),
        ] {
            let mut attributes = given
                .iter()
                .map(|(k, v)| ((*k).into(), (*v).into()))
                .collect();
            split_url(&mut attributes);
            attributes.remove("http.route");
            let shown = attributes
                .iter()
                .map(|(key, value)| format!("{key}={value}"));
            assert_eq!(Vec::from_iter(shown).join(" "), expected);
        }
    }
}
