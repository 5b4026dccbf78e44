//! The template functions of Prometheus and Alertmanager, and helpers that Loki's template
//! functions also use.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use bonghwa_timeseries::re2;
use chrono::DateTime;
use chrono_tz::Tz;
use gotmpl::{TemplateError, Value, url_encode};
use regex::{Regex, RegexBuilder};

use crate::{humanize, layout, members, object, run, text, time};

pub(crate) type Result<T = Value> = std::result::Result<T, String>;
type Function = fn(Arguments<'_>) -> Result;

/// The functions that are built into the `gotmpl` crate.
const BUILT_IN: &str =
    "and call eq ge gt html js le len lt ne not or print printf println slice urlquery";

/// How many compiled regular expressions each thread keeps.
const CACHED_REGEXES: usize = 64;

/// The functions that the templates of Prometheus, Alertmanager and Loki all have.
const SHARED: &[(&str, Function)] = &[
    ("$format", format),
    ("$spend", spend),
    ("index", index),
    ("title", title),
];

pub(crate) const PROMETHEUS: Dialect = Dialect(&[
    ("$member", members::member),
    ("$print", print),
    ("args", args),
    ("date", |a| {
        Ok(text(layout::format(&a.time(1)?, a.layout(0)?)))
    }),
    ("externalURL", |_| {
        Ok(Value::String(run::context(|context| {
            context.external_url.clone()
        })))
    }),
    ("first", |a| {
        a.list(0)?
            .first()
            .cloned()
            .ok_or_else(|| "the query has no result: use `with query`".into())
    }),
    ("graphLink", |a| {
        Ok(text(format!(
            "/graph?g0.expr={}&g0.tab=0",
            url_encode(a.text(0)?)
        )))
    }),
    ("humanize", |a| Ok(text(humanize::decimal(a.number(0)?)))),
    ("humanize1024", |a| Ok(text(humanize::binary(a.number(0)?)))),
    ("humanizeDuration", |a| {
        Ok(text(humanize::duration(a.number(0)?)))
    }),
    ("humanizePercentage", |a| {
        Ok(text(humanize::four_digits(a.number(0)? * 100.0) + "%"))
    }),
    ("humanizeTimestamp", humanize_timestamp),
    ("join", join),
    ("label", |a| Ok(text(label(a.get(1)?, a.text(0)?)))),
    ("match", |a| {
        Ok(Value::Bool(regex(a.text(0)?)?.is_match(a.text(1)?)))
    }),
    ("now", |_| Ok(Value::Float(now() as f64 / 1e3))),
    ("parseDuration", parse_duration),
    ("pathPrefix", |_| {
        Ok(run::context(|c| {
            text(
                c.external_url
                    .match_indices('/')
                    .nth(2)
                    .map_or("", |(at, _)| &c.external_url[at..]),
            )
        }))
    }),
    ("query", |a| run::query(a.text(0)?)),
    ("reReplaceAll", |a| {
        replace_all(a.text(0)?, a.text(2)?, a.text(1)?)
    }),
    ("safeHtml", |a| Ok(object([("$safe", text(a.text(0)?))]))),
    ("safeUrl", |a| a.text(0).map(text)),
    ("since", |a| {
        Ok(time::duration(
            (now() - a.time(0)?.timestamp_millis()) as f64 / 1e3,
        ))
    }),
    ("sortByLabel", sort_by_label),
    ("stringSlice", |a| {
        (0..a.0.len())
            .map(|at| a.text(at).map(text))
            .collect::<Result<_>>()
            .map(Value::List)
    }),
    ("stripDomain", strip_domain),
    ("stripPort", |a| Ok(text(host(a.text(0)?)))),
    ("strvalue", |a| Ok(text(label(a.get(0)?, "__value__")))),
    ("tableLink", |a| {
        Ok(text(format!(
            "/graph?g0.expr={}&g0.tab=1",
            url_encode(a.text(0)?)
        )))
    }),
    ("toDuration", |a| a.number(0).map(time::duration)),
    ("toLower", |a| Ok(text(a.text(0)?.to_lowercase()))),
    ("toTime", |a| Ok(time::time((a.number(0)? * 1e3) as i64))),
    ("toUpper", |a| Ok(text(a.text(0)?.to_uppercase()))),
    ("trimSpace", |a| Ok(text(a.text(0)?.trim()))),
    ("tz", |a| {
        Ok(time::value(a.time(1)?.with_timezone(&a.zone(0)?)))
    }),
    ("urlQueryEscape", |a| Ok(text(url_encode(a.text(0)?)))),
    ("value", |a| {
        a.get(0)?
            .field("Value")
            .cloned()
            .ok_or_else(|| "its argument is no sample".into())
    }),
]);

/// The set of template functions that a program such as Prometheus or Loki provides.
#[derive(Clone, Copy)]
pub(crate) struct Dialect(pub &'static [(&'static str, Function)]);

