//! How `heartprobe-agent` and `heartprobe` start and end.

use std::process::ExitCode;

use anyhow::Context as _;
use heartprobe_os::{log, memory, privileges, stdout};
use heartprobe_yaml::problem::Errors;

/// A command line.
pub trait Program: clap::Parser {
    /// Returns the exit code for wrong arguments, if the command does not use clap's.
    fn refuse_arguments(_error: &clap::Error) -> Option<ExitCode> {
        None
    }

    /// Returns the log options, if the command runs as a daemon.
    fn log(&self) -> Option<log::LogOptions>;

    /// Restricts the process, before it has a second thread.
    fn confine(&self);

    /// Runs the command. The exit code is 0 on success, 1 on failure, and 2 if the user must change the arguments or the
    /// configuration. `status` and `ask` follow the conventions of the programs that call them.
    fn run(self) -> anyhow::Result<ExitCode>;
}

/// Runs the program: reads the command line, starts the log, and runs the command.
pub fn main<P: Program>() -> ExitCode {
    memory::set_up();
    let cli = match P::try_parse() {
        Ok(cli) => cli,
        // Help and version are also errors of the parser.
        Err(told) => {
            if let Some(code) = P::refuse_arguments(&told) {
                return code;
            }
            return match told.print().map_err(stdout::OutputError::from) {
                Err(error) if !told.use_stderr() => fail(&error.into()),
                _ => ExitCode::from(told.exit_code() as u8),
            };
        }
    };
    let daemon = cli.log();
    // Before the first thread is started: all others inherit it.
    if daemon.is_some() {
        privileges::hide_memory();
    }
    cli.confine();
    if let Err(error) = log::start(daemon).context("starting the log's thread") {
        return fail(&error);
    }
    let code = cli.run().unwrap_or_else(|error| fail(&error));
    log::finish();
    code
}

/// Logs an error, and returns its exit code.
fn fail(error: &anyhow::Error) -> ExitCode {
    let errors = error.chain().find_map(|e| e.downcast_ref::<Errors>());
    if let Some(errors) = errors {
        // Each line begins with a place in the file, which editors can open.
        log::fatal(&errors.to_string());
        return ExitCode::from(2);
    }
    if stdout::is_closed(error) {
        return ExitCode::SUCCESS;
    }
    log::fatal(&format!("heartprobe: {error:#}"));
    ExitCode::FAILURE
}
