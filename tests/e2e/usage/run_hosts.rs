//! `heartprobe run HOST...`.

use std::{fs, process::Command, time::Duration};

use heartprobe_tests::{
    behaviour::{silent, slow},
    daemon::{Daemon, State, folder, heartprobe, heartprobe_as_nobody},
    http,
    metrics::Scrape,
    net::{Net, WIRE},
    peer::Host,
    process::{Process, eventually},
    require_root,
    server::Server,
};
use probe_common::siphash::Key;
use rustix::process::Signal;

use crate::views::top::{SIZES, Screen};

const WITHIN: Duration = Duration::from_mins(1);

fn until_state(net: &Net, monitor: &Process, target: &str, state: State) {
    let scrape = || Scrape::of(&http::get(&net.monitor, Daemon::web(), "/metrics").ok()?);
    let is_seen =
        eventually(WITHIN, || scrape().is_some_and(|scrape| scrape.state(target) == Some(state)));
    assert!(is_seen, "{target} is not {state:?}\n{}", monitor.stderr());
}

fn stop(mut monitor: Process) {
    monitor.signal(Signal::INT);
    assert_eq!(monitor.exit(WITHIN).code(), Some(0), "{}", monitor.stderr());
}

/// Returns the exit code and the error of a command that must fail.
fn refusal(net: &Net, command: &mut Command) -> (Option<i32>, String) {
    let mut process = Process::start(&net.monitor, command);
    (process.exit(WITHIN).code(), process.stderr())
}

#[test]
fn readme_command_pings_a_network_and_keeps_no_files() {
    require_root!();
    let net = Net::new();
    let temporary = folder();
    net.monitor.ip(&format!("addr add 192.0.2.100/24 dev {WIRE}"));
    net.fleet.ip(&format!("addr add 192.0.2.10/24 dev {WIRE}"));
    let readme = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../README.md")).unwrap();
    let (_, rest) = readme.split_once("cargo run -- run ").unwrap();
    let hosts = rest.split_whitespace().take_while(|word| *word != "#");
    let mut command = heartprobe();
    command.arg("run").args(hosts).env("TMPDIR", temporary.path());
    let monitor = Process::start(&net.monitor, &mut command);
    until_state(&net, &monitor, "192.0.2.10", State::Up);
    until_state(&net, &monitor, "192.0.2.11", State::Dead);
    assert!(monitor.stdout().contains("http://127.0.0.1:9862/ "));
    let has_ebpf = eventually(WITHIN, || monitor.stderr().contains("timed by eBPF (TC)"));
    let log = monitor.stderr();
    let warns_of_ebpf = |line: &str| line.contains("level=WARN") && line.contains("eBPF maps");
    assert!(has_ebpf && !log.lines().any(warns_of_ebpf), "{log}");
    stop(monitor);
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);
}

#[test]
fn closing_the_terminal_ends_the_run() {
    require_root!();
    let net = Net::new();
    let screen = Screen::run(&net, "run 127.0.0.1", SIZES[0]);
    screen.until_shown(&["1 up"]);
    let is_serving = || http::get(&net.monitor, Daemon::web(), "/metrics").is_ok();
    assert!(eventually(WITHIN, is_serving));
    drop(screen);
    assert!(eventually(WITHIN, || !is_serving()));
}

#[test]
fn key_selects_signed_pings() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let command = |arguments: &str| {
        let mut command = heartprobe();
        command.current_dir(&files).args(arguments.split(' '));
        command
    };
    assert!(command("keygen --out key").status().unwrap().success());
    net.fleet.sysctl("net/ipv4/icmp_echo_ignore_all", "1");
    let _agent = Process::start(&net.fleet, &mut command("reflect --key key"));
    let monitor = Process::start(&net.monitor, &mut command("run --key key 198.19.0.1"));
    until_state(&net, &monitor, "198.19.0.1", State::Up);
    stop(monitor);
}

#[test]
fn ordinary_user_is_told_how_to_allow_icmp() {
    require_root!();
    let net = Net::new();
    let command = || {
        let mut command = heartprobe_as_nobody();
        command.args(["run", "127.0.0.1", "127.0.0.1"]);
        command
    };
    net.monitor.sysctl("net/ipv4/ping_group_range", "1 0");
    let (code, error) = refusal(&net, &mut command());
    assert!(code == Some(1) && error.contains("ping_group_range='0 2147483647'"), "{error}");
    net.monitor.sysctl("net/ipv4/ping_group_range", "0 2147483647");
    let monitor = Process::start(&net.monitor, &mut command());
    until_state(&net, &monitor, "127.0.0.1", State::Up);
    stop(monitor);
}

