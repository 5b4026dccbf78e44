//! Why a dashboard cannot be read or saved.

use axum::Json;
use axum::response::{IntoResponse, Response};
use bonghwa_model::TenantError;
use http::StatusCode;
use serde::Serialize;

use super::document::MAX_BYTES;

#[derive(Debug, thiserror::Error)]
pub(super) enum DashboardError {
    #[error("X-Scope-OrgID: {0}")]
    Tenant(#[from] TenantError),
    #[error("uid is {0:?}: use 1 to 64 letters, digits, `_` and `-`")]
    BadUid(String),
    #[error("version is no number: send the version that you have read, or 0 for a new dashboard")]
    BadVersion,
    #[error("the dashboard is no JSON object ({0}): export it from Grafana as JSON")]
    BadJson(String),
    #[error("the dashboard has more than {} MiB: split it", MAX_BYTES >> 20)]
    TooLarge,
    #[error("there is no dashboard {0}: see /api/v1/dashboards")]
    NotFound(String),
    #[error(
        "this dashboard comes from the file {0}: change the file, or save a copy under another uid"
    )]
    IsFile(String),
    #[error(
        "the dashboard is at version {current}, and this change is based on {based_on}: load it again"
    )]
    Changed { current: u64, based_on: u64 },
    #[error("the dashboards of {of} would take more than {mebibytes} MiB, compressed: delete some")]
    NoRoom { of: &'static str, mebibytes: usize },
    #[error("the stored dashboard cannot be read ({0}): delete it")]
    Damaged(String),
    #[error("the dashboard was not saved: {0}")]
    Unavailable(String),
}

#[derive(Serialize)]
struct Failure {
    status: &'static str,
    error: String,
}

impl IntoResponse for DashboardError {
    fn into_response(self) -> Response {
        let status = match self {
            Self::Tenant(_) | Self::BadUid(_) | Self::BadVersion | Self::BadJson(_) => {
                StatusCode::BAD_REQUEST
            }
            Self::TooLarge | Self::NoRoom { .. } => StatusCode::PAYLOAD_TOO_LARGE,
            Self::NotFound(_) => StatusCode::NOT_FOUND,
            Self::IsFile(_) | Self::Changed { .. } => StatusCode::CONFLICT,
            Self::Damaged(_) => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        let failure = Failure {
            status: "error",
            error: self.to_string(),
        };
        (status, Json(failure)).into_response()
    }
}
