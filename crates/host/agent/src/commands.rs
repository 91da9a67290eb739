//! The commands that hosts need, which `heartprobe-agent` and `heartprobe` both have.

mod agent;
mod beat;
mod guard;
mod reflect;
mod wrapper;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use heartprobe_os::log::LogOptions;

use crate::program::Program;

/// The part of heartprobe for hosts: answers pings, checks services, and sends heartbeats.
#[derive(Debug, Parser)]
#[command(
    name = "heartprobe-agent",
    version,
    max_term_width = 100,
    arg_required_else_help = true,
    after_help = "The other commands, such as status and keygen, are in the package heartprobe, on the monitor."
)]
pub struct AgentCli {
    #[command(subcommand)]
    command: HostCommand,
}

// A doc comment would become the description of each program that includes these commands.
#[expect(missing_docs, reason = "the arguments of each command have its help")]
#[derive(Debug, Subcommand)]
pub enum HostCommand {
    Reflect(reflect::ReflectArgs),
    Agent(agent::AgentArgs),
    Beat(beat::BeatArgs),
    Guard(guard::GuardArgs),
}

impl HostCommand {
    /// Returns the log options, if the command runs as a daemon.
    pub const fn log(&self) -> Option<LogOptions> {
        match self {
            Self::Reflect(args) => Some(args.log),
            Self::Agent(args) => Some(args.log),
            Self::Beat(args) => Some(args.log),
            Self::Guard(_) => None,
        }
    }

    /// Restricts the process, if the command does that.
    pub fn confine(&self) {
        if let Self::Reflect(args) = self {
            args.confine();
        }
    }

    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        match self {
            Self::Reflect(args) => args.run(),
            Self::Agent(args) => args.run(),
            Self::Beat(args) => args.run(),
            Self::Guard(args) => args.run(),
        }
    }
}

impl Program for AgentCli {
    fn log(&self) -> Option<LogOptions> {
        self.command.log()
    }

    fn confine(&self) {
        self.command.confine();
    }

    fn run(self) -> anyhow::Result<ExitCode> {
        self.command.run()
    }
}
