//! Prometheus' text format and OpenMetrics'. They differ in their comments, in how times are
//! written, and in that OpenMetrics has units, exemplars, creation times and an end. The text
//! format is read as leniently as Prometheus reads it.

use std::borrow::Cow;

use memchr::{memchr, memchr_iter, memrchr};

use super::created::Created;
use super::series::{self, skip_blank};
use super::{Exemplar, Family, Kind, Pairs, ParseError, Receiver, Sample, Value, number};

/// The parser's state between lines.
struct Parser<'b> {
    /// The UTF-8 text from the start of the current line on.
    text: &'b str,
    /// The offset in `text` at which the current line ends.
    end: usize,
    open: bool,
    family: Family<'b>,
    /// Whether the family has yet to be passed to the receiver.
    untold: bool,
    created: Created,
    labels: Pairs<'b>,
    exemplars: Vec<Exemplar<'b>>,
}

/// Parses a body; `open` says that it is OpenMetrics.
pub(super) fn parse<'b>(
    body: &'b [u8],
    open: bool,
    receiver: &mut impl Receiver<'b>,
) -> Result<(), ParseError> {
    let created = Created::new(open && memchr::memmem::find(body, b"_created").is_some());
    let mut parser = Parser {
        text: "",
        end: 0,
        open,
        family: Family::default(),
        untold: false,
        created,
        labels: Vec::new(),
        exemplars: Vec::new(),
    };
    let mut at = 0;
    while at < body.len() {
        let fail = |message| ParseError {
            place: line_of(body, at),
            message,
        };
        if parser.text.is_empty() {
            parser.text = utf8_lines(&body[at..]);
        }
        parser.end = line_end(&body[at..], 0);
        if parser.text.is_empty() {
            if open || !is_remark(&body[at..at + parser.end]) {
                return Err(fail("it is not UTF-8".into()));
            }
        } else if parser.line(receiver).map_err(fail)? {
            if open && at + parser.end + 1 < body.len() {
                return Err(fail("something follows # EOF".into()));
            }
            parser.tell(receiver);
            return Ok(());
        }
        parser.text = parser.text.get(parser.end + 1..).unwrap_or_default();
        at += parser.end + 1;
    }
    parser.tell(receiver);
    if open {
        let place = line_of(body, body.len());
        return Err(ParseError {
            place,
            message: "# EOF is missing: the body is cut short".into(),
        });
    }
    Ok(())
}

/// Returns the lines before the first one that is not UTF-8.
fn utf8_lines(bytes: &[u8]) -> &str {
    simdutf8::compat::from_utf8(bytes).unwrap_or_else(|error| {
        let end = memrchr(b'\n', &bytes[..error.valid_up_to()]).map_or(0, |end| end + 1);
        str::from_utf8(&bytes[..end]).unwrap_or_default()
    })
}

fn line_end(bytes: &[u8], from: usize) -> usize {
    memchr(b'\n', &bytes[from..]).map_or(bytes.len(), |end| from + end)
}

/// Returns whether a line of the text format is a comment without a meaning.
fn is_remark(line: &[u8]) -> bool {
    let Some(text) = line[skip_blank(line, 0)..].strip_prefix(b"#") else {
        return false;
    };
    let at = skip_blank(text, 0);
    at == 0
        || !matches!(
            text.get(at..at + 5),
            Some(b"HELP " | b"HELP\t" | b"TYPE " | b"TYPE\t")
        )
}

impl<'b> Parser<'b> {
    /// Parses the current line. Returns true if it ends the body.
    fn line(&mut self, receiver: &mut impl Receiver<'b>) -> Result<bool, String> {
        let line = &self.text[..self.end];
        let start = if self.open {
            0
        } else {
            skip_blank(line.as_bytes(), 0)
        };
        match line.as_bytes().get(start) {
            None if self.open => Err("an empty line, which OpenMetrics has not".into()),
            None => Ok(false),
            Some(0) if !self.open => Ok(true),
            Some(b'#') if !self.open && is_remark(line.as_bytes()) => Ok(false),
            Some(b'#') => self.comment(&line[start + 1..], receiver),
            Some(_) => {
                if self.untold {
                    self.tell(receiver);
                }
                self.sample(start, receiver).map(|()| false)
            }
        }
    }

    fn tell(&mut self, receiver: &mut impl Receiver<'b>) {
        if std::mem::take(&mut self.untold) {
            receiver.family(&self.family);
        }
    }

    /// Parses the text after `#`.
    fn comment(&mut self, text: &'b str, receiver: &mut impl Receiver<'b>) -> Result<bool, String> {
        let text = text.trim_start_matches([' ', '\t']);
        let (word, rest) = text.split_once([' ', '\t']).unwrap_or((text, ""));
        match word {
            "HELP" | "TYPE" | "UNIT" => {}
            "EOF" if rest.is_empty() => return Ok(true),
            _ => return Err(format!("{word:?} is none of HELP, TYPE, UNIT and EOF")),
        }
        let rest = rest.trim_start_matches([' ', '\t']);
        let (name, rest) = if rest.starts_with('"') {
            let (name, at) = series::quoted(rest, 0)?;
            (name, &rest[at..])
        } else {
            let end = series::name_end(rest.as_bytes(), 0, true);
            if end == 0 {
                return Err(format!(
                    "{} where a metric's name is expected",
                    series::shown(rest, 0)
                ));
            }
            (Cow::Borrowed(&rest[..end]), &rest[end..])
        };
        if !rest.is_empty() && !rest.starts_with([' ', '\t']) {
            if word == "HELP" && !self.open {
                return Ok(false);
            }
            return Err(format!("{} after a metric's name", series::shown(rest, 0)));
        }
        if self.family.name != name {
            self.tell(receiver);
            self.family = Family {
                name,
                ..Default::default()
            };
            self.created.clear();
        }
        self.untold = true;
        let rest = rest.trim_start_matches([' ', '\t']);
        match word {
            "HELP" => {
                self.family.help = if memchr(b'\\', rest.as_bytes()).is_some() {
                    Cow::Owned(series::unescape(rest))
                } else {
                    Cow::Borrowed(rest)
                };
            }
            "UNIT" => {
                let named = self
                    .family
                    .name
                    .strip_suffix(rest)
                    .is_some_and(|name| name.ends_with('_'));
                if !rest.is_empty() && !named {
                    let name = &self.family.name;
                    return Err(format!(
                        "the metric {name:?} does not end with its unit, {rest:?}"
                    ));
                }
                self.family.unit = Cow::Borrowed(rest);
            }
            _ => {
                let kind = rest.trim_end_matches([' ', '\t']);
                self.family.kind =
                    Kind::parse(kind).ok_or_else(|| format!("{kind:?} is no type of metrics"))?;
                let rest = self.text.get(self.end + 1..).unwrap_or_default();
                self.created.look_ahead(&self.family, rest);
            }
        }
        Ok(false)
    }

