//! The memory budget, and its division among the roles of a process.
//!
//! A share never exceeds the role's own default, which is enough on any machine. The shares add up
//! to nearly the whole budget, because they are rarely full at once. [`crate::memory`] acts when
//! they are.

use bonghwa_compactor::CompactorOptions;
use bonghwa_ingester::IngesterOptions;
use bonghwa_query::EngineOptions;
use bonghwa_replog::StoreOptions;
use serde::{Deserialize, Serialize};

use super::Config;
use crate::memory::{self, Source};
use crate::roles::Need;
use crate::units::AutoSize;

const MIB: usize = 1 << 20;

// The shares of a process with all roles, in percent of the budget.
const HEADS: usize = 16;
/// This holds the largest body and its decoded rows, with room for small requests beside them.
const REQUESTS: usize = 27;
const QUERIES: usize = 24;
const CACHES: usize = 8;
const COMPACTION: usize = 10;
const SCRAPES: usize = 8;

/// With fewer roles, the shares grow until they add up to this percentage.
const FILLED: usize = 70;
/// A share grows at most by this factor, because each role also has memory that is not counted.
const MAX_GROWTH: usize = 3;
/// One request body may take this part of the budget.
const BODY_SHARE: usize = 8;

/// The memory budget of the process.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Memory {
    /// The memory that this process may use. `auto`: the limit of its cgroup, or else the memory of
    /// the machine.
    pub limit: AutoSize,
}

impl Memory {
    /// The smallest budget. A smaller cgroup gets the shares of this budget.
    pub const MIN_BYTES: usize = 128 * MIB;
}

/// The budget and its shares in bytes. A key that is set replaces its share.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    pub limit: usize,
    pub source: Source,
    pub heads: usize,
    pub flush: usize,
    pub log_cache: usize,
    pub requests: usize,
    pub body: usize,
    pub decompressed_body: usize,
    /// All queries and their answers.
    pub queries: usize,
    /// One query.
    pub query: usize,
    pub footer_cache: usize,
    pub series_cache: usize,
    pub results_cache: usize,
    pub block_cache: usize,
    pub compaction_job: usize,
    pub scrapes: usize,
}

impl Config {
    /// Divides the memory budget.
    pub fn budget(&self) -> Budget {
        let (limit, source) = match self.memory.limit.0 {
            Some(limit) => (limit, Source::Key),
            None => memory::available(),
        };
        let divided = limit.max(Memory::MIN_BYTES);
        let used = self.used_percent();
        let share = |percent: usize| {
            let grown =
                (100 * percent * FILLED / used).clamp(100 * percent, 100 * percent * MAX_GROWTH);
            whole_mebibytes(divided / 10_000 * grown)
        };
        let (ingester, query) = (&self.ingester, &self.query);

        // A total that is not set makes room for a part that is set.
        let defaults = IngesterOptions::default();
        let for_flushes = ingester.flush_bytes.0.unwrap_or(0).saturating_mul(4);
        let heads = or_share(
            ingester.head_bytes,
            share(HEADS).max(for_flushes),
            defaults.head_bytes,
        );
        let flush = or_share(ingester.flush_bytes, heads / 4, defaults.flush_bytes);

        let defaults = bonghwa_distributor::Options::default();
        let (section, body) = (&self.distributor, whole_mebibytes(divided / BODY_SHARE));
        let requests = or_share(
            section.max_inflight_bytes,
            share(REQUESTS),
            defaults.max_inflight_bytes,
        );
        let decompressed_body = or_share(
            section.max_decompressed_bytes,
            body.max(section.max_body_bytes.0.unwrap_or(0)),
            defaults.max_decompressed_bytes,
        );
        let body = or_share(section.max_body_bytes, body, defaults.max_body_bytes);

        let defaults = EngineOptions::default();
        let for_one = query.memory_bytes.0.unwrap_or(0).saturating_mul(2);
        let queries = or_share(
            query.total_memory_bytes,
            share(QUERIES).max(for_one),
            defaults.total_memory_bytes,
        );
        // A total that is set is open to one query, up to the default.
        let of_one = query.total_memory_bytes.0.unwrap_or(queries / 2);
        let cache = whole_mebibytes(share(CACHES) / 5);

        let job = (share(COMPACTION) / self.compactor.concurrency.max(1)).max(16 * MIB);
        Budget {
            limit,
            source,
            heads,
            flush,
            log_cache: (share(HEADS) / 8).min(StoreOptions::default().tail_cache_bytes),
            requests,
            body,
            decompressed_body,
            queries,
            query: or_share(query.memory_bytes, of_one, defaults.memory_bytes),
            footer_cache: or_share(query.footer_cache_bytes, cache, defaults.footer_cache_bytes),
            series_cache: or_share(
                query.series_cache_bytes,
                2 * cache,
                defaults.series_cache_bytes,
            ),
            results_cache: or_share(
                query.results_cache_bytes,
                cache,
                defaults.results_cache_bytes,
            ),
            block_cache: or_share(query.cache_memory_bytes, cache, 64 * MIB),
            compaction_job: or_share(
                self.compactor.memory_bytes,
                job,
                CompactorOptions::default().memory_bytes,
            ),
            scrapes: or_share(self.scrape.max_inflight_bytes, share(SCRAPES), 256 * MIB),
        }
    }

