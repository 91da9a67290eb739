//! `heartprobe`, the program under test.

mod storage;

use std::{
    env, fs,
    net::SocketAddr,
    os::unix::{fs::PermissionsExt, process::CommandExt},
    path::{Path, PathBuf},
    process::{Command, ExitStatus},
    time::Duration,
};

use heartprobe_rig::{
    metrics::{self, Counts},
    monitor, usage,
};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

pub use crate::metrics::State;
use crate::{
    config::{self, after},
    http::{self, Response},
    metrics::Scrape,
    net::Namespace,
    process::{Process, eventually, poll},
};

/// Until the daemon stands: programs loaded, sockets open, page served. It may have a million targets, or run in an emulator.
const START: Duration = Duration::from_mins(1);

/// The user `nobody`.
const NOBODY: u32 = 65534;

/// A running `heartprobe run`, killed when this is dropped.
#[derive(Debug)]
pub struct Daemon<'net> {
    namespace: &'net Namespace,
    process: Process,
    folder: TempDir,
}

/// Returns the program, to be given its arguments.
pub fn heartprobe() -> Command {
    let built = || Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/debug/heartprobe");
    heartprobe_at(&env::var_os("HEARTPROBE_BIN").map_or_else(built, PathBuf::from))
}

/// Another build of the program.
pub fn heartprobe_at(program: &Path) -> Command {
    assert!(program.is_file(), "{}: not built; run `cargo build` first", program.display());
    let mut command = Command::new(program);
    // Colours are for terminals; a log level of the developer's own would change what tests look for.
    command.env("NO_COLOR", "1").env_remove("RUST_LOG");
    command
}

/// The same, to be run by somebody without any privilege.
pub fn heartprobe_as_nobody() -> Command {
    let mut command = heartprobe();
    command.uid(NOBODY).gid(NOBODY);
    command
}

/// The same with no more than the capabilities that the systemd unit gives: `nobody` with what the kernel's receiver needs.
pub fn heartprobe_with_capabilities() -> Command {
    const CAPABILITIES: &str = "+net_admin,+bpf,+perfmon,+net_raw";
    let mut command = Command::new("setpriv");
    command
        .args(["--reuid", "nobody", "--regid", "nogroup", "--clear-groups"])
        .args(["--inh-caps", CAPABILITIES, "--ambient-caps", CAPABILITIES])
        .arg(heartprobe().get_program());
    command
}

/// Starts `heartprobe reflect`, which answers for all addresses of the namespace.
pub fn reflect(namespace: &Namespace) -> Process {
    Process::start(namespace, heartprobe().arg("reflect"))
}

/// Returns a folder for a daemon's files, which `nobody` can read.
pub fn folder() -> TempDir {
    let folder = tempfile::tempdir().expect("a folder for the configuration");
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).expect("it is ours");
    folder
}

impl<'net> Daemon<'net> {
    /// Starts the daemon with this configuration and waits until it is ready.
    pub fn run(namespace: &'net Namespace, config: &str) -> Self {
        Self::launch(namespace, folder(), config, heartprobe()).until_ready()
    }

    /// Returns the same by this program, which may run as somebody else.
    pub fn run_by(program: Command, namespace: &'net Namespace, config: &str) -> Self {
        Self::launch(namespace, folder(), config, program).until_ready()
    }

    /// Returns the same with the files, such as keys, that lie in this folder.
    pub fn run_in(folder: TempDir, namespace: &'net Namespace, config: &str) -> Self {
        Self::launch(namespace, folder, config, heartprobe()).until_ready()
    }

    /// Returns the same by this program.
    pub fn run_by_in(
        program: Command,
        folder: TempDir,
        namespace: &'net Namespace,
        config: &str,
    ) -> Self {
        Self::launch(namespace, folder, config, program).until_ready()
    }

    /// Returns the same by a build that is to be measured. Old ones have no `--storage.path`.
    pub fn run_measured(
        program: Command,
        has_storage: bool,
        folder: TempDir,
        namespace: &'net Namespace,
        config: &str,
    ) -> Self {
        Self::start(namespace, folder, config, program, has_storage).until_ready()
    }

    /// Ends it by this signal, and starts it again with the same files.
    #[must_use]
    pub fn restart(self, signal: Signal) -> Self {
        self.restart_by(heartprobe(), signal)
    }

    /// The same, by this program.
    #[must_use]
    pub fn restart_by(self, program: Command, signal: Signal) -> Self {
        self.relaunch(program, signal, || {}).until_ready()
    }

