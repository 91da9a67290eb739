//! The command line: one file for each command.

mod actions;
mod api;
mod ask;
mod beat_urls;
mod check_config;
mod check_kernel;
mod cluster;
mod demo;
mod events;
mod extract;
mod generate;
mod health;
mod help;
mod incidents;
mod init;
mod jobs;
mod keygen;
mod maintenance;
mod mesh;
mod period;
#[cfg(test)]
mod picture;
mod ping;
mod probe_flags;
mod reload;
mod replay;
mod report;
mod rtt_stats;
mod run;
#[cfg(test)]
mod samples;
mod services;
mod status;
mod targets;
mod top;
mod verdict_output;
mod version;
mod words;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use heartprobe_agent::{
    commands::HostCommand,
    program::{self, Program},
};
use heartprobe_os::log;

/// A heartbeat prober: sends signed pings to a fleet, times each reply with eBPF, and turns missed
/// beats into verdicts, which Prometheus and Grafana show and alert on.
#[derive(Debug, Parser)]
#[command(
    name = "heartprobe",
    version,
    max_term_width = 100,
    arg_required_else_help = true,
    after_help = help::MANUAL,
    help_template = help::template::<HeartprobeCommand>()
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
    #[command(flatten)]
    Host(HostCommand),
    BeatUrls(beat_urls::BeatUrlsArgs),
    Demo(demo::DemoArgs),
    Simulate(heartprobe_simulate::SimulateArgs),
    Actions(actions::ActionsArgs),
    Top(top::TopArgs),
    Status(status::StatusArgs),
    Incidents(incidents::IncidentsArgs),
    Targets(targets::TargetsArgs),
    Services(services::ServicesArgs),
    Jobs(jobs::JobsArgs),
    Mesh(mesh::MeshArgs),
    Events(events::EventsArgs),
    Report(report::ReportArgs),
    Replay(replay::ReplayArgs),
    Ask(ask::AskArgs),
    Health(health::HealthArgs),
    Reload(reload::ReloadArgs),
    Ping(ping::PingArgs),
    CheckConfig(check_config::CheckConfigArgs),
    CheckKernel(check_kernel::CheckKernelArgs),
    Cluster(cluster::ClusterArgs),
    Maintenance(maintenance::MaintenanceArgs),
    Keygen(keygen::KeygenArgs),
    Version(version::VersionArgs),
    Generate(generate::GenerateArgs),
}

impl Program for Cli {
    fn refuse_arguments(error: &clap::Error) -> Option<ExitCode> {
        status::refuse_arguments(error)
    }

    fn confine(&self) {
        if let HeartprobeCommand::Host(command) = &self.command {
            command.confine();
        }
    }

    fn log(&self) -> Option<log::LogOptions> {
        match &self.command {
            HeartprobeCommand::Run(args) => Some(args.log),
            HeartprobeCommand::Host(command) => command.log(),
            _ => None,
        }
    }

    fn run(self) -> anyhow::Result<ExitCode> {
        match self.command {
            HeartprobeCommand::Init(args) => args.run(),
            HeartprobeCommand::Import(args) => args.run(),
            HeartprobeCommand::Extract(args) => args.run(),
            HeartprobeCommand::Run(args) => args.run(),
            HeartprobeCommand::Host(command) => command.run(),
            HeartprobeCommand::BeatUrls(args) => args.run(),
            HeartprobeCommand::Jobs(args) => args.run(),
            HeartprobeCommand::Mesh(args) => args.run(),
            HeartprobeCommand::Demo(args) => args.run(),
            HeartprobeCommand::Simulate(args) => args.run(),
            HeartprobeCommand::Actions(args) => args.run(),
            HeartprobeCommand::Top(args) => args.run(),
            HeartprobeCommand::Status(args) => args.run(),
            HeartprobeCommand::Incidents(args) => args.run(),
            HeartprobeCommand::Targets(args) => args.run(),
            HeartprobeCommand::Services(args) => args.run(),
            HeartprobeCommand::Events(args) => args.run(),
            HeartprobeCommand::Report(args) => args.run(),
            HeartprobeCommand::Replay(args) => args.run(),
            HeartprobeCommand::Ask(args) => args.run(),
            HeartprobeCommand::Health(args) => args.run(),
            HeartprobeCommand::Reload(args) => args.run(),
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

/// Runs the program `heartprobe`.
pub fn main() -> ExitCode {
    program::main::<Cli>()
}
