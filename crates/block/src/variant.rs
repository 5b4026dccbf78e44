//! Encodes values of several types in one text column. See [`crate::ValueType::Variant`].
//!
//! A string is encoded unchanged. Any other value is encoded as [`MARK`], a letter for its type,
//! and digits that sort as the value does. So the engine sorts, groups and compares such a column
//! like any text. Booleans come before numbers, and numbers before words. 1 and 1.0 have the same
//! encoding. The encoding is sent between nodes, and is never stored.

use std::io::Write;

use bonghwa_model::json;

const MARK: &str = "\0\x01";
const SIGN: u64 = 1 << 63;
/// A number is encoded as its nearest float plus a remainder between -512 and 512. Adding this bias
/// makes the remainder positive.
const BIAS: i128 = 0x800;

/// One value of a column that mixes types.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Variant<'a> {
    /// True or false.
    Bool(bool),
    /// A whole number.
    Int(i64),
    /// A number that is not represented as an integer.
    Double(f64),
    /// A string. Lists, maps and bytes are given as JSON text.
    Text(&'a str),
}

impl<'a> Variant<'a> {
    /// Appends the value in the encoding of a variant column.
    pub fn encode(self, out: &mut Vec<u8>) {
        let mut number = |nearest: f64, rest: i128| {
            // Adding zero turns -0 into 0.
            let bits = (nearest + 0.0).to_bits();
            write!(
                out,
                "{MARK}n{:016x}{:03x}",
                if bits & SIGN == 0 { bits | SIGN } else { !bits },
                rest + BIAS
            )
        };
        let _infallible = match self {
            Variant::Int(value) => number(value as f64, i128::from(value) - value as f64 as i128),
            Variant::Double(value) => number(value, 0),
            Variant::Bool(value) => write!(out, "{MARK}b{}", u8::from(value)),
            Variant::Text(text) if text.starts_with(MARK) => write!(out, "{MARK}t{text}"),
            Variant::Text(text) => out.write_all(text.as_bytes()),
        };
    }

    /// Decodes one value of a variant column. Text without the type marker is returned unchanged,
    /// so this is safe on an ordinary text column.
    pub fn decode(cell: &'a str) -> Self {
        let typed = || match cell.strip_prefix(MARK)?.split_at_checked(1)? {
            ("b", digit) => Some(Variant::Bool(digit == "1")),
            ("t", text) => Some(Variant::Text(text)),
            ("n", digits) => {
                let (bits, rest) = digits.split_at_checked(16)?;
                let (bits, rest) = (
                    u64::from_str_radix(bits, 16).ok()?,
                    u16::from_str_radix(rest, 16).ok()?,
                );
                let nearest = f64::from_bits(if bits & SIGN == 0 { !bits } else { bits ^ SIGN });
                let whole =
                    i64::try_from((nearest as i128).saturating_add(i128::from(rest) - BIAS));
                Some(
                    whole
                        .ok()
                        .filter(|_| nearest.fract() == 0.0)
                        .map_or(Variant::Double(nearest), Variant::Int),
                )
            }
            _ => None,
        };
        typed().unwrap_or(Variant::Text(cell))
    }

    /// Appends the value as plain text, as it would appear in a string column.
    pub fn write_text(self, out: &mut Vec<u8>) {
        match self {
            Variant::Text(text) => out.extend_from_slice(text.as_bytes()),
            other => other.write_json(out),
        }
    }

    /// Appends the value as JSON.
    pub fn write_json(self, out: &mut Vec<u8>) {
        match self {
            Variant::Bool(value) => json::write_bool(out, value),
            Variant::Int(value) => json::write_i64(out, value),
            Variant::Double(value) => json::write_f64(out, value),
            Variant::Text(text) => json::write_str(out, text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Variant::{self, Bool, Double, Int, Text};

    fn encoded(value: Variant<'_>) -> String {
        let mut out = Vec::new();
        value.encode(&mut out);
        String::from_utf8_lossy(&out).into_owned()
    }

    #[test]
    fn values_come_back_and_sort() {
        let (odd, huge) = ((1 << 53) + 1, Double(9_223_372_036_854_775_808.0));
        let below = [
            Bool(false),
            Bool(true),
            Double(f64::NEG_INFINITY),
            Double(-1e300),
            Int(i64::MIN),
            Int(-odd),
        ];
        let near = [
            Int(1 - odd),
            Double(-0.5),
            Int(0),
            Int(9),
            Double(9.5),
            Int(120),
            Int(odd - 1),
            Int(odd),
        ];
        let above = [
            Int(i64::MAX),
            huge,
            Double(f64::INFINITY),
            Text("\0\x01b1"),
            Text("12ms"),
            Text("봉화"),
        ];
        let values = [&below[..], &near, &above].concat();
        let cells = Vec::from_iter(values.iter().copied().map(encoded));
        assert!(cells.is_sorted_by(|a, b| a < b), "{cells:?}");
        assert_eq!(
            Vec::from_iter(cells.iter().map(|cell| Variant::decode(cell))),
            values
        );
        assert_eq!(
            [Double(-0.0), Double(7.0)].map(encoded),
            [Int(0), Int(7)].map(encoded)
        );
        for cell in ["\0\x01", "\0\x01봉", "\0\x01n12", "\0\x01n봉봉봉봉봉봉봉"] {
            assert_eq!(Variant::decode(cell), Text(cell));
        }
    }
}
