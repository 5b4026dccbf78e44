//! Authentication and authorization. A file lists the callers with their secrets, tenants and
//! permissions. Each route requires a permission. A gate checks it on every public listener.
//!
//! `gate::Gate` looks up a request's path in [`routes`] and its caller in [`callers`]. It then
//! decides whether the request may proceed, and for which tenants. [`browsers`] refuses the pages
//! of other sites, with or without authentication.

pub mod browsers;
mod callers;
mod file;
mod gate;
pub mod routes;
mod watch;
mod whoami;

pub use file::read;
pub use gate::{Gate, Speaks};