    /// Returns the sum of the shares that this process' roles use. It is never 0.
    fn used_percent(&self) -> usize {
        let Ok(roles) = self.roles() else {
            return 100;
        };
        let shares = [
            (roles.has("ingester"), HEADS),
            (roles.has("distributor"), REQUESTS),
            (roles.need(Need::ReadPath), QUERIES + CACHES),
            (roles.has("compactor"), COMPACTION),
            (roles.has("scraper"), SCRAPES),
        ];
        let used = shares.iter().filter(|(is_used, _)| *is_used);
        used.map(|(_, percent)| percent).sum::<usize>().max(1)
    }
}

/// Returns the value of a key if it is set, and otherwise its share, up to `most`.
fn or_share(key: AutoSize, share: usize, most: usize) -> usize {
    key.0.unwrap_or(share.min(most))
}

fn whole_mebibytes(bytes: usize) -> usize {
    bytes / MIB * MIB
}

#[cfg(test)]
mod tests {
    use super::*;

    fn budget(yaml: &str) -> Budget {
        serde_yaml_ng::from_str::<Config>(yaml).unwrap().budget()
    }

    /// Returns the heads, requests, queries, one query and a compaction job, in MiB.
    fn shares(yaml: &str) -> [usize; 5] {
        let all = budget(yaml);
        [
            all.heads,
            all.requests,
            all.queries,
            all.query,
            all.compaction_job,
        ]
        .map(|bytes| bytes / MIB)
    }

    #[test]
    fn shares_follow_the_budget_up_to_the_defaults() {
        assert_eq!(shares("memory: {limit: 512MiB}"), [81, 138, 122, 61, 51]);
        assert_eq!(shares("memory: {limit: 1GiB}"), [163, 256, 245, 122, 102]);
        assert_eq!(shares("memory: {limit: 1TiB}"), [256, 256, 1024, 256, 256]);
        assert_eq!(budget("memory: {limit: 256MiB}").body, 32 * MIB);
    }

    #[test]
    fn a_role_on_its_own_gets_more() {
        assert_eq!(shares("{target: querier, memory: {limit: 1GiB}}")[2], 537);
        assert_eq!(
            shares("{target: ingester, memory: {limit: 256MiB}}")[0],
            122
        );
    }

    #[test]
    fn keys_that_are_set_hold_on_a_small_machine() {
        let set = budget(
            "memory: {limit: 256MiB}
query: {memory_bytes: 300MiB, results_cache_bytes: 0}
ingester: {flush_bytes: 50MiB}
compactor: {memory_bytes: 1GiB}",
        );
        assert_eq!((set.query, set.queries), (300 * MIB, 600 * MIB));
        assert_eq!((set.flush, set.heads), (50 * MIB, 200 * MIB));
        assert_eq!((set.results_cache, set.compaction_job), (0, 1024 * MIB));
    }
}
