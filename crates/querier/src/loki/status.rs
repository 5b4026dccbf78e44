//! The endpoints of Loki's API that read no logs, such as build information.

use serde_json::json;

use super::answers::MAX_SERIES;
use crate::call::{Call, MAX_LINES, Result};

/// The Loki version that Bonghwa reports. Clients use it to decide which features are available.
const VERSION: &str = "3.6.0";

pub(super) async fn format(call: Call) -> Result {
    call.json(
        json!({ "status": "success", "data": bonghwa_logql::formatted(call.params.query()?)? }),
    )
}

pub(super) async fn build(call: Call) -> Result {
    call.build_info(VERSION)
}

pub(super) async fn limits(call: Call) -> Result {
    let limits = json!({
        "discover_log_levels": true,
        "log_level_fields": bonghwa_wire::loki::level::KEYS,
        "max_entries_limit_per_query": MAX_LINES,
        "max_query_length": "0s",
        "max_query_lookback": "0s",
        "max_query_range": "0s",
        "max_query_series": MAX_SERIES,
        "metric_aggregation_enabled": false,
        "pattern_persistence_enabled": true,
        "volume_enabled": true,
        "volume_max_series": MAX_SERIES,
    });
    call.json(json!({ "limits": limits, "pattern_ingester_enabled": true, "version": VERSION }))
}
