//! The program `heartprobe`.

#[path = "../../crates/host/agent/src/static_glibc.rs"]
mod static_glibc;

fn main() -> std::process::ExitCode {
    static_glibc::use_only_built_in_resolvers();
    heartprobe::main()
}