#[test]
fn errors_name_the_argument() {
    require_root!();
    let net = Net::new();
    for (arguments, expected) in [
        ("127.0.0.1 192.0.2.7/24", "heartprobe: \"192.0.2.7/24\": "),
        ("a\"]}\n#", "heartprobe: \"a\\\"]}\\n#\": "),
        ("--key /missing 127.0.0.1", "heartprobe: --key: "),
        ("192.0.2.0/28 192.0.2.1", "list each host once"),
        ("--key key", "<HOST>"),
        ("heartprobe.yml", "write --config.file FILE"),
        ("hosts.csv", "looks like a file"),
        ("hosts.txt", "or --file FILE"),
        ("--file /missing", "/missing: cannot read the list"),
        ("--file /dev/null", "no hosts"),
        ("127.0.0.1:22", "add --tcp"),
        ("--tcp 127.0.0.1", "write HOST:PORT"),
        ("--tcp --key key 127.0.0.1:22", "cannot be used with"),
        ("--tcp --config.file a.yml", "do not apply to a configuration"),
        ("-6 127.0.0.1", "remove the host, or omit -6"),
        ("-c 0 127.0.0.1", "--count"),
        ("-c 3", "<HOST>"),
        ("-i 1ms 127.0.0.1", "10ms to 1h"),
        ("http://a:secret@127.0.0.1/", "heartprobe: \"127.0.0.1/\": "),
        ("./hosts", "looks like a file"),
        ("--config.file a.yml 127.0.0.1", "cannot be used with"),
    ] {
        let (code, error) = refusal(&net, heartprobe().arg("run").args(arguments.split(' ')));
        assert!(code == Some(2) && error.contains(expected), "{arguments}: {error}");
    }
}

/// Returns the cells of a host's row in the summary, without its name.
fn summary_row<'a>(summary: &'a str, host: &str) -> Vec<&'a str> {
    let mut rows = summary.lines().map(str::split_whitespace);
    let row = rows.find_map(|mut row| (row.next() == Some(host)).then_some(row));
    row.expect(summary).collect()
}

#[test]
fn network_shows_its_living_hosts_first_and_ends_with_a_summary() {
    require_root!();
    let net = Net::new();
    net.fleet.ip("route add local 198.18.64.200/31 dev lo");
    let screen = Screen::run(&net, "run -i 1s 198.18.64.0/24", SIZES[0]);
    screen.until_shown(&["2 up  252 dead", ".64.200", ".64.201", "rtt ms", "▁"]);
    net.fleet.ip("route add local 198.18.64.200 dev lo");
    net.fleet.ip("route del local 198.18.64.200/31 dev lo");
    screen.until_shown(&["1 up  253 dead", "198.18.64.201  for "]);
    let summary = screen.quit();
    let row = summary_row(&summary, "198.18.64.200");
    assert!(row[0] == row[1] && row[2] == "0%", "{summary}");
    let times = [3, 4, 5].map(|column| row[column].parse::<f64>().unwrap());
    assert!(times[0] > 0.0 && times.is_sorted(), "{summary}");
    assert_ne!(summary_row(&summary, "198.18.64.201")[2], "0%");
    for part in ["198.18.64.1-198.18.64.199", "2 of 254 hosts replied", "status=0"] {
        assert!(summary.contains(part), "{summary}");
    }
    for noise in ["->", "incident", "silent"] {
        assert!(!summary.contains(noise), "{summary}");
    }
}

#[test]
fn two_runs_share_a_machine_and_end_by_ctrl_c_and_sigterm() {
    require_root!();
    let net = Net::new();
    let screens = [(); 2].map(|()| {
        let screen = Screen::run(&net, "run 198.19.0.1", SIZES[0]);
        screen.until_shown(&["1 up", "▁"]);
        let output = screen.file("output");
        assert!(!output.contains("level=INFO") && !output.contains("The page is at"), "{output}");
        screen
    });
    screens[0].press("\u{3}");
    screens[1].signal(Signal::TERM);
    for summary in screens.map(Screen::ends_restored) {
        assert_eq!(summary_row(&summary, "198.19.0.1")[2], "0%");
        assert!(summary.contains("status=0"), "{summary}");
    }
}

