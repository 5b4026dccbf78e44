//! Presents unflushed rows in the same form as the rows of a block.

use arrow_array::{BooleanArray, RecordBatch};
use arrow_select::filter::filter_record_batch;
use bonghwa_model::Signal;
use bonghwa_model::batch::Batch;
use bonghwa_model::thin::Piece;

use crate::column::{Column, schema};
use crate::describe::Describer;
use crate::layout::{Layout, Owner};
use crate::logical::{Arrays, Mapping};
use crate::rows::{Builder, Input, Ordered, Rows, in_batch_order};
use crate::{BlockError, Predicate};

/// Converts the rows of a full or thin batch to logical columns, with the same values as a block
/// would return. Logs and spans keep their order. Metric points are grouped by series.
pub fn to_record_batch(piece: &Piece, columns: &[Column]) -> Result<RecordBatch, BlockError> {
    let signal = match piece {
        Piece::Whole(batch) => batch.signal(),
        Piece::Thin(_) => Signal::Metrics,
    };
    let (input, numbers) = Input::of_pieces(signal, std::iter::once(piece))?;
    let rows = in_batch_order(&input, &numbers);
    let mut described = Describer::default();
    described.add_piece(piece);
    let view = View::new(&input, &described, columns)?;
    match signal {
        Signal::Logs | Signal::Traces => view.show(Rows::Records(&rows.collect::<Vec<_>>())),
        Signal::Metrics => match Ordered::new(&input, rows)?
            .parts(usize::MAX, usize::MAX)
            .next()
        {
            Some(series) => view.show(Rows::Series(series.all())),
            None => Ok(RecordBatch::new_empty(schema(signal, columns))),
        },
    }
}

/// Like `to_record_batch`, but returns only rows that may match a predicate. `None` if there are
/// none.
pub fn matching_rows(
    piece: &Piece,
    columns: &[Column],
    predicate: &Predicate,
) -> Result<Option<RecordBatch>, BlockError> {
    let candidates = match piece {
        Piece::Whole(batch) if batch.signal() != Signal::Metrics => {
            match predicate.candidates(batch) {
                rows if rows.is_empty() => return Ok(None),
                rows if rows.len() == batch.rows() => None,
                rows => Some(Piece::Whole(batch.take(&rows).into())),
            }
        }
        _ => {
            let mut resources = piece
                .batches()
                .iter()
                .flat_map(|batch| &batch.common().resources);
            let of_service = predicate
                .services
                .as_ref()
                .is_none_or(|s| resources.any(|r| s.contains(&r.service_name)));
            if !of_service
                || !piece
                    .times()
                    .any(|time| (predicate.min_time..=predicate.max_time).contains(&time))
            {
                return Ok(None);
            }
            None
        }
    };
    let (piece, comparisons) = (candidates.as_ref().unwrap_or(piece), &predicate.comparisons);
    if comparisons.is_empty() {
        return to_record_batch(piece, columns).map(Some);
    }
    let all = to_record_batch(
        piece,
        &Vec::from_iter(
            columns
                .iter()
                .chain(comparisons.iter().map(|c| &c.column))
                .cloned(),
        ),
    )?;
    let admits = |row| {
        comparisons
            .iter()
            .zip(&all.columns()[columns.len()..])
            .all(|(c, column)| c.admits(column, row))
    };
    let kept = BooleanArray::from(Vec::from_iter((0..all.num_rows()).map(admits)));
    let rows = all
        .project(&Vec::from_iter(0..columns.len()))
        .and_then(|rows| filter_record_batch(&rows, &kept));
    Ok(Some(rows.map_err(BlockError::write)?).filter(|rows| rows.num_rows() > 0))
}

/// Returns one row of logical columns for the series of each given point. `points` holds row
/// numbers of the batch, which must be sorted and belong to distinct series. Also returns those row
/// numbers in the order of the result.
pub(crate) fn show_series(
    batch: &Batch,
    points: &[u32],
    columns: &[Column],
) -> Result<(RecordBatch, Vec<u32>), BlockError> {
    let input = Input::new(Signal::Metrics, vec![batch])?;
    let rows = in_batch_order(&input, &[0]).filter(|row| points.binary_search(&row.row).is_ok());
    let mut described = Describer::default();
    described.add(batch);
    match Ordered::new(&input, rows)?
        .parts(usize::MAX, usize::MAX)
        .next()
    {
        Some(series) => {
            let order = series
                .all()
                .iter()
                .map(|points| points[0].row.row)
                .collect();
            Ok((
                View::new(&input, &described, columns)?.show(Rows::Series(series.all()))?,
                order,
            ))
        }
        None => Ok((
            RecordBatch::new_empty(schema(Signal::Metrics, columns)),
            Vec::new(),
        )),
    }
}

/// Converts rows in memory to logical columns.
struct View<'a> {
    input: &'a Input<'a>,
    layout: Layout,
    mapping: Mapping,
}

impl<'a> View<'a> {
    fn new(
        input: &'a Input<'a>,
        described: &Describer,
        columns: &[Column],
    ) -> Result<Self, BlockError> {
        let signal = input
            .batches
            .first()
            .map_or(Signal::Metrics, |batch| batch.signal());
        let layout = Layout::for_columns(signal, described, columns);
        let rest_holds = |owner: Owner, key: &str| match owner {
            Owner::Resource => described.resource.contains_key(key),
            Owner::Record => described.record.contains_key(key),
        };
        let mapping = Mapping::new(&layout, columns, &rest_holds)?;
        Ok(View {
            input,
            layout,
            mapping,
        })
    }

    fn show(&self, rows: Rows<'_>) -> Result<RecordBatch, BlockError> {
        let wanted = |index| self.mapping.needed.contains(&index);
        let built = Builder::new(self.input, &self.layout, &wanted).build(rows, "")?;
        let mut arrays = Arrays {
            columns: Vec::with_capacity(built.columns.len()),
            rows: built.rows,
        };
        for (column, field) in built.columns.into_iter().zip(self.layout.schema.fields()) {
            arrays.columns.push(
                column
                    .map(|c| c.into_array(field.data_type()))
                    .transpose()?,
            );
        }
        self.mapping.apply(&arrays, &(i64::MIN..=i64::MAX))
    }
}
