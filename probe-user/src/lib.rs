//! heartprobe: a heartbeat probe appliance for one dedicated monitoring box.
//!
//! This crate is the command line. `docs/internals/architecture.md` describes the libraries in `crates/`.

#![forbid(unsafe_code)]

mod commands;
mod features;
#[cfg(any(test, fuzzing))]
pub mod fuzz;

pub use commands::main;