#[test]
fn piped_list_gets_the_screen_and_its_warning_is_kept() {
    require_root!();
    let net = Net::new();
    let _server = Server::start(&net.fleet, "198.19.0.1:80", None);
    let list = r"# web\r\n198.19.0.1:80\r\n198.19.0.300\r\nhttp://198.19.0.1/a.json\r\n";
    let line = format!("printf '{list}' | \"$HEARTPROBE\" run --tcp --file -");
    let screen = Screen::shell(&net, &line, SIZES[0]);
    screen.until_shown(&["2 up", "http://198.19.0.1/a.json", "rtt ms"]);
    let summary = screen.quit();
    for part in ["standard input: ignored: line 3", "2 of 2 hosts replied"] {
        assert!(summary.contains(part), "{summary}");
    }
}

#[test]
fn background_jobs_and_failed_starts_leave_the_terminal_alone() {
    require_root!();
    let run = "\"$HEARTPROBE\" run -i 100ms 198.18.64.1";
    for job_control in ["-m", "+m"] {
        let net = Net::new();
        let line = format!("set {job_control}; {run} & read line; kill $!; wait");
        let screen = Screen::shell(&net, &line, SIZES[0]);
        screen.until("-> dead");
        screen.press("\n");
        screen.until("speed ");
        assert!(!screen.file("output").contains('\u{1b}'));
    }
    let net = Net::new();
    let line = format!("{run} --web.listen-address 198.18.64.1:9862");
    let screen = Screen::shell(&net, &line, SIZES[0]);
    screen.until("status=1");
    screen.until("cannot listen on");
    assert!(!screen.file("output").contains('\u{1b}'));
}

#[test]
fn log_flags_keep_the_log_on_a_terminal() {
    require_root!();
    for flag in ["--log.format json", "--log.format logfmt", "--log.level info"] {
        let net = Net::new();
        let screen = Screen::run(&net, &format!("run {flag} 127.0.0.1"), SIZES[0]);
        screen.until("metrics on");
        screen.signal(Signal::TERM);
        screen.until("status=0");
        assert!(!screen.file("output").contains('\u{1b}'));
    }
}

#[test]
fn distant_host_gets_advice_and_each_summary_covers_its_own_run() {
    const HOST: &str = "198.19.0.1";
    require_root!();
    let net = Net::new();
    let files = folder();
    let key = Key::from_bytes([7; 16]);
    fs::write(files.path().join("key"), "07".repeat(16)).unwrap();
    let host = Host::with_key(&net.fleet, HOST, key);
    let run = |interval| {
        let files = files.path().display();
        let line =
            format!("run -i {interval} --key {files}/key --storage.path {files}/state {HOST}");
        Screen::run(&net, &line, SIZES[0])
    };
    host.now(slow(Duration::from_millis(1_100)));
    let screen = run("500ms");
    let advice = "raise the timeout with -i";
    screen.until_shown(&["1 dead", advice]);
    let summary = screen.quit();
    assert!(summary.contains(advice) && summary.contains("over 500ms"), "{summary}");

    let screen = run("2s");
    screen.until_shown(&["▁"]);
    let summary = screen.quit();
    let row = summary_row(&summary, HOST);
    assert!(row[2] == "0%" && row[3].parse::<f64>().unwrap() >= 1_100.0, "{summary}");

    host.now(silent());
    let before = host.pings();
    let screen = run("500ms");
    screen.until_shown(&["1 dead", "░░░"]);
    let summary = screen.quit();
    assert!(summary.contains("0 of 1 host replied"), "{summary}");
    // Up to two pings were still in flight. The others that are not counted were retries.
    let sent: u64 = summary_row(&summary, &format!("{HOST}:"))[0].parse().unwrap();
    assert!(sent >= 3 && sent + 2 < host.pings() - before, "{summary}");
}

/// Waits for the end of a run, and returns its exit code and its summary.
fn finish(mut run: Process) -> (Option<i32>, String) {
    (run.exit(WITHIN).code(), run.stdout())
}

