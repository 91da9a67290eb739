//! The program `heartprobe-agent`.

use heartprobe_agent::{commands::AgentCli, program};

fn main() -> std::process::ExitCode {
    program::main::<AgentCli>()
}