    /// Ends it by this signal, calls `meanwhile`, and starts it again. Waits only until its API answers.
    #[must_use]
    pub fn restart_unready(self, signal: Signal, meanwhile: impl FnOnce()) -> Self {
        self.relaunch(heartprobe(), signal, meanwhile).until_serving()
    }

    /// Starts the daemon with the files in this folder, and waits only until its API answers.
    pub fn run_unready(folder: TempDir, namespace: &'net Namespace, config: &str) -> Self {
        Self::launch(namespace, folder, config, heartprobe()).until_serving()
    }

    fn until_serving(self) -> Self {
        let serves = || monitor::get(self.namespace.shared(), "/api/v1/monitor").is_ok();
        assert!(eventually(START, serves), "the daemon does not answer\n{}", self.log());
        self
    }

    fn relaunch(mut self, program: Command, signal: Signal, meanwhile: impl FnOnce()) -> Self {
        self.signal(signal);
        self.exit(START);
        meanwhile();
        let Self { namespace, folder, .. } = self;
        let config = fs::read_to_string(folder.path().join("heartprobe.yml"));
        let config = config.expect("it was started with it");
        Self::launch(namespace, folder, &config, program)
    }

    /// Starts a daemon that is not expected to run.
    pub fn try_run(namespace: &'net Namespace, config: &str) -> Self {
        Self::launch(namespace, folder(), config, heartprobe())
    }

    /// Returns the same by this program.
    pub fn try_run_by(program: Command, namespace: &'net Namespace, config: &str) -> Self {
        Self::launch(namespace, folder(), config, program)
    }

    fn launch(namespace: &'net Namespace, folder: TempDir, config: &str, program: Command) -> Self {
        Self::start(namespace, folder, config, program, true)
    }

    fn start(
        namespace: &'net Namespace,
        folder: TempDir,
        config: &str,
        mut program: Command,
        has_storage: bool,
    ) -> Self {
        let file = folder.path().join("heartprobe.yml");
        fs::write(&file, config::complete(config)).expect("the folder is ours");
        monitor::add_arguments(&mut program, &file, has_storage.then(|| folder.path()));
        let process = Process::start(namespace, &mut program);
        Self { namespace, process, folder }
    }

    fn until_ready(mut self) -> Self {
        let ready = eventually(START, || {
            self.process.ended().is_some() || monitor::is_ready(self.namespace.shared())
        });
        assert!(
            ready && self.process.ended().is_none(),
            "the daemon did not become ready\n{}",
            self.log()
        );
        self
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.process.id()
    }

    /// Returns where it serves its pages, inside its namespace.
    pub fn web() -> SocketAddr {
        monitor::WEB
    }

    /// Asks it for a page.
    pub fn get(&self, path: &str) -> std::io::Result<Response> {
        http::get(self.namespace, Self::web(), path)
    }

    /// Returns what its API answers at `/api/v1/{path}`; panics unless that succeeds.
    pub fn json(&self, path: &str) -> Value {
        let page = self.get(&format!("/api/v1/{path}")).expect("it answers");
        assert_eq!(page.status, 200, "{path}: {}", page.body);
        serde_json::from_str(&page.body).expect("it answers in JSON")
    }

    /// Returns what it has counted of its pings since its start.
    pub fn counts(&self) -> Counts {
        let text = self.metrics();
        let mut counts = Counts::now();
        metrics::read(text.as_bytes(), |sample| counts.add(sample)).expect("its metrics are valid");
        counts
    }

    /// Its metrics as text.
    pub fn metrics(&self) -> String {
        match self.get("/metrics") {
            Ok(Response { status: 200, body, .. }) => body,
            other => panic!("no metrics: {other:?}\n{}{}", self.waits(), self.log()),
        }
    }

    /// Returns what each of its threads waits for in the kernel (proc(5)), for a daemon that does not answer.
    fn waits(&self) -> String {
        let threads = fs::read_dir(format!("/proc/{}/task", self.id()));
        let threads = threads.into_iter().flatten().flatten().map(|thread| {
            let read = |file| fs::read_to_string(thread.path().join(file)).unwrap_or_default();
            let [name, waits, call] = ["comm", "wchan", "syscall"].map(read);
            format!("{}: {waits}, {}\n", name.trim(), call.trim())
        });
        threads.collect()
    }

    /// Its metrics.
    pub fn scrape(&self) -> Scrape {
        Scrape::parse(&self.metrics())
    }