#[test]
fn count_names_the_hosts_of_a_list_and_needs_no_port() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let _taken = Server::start(&net.monitor, "127.0.0.1:9862", None);
    let list = "Name,IP Address\nshop-1,198.19.0.1/24\nshop-2,198.18.64.1/24\nlan,198.18.64.0/30\n";
    fs::write(files.path().join("list"), list).unwrap();
    let mut command = heartprobe();
    command.current_dir(&files).args(["run", "-c", "2", "-f", "list"]);
    let (code, summary) = finish(Process::start(&net.monitor, &mut command));
    assert_eq!(code, Some(1), "{summary}");
    assert_eq!(summary_row(&summary, "shop-1")[..3], ["2", "2", "0%"]);
    let parts = ["shop-2: 2 sent, 0 received", "shop-1", "1 of 3 hosts"];
    assert!(parts.map(|part| summary.find(part).expect(&summary)).is_sorted(), "{summary}");
}

#[test]
fn overdue_replies_are_received_and_unsent_pings_are_lost() {
    const HOST: &str = "198.19.0.1";
    require_root!();
    let net = Net::new();
    let files = folder();
    fs::write(files.path().join("key"), "07".repeat(16)).unwrap();
    let host = Host::with_key(&net.fleet, HOST, Key::from_bytes([7; 16]));
    host.now(slow(Duration::from_millis(1_500)));
    let mut command = heartprobe();
    command.current_dir(&files).args(["run", "-c", "10", "--key", "key", HOST]);
    let run = Process::start(&net.monitor, &mut command);
    assert!(eventually(WITHIN, || host.pings() >= 4));
    // Replies still arrive without a route to their source.
    for interface in ["all", WIRE] {
        net.monitor.sysctl(&format!("net/ipv4/conf/{interface}/rp_filter"), "0");
    }
    net.monitor.ip(&format!("route add unreachable {HOST}/32"));
    let (code, summary) = finish(run);
    let row = summary_row(&summary, HOST);
    let left = host.pings();
    assert_eq!((code, row[0], row[1]), (Some(0), "10", &*left.to_string()), "{summary}");
    assert!(row[3].parse::<f64>().unwrap() >= 1_500.0, "{summary}");
    for note in [format!(": {left} replies came after"), format!(": {} ping", 10 - left)] {
        assert!(summary.contains(&note), "{summary}");
    }
}

#[test]
fn count_fails_for_skipped_hosts_but_not_for_remarks() {
    require_root!();
    let net = Net::new();
    let files = folder();
    for (rest, expected) in
        [("198.18.64.008", 1), ("198.18.64.9:22", 1), ("-----\n198.19.0.1 again", 0)]
    {
        fs::write(files.path().join("list"), format!("198.19.0.1\n{rest}\n")).unwrap();
        let mut command = heartprobe();
        command.current_dir(&files).args(["run", "-c1", "-f", "list"]);
        let (code, summary) = finish(Process::start(&net.monitor, &mut command));
        assert!(summary.contains("1 of 1 host replied"), "{summary}");
        assert_eq!(code, Some(expected), "{rest}");
    }
}

#[test]
fn closed_pipe_keeps_the_exit_code() {
    require_root!();
    let net = Net::new();
    let monitor =
        Process::start(&net.monitor, heartprobe().args(["run", "-i100ms", "198.18.64.1"]));
    until_state(&net, &monitor, "198.18.64.1", State::Dead);
    for (arguments, code) in [("run -c1 198.18.64.1", 1), ("status", 2), ("status --nagios", 2)] {
        // `yes` ends once the pipe is closed.
        let line = format!("(yes; \"$HEARTPROBE\" {arguments}; echo code=$? >&2) | true");
        Screen::shell(&net, &line, SIZES[0]).until(&format!("code={code}"));
    }
}

#[test]
fn count_leaves_the_port_for_heartbeats_free_and_gives_cron_nothing_to_mail() {
    require_root!();
    let net = Net::new();
    net.monitor.sysctl("net/ipv4/ping_group_range", "0 2147483647");
    let mut command = heartprobe_as_nobody();
    command.args(["run", "-c200", "--web.enable-lifecycle", "127.0.0.1"]);
    let mut run = Process::start(&net.monitor, &mut command);
    until_state(&net, &run, "127.0.0.1", State::Up);
    let (code, sockets) = finish(Process::start(&net.monitor, Command::new("ss").arg("-uan")));
    assert!(code == Some(0) && !sockets.contains(":4863 "), "{sockets}");
    run.signal(Signal::INT);
    assert_eq!(run.exit(WITHIN).code(), Some(0));

    let mut job = heartprobe_as_nobody();
    job.args(["run", "-c1", "127.0.0.1"]).stdout(std::process::Stdio::null());
    let output = net.monitor.enter(|| job.output().unwrap());
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}