impl Dialect {
    /// Returns an empty template that has all functions.
    pub fn registered(self) -> gotmpl::Template {
        SHARED.iter().chain(self.0).fold(
            gotmpl::Template::new(""),
            |template, &(name, function)| {
                let named = move |error| {
                    if name.starts_with('$') {
                        error
                    } else {
                        format!("{name}: {error}")
                    }
                };
                template.func(name, move |values| {
                    function(Arguments(values)).map_err(|e| TemplateError::Exec(named(e)))
                })
            },
        )
    }

    pub fn has(self, name: &str) -> bool {
        BUILT_IN
            .split(' ')
            .chain(SHARED.iter().chain(self.0).map(|(name, _)| *name))
            .any(|known| known == name)
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Arguments<'a>(pub &'a [Value]);

impl<'a> Arguments<'a> {
    pub fn get(self, at: usize) -> Result<&'a Value> {
        self.0
            .get(at)
            .ok_or_else(|| format!("argument {} is missing", at + 1))
    }

    pub fn from(self, at: usize) -> Self {
        Arguments(self.0.get(at..).unwrap_or_default())
    }

    pub fn text(self, at: usize) -> Result<&'a str> {
        let text = self.typed(at, "string", Value::as_str)?;
        run::spend_bytes(text.len()).map(|()| text)
    }

    pub fn number(self, at: usize) -> Result<f64> {
        self.typed(at, "number", |v| {
            v.as_float()
                .or(time::as_seconds(v))
                .or_else(|| v.as_str()?.parse().ok())
        })
    }

    pub fn integer(self, at: usize) -> Result<i64> {
        self.typed(at, "integer", Value::as_int)
    }

    /// Reads an argument as a Go time layout. Each byte counts against the template's work limit.
    pub fn layout(self, at: usize) -> Result<&'a str> {
        self.text(at)
            .and_then(|layout| run::spend(layout.len()).map(|()| layout))
    }

    pub fn zone(self, at: usize) -> Result<Tz> {
        match self.text(at)? {
            "" | "Local" => Ok(Tz::UTC),
            name => name.parse().map_err(|_| "unknown time zone".into()),
        }
    }

    pub fn time(self, at: usize) -> Result<DateTime<Tz>> {
        self.typed(at, "time", time::as_time)
    }

    pub fn list(self, at: usize) -> Result<&'a [Value]> {
        self.typed(at, "list", |value| {
            if let Value::List(items) = value {
                Some(&**items)
            } else {
                None
            }
        })
    }

    fn typed<T>(self, at: usize, kind: &str, read: fn(&'a Value) -> Option<T>) -> Result<T> {
        read(self.get(at)?).ok_or_else(|| format!("argument {} is no {kind}", at + 1))
    }
}

fn now() -> i64 {
    run::context(|context| context.now)
}

/// Returns a value unchanged, and counts its size against the template's work limit.
fn spend(a: Arguments<'_>) -> Result {
    let value = a.0.first().cloned().unwrap_or_else(|| text(""));
    run::spend_bytes(value.as_str().map_or(0, str::len)).map(|()| value)
}

fn print(a: Arguments<'_>) -> Result {
    let value = a.get(0)?;
    Ok(value.field("$safe").cloned().unwrap_or_else(|| {
        let shown = time::shown(value).unwrap_or_else(|| value.to_string());
        run::context(|context| context.escape)
            .map_or_else(|| text(&shown), |escape| text(escape(&shown)))
    }))
}

/// Limits the number of `%` verbs in a `printf` format, because each verb can print a long argument
/// again.
fn format(a: Arguments<'_>) -> Result {
    match a.text(0)?.matches('%').count() {
        ..=64 => a.get(0).cloned(),
        _ => Err("printf: the format has more than 64 verbs: split it".into()),
    }
}

fn args(a: Arguments<'_>) -> Result {
    // Reject nested calls of `args`, because each call could double the size of the result.
    if a.0.iter().any(|value| value.field("arg0").is_some()) {
        return Err("an argument is itself a result of args: pass its parts".into());
    }
    let names: Vec<String> = (0..a.0.len()).map(|at| format!("arg{at}")).collect();
    Ok(object(
        names.iter().map(String::as_str).zip(a.0.iter().cloned()),
    ))
}

/// Works like the built-in `index`, but returns an empty string for a missing label.
fn index(a: Arguments<'_>) -> Result {
    let found = a
        .from(1)
        .0
        .iter()
        .try_fold(a.get(0)?.clone(), |value, key| value.index(key));
    found
        .map(|value| {
            if matches!(value, Value::Nil) {
                text("")
            } else {
                value
            }
        })
        .map_err(|error| error.to_string())
}

