//! `bonghwa`: one binary, all roles.

// This module comes first, because its macros apply to the modules after it.
#[macro_use]
mod output;

mod auth;
mod cli;
mod commands;
mod compression;
mod config;
mod deferred_role;
mod disk_id;
mod identity;
mod limits;
mod listen;
mod membership;
mod memory;
mod node;
mod overrides;
mod pages;
mod peer;
mod prometheus;
mod ring;
mod roles;
mod selfotel;
mod serve;
mod sinks;
mod storage;
mod tenancy;
mod trouble;
mod units;
mod version;
mod waiting;

use std::process::ExitCode;

use clap::Parser;

/// glibc's allocator keeps the memory of a burst, while jemalloc returns it to the system.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    let cli = cli::Cli::parse();
    // Commands read queries and rules too, so they need the same stack as the server's threads.
    let command = std::thread::Builder::new()
        .stack_size(bonghwa_promql::syntax::STACK_BYTES)
        .spawn(|| cli::run(cli));
    let join = |thread: std::thread::JoinHandle<_>| {
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    };
    match command.map_err(anyhow::Error::from).and_then(join) {
        Ok(()) => ExitCode::SUCCESS,
        // A reader such as `head` has closed the output.
        Err(error)
            if error.downcast_ref().map(std::io::Error::kind)
                == Some(std::io::ErrorKind::BrokenPipe) =>
        {
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("bonghwa: {error:#}");
            ExitCode::FAILURE
        }
    }
}
