//! What commands print, where it cannot be written: a full disk, a closed pipe, a pipe whose reader hangs.

use std::{
    fs::{self, File},
    io::{PipeReader, pipe},
    net::{SocketAddr, TcpListener},
    os::fd::OwnedFd,
    process::Command,
};

use heartprobe_tests::{
    config::SLACK,
    daemon::heartprobe,
    http,
    metrics::Scrape,
    process::{Process, poll},
};
use rustix::{
    fs::{OFlags, fcntl_setfl},
    io::write,
    pipe::fcntl_setpipe_size,
    process::Signal,
};

fn full_disk() -> OwnedFd {
    let full = File::options().write(true).open("/dev/full");
    full.unwrap().into()
}

fn closed_pipe() -> OwnedFd {
    pipe().unwrap().1.into()
}

/// Returns a pipe that is full, and its reader, who does not read.
fn stuck_pipe() -> (PipeReader, OwnedFd) {
    let (reader, writer) = pipe().unwrap();
    fcntl_setpipe_size(&writer, 4096).unwrap();
    fcntl_setfl(&writer, OFlags::NONBLOCK).unwrap();
    while write(&writer, &[b'\n'; 4096]).is_ok() {}
    fcntl_setfl(&writer, OFlags::empty()).unwrap();
    (reader, writer.into())
}

/// Returns where nobody listens yet.
fn free_port() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap()
}

/// A daemon with that log serves its metrics, says what it has lost, and ends when told to.
fn works(mut command: Command, log: OwnedFd, loses: bool) {
    let web = free_port();
    command.args(["--web.listen-address", &web.to_string()]);
    let mut daemon = Process::start_with_log(&mut command, log);
    let served = poll(SLACK * 3, || {
        let page = http::get_here(web, "/metrics").ok()?;
        let lost = Scrape::of(&page)?.count("heartprobe_log_lines_lost_total", &[])?;
        ((lost > 0) == loses).then_some(())
    });
    assert!(served.is_some(), "{command:?}: {:?}", daemon.ended());
    daemon.signal(Signal::TERM);
    assert_eq!(daemon.exit(SLACK).code(), Some(0), "{command:?}");
}

#[test]
fn monitor_and_agent_survive_any_failure_of_their_log() {
    let folder = tempfile::tempdir().unwrap();
    let configurations = [
        ("run", "xdp: off\ngroups: [{name: a, targets: [127.0.0.1]}]\n"),
        ("agent", "host: a\nreflect: off\nsocket: off\nmonitors: ['127.0.0.1:9']\n"),
    ];
    for (daemon, configuration) in configurations {
        let file = folder.path().join(daemon);
        fs::write(&file, configuration).unwrap();
        let command = || {
            let mut command = heartprobe();
            command.args([daemon, "--config.file"]).arg(&file);
            if daemon == "run" {
                // Without those of the last run: it continues their counters.
                let storage = tempfile::tempdir_in(folder.path()).unwrap().keep();
                command.arg("--storage.path").arg(storage);
            }
            command
        };
        works(command(), full_disk(), true);
        works(command(), closed_pipe(), true);
        let (_reader, stuck) = stuck_pipe();
        works(command(), stuck, false);
    }
}

#[test]
fn reflector_and_beat_survive_any_failure_of_their_log() {
    for log in [full_disk, closed_pipe, || {
        let (reader, stuck) = stuck_pipe();
        // The child that inherits it does not read either.
        std::mem::forget(reader);
        stuck
    }] {
        // Nobody listens there, which is logged.
        let to = free_port().to_string();
        let mut beat = heartprobe();
        beat.args(["beat", "--service", "a", "--to", &to]);
        beat.args(["--interval", "20ms", "--count", "5", "--ack", "--ack-timeout", "1ms"]);
        let mut beat = Process::start_with_log(&mut beat, log());
        assert_eq!(beat.exit(SLACK).code(), Some(1), "no ack came");

        let mut reflect = heartprobe();
        reflect.args(["reflect", "--listen", "127.0.0.1:0"]);
        let mut reflect = Process::start_with_log(&mut reflect, log());
        // Once it catches the signal, which the kernel tells, it is past its first lines.
        let caught = || {
            let status = fs::read_to_string(format!("/proc/{}/status", reflect.id())).ok()?;
            let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"))?;
            let caught = u64::from_str_radix(caught.trim(), 16).ok()?;
            (caught & 1 << (Signal::TERM.as_raw() - 1) != 0).then_some(())
        };
        poll(SLACK, caught).unwrap();
        reflect.signal(Signal::TERM);
        assert_eq!(reflect.exit(SLACK).code(), Some(0));
    }
}

#[test]
fn failed_output_is_an_error_but_a_closed_reader_is_none() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("heartprobe.yml");
    fs::write(&file, "groups: [{name: a, targets: [127.0.0.1]}]\n").unwrap();
    let file = file.to_str().unwrap();
    for arguments in [
        &["--help"][..],
        &["run", "--help"],
        &["version"],
        &["check-kernel"],
        &["keygen"],
        &["check-config", "--config.file", file],
        &["simulate", "--print-config"],
        &["demo", "--duration", "1s"],
        &["ping", "--count", "1", "--timeout", "10ms", "127.0.0.1:9"],
    ] {
        let run = |to: OwnedFd| heartprobe().args(arguments).stdout(to).output().unwrap();
        let failed = run(full_disk());
        let said = String::from_utf8_lossy(&failed.stderr);
        assert_eq!(failed.status.code(), Some(1), "{arguments:?}: {said}");
        assert!(said.contains("No space left"), "{arguments:?}: {said}");

        let quiet = run(closed_pipe());
        let said = String::from_utf8_lossy(&quiet.stderr);
        assert!(!said.contains("pipe"), "{arguments:?}: {said}");
        // No ping was answered.
        let code = i32::from(arguments[0] == "ping");
        assert_eq!(quiet.status.code(), Some(code), "{arguments:?}: {said}");
    }
}
