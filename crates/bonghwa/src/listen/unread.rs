//! Most HTTP/1 clients read the answer only after they have sent their whole request. If the server
//! closes before that, they see a reset instead of the refusal. So the rest of a refused body is
//! read, and thrown away.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::Body;
use bonghwa_cluster::seam;
use bytes::Bytes;
use http::{Request, Version};
use http_body_util::BodyExt;
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};

use super::connections::Connection;

/// Time limits for reading the rest of the body, and for a pause within it.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_secs(5);

pub(super) fn read_to_the_end(
    request: Request<Incoming>,
    connection: &Arc<Connection>,
) -> Request<Body> {
    match request.version() {
        Version::HTTP_2 => request.map(Body::new),
        _ => request.map(|body| Body::new(Unread(Body::new(body), connection.clone()))),
    }
}

struct Unread(Body, Arc<Connection>);

impl HttpBody for Unread {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Unread(body, connection) = &mut *self;
        let frame = ready!(connection.observe(Pin::new(body).poll_frame(context)));
        if frame.is_none() {
            self.0 = Body::empty();
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.size_hint()
    }
}

impl Drop for Unread {
    fn drop(&mut self) {
        if !self.0.is_end_stream() {
            let mut rest = std::mem::take(&mut self.0);
            let discard = async move {
                while let Ok(Some(Ok(_))) = seam::timeout(PAUSE, rest.frame()).await {}
            };
            seam::spawn(seam::timeout(PATIENCE, discard)).detach();
        }
    }
}
