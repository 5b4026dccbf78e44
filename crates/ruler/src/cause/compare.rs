//! Finds the attribute values in which failing requests differ from the others.
//!
//! A value is reported as a cause only if it is much more common among failing requests, and has a
//! much higher failure rate. Chance must not explain this, and the value must not have failed like
//! this before. Without Fisher's test, a few failures would nearly always give a false cause.

use std::collections::BTreeMap;
use std::sync::Arc;

use bonghwa_alerting::Labels;

pub(super) const MIN_FAILURES: usize = 5;
const MIN_OTHERS: usize = 100;
pub(super) const MIN_OTHERS_IF_QUOTED: usize = 10;
/// To count as a cause, a value must be more common in failing requests than in the others, by at
/// least this fraction of the requests.
const MIN_GAP: f64 = 0.3;
/// The accepted probability of reporting a false cause, over all attribute values.
const SIGNIFICANCE: f64 = 0.01;

/// Attribute keys with one of these words are never reported as causes. They show that a request
/// failed or where it logged, but not why it failed.
const SYMPTOMS: [&str; 11] = [
    "exception",
    "error",
    "status",
    "size",
    "length",
    "level",
    "severity",
    "stream",
    "iostream",
    "logger",
    "thread",
];

/// One request of a sample.
#[derive(Clone)]
pub(super) struct Request {
    /// The attributes of the request and of its resource.
    pub attributes: [Arc<Labels>; 2],
    /// How many real requests this sampled request represents.
    pub weight: f64,
}

/// The requests of one period.
#[derive(Clone, Default)]
pub(super) struct Period {
    pub failing: Vec<Request>,
    pub others: Vec<Request>,
    pub millis: f64,
}

/// A likely cause: attribute values that the failing requests have in common.
pub(super) struct Claim {
    pub values: Vec<(String, String)>,
    pub failing_share: f64,
    pub other_share: f64,
    /// The factor by which the traffic with these values has grown. It is set only if their failure
    /// rate is unchanged.
    pub traffic: Option<f64>,
}

/// Returns the attribute values that explain the most failures.
pub(super) fn claims(during: &Period, before: &Period) -> Vec<Claim> {
    let (mut claims, mut unexplained) = (Vec::new(), during.clone());
    while unexplained.failing.len() as f64 >= MIN_GAP * during.failing.len() as f64
        && let Some(Claim {
            mut values,
            traffic,
            ..
        }) = best(&unexplained, before)
    {
        let inside = best(&unexplained.split(&values).0, &before.split(&values).0);
        values.extend(
            inside
                .filter(|inside| inside.traffic.is_none())
                .into_iter()
                .flat_map(|inside| inside.values),
        );
        unexplained = unexplained.split(&values).1;
        let (failing_share, other_share) = during.split(&values).0.shares(during);
        claims.push(Claim {
            values,
            failing_share,
            other_share,
            traffic,
        });
    }
    claims
}

/// Finds the value that best separates failing from other requests. If several are within five
/// percentage points, `preference` chooses by attribute key.
fn best(during: &Period, before: &Period) -> Option<Claim> {
    let mut counts: BTreeMap<(&String, &String), usize> = BTreeMap::new();
    for pair in during
        .failing
        .iter()
        .flat_map(|request| &request.attributes)
        .flat_map(|labels| labels.iter())
    {
        *counts.entry(pair).or_default() += 1;
    }
    let frequent = counts.iter().filter(|(_, n)| {
        **n >= MIN_FAILURES && **n as f64 >= MIN_GAP * during.failing.len() as f64
    });
    let candidates = frequent
        .map(|((key, value), _)| ((*key).clone(), (*value).clone()))
        .filter(|(key, value)| !is_symptom(key, value));
    let passed: Vec<Claim> = candidates
        .filter_map(|value| test(value, during, before, counts.len()))
        .collect();
    let gap = |claim: &Claim| claim.failing_share - claim.other_share;
    let largest = passed.iter().map(gap).fold(0.0, f64::max);
    let near = passed
        .into_iter()
        .filter(|claim| gap(claim) >= largest - 0.05);
    near.min_by(|a, b| {
        preference(&a.values[0].0)
            .cmp(&preference(&b.values[0].0))
            .then(gap(b).total_cmp(&gap(a)))
    })
}

