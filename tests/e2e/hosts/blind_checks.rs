//! Checks that cannot look at their service, in an agent without privileges. They neither report a
//! failure nor restart anything.

use std::{
    env,
    fs::{self, File, Permissions},
    net::TcpListener,
    os::unix::{
        fs::{PermissionsExt as _, chown},
        process::CommandExt as _,
    },
    path::PathBuf,
    process::Command,
    time::{Duration, SystemTime},
};

use heartprobe_tests::{
    agent::RUN,
    beats::Hearing,
    daemon::{folder, heartprobe, heartprobe_as_nobody},
    net::Net,
    process::{Process, eventually},
    require_root,
};
use probe_common::{siphash::identity, wire::Message};
use tempfile::TempDir;

const NOBODY: u32 = 65534;

/// Answers as systemctl(1) does, but never about a unit whose name says so.
const SYSTEMCTL: &str = r#"case "$*" in
  *without-bus*) echo "Failed to connect to bus" >&2; exit 1 ;;
  *hanging*) exec sleep 600 ;;
  *SubState*umbrella*) echo SubState=exited ;;
  *SubState*) echo SubState=running ;;
  *User*) echo User=nobody ;;
  *LoadState*masked*) echo LoadState=masked ;;
  *LoadState*missing*) echo LoadState=not-found ;;
  *LoadState*) echo LoadState=loaded ;;
  *RefuseManualStop*guarded*) echo RefuseManualStop=yes ;;
  *Refuse*) echo "$3=no" ;;
  *Id*) echo Id=real.service ;;
  *restart*) exit 1 ;;
esac"#;

/// A host in its own network, with a socket in the monitor's place.
struct Host {
    net: Net,
    monitor: Hearing,
    files: TempDir,
}

impl Host {
    fn new() -> Self {
        let net = Net::new();
        let files = folder();
        chown(files.path(), Some(NOBODY), None).unwrap();
        let monitor = net.monitor.enter(Hearing::new);
        let host = Self { net, monitor, files };
        host.write("systemctl", &format!("#!/bin/sh\n{SYSTEMCTL}\n"), 0o755);
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.files.path().join(name)
    }

    fn write(&self, name: &str, text: &str, mode: u32) {
        fs::write(self.path(name), text).unwrap();
        fs::set_permissions(self.path(name), Permissions::from_mode(mode)).unwrap();
    }

    /// Starts an agent that reports and restarts at the first fault of one of these checks.
    fn start(&self, program: Command, checks: &[(&str, &str)], flags: &[&str]) -> Process {
        let services = checks.iter().map(|(name, check)| {
            // A slow handshake on a busy machine would be a fault.
            let timeout = if check.contains("https") { "30s" } else { "2s" };
            format!(
                "  - {{name: {name}, check: {{{check}}}, interval: 500ms, timeout: {timeout}, \
                 on_failure: {{command: [echo, {name}], failures: 1}}}}\n"
            )
        });
        self.start_with(program, &services.collect::<String>(), flags)
    }

    /// Starts an agent with these items under `services`.
    fn start_with(&self, mut program: Command, services: &str, flags: &[&str]) -> Process {
        let config = format!(
            "reflect: off\nsocket: agent.sock\nmonitors: ['{}']\nreport: at-once\n\
             restart_time: 0s\nbeat_interval: 200ms\nservices:\n{services}",
            self.monitor.at(),
        );
        self.write("agent.yml", &config, 0o644);
        let files = self.files.path().display();
        program.env("PATH", format!("{files}:{}", env::var("PATH").unwrap()));
        program.env("NOTIFY_SOCKET", self.path("notices"));
        program.arg("agent").args(flags).arg("--config.file");
        program.arg(self.path("agent.yml")).current_dir("/");
        Process::start(&self.net.monitor, &mut program)
    }

    /// Waits until the agent cannot check these services, and shows that it does them no harm.
    fn leaves_alone(&self, agent: &Process, checks: &[(&str, &str)]) {
        for (name, _) in checks {
            until_logged(agent, &format!("cannot check {name}, no more beats"));
        }
        let is_blind = |beat: &Message| checks.iter().any(|(name, _)| identity(name) == beat.sent);
        let is_own = |beat: &Message| beat.sent == identity("agent");
        self.monitor.forget();
        let (first, _) = self.monitor.until("the agent's own", is_own);
        self.monitor.until("ten more of the agent's own", |beat| {
            assert!(!is_blind(beat), "{beat:?}\n{}", agent.stderr());
            is_own(beat) && beat.seq >= first.seq + 10
        });
        let log = agent.stderr();
        for (name, _) in checks {
            for harm in [format!("restarting {name} "), format!(" {name} does not")] {
                assert!(!log.contains(&harm), "{log}");
            }
        }
    }
}

