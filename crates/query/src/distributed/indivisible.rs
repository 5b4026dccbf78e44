//! Remembers queries whose steps could not be evaluated separately, to avoid splitting them by time
//! again.

use std::collections::VecDeque;

use parking_lot::Mutex;

/// How many of the most recent queries are remembered.
const MOST: usize = 256;

/// The hashes of the queries that could not be split by time.
#[derive(Debug, Default)]
pub(crate) struct Indivisible(Mutex<VecDeque<u64>>);

impl Indivisible {
    pub(crate) fn knows(&self, query: u64) -> bool {
        self.0.lock().contains(&query)
    }

    pub(crate) fn learn(&self, query: u64) {
        let mut known = self.0.lock();
        if !known.contains(&query) {
            known.truncate(MOST - 1);
            known.push_front(query);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_are_known() {
        let whole = Indivisible::default();
        (0..1000).for_each(|query| whole.learn(query));
        assert!(whole.knows(999) && whole.knows(744) && !whole.knows(743));
    }
}
