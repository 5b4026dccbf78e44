//! Tests a group that gets a new member, whose first snapshot is larger than any message.

use std::sync::Arc;

use async_trait::async_trait;
use bonghwa_replog::{
    Group, GroupOptions, Host, HostOptions, LocalNetwork, MemoryDisk, NodeId, Payload, RpcKind,
    Store, StoreOptions, Transport, TransportError,
};
use bytes::Bytes;

use crate::kit::{Ledger, eventually, host_options, patiently};

const MESSAGE_BYTES: usize = 4096;

/// Fails the test at a message that a real transport would not carry.
struct Narrow(Arc<dyn Transport>);

#[async_trait]
impl Transport for Narrow {
    async fn call(
        &self,
        target: NodeId,
        addr: &str,
        group: &str,
        kind: RpcKind,
        body: Bytes,
    ) -> Result<Bytes, TransportError> {
        assert!(
            body.len() < 2 * MESSAGE_BYTES,
            "{kind:?} has {} bytes",
            body.len()
        );
        self.0.call(target, addr, group, kind, body).await
    }
}

async fn start(id: NodeId, network: &Arc<LocalNetwork>) -> (Arc<Host>, Arc<Group>, Arc<Ledger>) {
    let store = Store::memory(&MemoryDisk::new(), StoreOptions::default());
    let options = HostOptions {
        max_message_bytes: MESSAGE_BYTES,
        ..host_options()
    };
    let host = Host::new(id, store, Arc::new(Narrow(network.transport(id))), options);
    network.attach(&host);

    let options = GroupOptions {
        name: "meta".into(),
        members: [(id, format!("node-{id}"))].into(),
        fixed_members: false,
        bootstrap: id == 1,
        prompt_commits: true,
        vital: true,
    };
    let ledger = Arc::<Ledger>::default();
    let group = host.open_group(options, ledger.clone()).await.unwrap();
    (host, group, ledger)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_gets_a_large_snapshot_in_pieces_and_takes_over() {
    let network = LocalNetwork::new();
    let (_first_host, first, first_ledger) = start(1, &network).await;
    for line in 0..100 {
        first
            .append(Payload::new(format!("{line:01000}")))
            .await
            .unwrap();
    }
    first.trim(first.applied()).await.unwrap();
    eventually("the purge", || first.status().first_position > 100).await;

    let (_second_host, second, second_ledger) = start(2, &network).await;
    assert!(!second.has_caught_up());
    first.add_learner(2, "node-2").await.unwrap();
    patiently(second.wait_caught_up()).await.unwrap();
    assert_eq!(second_ledger.0.lock().1, first_ledger.0.lock().1);

    first.set_voters([2].into()).await.unwrap();
    eventually("the new member leads", || second.is_leader()).await;
    second.append(Payload::new("alone")).await.unwrap();
    let members = second.membership().members;
    assert_eq!(
        Vec::from_iter(members.iter().map(|member| member.node)),
        [2]
    );
}
