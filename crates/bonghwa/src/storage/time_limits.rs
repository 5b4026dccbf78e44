//! The only time limits on requests to the object store. One limit for a whole request would either
//! cut off large transfers on a slow link, or wait far too long for a dead connection.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use bonghwa_cluster::seam;
use futures::stream;
use http_body_util::{BodyExt, StreamBody};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService, ReqwestConnector,
};

/// How long the server may be silent before its answer, and within it.
const SILENCE: Duration = Duration::from_secs(20);
/// An upload gets this time, plus its transfer time at [`SLOWEST_LINK`].
const UPLOAD: Duration = Duration::from_secs(90);
/// The lowest supported upload speed, in bytes per second.
const SLOWEST_LINK: u64 = 32 << 10;

#[derive(Debug)]
pub(super) struct TimeLimits;

#[derive(Debug)]
struct Limited(HttpClient);

impl HttpConnector for TimeLimits {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Limited(
            ReqwestConnector::default().connect(options)?,
        )))
    }
}

#[async_trait]
impl HttpService for Limited {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let limit = match request.body().content_length() as u64 {
            0 => SILENCE,
            bytes => UPLOAD + Duration::from_secs(bytes / SLOWEST_LINK),
        };
        let next = |mut body: HttpResponseBody| async move {
            Ok(within(SILENCE, body.frame())
                .await?
                .transpose()?
                .map(|frame| (frame, body)))
        };
        let answer = within(limit, self.0.execute(request)).await??;
        Ok(answer
            .map(|body| HttpResponseBody::new(StreamBody::new(stream::try_unfold(body, next)))))
    }
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, HttpError> {
    let silent = |_| {
        HttpError::new(
            HttpErrorKind::Timeout,
            io::Error::other(format!("no answer for {limit:?}")),
        )
    };
    seam::timeout(limit, work).await.map_err(silent)
}
