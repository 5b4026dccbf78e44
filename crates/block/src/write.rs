//! Writes one block from the full or thin batches in a range of a partition's log.

use std::collections::BTreeMap;

use arrow_array::cast::AsArray;
use bonghwa_model::thin::Piece;
use bonghwa_model::{Signal, TenantId};
use bonghwa_protocol::v1;
use bytes::Bytes;
use prost::Message;

use crate::BlockError;
use crate::describe::Describer;
use crate::encode::FileEncoder;
use crate::index::grams::GramBuilder;
use crate::index::traces::TraceIndexBuilder;
use crate::index::{
    DIRECTORY_KEY, Directory, IndexBuilder, Pointer, RowGroupIndex, VERSION, VERSION_KEY,
};
use crate::layout::{Layout, Order};
use crate::physical::PhysicalColumn;
use crate::rows::{Builder, Built, Input, Ordered, Rows, by_trace, in_batch_order, sorted};

/// How blocks are written. The defaults were chosen by measurement.
#[derive(Clone, Debug)]
pub struct WriteOptions {
    /// The maximum number of log records, spans or series per row group.
    pub row_group_rows: usize,
    /// The maximum number of metric samples per row group.
    pub row_group_samples: usize,
    /// Log records or spans per page, and per granule of the indexes.
    pub granule_rows: usize,
    /// Series per page.
    pub granule_series: usize,
    /// zstd level of all pages.
    pub zstd_level: i32,
}

impl Default for WriteOptions {
    fn default() -> Self {
        WriteOptions {
            row_group_rows: 256 * 1024,
            row_group_samples: 4 * 1024 * 1024,
            granule_rows: 8192,
            granule_series: 1024,
            zstd_level: 1,
        }
    }
}

impl WriteOptions {
    /// Returns the number of Parquet rows per page for a signal.
    pub(crate) fn page_rows(&self, signal: Signal) -> usize {
        match signal {
            Signal::Metrics => self.granule_series.max(1),
            Signal::Logs | Signal::Traces => self.granule_rows.max(1),
        }
    }
}

/// An object to store, and its catalog entry.
#[derive(Clone, Debug)]
pub struct EncodedBlock {
    /// The block's catalog entry, including its size in bytes.
    pub block: v1::Block,
    /// The encoded Parquet file.
    pub bytes: Bytes,
}

/// Writes one level 0 (not yet compacted) block from the full or thin batches of a log range, given
/// in log order.
///
/// Rows are sorted by tenant, service and time. Metric points are sorted by tenant, name, series
/// and time, with one row per series. Row groups never mix tenants. The batches must cover
/// positions `from < p <= to` of the partition's log. CPU-bound: call it where blocking is allowed.
/// Besides the batches, it needs memory for one row group and about 100 bytes per series.
pub fn write_l0(
    signal: Signal,
    partition: &str,
    from: u64,
    to: u64,
    path: String,
    pieces: &[(TenantId, impl Into<Piece> + Clone)],
    options: &WriteOptions,
) -> Result<EncodedBlock, BlockError> {
    let block = v1::Block {
        version: VERSION,
        path: path.clone(),
        signal: v1::Signal::from(signal) as i32,
        level: 0,
        partition: partition.to_owned(),
        from,
        to,
        ..Default::default()
    };
    let pieces: Vec<(&TenantId, Piece)> = pieces
        .iter()
        .map(|(tenant, piece)| (tenant, piece.clone().into()))
        .collect();
    write(signal, block, &pieces, options).map_err(|error| error.at(path))
}

fn write(
    signal: Signal,
    mut block: v1::Block,
    pieces: &[(&TenantId, Piece)],
    options: &WriteOptions,
) -> Result<EncodedBlock, BlockError> {
    let (input, numbers) = Input::of_pieces(signal, pieces.iter().map(|(_, piece)| piece))?;
    let mut tenants: BTreeMap<&TenantId, (Vec<u32>, Describer)> = BTreeMap::new();
    for ((tenant, piece), number) in pieces
        .iter()
        .zip(numbers)
        .filter(|((_, piece), _)| piece.rows() > 0)
    {
        let (numbers, describer) = tenants.entry(tenant).or_default();
        numbers.push(number);
        describer.add_piece(piece);
    }
    let mut all = Describer::default();
    tenants
        .values()
        .for_each(|(_, describer)| all.merge(describer));
    let layout = Layout::choose(signal, &all);
    let mut writer = BlockWriter::new(layout.clone(), Order::of_flush(signal), options)?;
    let builder = Builder::new(&input, &layout, &|_| true);
    for (tenant, (numbers, describer)) in tenants {
        let mut rows = describer.finish(tenant);
        let first = writer.row_groups();
        rows.rows = writer.tenant(tenant, &input, &builder, &numbers)?;
        rows.row_groups = (first..writer.row_groups()).collect();
        block.tenants.push(rows);
    }
    writer.finish(block)
}

/// Writes one object, row group by row group.
pub(crate) struct BlockWriter {
    file: FileEncoder,
    index: IndexBuilder,
    grams: GramBuilder,
    traces: TraceIndexBuilder,
    filters: Vec<RowGroupIndex>,
    /// The filters, written after the last row group. Until then, filter offsets are relative to
    /// this buffer.
    filter_bytes: Vec<u8>,
    layout: Layout,
    order: Order,
    options: WriteOptions,
}

