//! The types of attributes in SQL. A column has one type, but senders may give one attribute
//! several.
//!
//! 1. The catalog lists an attribute's types in the whole table. Usually there is only one.
//! 2. If there are several, [`narrow`] finds the types among the rows that the query's filters
//!    leave. So a record that the query does not select changes nothing.
//! 3. If there still are several, the column holds [`variants`]: each value keeps its own type.
//! 4. Where a query needs a number or a boolean, [`mixed_types`] and [`numeric`] convert. A failed
//!    cast gives NULL.

pub(crate) mod mixed_types;
pub(crate) mod narrow;
pub(crate) mod numeric;
pub(crate) mod shown;
pub(crate) mod variants;
