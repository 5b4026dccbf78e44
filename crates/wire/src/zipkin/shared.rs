//! Zipkin lets a server span reuse the id of its client span. OTLP needs unique ids, so the server
//! span gets a new id and becomes the child of the client span. The service graph pairs the two by
//! that relation.

use std::collections::HashMap;

use bonghwa_model::spans::SpanBatch;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Returns the new id of a shared span. It is never 0. The start time separates servers that got
/// the same call.
pub(super) fn server_id(client_id: u64, start: i64) -> u64 {
    xxh3_64_with_seed(&client_id.to_be_bytes(), start as u64).max(1)
}

/// Points the children of shared spans to the new ids. A child belongs to the server span if it has
/// the same service.
///
/// A child that arrives in another request stays under the client span, because distributors do not
/// remember spans.
pub(super) fn move_children(spans: &mut SpanBatch) {
    let (mut servers, mut others) = (HashMap::new(), Vec::new());
    for (group, rows) in spans.common.group_ranges() {
        // Hash the name once per group, because it can be long.
        let service = xxh3_64_with_seed(
            spans.common.resources[group.resource as usize]
                .service_name
                .as_bytes(),
            0,
        );
        for row in rows {
            let (id, parent) = (spans.span_id[row], spans.parent_span_id[row]);
            if id == server_id(u64::from_be_bytes(parent), spans.start_time[row]).to_be_bytes() {
                servers.insert((spans.trace_id[row], parent, service), id);
            } else {
                others.push((row, service));
            }
        }
    }
    for (row, service) in others {
        if let Some(server) =
            servers.get(&(spans.trace_id[row], spans.parent_span_id[row], service))
        {
            spans.parent_span_id[row] = *server;
        }
    }
}
