//! The server's side of the console: its built files, and the dashboards that users keep.
//!
//! The console's sources are in `ui`, and `dist` is built from them. It uses only public APIs.

pub mod dashboards;
pub mod files;