    /// Waits until its metrics satisfy `condition`, and returns them; panics with all that is known otherwise.
    ///
    /// A scrape is not atomic: when one series shows a change, others can still have older values. This function therefore returns
    /// the next scrape, unless the condition no longer holds in it.
    pub fn until(
        &self,
        what: &str,
        within: Duration,
        condition: impl Fn(&Scrape) -> bool,
    ) -> Scrape {
        let matching = || Some(self.scrape()).filter(&condition);
        let first = poll(within, matching).unwrap_or_else(|| {
            panic!("not within {within:?}: {what}\n{}\n{}", self.picture(), self.log())
        });
        matching().unwrap_or(first)
    }

    /// Waits until a target is in this state, no longer than the policy and some slack allow.
    pub fn until_state(&self, target: &str, state: State) -> Scrape {
        self.until(&format!("{target} is {state:?}"), after(4), |scrape| {
            scrape.state(target) == Some(state)
        })
    }

    /// Waits until exactly `count` targets are in this state.
    pub fn until_targets(&self, count: u64, state: &str, within: Duration) -> Scrape {
        self.until(&format!("{count} targets are {state}"), within, |scrape| {
            scrape.targets(state) == count
        })
    }

    /// Waits until so many more pings of the target were sent; it must be in this state all the while.
    pub fn holds(&self, target: &str, state: State, pings: u32) -> Scrape {
        let enough = self.scrape().pings(target).unwrap_or_default() + u64::from(pings);
        self.until(&format!("{pings} more pings to {target}"), after(pings + 2), |scrape| {
            let now = scrape.state(target);
            assert_eq!(now, Some(state), "{target}\n{}\n{}", self.picture(), self.log());
            scrape.pings(target) >= Some(enough)
        })
    }

    /// Waits until it has logged a line that contains this, and returns the line.
    pub fn until_logged(&self, text: &str) -> String {
        self.until_logged_times(text, 1, after(4))
    }

    /// Waits until it has logged at least `count` lines that contain this, and returns the last of them.
    pub fn until_logged_times(&self, text: &str, count: usize, within: Duration) -> String {
        let enough = |lines: &Vec<String>| lines.len() >= count;
        let line = || Some(self.lines_with(text)).filter(enough)?.pop();
        poll(within, line)
            .unwrap_or_else(|| panic!("not logged {count} times: {text}\n{}", self.log()))
    }

    /// Waits until it has logged a line that contains this, and returns the line. Panics if there is more than one.
    pub fn logged_once(&self, text: &str) -> String {
        let line = self.until_logged(text);
        let lines = self.lines_with(text).len();
        assert_eq!(lines, 1, "{text}\n{}", self.log());
        line
    }

    /// Returns the lines of its log that contain this.
    pub fn lines_with(&self, text: &str) -> Vec<String> {
        let log = self.process.stderr();
        log.lines().filter(|line| line.contains(text)).map(Into::into).collect()
    }

    /// Its log so far.
    pub fn log(&self) -> String {
        format!("--- the daemon's log:\n{}---", self.process.stderr())
    }

    /// Returns what its metrics tell of targets, and whatever it has counted, for a failure's message.
    fn picture(&self) -> String {
        let metrics = self.metrics();
        let of_target =
            |line: &str| line.starts_with("heartprobe_target_") || !line.ends_with(" 0");
        metrics
            .lines()
            .filter(|line| !line.starts_with('#') && !line.contains("_bucket{") && of_target(line))
            .take(40)
            .collect::<Vec<_>>()
            .join("\n")
    }

    /// Replaces its configuration and tells it to read it.
    pub fn reload(&self, config: &str) {
        self.configure(config);
        self.signal(Signal::HUP);
    }

    /// Has it read its configuration again, and returns when it has; panics if it refuses.
    pub fn reload_and_wait(&self) {
        let answer = http::post(self.namespace, Self::web(), "/-/reload", "");
        let answer = answer.expect("it answers");
        assert_eq!(answer.status, 200, "{}\n{}", answer.body, self.log());
    }

    /// Replaces its configuration, and does not tell it.
    pub fn configure(&self, config: &str) {
        self.write("heartprobe.yml", &config::complete(config));
    }

    /// Writes a file beside its configuration.
    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.folder.path().join(name), text).expect("the folder is ours");
    }

    /// Returns the names of its threads.
    pub fn threads(&self) -> Vec<String> {
        let threads = usage::threads(self.id()).into_iter();
        threads.map(|(name, _)| name).collect()
    }

    /// Sends it a signal.
    pub fn signal(&self, signal: Signal) {
        self.process.signal(signal);
    }

    /// Waits for its end.
    pub fn exit(&mut self, within: Duration) -> ExitStatus {
        self.process.exit(within)
    }
}
