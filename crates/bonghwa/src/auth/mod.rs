//! Authentication and authorization. A file lists the callers with their secrets, tenants and
//! permissions. Each route requires a permission. A gate checks it on every public listener.
//!
//! `gate::Gate` looks up a request's path in [`routes`] and its caller in [`callers`]. It then
//! decides whether the request may proceed, and for which tenants. [`browsers`] refuses the pages
//! of other sites, with or without authentication.
//!
//! A request shows a `proof`: its `Authorization`, the headers of a `proxy`, or a session cookie.
//! A browser gets that cookie from `sign_in`, for a caller's secret or through `oidc`.

pub mod browsers;
mod callers;
mod cookies;
mod file;
mod gate;
mod oidc;
mod proof;
mod proxy;
mod refusal;
pub mod routes;
mod sign_in;
mod watch;
mod whoami;

pub use file::read;
pub use gate::Gate;
pub use refusal::Speaks;
