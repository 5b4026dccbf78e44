//! The scraper and the ruler write through a distributor of their own process.

use std::sync::Arc;

use async_trait::async_trait;
use bonghwa_distributor::Receiver;
use bonghwa_model::TenantId;
use bonghwa_ruler::RulerError;
use bonghwa_scraper::{Rejected, Sink, SinkError};
use bytes::Bytes;

/// The sink for the samples of the scraper and the ruler.
pub struct ToDistributor(pub Arc<Receiver>);

#[async_trait]
impl Sink for ToDistributor {
    async fn write(
        &self,
        tenant: &TenantId,
        message: Bytes,
        key: Bytes,
    ) -> Result<Rejected, SinkError> {
        match self.0.write("scrape", tenant, message, key).await {
            Ok(taken) => Ok(Rejected {
                count: taken.lost,
                message: taken.message,
                passed_over: taken.passed_over,
            }),
            Err(error) => Err(SinkError {
                retry: error.retry,
                after: error.after,
                message: error.message,
            }),
        }
    }
}

#[async_trait]
impl bonghwa_ruler::Sink for ToDistributor {
    async fn write(&self, tenant: &TenantId, request: Bytes) -> Result<(), RulerError> {
        let taken = self
            .0
            .write("rule", tenant, request.clone(), request)
            .await
            .map_err(|error| RulerError::Series(error.message))?;
        if taken.lost > 0 {
            Err(RulerError::Series(taken.message))
        } else {
            Ok(())
        }
    }
}
