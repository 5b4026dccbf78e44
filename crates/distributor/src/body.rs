//! Reads request bodies, and enforces the limits on their memory use.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bonghwa_cluster::seam;
use bonghwa_model::TenantId;
use bonghwa_wire::WireError;
use bonghwa_wire::compress::{self, Encoding};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;

use crate::metrics;
use crate::receive::ReceiveError;

/// This part of the limit comes on top of it, for tenants that hold little.
const SPARE_SHARE: usize = 8;
/// A tenant holds little if it holds at most this part of the limit.
const LITTLE_SHARE: usize = 32;
/// While the process is short of memory, a request may hold this many bytes.
const BYTES_WHILE_SHORT: usize = 2 << 20;
/// A body may decompress to this many bytes before their memory is reserved.
const UNRESERVED_BYTES: usize = 8 << 20;

/// Memory that all requests of a node share.
pub(crate) struct Inflight {
    used: Mutex<Used>,
    limit: usize,
    /// The bytes by which the process may grow before it is short of memory.
    pub(crate) room: AtomicUsize,
}

#[derive(Default)]
struct Used {
    all: usize,
    by_tenant: HashMap<TenantId, usize>,
}

/// A reservation of the shared memory. It is released on drop.
pub(crate) struct Held {
    inflight: Arc<Inflight>,
    tenant: TenantId,
    bytes: usize,
}

impl Inflight {
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        Arc::new(Inflight {
            used: Mutex::default(),
            limit,
            room: AtomicUsize::new(usize::MAX),
        })
    }

    pub(crate) fn hold(self: &Arc<Self>, tenant: &TenantId) -> Held {
        Held {
            inflight: self.clone(),
            tenant: tenant.clone(),
            bytes: 0,
        }
    }

    fn used(&self) -> MutexGuard<'_, Used> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Used {
    /// Replaces `before` of a tenant's bytes by `after`, and returns all its bytes.
    fn change(&mut self, tenant: &TenantId, before: usize, after: usize) -> usize {
        self.all = self.all + after - before;
        metrics::INFLIGHT_BYTES.set(self.all as i64);
        let own = self.by_tenant.remove(tenant).unwrap_or(0) + after - before;
        if own > 0 {
            self.by_tenant.insert(tenant.clone(), own);
        }
        own
    }
}

impl Held {
    /// Reserves more memory. A refusal releases the whole reservation at once, so that two requests
    /// cannot refuse each other.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<(), BodyError> {
        let limit = self.inflight.limit;
        let mut used = self.inflight.used();
        let of_tenant = used.change(&self.tenant, 0, bytes);
        self.bytes += bytes;

        // Always admit a request if no other request holds memory. Otherwise a large one would be
        // retried forever.
        let fits = used.all <= limit.max(self.bytes);
        let fits_spare =
            of_tenant <= limit / LITTLE_SHARE && used.all <= limit + limit / SPARE_SHARE;
        let is_short = bytes > self.inflight.room.load(Ordering::Relaxed);
        let refusal = if is_short && self.bytes > BYTES_WHILE_SHORT {
            BodyError::ShortOfMemory
        } else if !fits && !fits_spare {
            BodyError::Overloaded { limit }
        } else {
            return Ok(());
        };
        used.change(&self.tenant, std::mem::take(&mut self.bytes), 0);
        Err(refusal)
    }

    /// Releases some of the reserved bytes.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        self.bytes -= bytes;
        self.inflight.used().change(&self.tenant, bytes, 0);
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}

/// Decompresses a body to at most `limit` bytes, and reserves their memory. The size is unknown in
/// advance, so a large body is tried with twice the room each time.
pub(crate) fn decompress<'a>(
    encoding: Encoding,
    body: &'a [u8],
    limit: usize,
    held: &mut Held,
) -> Result<Cow<'a, [u8]>, ReceiveError> {
    if encoding == Encoding::Identity {
        return Ok(compress::decompress(encoding, body, limit)?);
    }
    let mut room = UNRESERVED_BYTES.min(limit);
    let mut reserved: usize = 0;
    loop {
        match compress::decompress(encoding, body, room) {
            Ok(message) => {
                held.shrink(reserved.saturating_sub(message.len()));
                held.grow(message.len().saturating_sub(reserved))?;
                return Ok(message);
            }
            Err(WireError::TooLarge { .. }) if room < limit => {}
            // The room also limits the window of zstd.
            Err(_) if room < limit && encoding == Encoding::Zstd => {}
            Err(error) => return Err(error.into()),
        }
        room = room.saturating_mul(2).min(limit);
        held.grow(room - reserved)?;
        reserved = room;
    }
}

