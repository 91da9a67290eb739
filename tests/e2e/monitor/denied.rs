//! System calls that are denied, as sandboxes and full systems do: whatever needs one falls back or says so, and nobody hangs,
//! panics or takes a host for dead.
//!
//! strace(1) makes the calls fail, in the program under test alone.

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    process::{Command, Output},
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU16, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use heartprobe_tests::{
    config::{after, fleet},
    daemon::{Daemon, State, folder, heartprobe, heartprobe_with_capabilities},
    net::Net,
    peer::Host,
    process::{Process, poll},
    require_programs, require_root,
};
use rustix::process::Signal;

const HOST: &str = "198.19.0.1";

/// Long enough for a monitor to take a host for dead.
const TRIAL: Duration = Duration::from_secs(4);

/// Until a program ends that was told to.
const END: Duration = Duration::from_secs(20);

/// Trials side by side: they mostly wait.
const AT_ONCE: usize = 6;

const COMMANDS: [&str; 4] = ["run", "agent", "reflect", "beat"];

/// What no program can live without, and what Tokio, rustix or Rust's runtime panics without.
const VITAL: &str = "access arch_prctl brk clock_nanosleep close epoll_wait execve exit exit_group futex mmap mprotect munmap poll \
                     pread64 recvfrom restart_syscall rseq rt_sigaction rt_sigreturn sendto set_robust_list set_tid_address \
                     socketpair uname write";

/// Those that had a fault once, or whose loss is the worst.
const TELLING: [(&str, &str); 12] = [
    ("run", "epoll_create1"),
    ("run", "prlimit64"),
    ("run", "recvmmsg"),
    ("run", "recvmsg"),
    ("run", "sendmmsg"),
    ("run", "setsockopt"),
    ("run", "socket"),
    ("agent", "clone"),
    ("agent", "pidfd_open"),
    ("agent", "prlimit64"),
    ("reflect", "recvmmsg"),
    ("beat", "rename"),
];

#[test]
fn denied_system_call_causes_a_fallback_or_a_clear_error() {
    require_root!("strace");
    try_all(|command, call| TELLING.contains(&(command, call)));
}

#[test]
#[ignore = "takes minutes"]
fn each_system_call_may_be_denied() {
    require_root!("strace");
    try_all(|_, _| true);
}

#[test]
fn monitor_without_new_threads_continues_and_recovers() {
    require_root!("strace");
    let net = Net::new();
    let config = format!("engine: socket\nxdp: off\n{}", fleet(&[HOST]));
    let (_host, daemon) = Host::watched(&net, HOST, &config);

    let threads = "clone,clone3";
    let mut strace = strace(threads, &format!("inject={threads}:error=EAGAIN"));
    let mut strace = Process::start_here(strace.args(["-p", &daemon.id().to_string()]));
    let refused = || daemon.get("/metrics").is_ok_and(|page| page.status == 503);
    poll(END, || refused().then_some(())).expect("a scrape needs a thread");
    // More than are written at once: none may keep its place.
    assert!((0..5).all(|_| refused()));
    daemon.until_logged("cannot answer a scrape: cannot start a thread");
    daemon.signal(Signal::HUP);
    daemon.until_logged(
        "reload failed, configuration unchanged: reading the configuration: cannot start a thread",
    );

    strace.signal(Signal::TERM);
    strace.exit(END);
    daemon.holds(HOST, State::Up, 3);
    daemon.reload(&config);
    daemon.until_logged("configuration reloaded");
    assert!(daemon.lines_with("panicked").is_empty(), "{}", daemon.log());
    daemon.signal(Signal::TERM);
    poll(after(20), || daemon.get("/-/healthy").is_err().then_some(())).expect("it ends");
}

#[test]
fn sockets_do_everything_without_bpf() {
    require_root!("strace");
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    for (error, said) in [("EPERM", "eBPF needs root"), ("ENOSYS", "a seccomp profile denies it")] {
        let mut program = strace("bpf", &format!("inject=bpf:error={error}"));
        program.arg("-D").arg(heartprobe().get_program());
        let daemon = Daemon::run_by(program, &net.monitor, &fleet(&[HOST]));
        daemon.until_state(HOST, State::Up);
        daemon.until_logged(said);
        let scrape = daemon.holds(HOST, State::Up, 3);
        let engine = [("transmit", "socket"), ("receive", "socket")];
        assert_eq!(scrape.sum("heartprobe_engine_info", &engine), 1);
    }
}

