//! `heartprobe top` in a real terminal, which `script` of util-linux provides.

use std::{
    fs::{self, File},
    io::Write as _,
    os::unix::process::CommandExt as _,
    path::PathBuf,
    process::Command,
    time::Duration,
};

use heartprobe_tests::{
    behaviour::slow,
    config::fleet,
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    peer::Host,
    process::{Process, poll},
    require_root,
};
use rustix::{
    fs::{CWD, FileType, Mode, mknodat},
    process::{Pid, Signal, kill_process},
};
use tempfile::TempDir;

const HOST: &str = "198.19.0.1";
const DYING: &str = "198.19.0.2";

const SLACK: Duration = Duration::from_secs(20);

/// The smallest terminal that is supported and a usual one, in columns and lines.
pub const SIZES: [(usize, usize); 2] = [(80, 24), (120, 36)];

/// A terminal that has both the standard output and the standard error of a command.
pub struct Screen {
    process: Process,
    keys: File,
    folder: TempDir,
    size: (usize, usize),
}

impl Screen {
    pub fn open(net: &Net) -> Self {
        Self::run(net, "top", SIZES[0])
    }

    /// Runs a command with a verbose log, and then shows the settings of the terminal.
    pub fn run(net: &Net, command: &str, size: (usize, usize)) -> Self {
        let line = format!("sh -c 'echo $$ > \"$PID\"; exec \"$HEARTPROBE\" {command}'");
        Self::shell(net, &line, size)
    }

    /// The same for a line of the shell, in which the program is `$HEARTPROBE`.
    pub fn shell(net: &Net, line: &str, size: (usize, usize)) -> Self {
        let (columns, lines) = size;
        let script = format!("stty rows {lines} cols {columns}; {line}; echo status=$?; stty -a");
        let folder = folder();
        let keys = folder.path().join("keys");
        mknodat(CWD, &keys, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).unwrap();
        let mut shell = Command::new("sh");
        shell
            .args([
                "-c",
                "exec script --quiet --flush --command \"$1\" \"$2\" < \"$3\"",
                "sh",
                &script,
            ])
            .args([folder.path().join("output"), keys.clone()])
            .env("HEARTPROBE", heartprobe().get_program())
            .env("PID", folder.path().join("pid"))
            .env("RUST_LOG", "info,heartprobe=debug")
            .env("TMPDIR", folder.path())
            .env("TERM", "xterm-256color")
            .env("NO_COLOR", "1");
        // Under `nohup`, the command would ignore the end of its terminal.
        let restore_hangup = || {
            // SAFETY: the default action runs no code.
            unsafe { libc::signal(libc::SIGHUP, libc::SIG_DFL) };
            Ok(())
        };
        // SAFETY: the closure only makes a system call.
        unsafe { shell.pre_exec(restore_hangup) };
        let process = Process::start(&net.monitor, &mut shell);
        let keys = File::options().write(true).open(keys).unwrap();
        Self { process, keys, folder, size }
    }