fn test(value: (String, String), during: &Period, before: &Period, tried: usize) -> Option<Claim> {
    let with_key = during
        .others
        .iter()
        .filter(|request| request.get(&value.0).is_some())
        .count();
    let values = vec![value];
    let (with, without) = during.split(&values);
    let (failing_share, other_share) = with.shares(during);
    let is_clear = during.others.len() >= MIN_OTHERS
        && with_key * 100 >= during.others.len()
        && failing_share - other_share >= MIN_GAP
        && with.failure_rate() >= 3.0 * without.failure_rate()
        && fisher(&with, &without) * (tried as f64) < SIGNIFICANCE;
    let earlier = is_clear.then(|| before.split(&values).0)?;
    let is_worse =
        earlier.failing.is_empty() || with.failure_rate() >= 2.0 * earlier.failure_rate();
    let traffic =
        (!is_worse).then(|| (with.weight() / during.millis) / (earlier.weight() / before.millis));
    traffic.is_none_or(|times| times >= 3.0).then_some(Claim {
        values,
        failing_share,
        other_share,
        traffic,
    })
}

/// Finds a value of all failing requests that each of the error's messages quotes. That is clear
/// enough even if there are too few other requests for [`claims`].
pub(super) fn quoted(during: &Period, messages: &[String]) -> Option<Claim> {
    let first = during.failing.first()?;
    let is_enough = messages.len() >= MIN_FAILURES
        && (MIN_OTHERS_IF_QUOTED..MIN_OTHERS).contains(&during.others.len());
    let is_quoted = |value: &str| {
        let is_separator = |c: char| !c.is_alphanumeric() && !"-_".contains(c);
        messages
            .iter()
            .all(|message| message.split(is_separator).any(|word| word == value))
    };

    let mut candidates = first.attributes[0].iter();
    candidates.find_map(|(key, value)| {
        if !is_enough || value.is_empty() || is_symptom(key, value) || !is_quoted(value) {
            return None;
        }
        let values = vec![(key.clone(), value.clone())];
        let (with, without) = during.split(&values);
        let (failing_share, other_share) = with.shares(during);
        let is_clear = without.failing.is_empty()
            && with.others.is_empty()
            && fisher(&with, &without) < SIGNIFICANCE;
        is_clear.then_some(Claim {
            values,
            failing_share,
            other_share,
            traffic: None,
        })
    })
}

fn is_symptom(key: &str, value: &str) -> bool {
    // What the caller sent cannot be an effect of the failure.
    if key.starts_with(super::values::PARAMETER) {
        return false;
    }
    // A bare `status` is a symptom only if it tells the outcome.
    if key == "status" {
        let value = value.to_lowercase();
        return value.parse::<u16>().is_ok()
            || ["err", "fail", "false"]
                .iter()
                .any(|word| value.contains(word));
    }
    key.starts_with("code.")
        || key == "SampleRate"
        || key.split(['.', '_']).any(|word| SYMPTOMS.contains(&word))
}

/// Ranks attribute keys in this order: version, flag, business attribute, zone, pod, host, and ids
/// that are equivalent to a pod or host.
fn preference(key: &str) -> u8 {
    let has = |words: &[&str]| key.split(['.', '_']).any(|word| words.contains(&word));
    let kinds: [(&[&str], u8); 6] = [
        (
            &[
                "instance",
                "process",
                "container",
                "uid",
                "url",
                "network",
                "net",
                "port",
                "address",
                "pid",
            ],
            6,
        ),
        (&["version"], 0),
        (&["flag"], 1),
        (&["zone", "region"], 3),
        (&["pod"], 4),
        (&["host", "node", "k8s"], 5),
    ];
    kinds
        .iter()
        .find(|(words, _)| has(words))
        .map_or(2, |(_, rank)| *rank)
}

