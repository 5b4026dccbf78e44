//! Copies chosen fields of JSON and logfmt bodies into attributes, so that queries find them
//! without parsing.

use bonghwa_logql::{Line, Pipeline, Wanted, push_label_name};
use bonghwa_model::Kind;
use bonghwa_model::logs::LogBatch;

/// The maximum size of a field value that is copied into an attribute. A longer value stays only in
/// the body.
const MAX_VALUE_BYTES: usize = 1_024;

/// Copies each of `fields` from a record's body into an attribute, unless the record already has
/// that attribute.
pub(crate) fn promote(batch: &mut LogBatch, fields: &[String]) {
    let wanted = Wanted::of(fields.iter().map(|field| {
        let mut name = String::new();
        push_label_name(&mut name, field);
        name
    }));
    let (old, mut line) = (std::mem::take(&mut batch.attributes), Line::default());
    let LogBatch {
        attributes,
        common,
        body,
        ..
    } = batch;
    for (row, body) in body.iter().enumerate() {
        attributes.keys.extend(&old.keys[old.range(row)]);
        attributes.kinds.extend(&old.kinds[old.range(row)]);
        attributes.values.extend(&old.values[old.range(row)]);
        line.labels.clear();
        common.arena.str(*body).clone_into(&mut line.text);
        Pipeline::parser_for(&line.text).run(&mut line, &wanted, 0);
        for (name, value, _) in line.labels.iter().filter(|(name, ..)| wanted.has(name)) {
            let key = common.keys.id(name);
            if value.len() <= MAX_VALUE_BYTES && !old.keys[old.range(row)].contains(&key) {
                attributes.push(key, Kind::Str, common.arena.push(value.as_bytes()).0);
            }
        }
        attributes.end_row();
    }
}