#[test]
fn monitor_runs_with_limited_memory() {
    require_root!("strace");
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let config = fleet(&[HOST]);
    // Locked memory is limited for those without privilege alone.
    let locked = limited("-l 0", &heartprobe_with_capabilities());
    // Less than glibc would reserve for three threads.
    let address_space = || limited("-v 200000", &heartprobe());
    for program in [locked, address_space()] {
        let daemon = Daemon::run_by(program, &net.monitor, &config);
        daemon.until_state(HOST, State::Up);
        daemon.holds(HOST, State::Up, 3);
    }

    let million = "groups: [{name: test, targets: [10.0.0.0/12]}]";
    let mut daemon = Daemon::try_run_by(address_space(), &net.monitor, million);
    assert_eq!(daemon.exit(END).code(), Some(2), "{}", daemon.log());
    daemon.until_logged(
        "10.0.0.0/12 brings the fleet to 1048574 targets and 0 services, which need ",
    );
}

/// Returns the program, with a limit that the shell's `ulimit` sets.
fn limited(limit: &str, program: &Command) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("ulimit {limit} && exec \"$@\""), "sh"]);
    shell.arg(program.get_program()).args(program.get_args());
    shell
}

#[test]
fn full_disk_destroys_no_key() {
    require_programs!("strace");
    let folder = folder();
    let key = folder.path().join("key");
    let keygen = |force: &[&str]| {
        let mut strace = strace("write", "inject=write:error=ENOSPC");
        strace.arg("-P").arg(&key).arg(heartprobe().get_program());
        let keygen = strace.args(["keygen", "--out"]).arg(&key).args(force);
        let Output { status, stderr, .. } = keygen.output().unwrap();
        let said = String::from_utf8(stderr).unwrap();
        assert_eq!(status.code(), Some(1), "{said}");
        assert!(said.contains("No space left on device"), "{said}");
    };
    keygen(&[]);
    assert!(!key.exists(), "nothing is in the way of the next attempt");
    fs::write(&key, "the old key").unwrap();
    keygen(&["--force"]);
    assert_eq!(fs::read_to_string(&key).unwrap(), "the old key");
}

/// `strace`, to be told whom to trace.
fn strace(calls: &str, inject: &str) -> Command {
    let mut strace = Command::new("strace");
    strace.args(["-f", "-qq", "-o", "/dev/null"]).args([
        "-e",
        &format!("trace={calls}"),
        "-e",
        inject,
    ]);
    strace
}

/// Denies each of the calls that the commands make and `wanted` names, and panics with all that went wrong.
fn try_all(wanted: impl Fn(&str, &str) -> bool) {
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let mut trials = Vec::new();
    let found = thread::scope(|scope| {
        let found = COMMANDS.map(|command| {
            (
                command,
                scope.spawn({
                    let net = &net;
                    move || calls(net, command)
                }),
            )
        });
        found.map(|(command, calls)| (command, calls.join().unwrap()))
    });
    for (command, calls) in found {
        for (call, before) in calls {
            if wanted(command, &call) {
                let inject = |error| format!("inject={call}:error={error}:when={}+", before + 1);
                trials.extend(
                    ["EPERM", "ENOSYS"].map(|error| (command, call.clone(), inject(error))),
                );
            }
        }
    }
    assert!(trials.len() >= TELLING.len(), "{trials:?}");
    let trials = Mutex::new(trials);
    let wrong = Mutex::new(Vec::new());
    let next = || trials.lock().unwrap_or_else(PoisonError::into_inner).pop();
    thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(|| {
                while let Some((command, call, inject)) = next() {
                    if let Err(fault) = attempt(&net, command, strace(&call, &inject)) {
                        let mut wrong = wrong.lock().unwrap_or_else(PoisonError::into_inner);
                        wrong.push(format!("{command}, {inject}: {fault}"));
                    }
                }
            });
        }
    });
    let wrong = wrong.into_inner().unwrap();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Returns the system calls that a command makes, and how many of each before its own code runs: those are the dynamic loader's.