/// Fisher's exact test, one-sided: the chance that this many of the failures, or more, have the
/// value by accident.
fn fisher(with: &Period, without: &Period) -> f64 {
    let [a, b, c, d] = [
        &with.failing,
        &with.others,
        &without.failing,
        &without.others,
    ]
    .map(Vec::len);
    let mut log_factorials = vec![0.0];
    (1..=a + b + c + d).for_each(|n| log_factorials.push(log_factorials[n - 1] + (n as f64).ln()));
    let log_choose = |taken: usize, left: usize| {
        log_factorials[taken + left] - log_factorials[taken] - log_factorials[left]
    };
    (0..=b.min(c))
        .map(|more| {
            (log_choose(a + more, b - more) + log_choose(c - more, d + more)
                - log_choose(a + c, b + d))
            .exp()
        })
        .sum()
}

fn weight(requests: &[Request]) -> f64 {
    requests
        .iter()
        .fold(0.0, |sum, request| sum + request.weight)
}

impl Request {
    fn get(&self, key: &str) -> Option<&String> {
        self.attributes
            .iter()
            .find_map(|attributes| attributes.get(key))
    }
}

impl Period {
    /// Splits the requests into those that have all the values, and the rest.
    fn split(&self, values: &[(String, String)]) -> (Period, Period) {
        let has = |request: &Request| {
            values
                .iter()
                .all(|(key, value)| request.get(key) == Some(value))
        };
        let [failing, others] =
            [&self.failing, &self.others].map(|requests| requests.iter().cloned().partition(has));
        (
            Period {
                failing: failing.0,
                others: others.0,
                ..*self
            },
            Period {
                failing: failing.1,
                others: others.1,
                ..*self
            },
        )
    }

    fn shares(&self, whole: &Period) -> (f64, f64) {
        (
            weight(&self.failing) / weight(&whole.failing),
            weight(&self.others) / weight(&whole.others),
        )
    }

    fn weight(&self) -> f64 {
        weight(&self.failing) + weight(&self.others)
    }

    fn failure_rate(&self) -> f64 {
        weight(&self.failing) / self.weight()
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};

    use super::*;

    fn request(attributes: Labels) -> Request {
        Request {
            attributes: [Arc::new(attributes), Arc::default()],
            weight: 1.0,
        }
    }

