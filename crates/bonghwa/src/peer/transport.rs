//! The replicated log's transport over gRPC: one stream to each node, whatever the number of
//! groups.
//!
//! A node may have a new address after each restart. The catalog has it first, but only while meta
//! has a leader. So the transport tries every address that it knows of a node, in turn.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bonghwa_cluster::ClusterView;
use bonghwa_protocol::RemoteOptions;
use bonghwa_replog::{NodeId, RpcKind, Transport, TransportError};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::link::{Call, Link};

/// Carries messages to the nodes of the cluster.
pub struct PeerTransport {
    options: RemoteOptions,
    /// The current node addresses. Set only once meta answers, because meta itself uses this
    /// transport.
    view: OnceLock<Arc<ClusterView>>,
    routes: Mutex<HashMap<NodeId, Route>>,
}

/// The way to one node.
#[derive(Default)]
struct Route {
    /// The address in the catalog, when it was last looked up.
    registered: Option<String>,
    /// The addresses from other sources, newest first.
    learned: Vec<String>,
    link: Option<Link>,
}

impl Route {
    /// Returns the address for the next call. `given` is the one that the log has.
    fn address<'a>(&'a self, given: &'a str) -> &'a str {
        let others = self.learned.iter().map(String::as_str).chain([given]);
        let mut known = self.registered.as_deref().into_iter().chain(others);
        match &self.link {
            None => known.next().unwrap_or(given),
            Some(link) if link.has_failed() => next_after(known, &link.address).unwrap_or(given),
            Some(link) => &link.address,
        }
    }
}

/// Returns the address that follows `failed`, or else the first.
fn next_after<'a>(known: impl Iterator<Item = &'a str>, failed: &str) -> Option<&'a str> {
    let mut distinct: Vec<&str> = Vec::new();
    for address in known {
        if !distinct.contains(&address) {
            distinct.push(address);
        }
    }
    let mut later = distinct
        .iter()
        .skip_while(|address| **address != failed)
        .skip(1);
    later.next().or(distinct.first()).copied()
}

impl PeerTransport {
    /// Creates a transport without open streams.
    pub fn new(options: RemoteOptions) -> Arc<Self> {
        Arc::new(PeerTransport {
            options,
            view: OnceLock::new(),
            routes: Mutex::default(),
        })
    }

    /// Looks up node addresses in the catalog from now on, because they can change.
    pub fn follow(&self, view: Arc<ClusterView>) {
        // The view is set only once, when the node opens.
        let _ = self.view.set(view);
    }

    /// Adds an address at which a node may be.
    pub fn learn(&self, node: NodeId, address: &str) {
        let mut routes = self.routes.lock();
        routes
            .entry(node)
            .or_default()
            .learned
            .insert(0, address.to_owned());
    }

    fn calls(&self, target: NodeId, given: &str) -> mpsc::Sender<Call> {
        let catalog = self.view.get().map(|view| view.current());
        let node = catalog.as_ref().and_then(|catalog| catalog.node(target));
        let registered = node.map(|node| &node.address);

        let mut routes = self.routes.lock();
        let route = routes.entry(target).or_default();
        if registered != route.registered.as_ref() {
            // The first address from the catalog may be older than that of a link that works.
            if route.registered.is_some() {
                route.link = None;
            }
            route.registered = registered.cloned();
        }
        let address = route.address(given);
        if let Some(link) = route.link.as_ref().filter(|link| link.address == address) {
            return link.calls();
        }
        let link = Link::new(target, address, self.options.clone());
        route.link.insert(link).calls()
    }
}

#[async_trait]
impl Transport for PeerTransport {
    async fn call(
        &self,
        target: NodeId,
        addr: &str,
        group: &str,
        kind: RpcKind,
        body: Bytes,
    ) -> Result<Bytes, TransportError> {
        let unreachable = |message: String| TransportError::Unreachable {
            target,
            addr: addr.to_owned(),
            message,
        };
        let (answer, answered) = oneshot::channel();
        let call = Call {
            group: group.to_owned(),
            kind: kind.as_u8(),
            body,
            answer,
        };
        let calls = self.calls(target, addr);
        if calls.send(call).await.is_err() {
            return Err(unreachable("its address changed".to_owned()));
        }
        match answered.await {
            Ok(Ok(message)) if message.error.is_empty() => Ok(message.body),
            Ok(Ok(message)) => Err(TransportError::Refused {
                target,
                message: message.error,
            }),
            Ok(Err(broken)) => Err(unreachable(broken)),
            Err(_) => Err(unreachable("its address changed".to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_address_gets_its_turn() {
        let known = ["a", "b", "a", "c", "b"];
        for (failed, next) in [("a", "b"), ("b", "c"), ("c", "a"), ("gone", "a")] {
            assert_eq!(next_after(known.into_iter(), failed), Some(next));
        }
    }
}
