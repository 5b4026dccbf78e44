//! A restore from the object store alone has as many rows as the catalog, whenever the last backup
//! was written.

use std::sync::Arc;

use bonghwa_cluster::Catalog;
use bonghwa_meta::{Bucket, Recovery, Source};

use crate::world::World;

/// Restores from a copy of the store. The caller must ensure that everything is flushed.
pub async fn check(world: &World, catalog: &Catalog) {
    let bucket = Bucket {
        store: Arc::new(world.objects.objects().fork()),
        local_root: None,
        url: "a copy of the simulated store".into(),
    };
    let recovered = match Recovery::new(bucket).run(Source::Backup).await {
        Ok(recovered) => recovered,
        Err(error) => return world.violation(format!("a restore fails: {error}")),
    };

    if recovered.source != Source::Backup {
        world.violation("the store has no backup that fits its blocks".to_owned());
    }
    let restored = rows(recovered.state.catalog());
    if restored != rows(catalog) {
        world.violation(format!(
            "a restore has {restored} rows, and the catalog has {}",
            rows(catalog)
        ));
    }
}

fn rows(catalog: &Catalog) -> u64 {
    let tenants = catalog.blocks().flat_map(|block| &block.tenants);
    tenants.map(|rows| rows.items).sum()
}
