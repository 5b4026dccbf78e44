//! Queries of time series that several queriers evaluate together ([`decide`]).
//!
//! An expensive ([`work`]) range query with independent steps is [`cut`] by time. Other expensive
//! queries, including instant queries, are shared by series if their folds are small. Each querier
//! then folds one slice of the series. The calling querier merges the folds and evaluates the rest
//! of the plan.
//!
//! The [`message`] lists the blocks, tails and deletes of the caller's view, so all queriers see
//! the same data. A [`worker`] evaluates its steps with its own caches, or folds its series. It
//! streams back a [`share_result`], encoded by [`bonghwa_timeseries::Encoder`] or
//! [`bonghwa_timeseries::FoldEncoder`]. Meanwhile the caller ([`ask`]) evaluates its own share. It
//! also takes over shares that fail, are refused or are too slow ([`pace`]). An error in the query
//! itself fails the query on any node ([`wire_error`]).

mod ask;
mod cut;
mod decide;
mod message;
mod pace;
mod share_result;
mod wire_error;
mod work;
mod worker;

pub(crate) use decide::Sharing;
pub(crate) use worker::RangeWorker;

/// The maximum message size between queriers. Answer chunks are far smaller. A share with too many
/// blocks to fit is evaluated locally.
const MOST_BYTES: usize = 4 << 20;