fn until_logged(agent: &Process, text: &str) {
    let is_logged = eventually(RUN, || agent.stderr().contains(text));
    assert!(is_logged, "not logged: {text}\n{}", agent.stderr());
}

/// Returns heartprobe as `nobody`, to whom `/proc` shows no processes of other users.
fn with_hidden_processes() -> Command {
    let script = "mount -t proc -o hidepid=2 proc /proc && \
                  exec setpriv --reuid 65534 --regid 65534 --clear-groups --pdeathsig KILL \"$@\"";
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", script, "sh"]);
    command.arg(heartprobe().get_program()).env("NO_COLOR", "1");
    command
}

/// Serves HTTPS on port 8443 with a self-signed certificate.
fn serve_tls(host: &Host) -> Process {
    let openssl = |arguments: &str| {
        let mut command = Command::new("openssl");
        command.args(arguments.split(' '));
        Process::start(&host.net.monitor, command.current_dir(&host.files))
    };
    let request = "req -x509 -newkey ed25519 -nodes -subj /CN=a -keyout tls.key -out server.pem";
    assert!(openssl(request).exit(RUN).success());
    let server = openssl("s_server -www -key tls.key -accept 127.0.0.1:8443");
    assert!(eventually(RUN, || server.stdout().contains("ACCEPT")));
    server
}

#[test]
fn check_that_cannot_look_harms_no_service() {
    require_root!("openssl", "setpriv");
    let host = Host::new();
    let pid = std::process::id().to_string();
    fs::create_dir(host.path("private")).unwrap();
    fs::set_permissions(host.path("private"), Permissions::from_mode(0o700)).unwrap();
    host.write("private/pid", &pid, 0o644);
    host.write("public.pid", &pid, 0o644);
    host.write("secret.sh", "#!/bin/sh\n", 0o700);
    host.write("ok.sh", "#!/bin/sh\ntest -z \"$NOTIFY_SOCKET\"\n", 0o755);
    let ahead = SystemTime::now() + Duration::from_hours(1);
    let future = File::create(host.path("future")).unwrap();
    future.set_modified(ahead).unwrap();
    let fifo = host.path("fifo");
    host.net.monitor.run("mkfifo", &[fifo.to_str().unwrap()]);
    host.net.monitor.ip("route add prohibit 198.18.99.0/24");
    let _server = serve_tls(&host);
    let blind = [
        ("pid-denied", "pid_file: private/pid"),
        ("pid-hangs", "pid_file: fifo"),
        ("pid-hidden", "pid_file: public.pid"),
        ("process-hidden", "process: openssl"),
        ("file-denied", "file: {path: private/pid, fresh: 1h}"),
        ("file-ahead", "file: {path: future, fresh: 1h}"),
        ("command-denied", "command: [./secret.sh]"),
        ("command-missing", "command: [no-such-check]"),
        ("shell-missing", "command: [sh, -c, no-such-check]"),
        ("unit-without-bus", "systemd: without-bus.service"),
        ("unit-hangs", "systemd: hanging.service"),
        ("tcp-name", "tcp: 'no-such-host.invalid:80'"),
        ("tcp-denied", "tcp: '198.18.99.1:80'"),
        ("http-name", "http: 'http://no-such-host.invalid/'"),
        ("http-denied", "http: 'http://198.18.99.1/'"),
        ("http-untrusted", "http: 'https://127.0.0.1:8443/'"),
    ];
    let broken = [
        ("no-pid", "pid_file: missing"),
        ("no-stamp", "file: {path: missing, fresh: 1h}"),
        ("no-port", "tcp: 'localhost:1'"),
        ("no-page", "http: 'http://localhost:1/'"),
    ];
    let checks = [&blind[..], &broken, &[("beside", "command: [./ok.sh]")]].concat();
    let agent = host.start(with_hidden_processes(), &checks, &[]);
    host.monitor.until("a failure", Message::reports_failure);
    until_logged(&agent, "beside works");
    for (name, _) in broken {
        until_logged(&agent, &format!("{name} was restarted"));
    }
    host.leaves_alone(&agent, &blind);
}

#[test]
fn agent_without_descriptors_harms_no_service() {
    require_root!("prlimit");
    let host = Host::new();
    host.write("pid", &std::process::id().to_string(), 0o644);
    let _port = host.net.monitor.enter(|| TcpListener::bind("127.0.0.1:81"));
    let web = "http: 'http://127.0.0.1:9865/metrics'";
    let checks = [
        ("by-unit", "systemd: good.service"),
        ("by-pid", "pid_file: pid"),
        ("by-process", "process: heartprobe"),
        ("by-tcp", "tcp: '127.0.0.1:81'"),
        ("by-http", web),
        ("by-command", "command: ['true']"),
    ];
    // Another agent serves the page.
    let flags = ["--web.listen-address", "127.0.0.1:9865"];
    let server = host.start(heartprobe_as_nobody(), &checks[..1], &flags);
    until_logged(&server, "serving metrics");
    let host = Host { monitor: host.net.monitor.enter(Hearing::new), ..host };
    let agent = host.start(heartprobe_as_nobody(), &checks, &[]);
    for (name, _) in checks {
        until_logged(&agent, &format!("{name} works"));
    }
    let mut limit = Command::new("prlimit");
    limit.args(["--nofile=0", "--pid", &agent.id().to_string()]);
    assert!(limit.uid(NOBODY).gid(NOBODY).status().unwrap().success());
    host.leaves_alone(&agent, &checks);
}

