//! The command line: one file for each command.

mod actions;
mod agent;
mod api;
mod ask;
mod beat;
mod beat_urls;
mod check_config;
mod check_kernel;
mod cluster;
mod demo;
mod events;
mod extract;
mod generate;
mod guard;
mod health;
mod incidents;
mod init;
mod jobs;
mod keygen;
mod maintenance;
mod mesh;
mod ping;
mod reflect;
mod replay;
mod report;
mod run;
mod status;
mod table;
mod targets;
mod too_old;
mod top;
mod version;
mod wrapper;

use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use heartprobe_config as config;
use heartprobe_sys::{log, memory, privileges, stdout};

/// A heartbeat prober: pings a fleet over UDP, measures every pong in the kernel, and shows which hosts are
/// up, overloaded, critical, dead or zombies.
#[derive(Debug, Parser)]
#[command(
    name = "heartprobe",
    version,
    max_term_width = 100,
    arg_required_else_help = true
)]
struct Cli {
    #[command(subcommand)]
    command: HeartprobeCommand,
}

#[derive(Debug, Subcommand)]
enum HeartprobeCommand {
    Init(init::InitArgs),
    Import(heartprobe_import::ImportArgs),
    Extract(extract::ExtractArgs),
    Run(run::RunArgs),
    Reflect(reflect::ReflectArgs),
    Agent(agent::AgentArgs),
    Beat(beat::BeatArgs),
    BeatUrls(beat_urls::BeatUrlsArgs),
    Guard(guard::GuardArgs),
    Demo(demo::DemoArgs),
    Simulate(heartprobe_simulate::SimulateArgs),
    Actions(actions::ActionsArgs),
    Top(top::TopArgs),
    Status(status::StatusArgs),
    Incidents(incidents::IncidentsArgs),
    Targets(targets::TargetsArgs),
    Jobs(jobs::JobsArgs),
    Mesh(mesh::MeshArgs),
    Events(events::EventsArgs),
    Report(report::ReportArgs),
    Replay(replay::ReplayArgs),
    Ask(ask::AskArgs),
    Health(health::HealthArgs),
    Ping(ping::PingArgs),
    CheckConfig(check_config::CheckConfigArgs),
    CheckKernel(check_kernel::CheckKernelArgs),
    Cluster(cluster::ClusterArgs),
    Maintenance(maintenance::MaintenanceArgs),
    Keygen(keygen::KeygenArgs),
    Version(version::VersionArgs),
    Generate(generate::GenerateArgs),
}

impl Cli {
    /// Returns the log options, if the command runs as a daemon.
    fn log(&self) -> Option<log::LogOptions> {
        match &self.command {
            HeartprobeCommand::Run(args) => Some(args.log),
            HeartprobeCommand::Reflect(args) => Some(args.log),
            HeartprobeCommand::Agent(args) => Some(args.log),
            HeartprobeCommand::Beat(args) => Some(args.log),
            _ => None,
        }
    }

    /// Runs the command. Returns exit code 0 if all is well, 1 if not, and 2 if the user must change the arguments or the
    /// configuration. `status` and `ask` have those of the programs that run them.
    fn run(self) -> anyhow::Result<ExitCode> {
        match self.command {
            HeartprobeCommand::Init(args) => args.run(),
            HeartprobeCommand::Import(args) => args.run(),
            HeartprobeCommand::Extract(args) => args.run(),
            HeartprobeCommand::Run(args) => args.run(),
            HeartprobeCommand::Reflect(args) => args.run(),
            HeartprobeCommand::Agent(args) => args.run(),
            HeartprobeCommand::Beat(args) => args.run(),
            HeartprobeCommand::BeatUrls(args) => args.run(),
            HeartprobeCommand::Jobs(args) => args.run(),
            HeartprobeCommand::Mesh(args) => args.run(),
            HeartprobeCommand::Guard(args) => args.run(),
            HeartprobeCommand::Demo(args) => args.run(),
            HeartprobeCommand::Simulate(args) => args.run(),
            HeartprobeCommand::Actions(args) => args.run(),
            HeartprobeCommand::Top(args) => args.run(),
            HeartprobeCommand::Status(args) => args.run(),
            HeartprobeCommand::Incidents(args) => args.run(),
            HeartprobeCommand::Targets(args) => args.run(),
            HeartprobeCommand::Events(args) => args.run(),
            HeartprobeCommand::Report(args) => args.run(),
            HeartprobeCommand::Replay(args) => args.run(),
            HeartprobeCommand::Ask(args) => args.run(),
            HeartprobeCommand::Health(args) => args.run(),
            HeartprobeCommand::Ping(args) => args.run(),
            HeartprobeCommand::CheckConfig(args) => args.run(),
            HeartprobeCommand::CheckKernel(args) => args.run(),
            HeartprobeCommand::Cluster(args) => args.run(),
            HeartprobeCommand::Maintenance(args) => args.run(),
            HeartprobeCommand::Keygen(args) => args.run(),
            HeartprobeCommand::Version(args) => args.run(),
            HeartprobeCommand::Generate(args) => args.run(),
        }
    }
}

/// Runs the program: reads the command line, starts the log, and runs the command.
pub fn main() -> ExitCode {
    memory::set_up();
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        // Help and version are also errors of the parser.
        Err(told) => {
            if let Some(code) = status::refuse_arguments(&told) {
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
    if let HeartprobeCommand::Reflect(args) = &cli.command {
        args.confine();
    }
    if let Err(error) = log::start(daemon).context("starting the log's thread") {
        return fail(&error);
    }
    let code = cli.run().unwrap_or_else(|error| fail(&error));
    log::finish();
    code
}

/// Logs an error, and returns its exit code.
fn fail(error: &anyhow::Error) -> ExitCode {
    let errors = error
        .chain()
        .find_map(|e| e.downcast_ref::<config::Errors>());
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
