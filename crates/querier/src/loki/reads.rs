//! The parameters and queries that several of Loki's endpoints share.

use std::ops::RangeInclusive;
use std::sync::Arc;

use bonghwa_logql::{Line, Selector};
use bonghwa_query::{CountsQuery, LineCounts, LinesQuery};

use crate::call::{Call, HOUR, Result};

impl Call {
    /// Reads the time range of a log query. The end is exclusive, unless it equals the start.
    pub fn range_of_lines(&self) -> Result<RangeInclusive<i64>> {
        self.range(HOUR)
            .map(RangeInclusive::into_inner)
            .map(|(start, end)| start..=(end - 1).max(start))
    }

    /// Parses the parameter `query` as a log query. If the parameter is missing, all streams are
    /// selected.
    pub fn selector(&self) -> Result<Arc<Selector>> {
        Ok(Selector::parse_any(self.params.get("query").unwrap_or("{}"))?.into())
    }

    /// Returns whether the response must list stream labels, structured metadata and parsed labels
    /// separately.
    pub fn categorizes(&self) -> bool {
        let flags = self
            .params
            .headers
            .get_all("x-loki-response-encoding-flags")
            .iter();
        flags
            .filter_map(|flags| flags.to_str().ok())
            .any(|flags| flags.contains("categorize-labels"))
    }

    pub async fn lines(&mut self, query: LinesQuery) -> Result<Vec<Line>> {
        let found = self.querier.engine.lines(&self.tenants, query).await?;
        Ok(self.noted(found.answer.1, found).0)
    }

    pub async fn count(&mut self, query: CountsQuery) -> Result<LineCounts> {
        let found = self
            .querier
            .engine
            .count_lines(&self.tenants, query)
            .await?;
        Ok(self.noted(found.answer.1, found).0)
    }
}