    pub fn file(&self, name: &str) -> String {
        let path: PathBuf = self.folder.path().join(name);
        let bytes = fs::read(path).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Waits until this word has been written. Between words the cursor is moved.
    pub fn until(&self, word: &str) {
        let seen = poll(SLACK, || self.file("output").contains(word).then_some(()));
        assert!(seen.is_some(), "no {word:?} in {:?}", self.file("output"));
    }

    /// Returns what the terminal shows. Fails if any text has scrolled or overflowed the screen.
    pub fn text(&self) -> String {
        let output = self.file("output");
        let (_, drawn) = output.split_once("\u{1b}[?1049h").unwrap_or_default();
        assert!(!drawn.contains('\n'), "a line was printed: {drawn:?}");
        let mut cells = vec![vec![' '; self.size.0]; self.size.1];
        let mut line = 0;
        let mut column = 0;
        // The last sequence may be incomplete.
        let (complete, _) = drawn.rsplit_once('\u{1b}').unwrap_or_default();
        for sequence in complete.split("\u{1b}[").skip(1) {
            let end = sequence.find(char::is_alphabetic).unwrap();
            let (code, text) = sequence.split_at(end + 1);
            if let Some((y, x)) = code.strip_suffix('H').and_then(|to| to.split_once(';')) {
                [line, column] = [y, x].map(|number| number.parse::<usize>().unwrap() - 1);
            }
            for character in text.chars() {
                cells[line][column] = character;
                column += 1;
            }
        }
        cells.join(&'\n').into_iter().collect()
    }

    /// Waits until the terminal shows all these texts at once.
    pub fn until_shown(&self, texts: &[&str]) {
        let has_all = |screen: &String| texts.iter().all(|text| screen.contains(text));
        let seen = poll(3 * SLACK, || Some(self.text()).filter(has_all));
        assert!(seen.is_some(), "not all of {texts:?} in\n{}", self.text());
    }

    /// Closes the terminal under the command, and returns the folder for its temporary files.
    pub fn close(self) -> TempDir {
        self.process.signal(Signal::KILL);
        self.folder
    }

    pub fn press(&self, keys: &str) {
        (&self.keys).write_all(keys.as_bytes()).unwrap();
    }

    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.file("pid").trim().parse().unwrap());
        kill_process(pid.unwrap(), signal).unwrap();
    }

    pub fn quit(self) -> String {
        self.press("q");
        self.ends_restored()
    }

    /// Waits for the end of `top`, and checks that the terminal is as it was before. Returns what
    /// was printed after the screen.
    pub fn ends_restored(mut self) -> String {
        self.process.exit(SLACK);
        let output = self.file("output");
        let (_, after) = output.rsplit_once("\u{1b}[?1049l").unwrap();
        let last = |code| output.rfind(code);
        assert!(last("\u{1b}[?25h") > last("\u{1b}[?25l"), "no cursor");
        let settings: Vec<_> = after.split([' ', ';', '\r', '\n']).collect();
        for setting in ["icanon", "echo", "isig", "opost"] {
            assert!(settings.contains(&setting), "{setting}: {after:?}");
        }
        after.to_owned()
    }
}

#[test]
fn dying_host_appears_in_the_terminal() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let dying = Host::start(&net.fleet, DYING);
    let screens = SIZES.map(|size| Screen::run(&net, "top", size));
    for screen in &screens {
        screen.until("Trying");
    }
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST, DYING]));
    daemon.until_state(DYING, State::Up);
    for screen in &screens {
        screen.until("events");
    }
    drop(dying);
    for screen in screens {
        screen.until_shown(&["1 up  1 dead", "timed by", DYING, "no reply", "q quit"]);
        assert!(!screen.file("output").contains("\u{1b}[38;"), "NO_COLOR is set");
        screen.quit();
    }
}

#[test]
fn signals_restore_the_terminal() {
    require_root!();
    let net = Net::new();
    for signal in [Signal::TERM, Signal::HUP] {
        let screen = Screen::open(&net);
        screen.until("Trying");
        screen.signal(signal);
        screen.ends_restored();
    }
}

#[test]
fn slow_host_leads_the_lists_that_are_sorted_by_rtt() {
    const SLOW: &str = "198.19.0.3";
    require_root!();
    let net = Net::new();
    let hosts = [HOST, SLOW].map(|address| Host::start(&net.fleet, address));
    hosts[1].now(slow(Duration::from_millis(30)));
    let daemon = Daemon::run(&net.monitor, &fleet(&[DYING, HOST, SLOW]));
    daemon.until_state(DYING, State::Dead);
    let targets = |arguments: &str| {
        let run = || heartprobe().arg("targets").args(arguments.split(' ')).output();
        String::from_utf8(net.monitor.enter(run).unwrap().stdout).unwrap()
    };
    let is_sorted = |text: &String| {
        let places = ["rtt ms  jitter  loss", SLOW, HOST, DYING]
            .map(|part| text.split(" events ").next()?.rfind(part));
        places[0].is_some() && places.is_sorted()
    };
    let list =
        poll(SLACK, || Some(targets("--sort rtt")).filter(is_sorted)).expect("a sorted list");
    let rtt = list.lines().nth(1).unwrap().split_whitespace().nth_back(2).unwrap();
    assert!(rtt.parse::<f64>().unwrap() >= 30.0, "{list}");
    for order in ["jitter", "loss"] {
        let is_last = |list: &String| list.lines().nth(3).is_some_and(|last| last.contains(DYING));
        let list = || targets(&format!("--sort {order}"));
        assert!(poll(SLACK, || Some(list()).filter(is_last)).is_some(), "{}", list());
    }
    assert!(targets("--csv").contains(",maintenance,rtt_seconds,jitter_seconds,loss"));

    let screen = Screen::open(&net);
    screen.until_shown(&["all hosts, worst first", "median", "▁"]);
    screen.press("sss");
    screen.until_shown(&["slowest first"]);
    assert!(poll(SLACK, || Some(screen.text()).filter(is_sorted)).is_some(), "{}", screen.text());
    screen.quit();
}