#[test]
fn trial_warns_of_another_user_and_of_a_unit_without_a_process() {
    require_root!();
    let host = Host::new();
    let checks = [("db", "systemd: db.service"), ("all", "systemd: umbrella.service")];
    let warns_of_user = |program| {
        let mut trial = host.start(program, &checks, &["--check"]);
        let ended = || {
            if let Some((query, from)) = host.monitor.beat_within(Duration::from_millis(10)) {
                host.monitor.ack(&query, from);
            }
            trial.ended().is_some()
        };
        assert!(eventually(RUN, ended));
        let code = trial.exit(RUN).code();
        let said = trial.stdout();
        assert_eq!(code, Some(0), "{said}");
        let umbrella = "WARNING: umbrella.service is active without a process";
        assert!(said.contains(umbrella) && said.contains("works"), "{said}");
        said.contains("WARNING: the agent runs as nobody")
    };
    assert!(warns_of_user(heartprobe()), "by the agent's unit");
    assert!(!warns_of_user(heartprobe_as_nobody()));
    let agent = host.start(heartprobe(), &checks, &[]);
    assert!(eventually(RUN, || host.path("agent.sock").exists()));
    drop(agent);
    host.monitor.forget();
    assert!(!warns_of_user(heartprobe()), "root owns the agent's socket");
}

#[test]
fn stopped_unit_stays_stopped_unless_the_agents_own_restart_left_it_so() {
    require_root!();
    let host = Host::new();
    let files = host.files.path().display();
    // A restart stops the unit, and then fails with a dependency.
    let systemctl = format!(
        "#!/bin/sh
case \"$*\" in
  *is-active*) exit 3 ;;
  *show*) echo LoadState=loaded; cat {files}/state ;;
  *restart*) echo ActiveState=inactive >{files}/state; exit 1 ;;
esac"
    );
    host.write("systemctl", &systemctl, 0o755);
    host.write("state", "ActiveState=inactive\nResult=success\n", 0o666);
    let services = "  - {name: app, check: {systemd: app}, interval: 100ms, \
                    on_failure: {restart: app, failures: 1, wait: 1s}}\n";
    let agent = host.start_with(heartprobe_as_nobody(), services, &[]);
    let restarts = || agent.stderr().matches("restarting app").count();
    let is_failure = |beat: &Message| beat.sent == identity("app") && beat.reports_failure();
    host.monitor.until("the failure", is_failure);
    until_logged(&agent, "app is not restarted, because its unit was stopped cleanly");
    assert!(!eventually(Duration::from_secs(2), || restarts() > 0), "{}", agent.stderr());

    host.write("state", "ActiveState=failed\nResult=signal\n", 0o666);
    assert!(eventually(RUN, || restarts() == 3), "{}", agent.stderr());
}

#[test]
fn trial_and_log_say_why_a_unit_cannot_be_restarted() {
    require_root!();
    let host = Host::new();
    let problems = [
        ("masked.service", "masked.service is masked"),
        ("missing.service", "systemd has no unit missing.service"),
        ("guarded.service", "guarded.service has RefuseManualStop"),
        ("alias.service", "alias.service is an alias, and polkit sees only the name real.service"),
    ];
    let units = problems.iter().map(|(unit, _)| *unit);
    let services = units.chain(["real.service", "real"]).map(|unit| {
        format!(
            "  - {{name: {unit}, check: {{command: ['false']}}, \
             on_failure: {{restart: {unit}, failures: 1}}}}\n"
        )
    });
    let services: String = services.collect();
    let mut trial = host.start_with(heartprobe_as_nobody(), &services, &["--check"]);
    trial.exit(RUN);
    let said = trial.stdout();
    assert_eq!(said.matches("  restart ").count(), problems.len(), "{said}");
    let agent = host.start_with(heartprobe_as_nobody(), &services, &[]);
    for (_, problem) in problems {
        assert!(said.contains(&format!("WARNING: {problem}")), "{said}");
        until_logged(&agent, &format!("exited with 1; {problem}"));
    }
    until_logged(&agent, "-- real: exited with 1; if systemd does not allow it");
}
