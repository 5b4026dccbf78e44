//! Adds, drains and destroys nodes, and replaces or restores their disks, while other faults are active.

use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::node_id;
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::{MetaClient, v1};
use bonghwa_seam as seam;
use parking_lot::Mutex;

use crate::dice;
use crate::roles::{LATER_META, Machine, Role};
use crate::world::World;

/// How long the simulated operator waits for a drain to finish before requesting it again.
const INSIST: Duration = Duration::from_secs(20);

/// How long a restored copy tries to join.
const RESTORED_FOR: Duration = Duration::from_secs(5);

/// Makes one change of the ingesters and one of meta, at the same time. Returns when the nodes and
/// disks that left keep nothing.
pub async fn change(world: Arc<World>, really: bool) {
    if really {
        let ingesters = change_one(&world, Role::Ingester, "ingester-4");
        let metas = change_one(&world, Role::Meta, LATER_META);
        futures::future::join(ingesters, metas).await;
    }
}

/// Replaces the disk of a node. Or adds a node, and then drains or destroys one.
async fn change_one(world: &World, role: Role, added: &str) {
    let pause = || {
        seam::sleep(dice::between(
            Duration::from_millis(100),
            Duration::from_secs(12),
        ))
    };
    let keeps_name = dice::chance(0.4);
    pause().await;
    if !keeps_name {
        world.add(added, role, &format!("zone-{}", 1 + dice::below(3)));
        pause().await;
    }
    let names = world.names(role);
    let Some((leaving, id)) = dice::one_of(&names).and_then(|name| Some((name, world.id(name)?)))
    else {
        return;
    };

    if keeps_name {
        if role == Role::Ingester && dice::chance(0.5) {
            restore_old_copy(world, leaving).await;
        }
        world.replace_disk(leaving);
    } else if role == Role::Ingester && dice::chance(0.5) {
        world.lose(leaving);
    } else {
        // Repeat the drain request. Meta may have removed the node meanwhile, and it then rejoins
        // as an undrained node.
        drain(world, leaving).await;
        while seam::timeout(INSIST, wait_until_replaced(world, id))
            .await
            .is_err()
        {
            drain(world, leaving).await;
        }
        world.stop(leaving).await;
        world.lose(leaving);
    }
    wait_until_replaced(world, id).await;
}

/// Starts a node from a copy of its directory that is older than its last restart. The copy lacks
/// acked entries, so meta must refuse it. The operator then gives the node an empty disk.
async fn restore_old_copy(world: &World, name: &str) {
    let Some(live) = world.machine(name) else {
        return;
    };
    let copied = live.incarnations.lock().clone();
    let copy = Machine {
        disk: live.disk.copy(),
        incarnations: Arc::new(Mutex::new(copied.clone())),
        ..live.clone()
    };
    // A registration leaves only its own incarnation on the disk.
    let has_registered = |machine: &Machine| matches!(machine.incarnations.lock()[..], [only] if !copied.contains(&only));

    world.crash(name, false);
    world.start(name);
    while !has_registered(&live) {
        seam::sleep(Duration::from_secs(1)).await;
    }
    world.restore(copy.clone());
    seam::sleep(RESTORED_FOR).await;
    if has_registered(&copy) {
        world.violation(format!("meta has accepted an old copy of {name}"));
    }
}

async fn drain(world: &World, name: &str) {
    world.trace.line(format!("{name} is drained"));
    let drain = v1::SetNodeDrain {
        node: node_id(name),
        drain: true,
    };
    let command = v1::Command {
        kind: Some(Kind::SetNodeDrain(drain)),
    };
    loop {
        for meta in world.names(Role::Meta) {
            let command = command.clone();
            let done = world.network.call("client", &meta, |servers| async move {
                match servers.meta() {
                    Some(meta) => meta
                        .execute(command)
                        .await
                        .is_ok_and(|result| !is_rejected(&result)),
                    None => false,
                }
            });
            if matches!(
                seam::timeout(Duration::from_secs(10), done).await,
                Ok(Ok(true))
            ) {
                return;
            }
        }
        seam::sleep(Duration::from_secs(1)).await;
    }
}

fn is_rejected(result: &v1::CommandResult) -> bool {
    matches!(
        result.outcome,
        Some(v1::command_result::Outcome::Rejection(_))
    )
}

/// Waits until meta's leader confirms that the disk has no replica and no place in meta's group.
async fn wait_until_replaced(world: &World, id: u64) {
    loop {
        for name in world.names(Role::Meta) {
            let confirmed = world
                .network
                .call("client", &name, move |servers| async move {
                    let meta = servers.meta_node()?;
                    let members = meta.members();
                    // A command commits only after the changes of the members before it.
                    let nothing = Kind::RemoveNode(v1::RemoveNode { node: 0 });
                    meta.execute(v1::Command {
                        kind: Some(nothing),
                    })
                    .await
                    .ok()?;
                    let has_replica = meta
                        .catalog()
                        .all_partitions()
                        .any(|p| p.replicas.contains(&id));
                    Some(!has_replica && members.iter().all(|member| member.node != id))
                });
            if let Ok(Ok(Some(true))) = seam::timeout(Duration::from_secs(5), confirmed).await {
                world.trace.line(format!("{id:x} keeps nothing any more"));
                return;
            }
        }
        seam::sleep(Duration::from_secs(1)).await;
    }
}
