//! Reads the rows of a time window, one range of sort keys at a time.

use futures::TryStreamExt;

use super::key::{Key, KeyRange, each_key};
use super::survey::View;
use super::{Chunk, Merge, Window, WindowRows};
use crate::BlockError;
use crate::column::Column;
use crate::decode::{Gatherer, Items};
use crate::layout::Order;
use crate::read::{BlockReader, Comparison, Op, Predicate, Scalar};

/// The initial estimate of the memory size of one log record, span or sample, in bytes.
const FIRST_GUESS: usize = 256;
/// The number of sort keys that are sampled to find the middle of a key range.
const LOOKED_AT: usize = 1024;

/// The read position within a time window of the merge.
#[derive(Default)]
pub(super) struct Cursor {
    from: Option<Key>,
    ended: bool,
    /// The number of log records, spans or samples in the chunks read so far.
    items: u64,
    bytes: u64,
}

impl Cursor {
    fn bytes_per_item(&self) -> u64 {
        self.bytes
            .checked_div(self.items)
            .unwrap_or(FIRST_GUESS as u64)
            .max(16)
    }
}

impl Merge {
    /// Returns the next chunk of a window, or `None` at the end. A chunk is unsorted, but all its
    /// rows sort before those of the next chunk.
    pub async fn next(&mut self, rows: &mut WindowRows) -> Result<Option<Chunk>, BlockError> {
        while !rows.cursor.ended {
            let cursor = &mut rows.cursor;
            let items = self.options.chunk_bytes() as u64 / cursor.bytes_per_item();
            let mut range = KeyRange {
                from: cursor.from.clone(),
                to: None,
            };
            range.to = rows.window.sample.after(range.from.as_ref(), items);
            let mut gathered = Gatherer::new(self.signal);
            for block in self.blocks.clone() {
                self.gather(&block, &rows.window, &mut range, &mut gathered)
                    .await?;
            }
            cursor.ended = range.to.is_none();
            cursor.from = range.to;
            cursor.items += gathered.batch().rows() as u64;
            cursor.bytes += gathered.heap_bytes() as u64;
            if gathered.batch().rows() > 0 {
                return Ok(Some(Chunk {
                    gathered,
                    layout: rows.window.layout.clone(),
                }));
            }
        }
        Ok(None)
    }

    /// Adds a block's rows in a key range. Shortens the range if there are too many rows.
    async fn gather(
        &mut self,
        block: &BlockReader,
        window: &Window,
        range: &mut KeyRange,
        gathered: &mut Gatherer,
    ) -> Result<(), BlockError> {
        let layout = &block.footer.layout;
        let mut plan = block
            .plan(&self.request(predicate(window, range, Order::of_compaction(self.signal))))
            .await?;
        if Order::of_compaction(self.signal) == Order::Trace {
            let bound = |key: &Option<Key>, open: [u8; 16]| key.as_ref().map_or(open, |key| key.id);
            plan =
                plan.with_ids_between(bound(&range.from, [0; 16])..=bound(&range.to, [0xff; 16]));
        }
        let needed = (0..layout.schema.fields().len()).collect();
        let view = View::new(self, block)?;
        let mut peak = 0;
        let mut stream = block.arrays(&plan, &needed)?;
        while let Some(arrays) = stream.try_next().await? {
            let add = |gathered: &mut Gatherer| {
                let items = Items::new(layout, &arrays)?;
                let mut kept = view.stays(&arrays, items.len())?;
                for row in 0..items.rows() {
                    for item in items.of_row(row) {
                        kept[item] = kept[item]
                            && (window.start..=window.end).contains(&items.time(item))
                            && range.contains(items.key(row, item));
                    }
                }
                gathered.add(layout, &arrays, &items, &kept)
            };
            add(gathered).map_err(|e| e.at(&block.path))?;
            peak = peak.max(gathered.heap_bytes());
            while gathered.heap_bytes() > self.options.chunk_bytes() && halve(gathered, range) {}
        }
        drop(view);
        self.peak = self.peak.max(peak);
        Ok(())
    }
}

/// Returns the predicate that prunes a block to this window and key range.
fn predicate(window: &Window, range: &KeyRange, order: Order) -> Predicate {
    let mut predicate = Predicate {
        min_time: window.start,
        max_time: window.end,
        ..Default::default()
    };
    let mut bound = |column: &'static str, op, text: &str| {
        let (column, value) = (Column::Base(column), Scalar::String(text.to_owned()));
        predicate.comparisons.push(Comparison { column, op, value });
    };
    let first = match order {
        Order::Service => "service_name",
        Order::Series => "name",
        Order::Trace => return predicate,
    };
    if let Some(from) = &range.from {
        bound(first, Op::Ge, &from.first);
    }
    if let Some(to) = &range.to {
        bound(first, Op::Le, &to.first);
    }
    if let (Order::Service, Some(from), Some(to)) = (order, &range.from, &range.to)
        && from.first == to.first
    {
        predicate.min_time = predicate.min_time.max(from.time);
        predicate.max_time = predicate.max_time.min(to.time);
    }
    predicate
}

/// Shortens the range to about half of the gathered rows and drops the others. Returns false if all
/// rows have the same key.
fn halve(gathered: &mut Gatherer, range: &mut KeyRange) -> bool {
    let step = gathered.batch().rows().div_ceil(LOOKED_AT).max(1);
    let mut keys: Vec<Key> = Vec::with_capacity(LOOKED_AT);
    each_key(gathered.batch(), |row, key| {
        if (row as usize).is_multiple_of(step) {
            keys.push(key.into());
        }
    });
    keys.sort_unstable();
    let middle = keys.len() / 2;
    // If the middle key is also the first key, cutting there would leave the first half empty.
    let Some(cut) = keys
        .iter()
        .skip(middle)
        .find(|key| Some(*key) > keys.first())
        .cloned()
    else {
        return false;
    };
    let mut before = Vec::new();
    each_key(gathered.batch(), |row, key| {
        if key < cut.as_ref() {
            before.push(row);
        }
    });
    gathered.retain(&before);
    range.to = Some(cut);
    true
}
