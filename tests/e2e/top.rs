//! `heartprobe top` in a real terminal, which `script` of util-linux provides.

use std::{
    fs::{self, File},
    io::Write as _,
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

/// Runs `top`, and then shows the settings of the terminal.
const SHELL: &str =
    "stty rows 24 cols 80; sh -c 'echo $$ > \"$PID\"; exec \"$HEARTPROBE\" top'; stty -a";

/// A terminal in which `top` runs.
pub struct Screen {
    process: Process,
    keys: File,
    folder: TempDir,
}

impl Screen {
    pub fn open(net: &Net) -> Self {
        let folder = folder();
        let keys = folder.path().join("keys");
        mknodat(CWD, &keys, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).unwrap();
        let mut shell = Command::new("sh");
        shell
            .args([
                "-c",
                "exec script --quiet --flush --command \"$1\" \"$2\" < \"$3\"",
                "sh",
                SHELL,
            ])
            .args([folder.path().join("output"), keys.clone()])
            .env("HEARTPROBE", heartprobe().get_program())
            .env("PID", folder.path().join("pid"))
            .env("TERM", "xterm-256color")
            .env("NO_COLOR", "1");
        let process = Process::start(&net.monitor, &mut shell);
        let keys = File::options().write(true).open(keys).unwrap();
        Self {
            process,
            keys,
            folder,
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
    let mut screen = Screen::open(&net);
    screen.until("Trying");
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST, DYING]));
    daemon.until_state(DYING, State::Up);
    screen.until("events");
    drop(dying);
    screen.until(DYING);
    screen.until("missed");
    assert!(
        !screen.file("output").contains("\u{1b}[38;"),
        "NO_COLOR is set"
    );
    screen.keys.write_all(b"q").unwrap();
    screen.ends_restored();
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