/// Why a body was not read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BodyError {
    #[error(
        "the body is over the limit of {limit} bytes: send smaller batches, or raise distributor.max_body_bytes"
    )]
    TooLarge { limit: usize },
    #[error(
        "the node holds as many request bytes as it may, {limit} (distributor.max_inflight_bytes): try again"
    )]
    Overloaded { limit: usize },
    #[error("the node is near its memory limit (memory.limit): try again, or send smaller batches")]
    ShortOfMemory,
    #[error("the body ended early: {0}")]
    Broken(String),
    #[error("the body did not arrive within {0:?}: send smaller batches, or compress them")]
    Slow(Duration),
}

/// Reads a body of at most `limit` bytes. It has a timeout, because a stalled body holds memory
/// that other requests need.
pub(crate) async fn read(
    body: axum::body::Body,
    content_length: Option<u64>,
    limit: usize,
    timeout: Duration,
    held: &mut Held,
) -> Result<Bytes, BodyError> {
    let read = read_parts(body, content_length, limit, timeout / 10, held);
    seam::timeout(timeout, read)
        .await
        .unwrap_or(Err(BodyError::Slow(timeout)))
}

async fn read_parts(
    mut body: axum::body::Body,
    content_length: Option<u64>,
    limit: usize,
    patience: Duration,
    held: &mut Held,
) -> Result<Bytes, BodyError> {
    if content_length.is_some_and(|len| len > limit as u64) {
        return Err(BodyError::TooLarge { limit });
    }
    let mut first: Option<Bytes> = None;
    let mut rest = BytesMut::new();
    while let Some(frame) = seam::timeout(patience, body.frame())
        .await
        .map_err(|_| BodyError::Slow(patience))?
    {
        let frame = frame.map_err(|e| BodyError::Broken(e.to_string()))?;
        let Ok(data) = frame.into_data() else {
            continue;
        };
        held.grow(data.len())?;
        let so_far = first.as_ref().map_or(0, Bytes::len).max(rest.len());
        if so_far + data.len() > limit {
            return Err(BodyError::TooLarge { limit });
        }
        match &first {
            // Most bodies are one or two frames; a single frame is not copied.
            None => first = Some(data),
            Some(head) => {
                if rest.is_empty() {
                    rest.reserve(
                        content_length
                            .map_or(2 * head.len(), |len| len as usize)
                            .min(limit),
                    );
                    rest.extend_from_slice(head);
                }
                rest.extend_from_slice(&data);
            }
        }
    }
    Ok(if rest.is_empty() {
        first.unwrap_or_default()
    } else {
        rest.freeze()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn hold(inflight: &Arc<Inflight>, tenant: &str, bytes: usize) -> Result<Held, BodyError> {
        let mut held = inflight.hold(&TenantId::new(tenant).unwrap());
        held.grow(bytes).map(|()| held)
    }

    #[test]
    fn one_tenant_leaves_room_for_the_small_requests_of_others() {
        let inflight = Inflight::new(32 * MIB);
        let greedy = hold(&inflight, "greedy", 32 * MIB).unwrap();
        assert!(hold(&inflight, "greedy", 1).is_err());
        assert!(hold(&inflight, "a", 2 * MIB).is_err());
        let others = ["a", "b", "c", "d"].map(|name| hold(&inflight, name, MIB).unwrap());
        assert!(hold(&inflight, "e", 1).is_err());
        drop((greedy, others));
        assert!(inflight.used().by_tenant.is_empty());
        assert!(hold(&inflight, "alone", 64 * MIB).is_ok());
    }

    #[test]
    fn a_shortage_refuses_only_large_requests() {
        let inflight = Inflight::new(32 * MIB);
        inflight.room.store(2 * MIB, Ordering::Relaxed);
        assert!(hold(&inflight, "a", 2 * MIB).unwrap().grow(MIB).is_ok());
        inflight.room.store(0, Ordering::Relaxed);
        assert!(hold(&inflight, "a", MIB).is_ok());
        let refusal = hold(&inflight, "a", 3 * MIB).err();
        assert!(matches!(refusal, Some(BodyError::ShortOfMemory)));
    }

    #[test]
    fn a_body_is_reserved_before_it_is_decompressed() {
        // A zstd frame of 160 blocks, each of which repeats one byte 128 Ki times.
        let mut body = vec![0x28, 0xb5, 0x2f, 0xfd, 0x00, 0x38];
        for block in 1..=160 {
            body.extend([2 + u8::from(block == 160), 0x00, 0x10, 7]);
        }
        let inflight = Inflight::new(32 * MIB);
        let decompressed = || {
            let mut held = hold(&inflight, "a", 0).unwrap();
            let message = decompress(Encoding::Zstd, &body, 64 * MIB, &mut held)?;
            Ok::<_, ReceiveError>((message.len(), held.bytes))
        };
        assert_eq!(decompressed().unwrap(), (20 * MIB, 20 * MIB));
        let _other = hold(&inflight, "a", 20 * MIB).unwrap();
        let refusal = decompressed().unwrap_err().to_string();
        assert!(refusal.contains("max_inflight_bytes"), "{refusal}");
    }
}