    fn sample(&mut self, start: usize, receiver: &mut impl Receiver<'b>) -> Result<(), String> {
        // In the text format, a label's value may run over several lines.
        let limit = if self.open { self.end } else { self.text.len() };
        let (name, end) = series::read(&self.text[start..limit], &mut self.labels)?;
        if start + end > self.end {
            self.end = line_end(self.text.as_bytes(), start + end);
        }
        let line = &self.text[start..self.end];
        let key = xxhash_rust::xxh3::xxh3_64(&line.as_bytes()[..end]);
        self.bounds();
        let bytes = line.as_bytes();
        let at = skip_blank(bytes, end);
        if at == end
            && at < bytes.len()
            && bytes.get(end - 1) != Some(&b'}')
            && (self.open || number::float(token(line, at).0).is_err())
        {
            return Err(format!("{} in a metric's name", series::shown(line, end)));
        }
        let (value, at) = token(line, at);
        let value = number::float(value)?;
        let at = skip_blank(bytes, at);
        let (time, mut at) = token(line, at);
        let mut timestamp = None;
        match time {
            "" => {}
            "#" if self.open => at -= 1,
            time => {
                timestamp = Some(if self.open {
                    seconds(time)?
                } else {
                    millis(time)?
                })
            }
        }
        let at = skip_blank(bytes, at);
        self.exemplars.clear();
        if at < bytes.len() {
            if !self.open || bytes[at] != b'#' {
                return Err(format!("{} after the sample", series::shown(line, at)));
            }
            self.exemplar(line, at + 1)?;
        }
        // A series of another metric may follow without a comment.
        let start = self
            .created
            .of(&self.labels)
            .filter(|_| name.starts_with(self.family.name.as_ref()));
        receiver.sample(&Sample {
            key,
            name: &name,
            labels: &self.labels,
            value: Value::Float(value),
            timestamp,
            start,
            exemplars: &self.exemplars,
        })
    }

    /// Normalizes bucket bounds and quantiles, because programs format them differently.
    fn bounds(&mut self) {
        let label = match self.family.kind {
            Kind::Histogram | Kind::GaugeHistogram => "le",
            Kind::Summary => "quantile",
            _ => return,
        };
        if let Some((_, value)) = self.labels.iter_mut().find(|(name, _)| name == label) {
            *value = number::bound(std::mem::take(value));
        }
    }

    /// Parses the exemplar that follows a `#`.
    fn exemplar(&mut self, line: &'b str, at: usize) -> Result<(), String> {
        let bytes = line.as_bytes();
        let at = skip_blank(bytes, at);
        if bytes.get(at) != Some(&b'{') {
            return Err(format!(
                "{} where an exemplar's labels are expected",
                series::shown(line, at)
            ));
        }
        let mut exemplar = Exemplar::default();
        let (name, at) = series::braces(line, at, &mut exemplar.labels)?;
        if name.is_some() {
            return Err("an exemplar has no name".into());
        }
        let (value, at) = token(line, skip_blank(bytes, at));
        exemplar.value = number::float(value)?;
        let (time, at) = token(line, skip_blank(bytes, at));
        if !time.is_empty() {
            exemplar.timestamp = Some(seconds(time)?);
        }
        let at = skip_blank(bytes, at);
        if at < bytes.len() {
            return Err(format!("{} after the exemplar", series::shown(line, at)));
        }
        self.exemplars.push(exemplar);
        Ok(())
    }
}

/// Returns the text up to the next blank, and the blank's offset.
fn token(line: &str, at: usize) -> (&str, usize) {
    let rest = &line.as_bytes()[at..];
    let end = at
        + rest
            .iter()
            .position(|byte| matches!(byte, b' ' | b'\t'))
            .unwrap_or(rest.len());
    (&line[at..end], end)
}

/// Parses a timestamp of the text format, which is in milliseconds.
fn millis(text: &str) -> Result<i64, String> {
    text.parse()
        .map_err(|_| format!("{text:?} is no timestamp in milliseconds"))
}

/// Parses an OpenMetrics time in seconds, and returns milliseconds.
pub(super) fn seconds(text: &str) -> Result<i64, String> {
    match number::float(text) {
        Ok(seconds) if seconds.is_finite() => Ok((seconds * 1e3).round() as i64),
        _ => Err(format!("{text:?} is no timestamp in seconds")),
    }
}

/// Describes a position in the body, for an error message.
fn line_of(body: &[u8], at: usize) -> String {
    let before = &body[..at.min(body.len())];
    format!("line {}", memchr_iter(b'\n', before).count() + 1)
}
