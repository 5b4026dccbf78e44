//! Cuts a snapshot's message into pieces, and joins them again at the follower.

use bonghwa_seam as seam;
use bytes::Bytes;

use crate::codec::Malformed;
use crate::rpc::SnapshotPiece;

/// Cuts an encoded request into pieces of at most `max_bytes`. They share its memory.
pub(crate) fn cut(request: &Bytes, max_bytes: usize) -> Vec<SnapshotPiece> {
    let transfer = seam::random();
    let piece = |offset: usize| SnapshotPiece {
        transfer,
        offset: offset as u64,
        total: request.len() as u64,
        bytes: request.slice(offset..request.len().min(offset + max_bytes)),
    };
    (0..request.len()).step_by(max_bytes).map(piece).collect()
}

/// The pieces that have arrived so far. A new transfer replaces an unfinished one.
#[derive(Default)]
pub(crate) struct IncomingSnapshot {
    transfer: u64,
    bytes: Vec<u8>,
}

impl IncomingSnapshot {
    /// Adds the next piece. Returns the whole request after the last one.
    pub fn add(&mut self, piece: SnapshotPiece) -> Result<Option<Bytes>, Malformed> {
        if piece.offset == 0 {
            self.transfer = piece.transfer;
            self.bytes.clear();
        }
        if piece.transfer != self.transfer || piece.offset != self.bytes.len() as u64 {
            return Err(Malformed::Value("offset of a snapshot's piece"));
        }

        self.bytes.extend_from_slice(&piece.bytes);
        let is_whole = self.bytes.len() as u64 >= piece.total;
        Ok(is_whole.then(|| std::mem::take(&mut self.bytes).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::Message;

    #[test]
    fn pieces_of_one_transfer_make_the_whole() {
        let request = Bytes::from_static(b"0123456789");
        let mut incoming = IncomingSnapshot::default();
        let mut abandoned = cut(&Bytes::from_static(b"abcdefghij"), 4).into_iter();
        assert_eq!(incoming.add(abandoned.next().unwrap()), Ok(None));

        let mut pieces = cut(&request, 4).into_iter();
        let mut next = || SnapshotPiece::decode(pieces.next().unwrap().encode()).unwrap();
        assert_eq!(incoming.add(next()), Ok(None));
        assert!(incoming.add(abandoned.next().unwrap()).is_err());
        assert_eq!(incoming.add(next()), Ok(None));
        assert_eq!(incoming.add(next()), Ok(Some(request)));
    }
}
