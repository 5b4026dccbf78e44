//! Shuffle sharding limits each tenant to a few partitions, called its shard. The shards of
//! different tenants overlap little, so a flood from one tenant affects few others.
//!
//! Each tenant has its own ranking of all partitions, and its shard is the top of that ranking. The
//! ranking goes round-robin over the zones, and over the ingesters in each zone. An ingester's
//! partitions are sorted by a pseudo-random weight, highest first. Adding or removing a partition
//! changes at most one member of a shard.
//!
//! When a partition is replaced, the next partition of the same ingester takes its rank. A tenant's
//! old data stays where it is, so queries ask all leaders.

use std::collections::BTreeMap;

use bonghwa_model::TenantId;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::ring::{Member, Ring, ShardSet};

/// The part of a ring that one tenant may use.
#[derive(Clone, Debug)]
pub struct TenantRing<'a> {
    pub(crate) ring: &'a Ring,
    /// For each partition of the ring, whether the tenant may use it. `None` allows all.
    pub(crate) members: Option<Vec<bool>>,
    pub(crate) size: usize,
}

impl TenantRing<'_> {
    /// Returns how many partitions the tenant may use.
    pub fn len(&self) -> usize {
        self.size
    }

    /// Returns whether there is no partition to write to.
    pub fn is_empty(&self) -> bool {
        self.size == 0
    }

    /// Selects the partitions for a service as [`Ring::shard_set`] does, but only among those that
    /// the tenant may use.
    pub fn shard_set(&self, key: u64, width: usize) -> ShardSet {
        match &self.members {
            None => self.ring.shard_set(key, width),
            Some(members) => self
                .ring
                .walk(key, width.clamp(1, self.size), |member| members[member]),
        }
    }
}

/// Chooses the `size` partitions of a tenant's shuffle shard. Returns one flag per partition, true
/// if it is chosen.
pub(crate) fn members(ring: &[Member], tenant: &TenantId, size: usize) -> Vec<bool> {
    let tenant = xxh3_64(tenant.as_str().as_bytes());
    let draw = |bytes: &[u8]| xxh3_64_with_seed(bytes, tenant);
    let mut zones: BTreeMap<&str, BTreeMap<u64, Vec<Drawn>>> = BTreeMap::new();
    for (member, Member { seed, place, .. }) in ring.iter().enumerate() {
        let drawn = (draw(&seed.to_le_bytes()), member);
        zones
            .entry(&place.zone)
            .or_default()
            .entry(place.ingester)
            .or_default()
            .push(drawn);
    }
    let of_zone = |ingesters: BTreeMap<u64, Vec<Drawn>>| {
        in_turns(ingesters.into_iter().map(|(id, mut partitions)| {
            partitions.sort_unstable();
            (draw(&id.to_le_bytes()), partitions)
        }))
    };
    let order = in_turns(
        zones
            .into_iter()
            .map(|(zone, ingesters)| (draw(zone.as_bytes()), of_zone(ingesters))),
    );
    let mut marked = vec![false; ring.len()];
    order
        .into_iter()
        .take(size)
        .for_each(|(_, member)| marked[member] = true);
    marked
}

/// The pseudo-random weight that ranks a partition for a tenant, and the partition's index in the
/// ring.
type Drawn = (u64, usize);

