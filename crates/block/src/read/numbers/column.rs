//! Decodes a column page by page and returns the items of each row.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use parquet::basic::{Compression, Encoding};

use super::page::Page;
use super::values::{self, Run, Value};

/// A page's location, and the rows of the row group that it holds.
pub(super) struct Place {
    pub bytes: Range<u64>,
    pub rows: Range<usize>,
    /// The range from the first to the last requested row.
    pub wanted: Range<usize>,
}

/// The storage layout of a column.
#[derive(Clone, Copy)]
pub(super) struct Shape {
    pub compression: Compression,
    /// The Parquet definition level that marks a non-null value.
    pub most_defined: u32,
    /// Whether each row holds a list instead of a single value.
    pub list: bool,
    /// The size of a plain-encoded integer in bytes.
    pub width: usize,
}

/// Reads one column in row order.
pub(super) struct Column<T> {
    shape: Shape,
    pages: VecDeque<(Place, Bytes)>,
    dictionary: Option<Bytes>,
    /// The dictionary's values, decoded when a page first needs them.
    entries: Option<Vec<T>>,
    current: Items<T>,
}

/// The decoded values of one page, grouped by row.
#[derive(Default)]
struct Items<T> {
    first_row: usize,
    /// Where the items of each row end.
    ends: Vec<u32>,
    items: Vec<T>,
    /// For each item, whether it is null. Empty if no item is null.
    nulls: Vec<bool>,
}

/// The list items of one row. There are no items if the list is missing or empty.
#[derive(Clone, Copy)]
pub(super) struct Row<'a, T> {
    pub items: &'a [T],
    /// For each item, whether it is null. Empty if no item is null.
    nulls: &'a [bool],
}

impl<T> Default for Row<'_, T> {
    fn default() -> Self {
        Row {
            items: &[],
            nulls: &[],
        }
    }
}

impl<T: Copy> Row<'_, T> {
    pub fn get(&self, at: usize) -> Option<T> {
        let item = self.items.get(at)?;
        (!self.nulls.get(at).is_some_and(|null| *null)).then_some(*item)
    }

    /// Returns whether the row has exactly `count` items and no nulls.
    pub fn is_whole(&self, count: usize) -> bool {
        self.items.len() == count && !self.nulls.contains(&true)
    }
}

impl<T: Value> Column<T> {
    pub fn new(shape: Shape, pages: VecDeque<(Place, Bytes)>, dictionary: Option<Bytes>) -> Self {
        Column {
            shape,
            pages,
            dictionary,
            entries: None,
            current: Items::default(),
        }
    }

    /// Decodes the page that holds a row. Rows must be requested in order. Returns `None` if the
    /// column is damaged or has no such page.
    pub fn seek(&mut self, row: usize) -> Option<()> {
        while row >= self.current.first_row + self.current.ends.len() {
            let (place, bytes) = self.pages.pop_front()?;
            if place.wanted.contains(&row) {
                self.current = self.decode(&place, &bytes)?;
            }
        }
        (row >= self.current.first_row).then_some(())
    }

