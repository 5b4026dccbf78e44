//! Builds an OTLP request from a Loki push request. Errors name a rejected entry by its position in
//! the Loki request.

use bonghwa_model::Signal;

use super::Pairs;
use super::record::{Entry, Sender, Stream};
use crate::decoded::Tally;
use crate::encode::bytes;
use crate::fault::Fault;
use crate::schema::{logs_request, resource_logs, scope_logs};
use crate::{DecodeOptions, Decoded, Reason, WireError};

/// An OTLP request under construction. Consecutive log entries with the same resource and scope
/// share a `ResourceLogs`.
pub(super) struct Request<'a> {
    options: &'a DecodeOptions,
    out: Vec<u8>,
    /// For each `ResourceLogs`, the stream index and entry index of its first record in the push.
    runs: Vec<(usize, usize)>,
    run: Vec<u8>,
    sender: Sender,
    /// The current stream, or an error message if its labels are invalid.
    stream: Result<Stream, String>,
    streams: usize,
    entries_of_stream: usize,
    entries: usize,
    tally: Tally,
}

impl<'a> Request<'a> {
    pub fn new(options: &'a DecodeOptions) -> Self {
        let (out, runs, run, sender, tally) = Default::default();
        let stream = Err(String::new());
        Request {
            options,
            out,
            runs,
            run,
            sender,
            stream,
            streams: 0,
            entries_of_stream: 0,
            entries: 0,
            tally,
        }
    }

    /// Starts a stream with these labels. The log entries that are added next belong to it.
    pub fn stream(&mut self, labels: Result<Pairs, String>) {
        self.end_run();
        self.stream = labels.map(|labels| Stream::new(&labels));
        self.streams += 1;
        self.entries_of_stream = 0;
    }

    /// Adds an entry to the current stream, or counts its rejection.
    pub fn entry(&mut self, entry: Result<Entry<'_>, Box<Fault>>) {
        let place = (self.streams - 1, self.entries_of_stream);
        self.entries_of_stream += 1;
        self.entries += 1;
        if self.exceeded().is_some() {
            return;
        }
        let record = match &self.stream {
            Ok(stream) => entry
                .map(|entry| stream.record(entry))
                .map_err(|f| f.under(format!("entries[{}]", place.1))),
            Err(text) => Err(Fault::rejected(Reason::InvalidLabel, "labels", text)),
        };
        if !record
            .as_ref()
            .is_ok_and(|(_, sender)| *sender == self.sender)
        {
            self.end_run();
        }
        match record {
            Ok((record, sender)) => {
                if self.run.is_empty() {
                    self.runs.push(place);
                    self.sender = sender;
                }
                bytes(&mut self.run, scope_logs::log_records, &record);
            }
            // `reject` fails only for errors that affect the whole request, and callers never pass
            // such errors here.
            Err(fault) => drop(
                self.tally
                    .reject(fault.under(format!("streams[{}]", place.0)), 1),
            ),
        }
    }

    /// Decodes the OTLP request that was built from the push.
    pub fn decode(mut self) -> Result<Decoded, WireError> {
        self.end_run();
        if let Some((what, limit, setting)) = self.exceeded() {
            return Err(WireError::TooLarge {
                what: what.into(),
                limit,
                setting,
            });
        }
        let mut decoded = crate::decode(Signal::Logs, &self.out, self.options)?;
        for rejection in &mut decoded.reasons {
            if let Some(message) = self.in_push(&rejection.message) {
                rejection.message = message;
            }
        }
        decoded.rejected += self.tally.rejected;
        decoded.reasons.extend(self.tally.reasons);
        Ok(decoded)
    }

    fn exceeded(&self) -> Option<(&'static str, usize, &'static str)> {
        let DecodeOptions {
            max_records,
            max_text_bytes,
            ..
        } = *self.options;
        if self.entries > max_records {
            return Some(("the number of entries", max_records, "max_records"));
        }
        (self.out.len() > max_text_bytes).then_some((
            "the size of the push",
            max_text_bytes,
            "max_text_bytes",
        ))
    }

    fn end_run(&mut self) {
        let (Ok(stream), false) = (&self.stream, self.run.is_empty()) else {
            return;
        };
        let (resource, scope) = stream.envelope(&self.sender);
        bytes(&mut self.run, scope_logs::scope, &scope);
        let mut logs = Vec::new();
        bytes(&mut logs, resource_logs::resource, &resource);
        bytes(
            &mut logs,
            resource_logs::scope_logs,
            &std::mem::take(&mut self.run),
        );
        bytes(&mut self.out, logs_request::resource_logs, &logs);
    }

    /// Rewrites the OTLP field path at the start of an error message, so that it refers to the Loki
    /// push.
    fn in_push(&self, message: &str) -> Option<String> {
        fn index<'t>(text: &'t str, field: &str) -> Option<(usize, &'t str)> {
            let (number, rest) = text.strip_prefix(field)?.split_once(']')?;
            Some((number.parse().ok()?, rest))
        }
        let (run, rest) = index(message, "resource_logs[")?;
        let (record, rest) = index(rest, ".scope_logs[0].log_records[").unwrap_or((0, rest));
        let (stream, first) = self.runs.get(run)?;
        let renamed = [
            (".body", ".line"),
            (".time_unix_nano", ".timestamp"),
            ("", ""),
        ];
        let (field, rest) = renamed
            .iter()
            .find_map(|(otlp, loki)| Some((loki, rest.strip_prefix(otlp)?)))?;
        Some(format!(
            "streams[{stream}].entries[{}]{field}{rest}",
            first + record
        ))
    }
}
