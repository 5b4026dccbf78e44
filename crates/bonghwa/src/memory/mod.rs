//! Finds how much memory the process may use, and keeps the process below that limit.
//! [`crate::config::Budget`] divides the limit among the roles.

mod available;
mod watcher;

pub use available::{Source, available};
pub use watcher::watch;
