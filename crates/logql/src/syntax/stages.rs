//! Parses a stream selector and the stages of its pipeline.

use bonghwa_gotemplate::{LineTemplate, units};
use bonghwa_timeseries::{BinaryOp, MatchOp, Matcher};

use super::cursor::{Cursor, is_name};
use super::{Result, Selector, duration_seconds};
use crate::filter::{Addresses, LabelFilter, LineFilter, TextTest, Unit};
use crate::json::Path;
use crate::pattern::Pattern;
use crate::pipeline::{NewValue, Parser, Pipeline, Stage};

const MATCH_OPS: [(&str, MatchOp); 4] = [
    ("=", MatchOp::Equal),
    ("!=", MatchOp::NotEqual),
    ("=~", MatchOp::Regex),
    ("!~", MatchOp::NotRegex),
];
const LINE_OPS: [&str; 6] = ["|=", "!=", "|~", "!~", "|>", "!>"];

type ParseStage = fn(&mut Cursor<'_>) -> Result<Stage>;

const STAGES: [(&str, ParseStage); 11] = [
    ("json", |c| c.json().map(Stage::Parse)),
    ("logfmt", |c| c.logfmt().map(Stage::Parse)),
    ("regexp", |c| c.regexp().map(Stage::Parse)),
    ("pattern", |c| c.pattern_parser().map(Stage::Parse)),
    ("unpack", |_| Ok(Stage::Parse(Parser::Unpack))),
    ("line_format", |c| c.template().map(Stage::LineFormat)),
    ("label_format", |c| c.label_format()),
    ("decolorize", |_| Ok(Stage::Decolorize)),
    ("drop", |c| {
        c.list(",", Cursor::name_or_matcher).map(Stage::Drop)
    }),
    ("keep", |c| {
        c.list(",", Cursor::name_or_matcher).map(Stage::Keep)
    }),
    ("unwrap", |c| c.unwrap_stage()),
];

impl Pipeline {
    /// Returns the name of the label that the pipeline's `unwrap` stage reads.
    pub(super) fn unwrapped(&self) -> Option<&String> {
        self.0.iter().find_map(|stage| {
            if let Stage::Unwrap(name, _) = stage {
                Some(name)
            } else {
                None
            }
        })
    }
}

impl Cursor<'_> {
    /// Parses a log query.
    pub fn selector(&mut self) -> Result<Selector> {
        if self.peek() == "(" {
            return self.in_parentheses(Self::selector);
        }
        let mut selector = self.streams()?;
        self.stages(&mut selector.pipeline)?;
        self.require(
            selector.pipeline.unwrapped().is_none(),
            "unwrap needs a function such as sum_over_time",
        )?;
        Ok(selector)
    }

    /// Parses the matchers between braces.
    pub fn streams(&mut self) -> Result<Selector> {
        self.expect("{")?;
        let matchers = if self.peek() == "}" {
            Vec::new()
        } else {
            self.list(",", |c| c.name().and_then(|n| c.matcher(n)))?
        };
        self.expect("}")?;
        let problem = "queries require at least one matcher that does not match an empty value: \
            {service_name=~\".+\"} selects all streams";
        self.require(
            self.allows_all || matchers.iter().any(|matcher| !matcher.matches("")),
            problem,
        )?;
        Ok(Selector {
            matchers,
            pipeline: Pipeline::default(),
        })
    }

    pub fn stages(&mut self, pipeline: &mut Pipeline) -> Result<()> {
        loop {
            let stage =
                if let Some(op) = self.take(|token| LINE_OPS.contains(&token).then_some(token)) {
                    Stage::Line(LineFilter {
                        negated: op.starts_with('!'),
                        any: self.list("or", |c| c.text_test(op))?,
                    })
                } else if self.eat("|") {
                    self.stage()?
                } else {
                    return Ok(());
                };
            let may_follow = matches!(stage, Stage::Label(_)) || pipeline.unwrapped().is_none();
            self.require(
                may_follow,
                "only label filters may follow unwrap: move this stage before it",
            )?;
            match stage {
                Stage::Label(LabelFilter::All(filters)) => {
                    pipeline.0.extend(filters.into_iter().map(Stage::Label))
                }
                stage => pipeline.0.push(stage),
            }
        }
    }

    fn stage(&mut self) -> Result<Stage> {
        // Look ahead to tell a label filter from a stage, because a label may be named like a
        // stage, for example `json`.
        let is_filter = self.peek() == "(" || self.peek_second().starts_with(['=', '<', '>']);
        match if is_filter {
            None
        } else {
            self.one_of(&STAGES)
        } {
            Some(parse) => parse(self),
            None if is_filter || self.peek_second().starts_with(['!', '.']) => {
                self.any_filter().map(Stage::Label)
            }
            None => Err(self.expected(&format!(
                "a label filter or one of {}",
                STAGES.map(|(name, _)| name).join(", ")
            ))),
        }
    }

    fn matcher(&mut self, name: String) -> Result<Matcher> {
        let op = self
            .tight()
            .one_of(&MATCH_OPS)
            .ok_or_else(|| self.expected("=, !=, =~ or !~"))?;
        let value = self.tight().string()?;
        // Only counted repetitions and Unicode classes make a compiled regex much larger than its
        // pattern.
        if matches!(op, MatchOp::Regex | MatchOp::NotRegex)
            && ["{", "\\p", "\\P"].iter().any(|s| value.contains(s))
        {
            self.regex(&value)?;
        }
        Matcher::new(name, op, value).map_err(|problem| self.wrong(problem))
    }

    fn name_or_matcher(&mut self) -> Result<Matcher> {
        let name = self.name()?;
        if MATCH_OPS.iter().any(|(op, _)| *op == self.peek()) {
            return self.matcher(name);
        }
        Matcher::new(name, MatchOp::Regex, ".*").map_err(|problem| self.wrong(problem))
    }

    fn text_test(&mut self, op: &str) -> Result<TextTest> {
        let pattern = match &op[1..] {
            "=" if self.eat("ip") => return self.addresses().map(TextTest::Ip),
            "=" => return Ok(TextTest::contains(&self.string()?)),
            "~" => self.string()?,
            _ => {
                let pattern = self.pattern()?;
                self.require(
                    pattern.names().count() == 0,
                    "a pattern filter has no named captures: write <_>",
                )?;
                pattern.to_regex()
            }
        };
        if regex::escape(&pattern) == pattern {
            Ok(TextTest::contains(&pattern))
        } else {
            self.regex(&pattern).map(TextTest::Regex)
        }
    }

    fn addresses(&mut self) -> Result<Addresses> {
        let problem = "ip() takes an address, a range such as 10.0.0.1-10.0.0.9, or a network such as 10.0.0.0/8";
        self.tight()
            .in_parentheses(|c| Addresses::parse(&c.string()?).ok_or_else(|| c.wrong(problem)))
    }

    fn any_filter(&mut self) -> Result<LabelFilter> {
        let mut filters = self.list("or", Self::all_filters)?;
        Ok(if filters.len() == 1 {
            filters.remove(0)
        } else {
            LabelFilter::Any(filters)
        })
    }

    /// Parses filters that are joined by `and`, a comma or only a space.
    fn all_filters(&mut self) -> Result<LabelFilter> {
        let mut filters = vec![self.label_filter()?];
        let starts_filter =
            |token: &str| token == "(" || is_name(token) && !token.eq_ignore_ascii_case("or");
        while self.eat("and") || self.eat(",") || starts_filter(self.peek()) {
            filters.push(self.label_filter()?);
        }
        Ok(if filters.len() == 1 {
            filters.remove(0)
        } else {
            LabelFilter::All(filters)
        })
    }

    fn label_filter(&mut self) -> Result<LabelFilter> {
        if self.peek() == "(" {
            return self.in_parentheses(Self::any_filter);
        }
        let name = self.name()?;
        if matches!(self.peek_second(), "\"" | "`") || self.peek().ends_with('~') {
            return self.matcher(name).map(LabelFilter::Text);
        }
        let comparison = |token| {
            BinaryOp::find(if token == "=" { "==" } else { token }).filter(|op| op.is_comparison())
        };
        let op = self
            .tight()
            .take(comparison)
            .ok_or_else(|| self.expected("a comparison such as = or >"))?;
        self.tight();
        if matches!(op, BinaryOp::Equal | BinaryOp::NotEqual) && self.eat("ip") {
            return Ok(LabelFilter::Ip {
                name,
                negated: op == BinaryOp::NotEqual,
                addresses: self.addresses()?,
            });
        }
        let (bound, unit) =
            self.signed("a quoted string, a number, a duration or a size", |token| {
                let number = token.parse().ok().zip(Some(Unit::Number));
                number
                    .or(duration_seconds(token).zip(Some(Unit::Duration)))
                    .or(units::bytes(token).zip(Some(Unit::Bytes)))
            })?;
        Ok(LabelFilter::Number {
            name,
            op,
            unit,
            bound,
        })
    }

    /// Parses the arguments of `json` or `logfmt`: `label="source", ...`. A bare `label` means
    /// `label="label"`.
    fn extractions<T>(
        &mut self,
        read: fn(&str) -> Option<T>,
        problem: &str,
    ) -> Result<Vec<(String, T)>> {
        if !is_name(self.peek()) {
            return Ok(Vec::new());
        }
        self.list(",", |c| {
            let name = c.name()?;
            let source = if c.peek() == "=" && c.tight().eat("=") {
                c.tight().string()?
            } else {
                name.clone()
            };
            Ok((name, read(&source).ok_or_else(|| c.wrong(problem))?))
        })
    }

    fn json(&mut self) -> Result<Parser> {
        let paths = self.extractions(
            Path::parse,
            r#"this is not a JSON path: write it like a.b[0]["c-d"]"#,
        )?;
        Ok(if paths.is_empty() {
            Parser::Json
        } else {
            Parser::JsonPaths(paths)
        })
    }

    fn logfmt(&mut self) -> Result<Parser> {
        let (mut strict, mut keep_empty) = (false, false);
        while self.eat("--") {
            if self.eat("strict") {
                strict = true;
            } else if ["keep", "-", "empty"]
                .iter()
                .all(|token| self.tight().eat(token))
            {
                keep_empty = true;
            } else {
                return Err(self.expected("the flag --strict or --keep-empty"));
            }
        }
        let key =
            |text: &str| Some(text.trim_matches('"').to_owned()).filter(|key| !key.is_empty());
        Ok(Parser::Logfmt {
            strict,
            keep_empty,
            keys: self.extractions(key, "the key is empty: name one")?,
        })
    }

    fn regexp(&mut self) -> Result<Parser> {
        let regex = self.string().and_then(|pattern| self.regex(&pattern))?;
        let has_name = regex.capture_names().flatten().count() > 0;
        self.require(
            has_name,
            "at least one named capture must be supplied: write (?P<name>...)",
        )?;
        Ok(Parser::Regexp(regex))
    }

    fn pattern(&mut self) -> Result<Pattern> {
        Pattern::parse(&self.string()?).map_err(|problem| self.wrong(problem))
    }

    fn pattern_parser(&mut self) -> Result<Parser> {
        let pattern = self.pattern()?;
        self.require(
            pattern.names().count() > 0,
            "at least one named capture must be supplied: write <name>",
        )?;
        Ok(Parser::Pattern(pattern))
    }

    fn template(&mut self) -> Result<Box<LineTemplate>> {
        let template = LineTemplate::parse(&self.string()?);
        template
            .map(Box::new)
            .map_err(|error| self.wrong(format!("invalid template: {error}")))
    }

    fn label_format(&mut self) -> Result<Stage> {
        let mut names = std::collections::HashSet::new();
        let assignment = |c: &mut Self| {
            let name = c.name()?;
            c.require(
                names.insert(name.clone()),
                "label_format sets this label twice: use a second stage",
            )?;
            c.tight().expect("=")?;
            let is_renamed = is_name(c.tight().peek());
            Ok((
                name,
                if is_renamed {
                    NewValue::Renamed(c.name()?)
                } else {
                    NewValue::Template(c.template()?)
                },
            ))
        };
        self.list(",", assignment).map(Stage::LabelFormat)
    }

    fn unwrap_stage(&mut self) -> Result<Stage> {
        if self.peek_second() != "(" {
            return Ok(Stage::Unwrap(self.name()?, Unit::Number));
        }
        let units = [
            ("bytes", Unit::Bytes),
            ("duration", Unit::Duration),
            ("duration_seconds", Unit::Duration),
        ];
        let unit = self
            .one_of(&units)
            .ok_or_else(|| self.expected("bytes, duration or duration_seconds"))?;
        Ok(Stage::Unwrap(
            self.tight().in_parentheses(Self::name)?,
            unit,
        ))
    }
}
