//! Takes a user's name from the headers of a trusted proxy.

use std::net::IpAddr;

use anyhow::Result;
use http::HeaderMap;
use ipnet::IpNet;

use super::proof::Person;
use crate::config::Proxy;

/// The proxies of `auth.proxy`.
pub(super) struct TrustedProxy {
    networks: Vec<IpNet>,
    user_header: String,
    groups_header: String,
}

impl TrustedProxy {
    pub(super) fn new(config: &Proxy) -> Result<Self> {
        Ok(TrustedProxy {
            networks: config.networks()?,
            user_header: config.user_header.clone(),
            groups_header: config.groups_header.clone(),
        })
    }

    /// Returns the user that a request names, if it came from a proxy. `peer` is the connection's
    /// other end, because anybody can write `X-Forwarded-For`.
    pub(super) fn person(&self, peer: IpAddr, headers: &HeaderMap) -> Option<Person> {
        // A listener on `[::]` sees IPv4 peers as `::ffff:10.0.0.7`.
        let peer = peer.to_canonical();
        if !self.networks.iter().any(|network| network.contains(&peer)) {
            return None;
        }
        let name = only_value(headers, &self.user_header)?.trim();
        let listed = only_value(headers, &self.groups_header);
        let groups = listed.into_iter().flat_map(|list| list.split(','));
        (!name.is_empty()).then(|| Person {
            name: name.to_owned(),
            is_verified: true,
            groups: groups.map(|group| group.trim().to_owned()).collect(),
        })
    }
}

/// A second value may be the client's own, which the proxy failed to remove. Then neither counts.
fn only_value<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut values = headers.get_all(name).iter();
    match (values.next(), values.next()) {
        (Some(only), None) => str::from_utf8(only.as_bytes()).ok(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn only_a_listed_proxy_names_a_user_and_only_once() {
        let mut config = Proxy {
            addresses: vec!["10.0.0.0/24".into(), "::1".into()],
            ..Proxy::default()
        };
        let mut headers = HeaderMap::new();
        let name = HeaderValue::from_bytes("개발자".as_bytes()).unwrap();
        headers.insert("x-forwarded-user", name.clone());
        headers.insert("x-groups", HeaderValue::from_static("shop, bank"));
        headers.insert("x-forwarded-for", HeaderValue::from_static("10.0.0.7"));
        let person = |config: &Proxy, peer: &str, headers: &HeaderMap| {
            let proxy = TrustedProxy::new(config).unwrap();
            proxy.person(peer.parse().unwrap(), headers)
        };

        for peer in ["10.0.0.7", "::ffff:10.0.0.7", "::1"] {
            let found = person(&config, peer, &headers).unwrap();
            assert_eq!((&*found.name, found.groups.len()), ("개발자", 0));
        }
        assert_eq!(person(&config, "10.0.1.7", &headers), None);

        config.groups_header = "X-Groups".into();
        let found = person(&config, "::1", &headers).unwrap();
        assert_eq!(found.groups, ["shop", "bank"]);
        headers.append("x-groups", HeaderValue::from_static("admins"));
        assert!(person(&config, "::1", &headers).unwrap().groups.is_empty());
        headers.append("x-forwarded-user", name);
        assert_eq!(person(&config, "::1", &headers), None);
    }
}