fn calls(net: &Net, command: &str) -> BTreeMap<String, usize> {
    let folder = folder();
    let trace = folder.path().join("trace");
    let mut strace = Command::new("strace");
    strace.args(["-f", "-qq", "-o"]).arg(&trace);
    let mut process = start(net, command, strace, folder.path());
    thread::sleep(TRIAL);
    process.signal(Signal::TERM);
    process.exit(END);

    let mut calls = BTreeMap::new();
    let mut loading = true;
    for line in fs::read_to_string(trace).unwrap().lines() {
        let call = line
            .split_once('(')
            .map(|(head, _)| head.trim_start_matches(|c: char| c.is_ascii_digit() || c == ' '));
        let Some(call) =
            call.filter(|call| call.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'))
        else {
            continue;
        };
        // Rust's runtime looks first whether the standard descriptors are open.
        loading &= call != "poll";
        if !VITAL.split_ascii_whitespace().any(|vital| vital == call) {
            *calls.entry(call.to_owned()).or_default() += usize::from(loading);
        }
    }
    calls
}

/// Runs the command under `strace` for a while, and says what went wrong.
fn attempt(net: &Net, command: &str, strace: Command) -> Result<(), String> {
    let folder = folder();
    let mut process = start(net, command, strace, folder.path());
    let ended = poll(TRIAL, || process.ended());
    if ended.is_none() {
        process.signal(Signal::TERM);
        poll(END, || process.ended()).ok_or_else(|| format!("it hangs\n{}", process.stderr()))?;
    }
    let log = process.stderr();
    let fault = if log.contains("panicked") {
        "it panics"
    } else if log.contains("-> dead") {
        "a false verdict"
    } else if ended.is_some_and(|status| status.success() || !is_told(&log)) {
        "it ends and does not say why"
    } else {
        return Ok(());
    };
    Err(format!("{fault}\n{log}"))
}

/// Returns whether the last line of the log is an error: a reason to end is printed as it is, for people, without a time.
fn is_told(log: &str) -> bool {
    let last = log.lines().last().unwrap_or_default();
    !last.is_empty() && (!last.starts_with("time=") || last.contains("level=ERROR"))
}

/// Starts a command in the monitor's namespace, with ports of its own.
fn start(net: &Net, command: &str, mut strace: Command, folder: &Path) -> Process {
    static PORTS: AtomicU16 = AtomicU16::new(20_000);
    let port = PORTS.fetch_add(1, Relaxed);
    let config = match command {
        // Slow enough that no ping is missed because this machine is busy.
        "run" => format!(
            "engine: socket\nxdp: off\nservices: {{port: {port}}}\ndefaults: {{interval: 500ms, timeout: 500ms}}\n\
             groups: [{{name: test, targets: [\"{HOST}\"]}}]\n"
        ),
        _ => format!(
            "host: web-1\nsocket: off\nreflect: {{listen: [\"127.0.0.1:{port}\"]}}\nmonitors: [\"127.0.0.1:9\"]\nbeat_interval: 100ms\n\
             services: [{{name: web, check: {{command: [\"true\"]}}, interval: 200ms}}]\n"
        ),
    };
    let file = folder.join("config.yml");
    fs::write(&file, config).unwrap();
    let program = heartprobe();
    // The program keeps the id of the process that is started.
    strace.arg("-D").arg(program.get_program()).current_dir(folder);
    if command == "run" {
        strace.args(["run", "--storage.path", "."]);
    } else {
        strace.arg(command);
    }
    match command {
        "run" | "agent" => {
            strace.args(["--web.listen-address", "127.0.0.1:0", "--config.file", "config.yml"])
        }
        "reflect" => strace.args(["--listen", &format!("127.0.0.1:{port}")]),
        _ => strace.args([
            "--to",
            "127.0.0.1:9",
            "--service",
            "web",
            "--interval",
            "100ms",
            "--textfile",
            "beat.prom",
        ]),
    };
    Process::start(&net.monitor, strace.env("NO_COLOR", "1").env_remove("RUST_LOG"))
}
