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
        let (columns, lines) = size;
        let script = format!(
            "stty rows {lines} cols {columns}; sh -c 'echo $$ > \"$PID\"; exec \"$HEARTPROBE\" {command}'; stty -a"
        );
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
        Self {
            process,
            keys,
            folder,
            size,
        }
    }

    fn file(&self, name: &str) -> String {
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
    fn text(&self) -> String {
        let output = self.file("output");
        let (_, drawn) = output.split_once("\u{1b}[?1049h").unwrap_or_default();
        assert!(!drawn.contains('\n'), "a line was printed: {drawn:?}");
        let mut cells = vec![vec![' '; self.size.0]; self.size.1];
        let (mut line, mut column) = (0, 0);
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

    pub fn quit(mut self) {
        self.keys.write_all(b"q").unwrap();
        self.ends_restored();
    }

    /// Waits for the end of `top`, and checks that the terminal is as it was before.
    fn ends_restored(mut self) {
        self.process.exit(SLACK);
        let output = self.file("output");
        let (_, after) = output.rsplit_once("\u{1b}[?1049l").unwrap();
        let last = |code| output.rfind(code);
        assert!(last("\u{1b}[?25h") > last("\u{1b}[?25l"), "no cursor");
        let settings: Vec<_> = after.split([' ', ';', '\r', '\n']).collect();
        for setting in ["icanon", "echo", "isig", "opost"] {
            assert!(settings.contains(&setting), "{setting}: {after:?}");
        }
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
        screen.until_shown(&["1 up  1 dead", "timed by", DYING, "missed", "q quit"]);
        assert!(
            !screen.file("output").contains("\u{1b}[38;"),
            "NO_COLOR is set"
        );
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
        let pid = Pid::from_raw(screen.file("pid").trim().parse().unwrap());
        kill_process(pid.unwrap(), signal).unwrap();
        screen.ends_restored();
    }
}