impl BlockWriter {
    pub fn new(layout: Layout, order: Order, options: &WriteOptions) -> Result<Self, BlockError> {
        Ok(BlockWriter {
            file: FileEncoder::new(&layout, order, options).map_err(BlockError::write)?,
            index: IndexBuilder::new(options.page_rows(layout.signal)),
            grams: GramBuilder::default(),
            traces: TraceIndexBuilder::default(),
            filters: Vec::new(),
            filter_bytes: Vec::new(),
            layout,
            order,
            options: options.clone(),
        })
    }

    /// Returns the number of row groups written so far.
    pub fn row_groups(&self) -> u32 {
        self.file.row_groups() as u32
    }

    /// Returns the number of bytes written so far.
    pub fn bytes(&self) -> usize {
        self.file.position() as usize + self.filter_bytes.len() + self.grams.bytes()
    }

    /// Writes all rows of these batches as row groups of one tenant. Returns the number of Parquet
    /// rows. The builder must use the writer's layout.
    pub fn tenant(
        &mut self,
        tenant: &TenantId,
        input: &Input<'_>,
        builder: &Builder<'_>,
        batches: &[u32],
    ) -> Result<u64, BlockError> {
        let mut written = 0;
        let rows = match self.order {
            Order::Series => {
                let ordered = Ordered::new(input, in_batch_order(input, batches))?;
                for series in
                    ordered.parts(self.options.row_group_samples, self.options.row_group_rows)
                {
                    let series = series.in_rows();
                    let built = builder.build(Rows::Series(series.all()), tenant.as_str())?;
                    drop(series);
                    written += self.row_group(built)?;
                }
                return Ok(written);
            }
            Order::Service => sorted(input, batches),
            Order::Trace => by_trace(input, batches),
        };
        for rows in rows.chunks(self.options.row_group_rows.max(1)) {
            written += self.row_group(builder.build(Rows::Records(rows), tenant.as_str())?)?;
        }
        Ok(written)
    }

    fn row_group(&mut self, built: Built) -> Result<u64, BlockError> {
        let fields = self.layout.schema.fields().iter();
        let columns: Vec<PhysicalColumn> = built
            .columns
            .into_iter()
            .zip(fields)
            .map(|(column, field)| {
                column.unwrap_or_else(|| PhysicalColumn::nulls(field.data_type(), built.rows))
            })
            .collect();
        let before = self.bytes();
        let bodies = self.layout.index("body").and_then(|at| match &columns[at] {
            PhysicalColumn::Plain(bodies) => bodies.as_string_opt().cloned(),
            PhysicalColumn::Dict { .. } => None,
        });
        let (mut index, bytes) =
            self.index
                .row_group(&self.layout, &columns, self.filter_bytes.len() as u64);
        if let Some(at) = self
            .layout
            .index("trace_id")
            .filter(|_| self.order == Order::Trace)
        {
            let ids = columns[at]
                .clone()
                .into_array(self.layout.schema.field(at).data_type())?;
            index.trace_bounds = self.traces.row_group(
                ids.as_fixed_size_binary(),
                self.options.page_rows(Signal::Traces),
            );
        }
        self.filters.push(index);
        self.filter_bytes.extend_from_slice(&bytes);
        self.file.row_group(columns).map_err(BlockError::write)?;
        if let Some(bodies) = bodies {
            // The gram index may take a tenth of the block.
            self.grams.row_group(
                &bodies,
                self.options.page_rows(Signal::Logs),
                (self.bytes() - before) / 9,
            );
        }
        Ok(built.rows as u64)
    }

    /// Finishes the block, and stores `block` in its footer. The returned catalog entry omits the
    /// block's origin.
    pub fn finish(mut self, mut block: v1::Block) -> Result<EncodedBlock, BlockError> {
        if let Some((filter, bytes)) = self.traces.finish(self.file.position()) {
            block.trace_filter = Some(filter);
            self.file.embed(&bytes).map_err(BlockError::write)?;
        }
        let grams = self.grams.entry(self.file.position());
        std::mem::take(&mut self.grams)
            .parts()
            .try_for_each(|part| self.file.embed(part))
            .map_err(BlockError::write)?;
        let start = self.file.position();
        self.filters
            .iter_mut()
            .flat_map(|row_group| &mut row_group.filters)
            .for_each(|filter| filter.offset += start);
        self.file
            .embed(&self.filter_bytes)
            .map_err(BlockError::write)?;
        let directory = Directory {
            version: VERSION,
            block: Some(block.clone()),
            granule_rows: self.options.page_rows(self.layout.signal) as u32,
            row_groups: self.filters,
            has_checksums: true,
            grams,
        };
        let directory = directory.encode_to_vec();
        let pointer = Pointer::to(&directory, self.file.position());
        self.file.embed(&directory).map_err(BlockError::write)?;
        let metadata = [
            (VERSION_KEY.to_owned(), VERSION.to_string()),
            (DIRECTORY_KEY.to_owned(), pointer.to_text()),
        ];
        let mut file = self.file.finish(metadata).map_err(BlockError::write)?;
        let checksums = crate::checksums::add(&mut file)
            .ok_or_else(|| BlockError::write("the file has no footer"))?;
        block.directory = Some(pointer.location(checksums));
        let bytes = Bytes::from(file);
        Ok(EncodedBlock {
            block: v1::Block {
                bytes: bytes.len() as u64,
                origin: None,
                ..block
            },
            bytes,
        })
    }
}
