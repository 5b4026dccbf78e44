//! A deterministic simulation of a whole cluster: meta nodes, ingesters, distributors and queriers
//! with their real code, in one thread, on a clock that jumps from event to event.
//!
//! A [`run()`] builds a [`world`] from a seed. Clients write and query ([`workload`], [`reads`])
//! while a [`nemesis`] breaks disks, processes, the [`network`] and the [`objects`] store. The run
//! then heals everything and checks the [`invariants`]. The same seed and build give the same
//! events ([`trace`]). The binary's module `entropy` makes the operating system's randomness
//! deterministic.
//!
//! Only the environment is simulated: network, disks, object store, clocks and crashes.

pub mod bugs;
pub mod clients;
pub mod dice;
pub mod invariants;
pub mod ledger;
pub mod member;
pub mod membership;
pub mod nemesis;
pub mod network;
pub mod objects;
pub mod reads;
pub mod roles;
pub mod run;
pub mod trace;
pub mod workload;
pub mod world;

pub use bugs::Bug;
pub use run::{Plan, Report, run};
