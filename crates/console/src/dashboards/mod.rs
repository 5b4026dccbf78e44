//! `/api/v1/dashboards`: dashboards in Grafana's JSON. Each tenant stores its own in meta's
//! records. Those of a directory are shown to all tenants, and cannot be changed here.

mod directory;
mod document;
mod error;
mod stored;

use std::path::PathBuf;
use std::sync::Arc;

use axum::extract::rejection::{BytesRejection, QueryRejection};
use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::routing::get;
use axum::{Json, Router};
use bonghwa_cluster::{ClusterView, seam};
use bonghwa_model::TenantId;
use bonghwa_protocol::MetaClient;
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use directory::{Directory, Problem};
use document::{Document, MAX_BYTES, Uid};
use error::DashboardError;
use stored::Store;

type Answer<T> = Result<T, DashboardError>;

struct Dashboards {
    store: Store,
    directory: Option<PathBuf>,
}

/// Returns the routes of a node. `directory` holds dashboards as files.
pub fn router(
    node: u64,
    meta: Arc<dyn MetaClient>,
    view: Arc<ClusterView>,
    directory: Option<PathBuf>,
) -> Router {
    let store = Store::new(node, meta, view);
    Router::new()
        .route("/api/v1/dashboards", get(list))
        .route(
            "/api/v1/dashboards/{uid}",
            get(one).put(save).delete(remove),
        )
        .layer(DefaultBodyLimit::max(MAX_BYTES))
        .with_state(Arc::new(Dashboards { store, directory }))
}

/// Where a dashboard comes from.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
enum Source {
    Stored,
    File,
}

/// A row of the list.
#[derive(Serialize)]
struct Summary {
    uid: String,
    title: String,
    tags: Vec<String>,
    source: Source,
    version: u64,
    updated_unix_ms: i64,
}

#[derive(Serialize)]
struct List {
    dashboards: Vec<Summary>,
    problems: Vec<Problem>,
}

#[derive(Serialize)]
struct Whole {
    dashboard: Box<RawValue>,
    source: Source,
    version: u64,
}

/// The version that a change is based on, or that it has made. A new dashboard is based on 0.
#[derive(Serialize, Deserialize)]
struct Version {
    #[serde(default)]
    version: u64,
}

impl Dashboards {
    async fn files(&self) -> Directory {
        let Some(path) = self.directory.clone() else {
            return Directory::default();
        };
        seam::blocking(move || Directory::read(&path))
            .await
            .unwrap_or_default()
    }

    async fn changeable(&self, uid: &str) -> Answer<Uid> {
        let uid = Uid::parse(uid)?;
        match self.files().await.dashboards.remove(uid.as_str()) {
            Some(file) => Err(DashboardError::IsFile(file.name)),
            None => Ok(uid),
        }
    }
}

fn tenant(headers: &HeaderMap) -> Answer<TenantId> {
    let Some(name) = headers.get("x-scope-orgid") else {
        return Ok(TenantId::default_tenant());
    };
    Ok(TenantId::new(&String::from_utf8_lossy(name.as_bytes()))?)
}

async fn list(State(dashboards): State<Arc<Dashboards>>, headers: HeaderMap) -> Answer<Json<List>> {
    let mut summaries = dashboards.store.list(&tenant(&headers)?);
    let files = dashboards.files().await;
    summaries.retain(|stored| !files.dashboards.contains_key(&stored.uid));
    summaries.extend(files.dashboards.into_iter().map(|(uid, file)| Summary {
        uid,
        title: file.document.title,
        tags: file.document.tags,
        source: Source::File,
        version: 0,
        updated_unix_ms: file.modified_unix_ms,
    }));
    summaries.sort_by(|a, b| a.title.cmp(&b.title));
    Ok(Json(List {
        dashboards: summaries,
        problems: files.problems,
    }))
}

async fn one(
    State(dashboards): State<Arc<Dashboards>>,
    Path(uid): Path<String>,
    headers: HeaderMap,
) -> Answer<Json<Whole>> {
    let tenant = tenant(&headers)?;
    let uid = Uid::parse(&uid)?;
    let whole = match dashboards.files().await.dashboards.remove(uid.as_str()) {
        Some(file) => Whole {
            dashboard: file.document.json,
            source: Source::File,
            version: 0,
        },
        None => dashboards.store.get(&tenant, &uid)?,
    };
    Ok(Json(whole))
}

async fn save(
    State(dashboards): State<Arc<Dashboards>>,
    Path(uid): Path<String>,
    based_on: Result<Query<Version>, QueryRejection>,
    headers: HeaderMap,
    body: Result<Bytes, BytesRejection>,
) -> Answer<Json<Version>> {
    let tenant = tenant(&headers)?;
    let Query(based_on) = based_on.map_err(|_| DashboardError::BadVersion)?;
    let document = Document::parse(&body.map_err(|_| DashboardError::TooLarge)?)?;
    let uid = dashboards.changeable(&uid).await?;
    let version = dashboards
        .store
        .save(&tenant, &uid, document, based_on.version)
        .await?;
    Ok(Json(Version { version }))
}

async fn remove(
    State(dashboards): State<Arc<Dashboards>>,
    Path(uid): Path<String>,
    headers: HeaderMap,
) -> Answer<StatusCode> {
    let tenant = tenant(&headers)?;
    let uid = dashboards.changeable(&uid).await?;
    dashboards.store.remove(&tenant, &uid).await?;
    Ok(StatusCode::NO_CONTENT)
}