    /// Each row holds attributes, and the numbers of failing and successful requests with them.
    /// Each request also gets a unique id.
    type Rows<'a> = &'a [(&'a str, usize, usize)];

    fn period(rows: Rows<'_>) -> Period {
        let mut period = Period {
            millis: 1.0,
            ..Period::default()
        };
        for (attributes, failing, others) in rows {
            for n in 0..failing + others {
                let pairs = attributes
                    .split(' ')
                    .filter_map(|pair| pair.split_once('='))
                    .map(|(k, v)| (k.into(), v.into()));
                let side = if n < *failing {
                    &mut period.failing
                } else {
                    &mut period.others
                };
                side.push(request(
                    pairs
                        .chain([("id".into(), format!("{attributes}{n}"))])
                        .collect(),
                ));
            }
        }
        period
    }

    #[test]
    fn only_clear_differences_are_claimed() {
        let acme: Rows<'_> = &[("tenant=acme", 20, 80), ("tenant=other", 0, 2000)];
        let cases: [(Rows<'_>, Rows<'_>, &str); 15] = [
            (
                &[("type=monthly", 1000, 30), ("type=daily", 0, 970)],
                &[],
                "type=monthly 100 3",
            ),
            (&[("type=monthly", 3, 30), ("type=daily", 0, 970)], &[], ""),
            (&[("host=a", 5, 400), ("host=b", 0, 600)], &[], ""),
            (&[("host=a", 70, 700), ("host=b", 30, 300)], &[], ""),
            (
                &[("exception.type=A", 100, 0), ("exception.type=B", 0, 900)],
                &[],
                "",
            ),
            (
                &[
                    ("pod=pay-3 host=3 instance=3 server.port=3", 40, 240),
                    ("pod=x host=x instance=x server.port=x", 0, 760),
                ],
                &[],
                "pod=pay-3 100 24",
            ),
            (
                &[("version=2.4", 98, 500), ("version=2.3", 2, 500)],
                &[("version=2.3", 4, 999)],
                "version=2.4 98 50",
            ),
            (
                &[("tenant=acme", 200, 800), ("tenant=other", 0, 2000)],
                acme,
                "tenant=acme x10",
            ),
            (
                &[("region=eu", 180, 200), ("region=us", 20, 800)],
                &[("region=eu", 19, 361)],
                "region=eu 90 20",
            ),
            (acme, acme, ""),
            (
                &[("version=2.4", 50, 500), ("version=2.3", 50, 500)],
                &[],
                "",
            ),
            (&[("a=1", 900, 0), ("a=2", 0, 99)], &[], ""),
            (
                &[
                    ("user=7 country=kr", 50, 0),
                    ("user=8 country=kr", 0, 30),
                    ("user=9 country=de", 0, 970),
                ],
                &[],
                "user=7 100 0",
            ),
            (
                &[
                    ("a=1 b=1", 50, 0),
                    ("a=1 b=2", 0, 200),
                    ("a=2 b=1", 0, 400),
                    ("a=2 b=2", 0, 400),
                ],
                &[],
                "a=1+b=1 100 0",
            ),
            (
                &[("a=1", 60, 10), ("a=2", 40, 10), ("a=3", 0, 980)],
                &[],
                "a=1 60 1; a=2 40 1",
            ),
        ];
        let shown = |claim: Claim| {
            let values = Vec::from_iter(
                claim
                    .values
                    .iter()
                    .map(|(key, value)| format!("{key}={value}")),
            )
            .join("+");
            let shares = format!(
                "{values} {:.0} {:.0}",
                claim.failing_share * 100.0,
                claim.other_share * 100.0
            );
            claim
                .traffic
                .map_or(shares, |times| format!("{values} x{times:.0}"))
        };
        for (during, before, expected) in cases {
            assert_eq!(
                Vec::from_iter(
                    claims(&period(during), &period(before))
                        .into_iter()
                        .map(shown)
                )
                .join("; "),
                expected,
                "{during:?}"
            );
        }
    }

    #[test]
    fn a_value_that_the_message_quotes_needs_fewer_requests() {
        let during = period(&[("type=monthly app=a", 5, 0), ("type=daily app=a", 0, 20)]);
        let named =
            |message: &str| quoted(&during, &vec![message.into(); 5]).map(|claim| claim.values);

        assert!(claims(&during, &Period::default()).is_empty());
        assert_eq!(
            named("a: no rate for 'monthly'"),
            Some(vec![("type".into(), "monthly".into())])
        );
        assert_eq!(named("a: timeout"), None);
    }

    #[test]
    fn a_hundred_runs_without_a_cause_claim_nothing() {
        for seed in 0..100 {
            let mut random = StdRng::seed_from_u64(seed);
            let mut draw = |_| {
                request(
                    (0..60)
                        .map(|key| {
                            (
                                format!("k{key}"),
                                random.random_range(0..2 + key / 6).to_string(),
                            )
                        })
                        .collect(),
                )
            };
            let during = Period {
                failing: (0..5 + seed % 20).map(&mut draw).collect(),
                others: (0..300).map(draw).collect(),
                millis: 1.0,
            };
            assert!(
                claims(&during, &Period::default()).is_empty(),
                "seed {seed}"
            );
        }
    }
}
