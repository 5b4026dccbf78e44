//! The invariants, one per file. Each checks the cluster from outside, and reports failures with
//! `World::violation`.

pub mod catalog_and_objects;
pub mod exactly_once;
pub mod logs_agree;
pub mod metas_agree;
pub mod restorable;
pub mod serving;
