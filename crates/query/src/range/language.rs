//! The interface between `range` and a query language.

use std::sync::Arc;

use bonghwa_model::Signal;
use bonghwa_timeseries::plan::Compile;
use bonghwa_timeseries::{Labels, ParseError, Selection};
use futures::future::BoxFuture;

use super::slice::Slice;
use crate::admission::held::Held;
use crate::admission::lifetime::Lifetime;
use crate::storage::found::Found;
use crate::storage::plan::Source;
use crate::storage::view::View;
use crate::{Engine, QueryError};

/// Parses the text that another querier sent. [`Engine::with_language`] registers it.
pub(crate) type Parse = fn(&str) -> Result<Box<dyn Language>, ParseError>;

/// A parsed query of some language. The language's name and the query's text are its key in the
/// results cache, and its form on the wire.
pub(crate) trait Language: Compile + Send + Sync {
    /// Returns the name under which the language's parser is registered.
    fn name(&self) -> &'static str;

    /// Returns the signal that the query reads.
    fn signal(&self) -> Signal;

    /// Reads the series of one selection and one tenant. It adds them to [`Request::held`], and
    /// checks the limits.
    fn read<'a>(&'a self, request: Request<'a>) -> BoxFuture<'a, Result<Selected, QueryError>>;

    /// Estimates the work cheaply from a view that contains a single block.
    fn probe<'a>(&'a self, request: Request<'a>) -> BoxFuture<'a, Result<Probe, QueryError>>;

    /// Returns how far the language reads before a selection's time.
    fn margins(&self, _: &Engine) -> Margins {
        Margins::default()
    }

    /// Returns whether a slice of the series is less work than all of them. If not, a query is
    /// shared only by time.
    fn reads_slices(&self) -> bool {
        true
    }

    /// Returns a hash of the settings that affect results. Queriers share a query only if their
    /// hashes are equal.
    fn settings(&self, _: &Engine) -> u64 {
        0
    }
}

/// A request to read the series of one selector for one tenant.
pub(crate) struct Request<'a> {
    pub engine: &'a Engine,
    pub source: &'a Arc<Source>,
    pub view: &'a View,
    /// The selection. Its span identifies the part of the query.
    pub selection: &'a Selection,
    /// Series outside this slice must be left out.
    pub slice: Slice,
    pub held: &'a Arc<Held>,
    pub lifetime: &'a Arc<Lifetime>,
}

/// The series that were read.
pub(crate) struct Selected {
    pub series: Vec<(Labels, Found)>,
    /// False if their samples depend on the time range that was read. The steps are then neither
    /// cached nor cut.
    pub divisible: bool,
}

/// An estimate of how much a selection matches in one block.
pub(crate) struct Probe {
    pub series: Vec<Labels>,
    pub rows: u64,
}

/// How far a language reads before the start of a selection, in milliseconds.
#[derive(Default)]
pub(crate) struct Margins {
    /// Data within this margin can change a cached value.
    pub cached_ms: i64,
    /// Data within this margin may be read, so a share lists those blocks too.
    pub read_ms: i64,
}
