//! Range reads of one object. Every byte of a block comes through here, and is checked before it is
//! used or cached.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all, try_join};
use object_store::ObjectStore;
use object_store::path::Path;
use parquet::arrow::arrow_reader::ArrowReaderOptions;
use parquet::arrow::async_reader::AsyncFileReader;
use parquet::errors::{self, ParquetError};
use parquet::file::metadata::ParquetMetaData;

use super::{RangeCache, metrics};
use crate::BlockError;
use crate::checksums::Checksums;

#[derive(Clone)]
pub(crate) struct ObjectReader {
    store: Arc<dyn ObjectStore>,
    pub path: Path,
    pub cache: Option<RangeCache>,
    /// Whether to read each range twice and compare the bytes. This protects blocks without
    /// checksums.
    pub reads_twice: bool,
    /// The checksums. Blocks of release dbd358c have none.
    pub checksums: Option<Arc<Checksums>>,
    /// The already fetched end of the object, and its offset. The part that chunk checksums cover
    /// is not verified yet.
    pub tail: Option<(u64, Bytes)>,
}

/// Retries a read once if the bytes are damaged, since the damage may have happened in transit.
pub(super) async fn repeated<T, F>(read: impl Fn() -> F) -> Result<T, BlockError>
where
    F: Future<Output = Result<T, BlockError>>,
{
    match read().await {
        Err(error @ BlockError::Damaged { .. }) => {
            tracing::warn!(%error, "a read is repeated");
            metrics::DAMAGED_READS.inc();
            read().await
        }
        read => read,
    }
}

impl ObjectReader {
    pub fn new(store: Arc<dyn ObjectStore>, path: Path) -> Self {
        ObjectReader {
            store,
            path,
            cache: None,
            reads_twice: false,
            checksums: None,
            tail: None,
        }
    }

    pub async fn read(&self, range: Range<u64>) -> Result<Bytes, BlockError> {
        if let Some(bytes) = self.in_tail(&self.widen(&range)) {
            return self.checked(self.checksums.as_deref(), &range, bytes);
        }
        Ok(self.read_ranges(&[range]).await?.pop().unwrap_or_default())
    }

    /// Reads ranges through the cache. Misses are fetched together, so that the store can merge
    /// adjacent ranges.
    pub async fn read_ranges(&self, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, BlockError> {
        let Some(cache) = &self.cache else {
            return repeated(|| self.fetch_confirmed(ranges)).await;
        };
        let mut found = join_all(ranges.iter().map(|range| cache.get(&self.path, range))).await;
        let missing = Vec::from_iter((0..ranges.len()).filter(|at| found[*at].is_none()));
        let wanted = Vec::from_iter(missing.iter().map(|at| ranges[*at].clone()));
        for (at, bytes) in missing
            .into_iter()
            .zip(repeated(|| self.fetch_confirmed(&wanted)).await?)
        {
            found[at] = Some(cache.put(&self.path, &ranges[at], bytes));
        }
        Ok(found.into_iter().flatten().collect())
    }

    async fn fetch_confirmed(&self, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, BlockError> {
        if !self.reads_twice {
            return self.fetch(ranges).await;
        }
        let (one, other) = try_join(self.fetch(ranges), self.fetch(ranges)).await?;
        if one == other {
            Ok(one)
        } else {
            Err(self.differs())
        }
    }

    pub fn differs(&self) -> BlockError {
        BlockError::damaged(&self.path, "two reads of it differ")
    }

    async fn fetch(&self, ranges: &[Range<u64>]) -> Result<Vec<Bytes>, BlockError> {
        if ranges.is_empty() {
            return Ok(Vec::new());
        }
        let mut wanted = Vec::from_iter(ranges.iter().map(|range| self.widen(range)));
        let known = self.checksums.as_deref();
        let missing = known.and_then(|known| known.missing(&wanted));
        wanted.extend(missing.clone());
        let read = self.store.get_ranges(&self.path, &wanted).await;
        let mut read = read.map_err(|error| BlockError::store(&self.path, error))?;
        let fetched = known
            .zip(missing)
            .map(|(known, range)| known.part(&range, &read.pop().unwrap_or_default()));
        ranges
            .iter()
            .zip(read)
            .map(|(range, bytes)| self.checked(fetched.as_ref().or(known), range, bytes))
            .collect()
    }

    fn widen(&self, range: &Range<u64>) -> Range<u64> {
        covering(self.checksums.as_deref(), range)
            .map_or(range.clone(), |checksums| checksums.widen(range))
    }

    /// Verifies the chunks around a range and returns the range's bytes.
    fn checked(
        &self,
        checksums: Option<&Checksums>,
        range: &Range<u64>,
        bytes: Bytes,
    ) -> Result<Bytes, BlockError> {
        let start = self.widen(range).start;
        let part = slice(start, &bytes, range)
            .ok_or_else(|| "it is shorter than the catalog says".to_owned());
        let checked =
            covering(checksums, range).map_or(Ok(()), |checksums| checksums.check(start, &bytes));
        part.and_then(|part| checked.map(|()| part))
            .map_err(|what| BlockError::damaged(&self.path, what))
    }

    fn in_tail(&self, range: &Range<u64>) -> Option<Bytes> {
        self.tail
            .as_ref()
            .and_then(|(start, bytes)| slice(*start, bytes, range))
    }
}

/// Returns the checksums if they cover a range. Bytes after the covered part were verified when the
/// checksums were read.
fn covering<'a>(checksums: Option<&'a Checksums>, range: &Range<u64>) -> Option<&'a Checksums> {
    checksums.filter(|checksums| range.start < checksums.covered)
}

/// Extracts a byte range of the object from a buffer that begins at offset `start`.
fn slice(start: u64, bytes: &Bytes, range: &Range<u64>) -> Option<Bytes> {
    let from = usize::try_from(range.start.checked_sub(start)?).ok()?;
    let to = usize::try_from(range.end.checked_sub(start)?).ok()?;
    (from <= to && to <= bytes.len()).then(|| bytes.slice(from..to))
}

fn external(error: BlockError) -> ParquetError {
    ParquetError::External(Box::new(error))
}

impl AsyncFileReader for ObjectReader {
    fn get_bytes(&mut self, range: Range<u64>) -> BoxFuture<'_, errors::Result<Bytes>> {
        async move { self.read(range).await.map_err(external) }.boxed()
    }

    fn get_byte_ranges(
        &mut self,
        ranges: Vec<Range<u64>>,
    ) -> BoxFuture<'_, errors::Result<Vec<Bytes>>> {
        async move { self.read_ranges(&ranges).await.map_err(external) }.boxed()
    }

    fn get_metadata<'a>(
        &'a mut self,
        _: Option<&'a ArrowReaderOptions>,
    ) -> BoxFuture<'a, errors::Result<Arc<ParquetMetaData>>> {
        async { Err(ParquetError::General("a scan is given its metadata".into())) }.boxed()
    }
}
