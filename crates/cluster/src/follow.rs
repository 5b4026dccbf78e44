//! Builds catalogs from meta's watch events. This module does no I/O, because `ClusterView` reads
//! the stream.

use std::sync::Arc;

use bonghwa_protocol::v1;
use bonghwa_protocol::v1::event::Kind;

use crate::{Catalog, ClusterError};

/// Applies one watch stream's events to a copy of the catalog.
#[derive(Debug, Default)]
pub struct Follower {
    current: Arc<Catalog>,
    /// The catalog that is being built from a snapshot, until the snapshot's last message arrives.
    partial: Option<Catalog>,
}

impl Follower {
    /// Starts from an existing catalog.
    pub fn new(current: Arc<Catalog>) -> Self {
        Follower {
            current,
            partial: None,
        }
    }

    /// Returns the current catalog.
    pub fn current(&self) -> &Arc<Catalog> {
        &self.current
    }

    /// Applies an event. Returns the new catalog, or `None` while a snapshot is incomplete. A
    /// snapshot may have an older version (if meta was restored), but a change must not skip a
    /// version. After an error, start a new stream from version 0.
    pub fn take(&mut self, event: &v1::Event) -> Result<Option<&Arc<Catalog>>, ClusterError> {
        let next = match &event.kind {
            Some(Kind::Snapshot(piece)) => {
                let mut partial = match self.partial.take() {
                    Some(partial) if partial.version() != piece.version => {
                        return Err(ClusterError::Piece {
                            have: partial.version(),
                            got: piece.version,
                        });
                    }
                    Some(partial) => partial,
                    None => Catalog::default(),
                };
                partial.add_piece(piece);
                if piece.continues {
                    self.partial = Some(partial);
                    return Ok(None);
                }
                partial.complete();
                partial
            }
            Some(Kind::Change(change)) => match self.partial.take() {
                Some(partial) => {
                    return Err(ClusterError::Piece {
                        have: partial.version(),
                        got: event.version,
                    });
                }
                None => self.current.apply(event.version, change)?,
            },
            None => return Err(ClusterError::UnknownEvent(event.version)),
        };
        self.current = Arc::new(next);
        Ok(Some(&self.current))
    }
}
