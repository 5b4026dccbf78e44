//! Tests garbage collection in a large store, and in a store that refuses some deletes.

use std::time::Duration;

use bonghwa_model::Signal;
use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::support;
use crate::world::{HOUR, World, without_errors};

#[tokio::test(start_paused = true)]
async fn neither_a_refused_delete_nor_a_long_listing_stops_the_others() {
    let (mut world, mut rng) = (World::new().await, StdRng::seed_from_u64(1));
    for _ in 0..12 {
        let batches = support::batches(Signal::Logs, &mut rng);
        world
            .flush(Signal::Logs, &batches, &Default::default())
            .await;
    }
    let flushed = world.store.paths().await;
    *world.store.locked.lock() = Some(flushed[0].as_str().into());
    *world.store.listing.lock() = Duration::from_secs(600);
    let (compactor, now) = (
        world.compactor("n1", Default::default()),
        bonghwa_cluster::seam::unix_nanos(),
    );
    without_errors(compactor.run_once(now).await);
    let report = compactor.run_once(now + 48 * HOUR).await;
    assert!(
        report.errors.len() == 1 && report.errors[0].contains(&flushed[0]),
        "{report:?}"
    );
    let left = world.store.paths().await;
    assert_eq!(
        Vec::from_iter(flushed.iter().filter(|path| left.contains(path))),
        [&flushed[0]]
    );
}
