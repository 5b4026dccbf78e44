//! Decides how a meta node gets into meta's group: it has the group's log, founds the group with
//! its peers, or joins a group that exists.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, bail};
use bonghwa_cluster::seam;
use bonghwa_meta::BucketError;
use bonghwa_protocol::{RemoteOptions, RpcError, v1};
use futures::future::join_all;

use crate::config::Config;
use crate::membership::Member;
use crate::peer::{PeerTransport, identify};
use crate::waiting::Waiting;

/// The pause between two questions to a peer.
const POLL: Duration = Duration::from_millis(250);
/// How long a peer may take to open its log.
const OPENING: Duration = Duration::from_secs(20);

/// How a meta node gets into the group.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Entry {
    /// The group has this node as a member, or had it.
    Return,
    /// These nodes have empty logs, and begin a new catalog together.
    Found(BTreeMap<u64, String>),
    /// The group exists. The node registers there, and the leader adds it.
    Join,
}

/// A peer's address, and its answer.
type Answer = (String, Result<v1::Identity, RpcError>);

/// Asks the peers of a node with an empty log, until their answers decide. `refusal` says why the
/// object store allows no new catalog.
pub(super) async fn entry_with_empty_log(
    config: &Config,
    member: &Member,
    remote: &RemoteOptions,
    mut refusal: Option<BucketError>,
) -> Result<Entry> {
    let peers = config.meta_peer_addresses();
    let own = member.identity.id;
    if peers.is_empty() {
        return Ok(Entry::Found([(own, member.address.clone())].into()));
    }

    let began = seam::now();
    let mut waiting = Waiting::begin();
    loop {
        let ask = |peer: &String| {
            let peer = peer.clone();
            async move {
                let answer = identify(&peer, remote).await;
                (peer, answer)
            }
        };
        let answers: Vec<Answer> = join_all(peers.iter().map(ask)).await;
        check_list(config, member, &answers)?;
        if let Some(entry) = decide(own, &answers) {
            return Ok(entry);
        }

        match answers.iter().find(|(_, answer)| answer.is_err()) {
            Some((peer, Err(error))) => {
                waiting.still(format_args!("the meta node {peer}: {error}"))
            }
            // All peers run, and none has the catalog. One may still be opening its log.
            _ => match refusal.take_if(|_| began.elapsed() > OPENING) {
                Some(refusal) => return Err(refusal.into()),
                None => waiting.still(format_args!("one of {} to open its log", config.meta_peers)),
            },
        }
        seam::sleep(POLL).await;
    }
}

/// Refuses a list that lacks this node, or has a node twice. That shows once all have answered.
fn check_list(config: &Config, member: &Member, answers: &[Answer]) -> Result<()> {
    let ids = answers
        .iter()
        .map(|(_, answer)| Some(answer.as_ref().ok()?.id));
    let Some(ids) = ids.collect::<Option<Vec<u64>>>() else {
        return Ok(());
    };
    if (1..ids.len()).any(|at| ids[..at].contains(&ids[at])) {
        bail!(
            "meta_peers: two of {} are one node: list each once",
            config.meta_peers
        );
    }
    if !ids.contains(&member.identity.id) {
        bail!(
            "meta_peers: this node, {}, is none of {}: list the address that it advertises, {}, on all meta nodes",
            member.identity.name,
            config.meta_peers,
            member.address
        );
    }
    Ok(())
}

/// A new group needs the word of every peer that its log is empty. A silent one may have a catalog.
fn decide(own: u64, answers: &[Answer]) -> Option<Entry> {
    let mut empty = BTreeMap::new();
    let mut exists = false;
    for (address, answer) in answers {
        let Ok(peer) = answer else { continue };
        match &peer.meta_group {
            Some(group) if group.members.contains(&own) => return Some(Entry::Return),
            Some(group) if !group.members.is_empty() => exists = true,
            Some(group) if group.may_found => drop(empty.insert(peer.id, address.clone())),
            Some(_) => {}
            // A release before 0.2.0 does not say. It is part of a cluster that is being upgraded.
            None => exists |= peer.roles.iter().any(|role| role == "meta"),
        }
    }

    if exists {
        return Some(Entry::Join);
    }
    (empty.len() == answers.len()).then_some(Entry::Found(empty))
}

/// Tells the transport which node answers at each address of `meta_peers`. After a restart of all
/// meta nodes, the addresses in the catalog may be out of date.
pub(super) async fn introduce_peers(
    peers: Vec<String>,
    transport: &PeerTransport,
    remote: &RemoteOptions,
) {
    let introduce = |peer: String| async move {
        let mut backoff = bonghwa_cluster::Backoff::new(POLL, POLL * 8);
        loop {
            match identify(&peer, remote).await {
                Ok(identity) => return transport.learn(identity.id, &peer),
                Err(_) => backoff.wait().await,
            }
        }
    };
    join_all(peers.into_iter().map(introduce)).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(id: u64, group: Option<(bool, &[u64])>) -> Answer {
        let identity = v1::Identity {
            id,
            roles: vec!["meta".into()],
            meta_group: group.map(|(may_found, members)| v1::MetaGroup {
                may_found,
                members: members.to_vec(),
            }),
            ..Default::default()
        };
        (format!("m{id}:7801"), Ok(identity))
    }

    #[test]
    fn a_group_is_founded_only_if_every_log_is_empty() {
        let empty = |id| peer(id, Some((true, &[])));
        let silent = || ("m3:7801".to_owned(), Err(RpcError::timeout("silent")));
        let founders = (1..=3).map(|id| (id, format!("m{id}:7801"))).collect();
        for (third, expected) in [
            (empty(3), Some(Entry::Found(founders))),
            (silent(), None),
            (peer(3, Some((false, &[]))), None),
            (peer(3, Some((true, &[1, 2, 3]))), Some(Entry::Return)),
            (peer(3, Some((true, &[3, 8, 9]))), Some(Entry::Join)),
            (peer(3, None), Some(Entry::Join)),
        ] {
            assert_eq!(decide(1, &[empty(1), empty(2), third]), expected);
        }

        let survivor = peer(2, Some((true, &[2, 3, 9])));
        assert_eq!(
            decide(1, &[empty(1), survivor, silent()]),
            Some(Entry::Join)
        );
    }
}