/// Merges lists of partitions by taking one from each list in turn. The list with the lowest weight
/// goes first.
fn in_turns(groups: impl Iterator<Item = (u64, Vec<Drawn>)>) -> Vec<Drawn> {
    let mut groups: Vec<(u64, Vec<Drawn>)> = groups.collect();
    groups.sort_unstable();
    let turns = groups
        .iter()
        .map(|(_, group)| group.len())
        .max()
        .unwrap_or(0);
    (0..turns)
        .flat_map(|turn| {
            groups
                .iter()
                .filter_map(move |(_, group)| group.get(turn).copied())
        })
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;
    use crate::{Place, key};

    fn tenant(n: usize) -> TenantId {
        TenantId::new(&format!("tenant-{n}")).unwrap()
    }

    /// Builds the partitions of a test cluster, `each` per ingester. Ingesters are assigned to
    /// zones round-robin.
    fn partitions(ingesters: usize, each: usize, zones: usize) -> Vec<(String, Place)> {
        let place = |n: usize| Place {
            zone: format!("zone-{}", n / each % zones),
            ingester: (n / each) as u64,
        };
        (0..ingesters * each)
            .map(|n| (format!("logs-{n:04}"), place(n)))
            .collect()
    }

    fn ring(partitions: &[(String, Place)]) -> Ring {
        Ring::placed(
            partitions
                .iter()
                .map(|(name, place)| (name.as_str(), place.clone())),
        )
    }

    fn shard(ring: &Ring, tenant: &TenantId, size: usize) -> BTreeSet<String> {
        let members = ring.of_tenant(tenant, size);
        let set = members.shard_set(key(tenant, "any"), usize::MAX);
        assert_eq!(set.len(), members.len());
        set.partitions().map(ToString::to_string).collect()
    }

    #[test]
    fn zero_and_too_many_are_all() {
        let ring = ring(&partitions(3, 2, 3));
        for size in [0, 6, 7, usize::MAX] {
            assert_eq!(shard(&ring, &tenant(1), size).len(), 6, "{size}");
        }
        let (whole, own) = (
            ring.shard_set(7, 3),
            ring.of_tenant(&tenant(1), 0).shard_set(7, 3),
        );
        assert!(
            whole.partitions().eq(own.partitions()),
            "without a shard nothing changes"
        );
        let empty = Ring::new([]);
        assert!(empty.of_tenant(&tenant(1), 4).is_empty());
        assert_eq!(empty.of_tenant(&tenant(1), 4).shard_set(7, 3).len(), 0);
    }

    /// A tenant's shuffle shard must not change, because different releases must agree on it.
    #[test]
    fn the_choice_is_pinned() {
        let ring = ring(&partitions(8, 2, 2));
        let chosen: Vec<String> = (0..3)
            .map(|n| {
                shard(&ring, &tenant(n), 3)
                    .into_iter()
                    .collect::<Vec<_>>()
                    .join(" ")
            })
            .collect();
        assert_eq!(
            chosen,
            [
                "logs-0000 logs-0008 logs-0014",
                "logs-0000 logs-0002 logs-0006",
                "logs-0002 logs-0008 logs-0011"
            ]
        );
    }

    /// Limiting a ring to a tenant's partitions must route services exactly like a new ring built
    /// from those partitions. This must hold for any number of partitions per service.
    #[test]
    fn widths_stay_inside_the_shard() {
        let all = partitions(16, 4, 1);
        let ring = ring(&all);
        for n in 0..50 {
            let (tenant, size) = (tenant(n), n % 7 + 1);
            let own = shard(&ring, &tenant, size);
            assert_eq!(own.len(), size);
            let alone = Ring::new(own.iter().map(String::as_str));
            for width in [1, 2, size, size + 1, 64, usize::MAX] {
                let set = ring
                    .of_tenant(&tenant, size)
                    .shard_set(key(&tenant, "hot"), width);
                assert_eq!(set.len(), width.min(size));
                assert!(
                    set.partitions()
                        .eq(alone.shard_set(key(&tenant, "hot"), width).partitions()),
                    "{width}"
                );
            }
        }
    }

    #[test]
    fn services_use_the_whole_shard() {
        let ring = ring(&partitions(16, 4, 1));
        let members = ring.of_tenant(&tenant(1), 4);
        let of = |n: usize| {
            members
                .shard_set(key(&tenant(1), &format!("service-{n}")), 1)
                .pick(0)
                .unwrap()
                .clone()
        };
        let used: BTreeSet<_> = (0..200).map(of).collect();
        assert_eq!(used.len(), 4);
    }

    /// Two tenants that each use 4 of 64 partitions share 0.25 partitions on average. They almost
    /// never share all 4.
    #[test]
    fn two_tenants_share_little() {
        for all in [
            partitions(64, 1, 1),
            partitions(16, 4, 1),
            partitions(64, 1, 4),
        ] {
            let ring = ring(&all);
            let shards: Vec<_> = (0..200).map(|n| shard(&ring, &tenant(n), 4)).collect();
            let mut shared = [0usize; 5];
            for (n, one) in shards.iter().enumerate() {
                shards[..n]
                    .iter()
                    .for_each(|other| shared[one.intersection(other).count()] += 1);
            }
            let pairs: usize = shared.iter().sum();
            let mean = shared
                .iter()
                .enumerate()
                .map(|(n, count)| n * count)
                .sum::<usize>() as f64
                / pairs as f64;
            assert!((0.15..0.35).contains(&mean), "{mean} of {shared:?}");
            assert!(shared[3] + shared[4] < pairs / 500, "{shared:?}");
        }
    }

    #[test]
    fn tenants_are_balanced() {
        let ring = ring(&partitions(16, 4, 1));
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for n in 0..6_400 {
            shard(&ring, &tenant(n), 4)
                .into_iter()
                .for_each(|p| *counts.entry(p).or_default() += 1);
        }
        assert_eq!(counts.len(), 64);
        assert!(
            counts.values().all(|count| (300..500).contains(count)),
            "{counts:?}"
        );
    }

    #[test]
    fn a_shard_spreads_over_zones_and_ingesters() {
        let all = partitions(12, 4, 3);
        let places: BTreeMap<&str, &Place> = all
            .iter()
            .map(|(name, place)| (name.as_str(), place))
            .collect();
        for n in 0..100 {
            for (size, zones, ingesters) in [
                (1, 1, 1),
                (2, 2, 2),
                (3, 3, 3),
                (4, 3, 4),
                (12, 3, 12),
                (20, 3, 12),
            ] {
                let own = shard(&ring(&all), &tenant(n), size);
                let of = || own.iter().map(|name| places[name.as_str()]);
                assert_eq!(
                    of().map(|p| &p.zone).collect::<BTreeSet<_>>().len(),
                    zones,
                    "{size}"
                );
                assert_eq!(
                    of().map(|p| p.ingester).collect::<BTreeSet<_>>().len(),
                    ingesters,
                    "{size}"
                );
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(256))]

        #[test]
        #[ignore = "tier slow"]
        fn one_partition_changes_one_member_at_most(
            places in prop::collection::vec((0u8..4, 0u64..6), 2..40),
            gone in any::<prop::sample::Index>(),
            size in 1usize..12,
        ) {
            // Make the ingester's id depend on the zone, so that no ingester is in two zones.
            let place = |(zone, ingester)| Place { zone: format!("zone-{zone}"), ingester: ingester * 4 + u64::from(zone) };
            let all: Vec<(String, Place)> =
                places.into_iter().enumerate().map(|(n, p)| (format!("logs-{n:04}"), place(p))).collect();
            let mut left = all.clone();
            let gone = left.remove(gone.index(all.len())).0;
            for n in 0..20 {
                let (with, without) = (shard(&ring(&all), &tenant(n), size), shard(&ring(&left), &tenant(n), size));
                let (lost, won) = (with.difference(&without).count(), without.difference(&with).count());
                prop_assert!(lost <= 1 && won <= 1, "{:?} became {:?} without {}", with, without, gone);
                prop_assert!(with.contains(&gone) || with.len() == without.len());
            }
        }
    }
}