fn join(a: Arguments<'_>) -> Result {
    let (separator, items) = (
        a.text(0)?,
        a.list(1)?
            .iter()
            .filter_map(Value::as_str)
            .collect::<Vec<_>>(),
    );
    run::spend_bytes(items.iter().map(|item| item.len() + separator.len()).sum())?;
    Ok(text(items.join(separator)))
}

fn label<'a>(sample: &'a Value, name: &str) -> &'a str {
    sample
        .field("Labels")
        .and_then(|labels| labels.field(name)?.as_str())
        .unwrap_or_default()
}

fn sort_by_label(a: Arguments<'_>) -> Result {
    let (name, mut samples) = (a.text(0)?, a.list(1)?.to_vec());
    run::spend(samples.len())?;
    samples.sort_by(|a, b| label(a, name).cmp(label(b, name)));
    Ok(Value::List(samples.into()))
}

fn regex(pattern: &str) -> Result<Rc<Regex>> {
    thread_local! {
        static CACHE: RefCell<BTreeMap<String, Result<Rc<Regex>>>> = RefCell::default();
    }
    // Count compilation as work even for a cached regex, so that hitting the work limit does not
    // depend on the cache.
    run::spend(500 + pattern.len())?;
    CACHE.with_borrow_mut(|cache| {
        cache.get(pattern).cloned().unwrap_or_else(|| {
            if cache.len() >= CACHED_REGEXES {
                cache.clear();
            }
            let built = RegexBuilder::new(&re2::translated(pattern))
                .size_limit(1 << 20)
                .build();
            cache
                .entry(pattern.into())
                .or_insert(built.map(Rc::new).map_err(|error| error.to_string()))
                .clone()
        })
    })
}

/// Returns the length of each regex match. Each search counts the remaining input against the
/// template's work limit.
fn matches(pattern: &Regex, subject: &str) -> impl Iterator<Item = Result<usize>> {
    pattern
        .find_iter(subject)
        .map(|found| run::spend(1 + (subject.len() - found.end()) / 1024).map(|()| found.len()))
}

pub(crate) fn count(a: Arguments<'_>) -> Result {
    let pattern = regex(a.text(0)?)?;
    matches(&pattern, a.text(1)?)
        .map(|found| found.map(|_| 1))
        .sum::<Result<i64>>()
        .map(Value::Int)
}

pub(crate) fn replace_all(pattern: &str, subject: &str, replacement: &str) -> Result {
    let (pattern, references) = (regex(pattern)?, replacement.matches('$').count());
    let mut added = 0;
    for length in matches(&pattern, subject) {
        added += replacement.len() + references * length?;
        if added > run::MAX_BYTES {
            break;
        }
    }
    run::spend_bytes(added)?;
    Ok(text(pattern.replace_all(subject, replacement)))
}

fn humanize_timestamp(a: Arguments<'_>) -> Result {
    let seconds = a.number(0)?;
    let shown =
        time::shown(&time::time((seconds * 1e3).round() as i64)).filter(|_| seconds.is_finite());
    Ok(text(
        shown.unwrap_or_else(|| humanize::four_digits(seconds)),
    ))
}

fn parse_duration(a: Arguments<'_>) -> Result {
    let written = a.text(0)?;
    let (sign, length) = written
        .strip_prefix('-')
        .map_or((1.0, written), |rest| (-1.0, rest));
    Ok(Value::Float(
        sign * bonghwa_promconfig::Span::parse(length)?.0.as_secs_f64(),
    ))
}

fn title(a: Arguments<'_>) -> Result {
    let words = a
        .text(0)?
        .split_inclusive(|c: char| !c.is_alphanumeric() && c != '_');
    let capital = |word: &str| {
        word.chars()
            .take(1)
            .flat_map(char::to_uppercase)
            .chain(word.chars().skip(1))
            .collect()
    };
    Ok(text(words.map::<String, _>(capital).collect::<String>()))
}

/// Returns the host of `HOST:PORT`, or the whole text if it has no port.
fn host(address: &str) -> &str {
    match address.rsplit_once(':') {
        Some((host, _)) if !host.contains(':') || host.ends_with(']') => {
            host.trim_matches(['[', ']'])
        }
        _ => address,
    }
}

fn strip_domain(a: Arguments<'_>) -> Result {
    let address = a.text(0)?;
    let host = host(address);
    Ok(
        match host
            .split_once('.')
            .filter(|_| host.parse::<IpAddr>().is_err())
        {
            Some((name, _)) => text(address.replacen(host, name, 1)),
            None => text(address),
        },
    )
}
