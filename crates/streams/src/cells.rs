//! Reads any column as label values, and groups rows that have equal values.

use std::hash::Hash;

use arrow_array::cast::AsArray;
use arrow_array::types::{Int32Type, TimestampNanosecondType};
use arrow_array::{Array, Int32Array, StringArray, TimestampNanosecondArray};
use foldhash::HashMap;

/// When rows are grouped, up to this many combinations of values are tracked in an array. More need
/// a hash map.
const DENSE: u64 = 1 << 17;
/// With up to this many groups of rows, one vectorized pass per group is faster than one lookup per
/// row.
pub(crate) const FEW: usize = 6;

/// A column whose values are read as label values. Null and the number 0 become the empty string.
#[derive(Clone, Copy)]
pub(crate) enum Cells<'a> {
    Empty,
    Texts(&'a StringArray),
    Dictionary(&'a Int32Array, &'a StringArray),
    Numbers(&'a Int32Array),
    Times(&'a TimestampNanosecondArray),
}

/// Returns whether a row is not null. Unlike `Array::is_valid`, this function can be inlined.
#[inline]
fn is_valid(array: &impl Array, row: usize) -> bool {
    array.nulls().is_none_or(|nulls| nulls.is_valid(row))
}

impl<'a> Cells<'a> {
    pub fn new(array: &'a dyn Array) -> Self {
        let dictionary = array.as_dictionary_opt::<Int32Type>();
        let dictionary =
            dictionary.and_then(|d| Some(Cells::Dictionary(d.keys(), d.values().as_string_opt()?)));
        let cells = dictionary
            .or(array.as_string_opt().map(Cells::Texts))
            .or(array.as_primitive_opt().map(Cells::Numbers))
            .or(array
                .as_primitive_opt::<TimestampNanosecondType>()
                .map(Cells::Times));
        cells
            .filter(|_| array.null_count() < array.len())
            .unwrap_or(Cells::Empty)
    }

    /// Returns a row's value in a string column.
    #[inline]
    pub fn text(self, row: usize) -> &'a str {
        match self {
            Cells::Texts(texts) if is_valid(texts, row) => texts.value(row),
            Cells::Dictionary(keys, texts) if is_valid(keys, row) => {
                texts.value(keys.value(row) as usize)
            }
            _ => "",
        }
    }

    #[inline]
    fn number(self, row: usize) -> i64 {
        match self {
            Cells::Numbers(numbers) if is_valid(numbers, row) => numbers.value(row).into(),
            Cells::Times(times) if is_valid(times, row) => times.value(row),
            _ => 0,
        }
    }

    /// Returns a row's value as a string, whatever the column's type is.
    pub fn get<'b>(self, row: usize, digits: &'b mut itoa::Buffer) -> &'b str
    where
        'a: 'b,
    {
        match self.number(row) {
            0 => self.text(row),
            number => digits.format(number),
        }
    }
}

/// Groups of rows that have equal values in the chosen columns.
pub struct Classes {
    /// The group of each row.
    pub of_row: Vec<u32>,
    /// The index of the first row of each group.
    pub first_rows: Vec<usize>,
}

impl Classes {
    /// Groups rows by these columns.
    pub(crate) fn new<'a>(rows: usize, columns: impl Iterator<Item = Cells<'a>>) -> Self {
        let mut classes = Classes {
            of_row: vec![0; rows],
            first_rows: vec![0; rows.min(1)],
        };
        for cells in columns {
            match cells {
                _ if classes.first_rows.len() == rows => break,
                Cells::Empty => {}
                Cells::Dictionary(keys, texts) if keys.null_count() == 0 && texts.len() == 1 => {}
                Cells::Dictionary(keys, texts) if keys.null_count() == 0 => {
                    classes.split_by_codes(keys.values(), texts.len())
                }
                Cells::Dictionary(keys, texts) => {
                    let codes = Vec::from_iter(keys.iter().map(|key| key.map_or(0, |key| key + 1)));
                    classes.split_by_codes(&codes, texts.len() + 1);
                }
                Cells::Numbers(numbers)
                    if numbers.values().iter().fold(0, |all, n| all | *n as u32) < 32 =>
                {
                    classes.split_by_codes(numbers.values(), 32);
                }
                Cells::Texts(_) => classes.split_by(|row| cells.text(row)),
                Cells::Numbers(_) | Cells::Times(_) => classes.split_by(|row| cells.number(row)),
            }
        }
        classes
    }

    /// Puts each row into a group of its own.
    pub fn apart(rows: usize) -> Self {
        Classes {
            of_row: (0..rows as u32).collect(),
            first_rows: (0..rows).collect(),
        }
    }

    /// Splits the groups of rows by one more column, whose values are integers in `0..count`.
    fn split_by_codes(&mut self, codes: &[i32], count: usize) {
        if self.first_rows.len() as u64 * count as u64 > DENSE {
            return self.split_by(|row| codes[row]);
        }
        if codes[1..] == codes[..codes.len() - 1] {
            return;
        }
        // Two common cases need no lookup table. If there is only one group and every possible
        // value occurs, the values become the group numbers. If the column is constant within each
        // group, nothing changes.
        if let (1, ..=FEW) = (self.first_rows.len(), count)
            && let Some(first_rows) = (0..count as i32)
                .map(|code| codes.iter().position(|own| *own == code))
                .collect()
        {
            self.of_row
                .iter_mut()
                .zip(codes)
                .for_each(|(class, code)| *class = *code as u32);
            self.first_rows = first_rows;
            return;
        }
        let has_one_code = |(class, first): (u32, &usize)| {
            let code = codes[*first];
            self.of_row
                .iter()
                .zip(codes)
                .fold(true, |all, (own, other)| {
                    all & ((*own != class) | (*other == code))
                })
        };
        if self.first_rows.len() <= FEW && (0..).zip(&self.first_rows).all(has_one_code) {
            return;
        }
        let mut known = vec![u32::MAX; std::mem::take(&mut self.first_rows).len() * count];
        for (row, (class, code)) in self.of_row.iter_mut().zip(codes).enumerate() {
            let known = &mut known[*class as usize * count + *code as usize];
            if *known == u32::MAX {
                *known = self.first_rows.len() as u32;
                self.first_rows.push(row);
            }
            *class = *known;
        }
    }

    /// Splits the groups of rows further, by a key of each row.
    pub fn split_by<K: Hash + Eq>(&mut self, key: impl Fn(usize) -> K) {
        let mut known = HashMap::default();
        self.first_rows.clear();
        for (row, class) in self.of_row.iter_mut().enumerate() {
            *class = *known.entry((*class, key(row))).or_insert_with(|| {
                self.first_rows.push(row);
                self.first_rows.len() as u32 - 1
            });
        }
    }
}
