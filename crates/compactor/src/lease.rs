//! Leases in meta, which assign each job to one compactor.

use std::sync::Arc;
use std::time::Duration;

use bonghwa_cluster::{Catalog, ClusterView};
use bonghwa_protocol::v1::command::Kind;
use bonghwa_protocol::v1::command_result::Outcome;
use bonghwa_protocol::{MetaClient, v1};

use crate::CompactorError;

/// How long the copy of the catalog may take to follow meta.
const FOLLOW: Duration = Duration::from_secs(30);

/// Sends the compactor's commands to meta.
#[derive(Clone)]
pub(crate) struct Commands {
    pub meta: Arc<dyn MetaClient>,
    pub view: Arc<ClusterView>,
    /// This node's id.
    pub node: u64,
}

/// Returns a command's result, or its rejection as an error.
pub(crate) fn unless_rejected(
    mut result: v1::CommandResult,
) -> Result<v1::CommandResult, v1::Rejection> {
    match result.outcome.take() {
        Some(Outcome::Rejection(rejection)) => Err(rejection),
        outcome => Ok(v1::CommandResult { outcome, ..result }),
    }
}

impl Commands {
    /// Runs a command. The inner error is meta's rejection.
    pub async fn run(
        &self,
        kind: Kind,
    ) -> Result<Result<v1::CommandResult, v1::Rejection>, CompactorError> {
        Ok(unless_rejected(
            self.meta.execute(v1::Command { kind: Some(kind) }).await?,
        ))
    }

    /// Acquires a lease and returns a catalog at least as new as the lease. Returns `None` if
    /// another node holds it.
    pub async fn acquire(&self, name: &str) -> Result<Option<Arc<Catalog>>, CompactorError> {
        let acquire = v1::AcquireLease {
            name: name.to_owned(),
            holder: self.node,
        };
        match self.run(Kind::AcquireLease(acquire)).await? {
            Ok(result) => Ok(Some(
                self.view.wait_for_version(result.version, FOLLOW).await?,
            )),
            Err(rejection) if rejection.reason() == v1::RejectionReason::Conflict => Ok(None),
            Err(rejection) => Err(CompactorError::Refused {
                command: "AcquireLease",
                message: rejection.message,
            }),
        }
    }

    /// Releases a lease. If that fails, this node can still acquire it again.
    pub async fn release(&self, name: &str) {
        let release = v1::ReleaseLease {
            name: name.to_owned(),
            holder: self.node,
        };
        if let Err(error) = self.run(Kind::ReleaseLease(release)).await {
            tracing::warn!(lease = name, %error, "a lease was not released");
        }
    }

    /// Waits until the local catalog reaches this version.
    pub async fn follow(&self, version: u64) -> Result<Arc<Catalog>, CompactorError> {
        Ok(self.view.wait_for_version(version, FOLLOW).await?)
    }
}
