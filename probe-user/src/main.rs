//! The program `heartprobe`.

fn main() -> std::process::ExitCode {
    heartprobe::main()
}