    /// Returns the items of a row. Call `seek` first.
    pub fn row(&self, row: usize) -> Row<'_, T> {
        let Items {
            first_row,
            ends,
            items,
            nulls,
        } = &self.current;
        let at = row.saturating_sub(*first_row);
        let end = ends.get(at).map_or(0, |end| *end as usize);
        let start = if at == 0 {
            0
        } else {
            ends.get(at - 1).map_or(0, |end| *end as usize)
        };
        Row {
            items: items.get(start..end).unwrap_or_default(),
            nulls: nulls.get(start..end).unwrap_or_default(),
        }
    }

    fn decode(&mut self, place: &Place, bytes: &[u8]) -> Option<Items<T>> {
        let page = Page::read(bytes, self.shape.compression)?;
        let (count, mut body) = (page.count, &page.bytes[..]);
        let wanted = place.wanted.start - place.rows.start..place.wanted.end - place.rows.start;
        let starts = match self.shape.list {
            true => starts(levels(&mut body)?, count, &wanted, place.rows.len())?,
            false if count == place.rows.len() => {
                (wanted.start as u32..=wanted.end as u32).collect()
            }
            false => return None,
        };
        let (first, end) = (*starts.first()? as usize, *starts.last()? as usize);
        let ends = starts.iter().skip(1).map(|start| start - first as u32);
        let mut items = Items {
            first_row: place.wanted.start,
            ..Default::default()
        };
        let most = u64::from(self.shape.most_defined);
        let bits = u64::BITS - most.leading_zeros();
        let defined = if most > 0 { levels(&mut body)? } else { &[] };
        let level = match values::runs(defined, bits).next() {
            Some(Run::Repeated(level, length)) if length >= count => Some(level),
            _ => (most == 0).then_some(0),
        };
        if level == Some(most) {
            items.items = self.values(page.encoding, body, count, first..end)?;
            items.ends.extend(ends);
            return Some(items);
        }
        if level.is_some_and(|level| !self.is_item(level)) {
            items.ends.resize(wanted.len(), 0);
            return Some(items);
        }
        let defined = values::listed(defined, bits, 0..count)?;
        let present = |defined: &[u64]| defined.iter().filter(|level| **level == most).count();
        let before = present(&defined[..first]);
        let values = before..before + present(&defined[first..end]);
        let mut values = self
            .values(page.encoding, body, present(&defined), values)?
            .into_iter();
        let mut at = first;
        for end in ends {
            for level in &defined[at..first + end as usize] {
                if self.is_item(*level) {
                    let null = *level != most;
                    items
                        .items
                        .push(if null { T::default() } else { values.next()? });
                    items.nulls.push(null);
                }
            }
            at = first + end as usize;
            items.ends.push(items.items.len() as u32);
        }
        Some(items)
    }

    /// Returns whether a Parquet definition level stands for a list item, including a null item.
    fn is_item(&self, level: u64) -> bool {
        let most = u64::from(self.shape.most_defined);
        level == most || self.shape.list && level + 1 == most
    }

    /// Decodes the requested values of a page.
    fn values(
        &mut self,
        encoding: Encoding,
        body: &[u8],
        total: usize,
        wanted: Range<usize>,
    ) -> Option<Vec<T>> {
        if wanted.is_empty() {
            return Some(Vec::new());
        }
        let width = self.shape.width;
        match encoding {
            Encoding::PLAIN => values::plain(body, wanted, width),
            Encoding::DELTA_BINARY_PACKED => values::delta(body, total, wanted, width),
            Encoding::BYTE_STREAM_SPLIT => values::byte_stream_split(body, total, wanted),
            Encoding::RLE_DICTIONARY => {
                if self.entries.is_none() {
                    let page = Page::read(self.dictionary.as_ref()?, self.shape.compression)?;
                    self.entries = Some(values::plain(&page.bytes, 0..page.count, width)?);
                }
                let (bits, indices) = body.split_first()?;
                values::looked_up(indices, u32::from(*bits), wanted, self.entries.as_ref()?)
            }
            _ => None,
        }
    }
}

/// Reads Parquet's repetition or definition levels, which are prefixed with their length.
fn levels<'a>(body: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u32::from_le_bytes(*body.split_off(..4)?.first_chunk()?);
    body.split_off(..usize::try_from(length).ok()?)
}

/// Returns the index of the first item of each wanted row, followed by the end of the last one. An
/// item starts a row if its Parquet repetition level is 0. The page has `count` items in `rows`
/// rows.
fn starts(levels: &[u8], count: usize, wanted: &Range<usize>, rows: usize) -> Option<Vec<u32>> {
    let mut starts = Vec::with_capacity(wanted.len() + 1);
    // `row` is the number of rows that start before the item `at`.
    let (mut at, mut row) = (0, 0);
    for run in values::runs(levels, 1) {
        match run {
            Run::Repeated(level, length) => {
                let length = length.min(count - at);
                if level == 0 {
                    let rows = row.max(wanted.start)..(row + length).min(wanted.end + 1);
                    starts.extend(rows.map(|own| (at + own - row) as u32));
                    row += length;
                }
                at += length;
            }
            Run::Packed(bytes, _) => {
                for byte in bytes {
                    let length = (count - at).min(8);
                    let mut zeros = !u32::from(*byte) & ((1 << length) - 1);
                    while zeros != 0 {
                        if (wanted.start..=wanted.end).contains(&row) {
                            starts.push(at as u32 + zeros.trailing_zeros());
                        }
                        row += 1;
                        zeros &= zeros - 1;
                    }
                    at += length;
                }
            }
        }
        if row > wanted.end {
            return Some(starts);
        }
        if at == count {
            starts.push(count as u32);
            return (row == rows).then_some(starts);
        }
    }
    None
}
