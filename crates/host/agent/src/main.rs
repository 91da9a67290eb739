//! The program `heartprobe-agent`.

mod static_glibc;

use heartprobe_agent::{commands::AgentCli, program};

fn main() -> std::process::ExitCode {
    static_glibc::use_only_built_in_resolvers();
    program::main::<AgentCli>()
}
