//! A small site whose monitor has much to save, and the disks that the tests give it.

use std::{
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use heartprobe_tests::{
    behaviour::silent,
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    peer::Host,
    process::eventually,
    service::{Sender, Service},
};
use rustix::fs::{CWD, Mode, OFlags, fcntl_setfl, mkfifoat, open};
use serde_json::Value;
use tempfile::TempDir;

/// Each host has a group of its own, so that each outage gets its own incident.
pub const DEAD: &str = "198.19.0.1";
pub const LATER: &str = "198.19.1.1";
pub const ZOMBIE: &str = "198.19.2.1";

/// Longer than the monitor waits for its disk.
pub const WITHIN: Duration = Duration::from_secs(90);

/// Three hosts and a job, with a pager and a rule that acts on dead hosts.
pub struct Site<'net> {
    pub net: &'net Net,
    pub dead: Host,
    pub later: Host,
    _zombie: Host,
    service: Sender,
    records: TempDir,
    pub storage: PathBuf,
}

impl<'net> Site<'net> {
    /// Returns once a host, a service and the job have failed and paged, and the rule has acted.
    pub fn start(net: &'net Net) -> (Self, Daemon<'net>) {
        let (site, daemon) = Self::start_by(heartprobe(), folder(), net, "");
        daemon.until_action_is_saved("fence", DEAD);
        (site, daemon)
    }

    /// The same by this program, in this folder, and with further groups.
    pub fn start_by(
        program: Command,
        storage: TempDir,
        net: &'net Net,
        groups: &str,
    ) -> (Self, Daemon<'net>) {
        let records = folder();
        let messages = records.path().join("messages");
        let record = |file, words| {
            let file = records.path().join(file);
            let command = format!(
                "[sh, -c, 'echo $HEARTPROBE_RULE $HEARTPROBE_ACTION to=$HEARTPROBE_TO {words} \
                 $HEARTPROBE_ID \"$HEARTPROBE_SUMMARY\" >> {}; echo $HEARTPROBE_ACTION {words} >> {}']",
                messages.display(),
                file.display()
            );
            format!("{{start: {command}, end: {command}}}")
        };
        let config = format!(
            "defaults: {{interval: 1s, timeout: 900ms, late_after: 900ms, incident_after: 0s, session_timeout: 5s}}\n\
             incidents: {{resolve_after: 2s}}\n\
             groups:\n\
             - {{name: a, targets: [{DEAD}]}}\n\
             - {{name: b, targets: [{LATER}]}}\n\
             - {{name: c, targets: [{ZOMBIE}], services: [web]}}\n\
             {groups}\n\
             jobs: [{{name: backup, every: 7d}}]\n\
             actions:\n\
             - {{name: page, trigger: incidents, command: {}}}\n\
             - {{name: fence, states: [dead], for: 1s, at_most: 100%, command: {}}}\n\
             - {{name: hook, states: [dead], for: 1s, at_most: 100%, dry_run: true, webhook: {{url: 'http://127.0.0.1:9/'}}}}\n",
            record("pages", "$HEARTPROBE_SCOPE"),
            record("fenced", "$HEARTPROBE_TARGET"),
        );
        let service = Service::of(ZOMBIE, "web").start(&net.fleet);
        let [dead, later, zombie] = [DEAD, LATER, ZOMBIE].map(|host| Host::start(&net.fleet, host));
        let path = storage.path().to_owned();
        let daemon = Daemon::run_by_in(program, storage, &net.monitor, &config);
        for host in [DEAD, LATER, ZOMBIE] {
            daemon.until("an answer", WITHIN, |scrape| scrape.state(host) == Some(State::Up));
        }
        daemon.until("a beat", WITHIN, |scrape| {
            scrape.service_state(ZOMBIE, "web") == Some(State::Up)
        });
        let site = Self { net, dead, later, _zombie: zombie, service, records, storage: path };
        site.service.stop();
        site.dead.now(silent());
        site.run_job("false");
        site.until(&daemon, "three pages and an action", || {
            site.outage_pages().len() == 3 && site.lines("fenced").len() == 1
        });
        (site, daemon)
    }

    pub fn run_job(&self, command: &str) {
        let mut beat = heartprobe();
        beat.args(["beat", "--to", "198.18.0.1", "--job", "backup", "--", command]);
        self.net.fleet.enter(|| beat.output()).unwrap();
    }

    pub fn lines(&self, file: &str) -> Vec<String> {
        let text = fs::read_to_string(self.records.path().join(file));
        text.unwrap_or_default().lines().map(str::to_owned).collect()
    }

    /// Returns the pages other than the warning about the disk.
    pub fn outage_pages(&self) -> Vec<String> {
        let mut pages = self.lines("pages");
        pages.retain(|page| !page.ends_with("=storage"));
        pages
    }

    /// Returns the runs of commands that have this text, each with its state, id and summary.
    pub fn messages_with(&self, text: &str) -> Vec<String> {
        let mut messages = self.lines("messages");
        messages.retain(|message| message.contains(text));
        messages
    }

    /// Runs `heartprobe` beside the monitor, and returns what it prints.
    #[track_caller]
    pub fn command(&self, arguments: &str) -> String {
        let mut command = heartprobe();
        command.args(arguments.split(' '));
        let output = self.net.monitor.enter(|| command.output()).unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }

    #[track_caller]
    pub fn until(&self, daemon: &Daemon<'_>, what: &str, condition: impl FnMut() -> bool) {
        assert!(
            eventually(WITHIN, condition),
            "{what}: {:#?}\n{}",
            self.lines("messages"),
            daemon.log()
        );
    }

    /// Lets the second host die, and waits for its page.
    pub fn kill_later(&self, daemon: &Daemon<'_>) {
        self.later.now(silent());
        self.until(daemon, "the new outage pages", || {
            self.lines("pages").iter().any(|page| page.contains(LATER) || page.ends_with("=b"))
        });
    }
}

/// Named pipes in place of files, so that opening them blocks. A lease would not do: its readers
/// poll, which the monitor takes for a disk that still answers.
#[derive(Default)]
pub struct SlowFiles(Vec<(PathBuf, Vec<u8>)>);

impl SlowFiles {
    pub fn new(files: impl IntoIterator<Item = PathBuf>) -> Self {
        let block = |file: PathBuf| {
            let content = fs::read(&file).unwrap();
            fs::rename(&file, file.with_added_extension("kept")).unwrap();
            mkfifoat(CWD, &file, Mode::RUSR | Mode::WUSR).unwrap();
            (file, content)
        };
        Self(files.into_iter().map(block).collect())
    }

    #[track_caller]
    pub fn assert_none_is_replaced(&self) {
        for (file, _) in &self.0 {
            assert!(file.exists() && !file.is_file(), "{}", file.display());
        }
    }

    /// Separates the first file from the others.
    pub fn take_first(&mut self) -> Option<Self> {
        (!self.0.is_empty()).then(|| Self(vec![self.0.remove(0)]))
    }

    /// Puts the files back, and gives their content to the readers that wait.
    pub fn answer(self) {
        self.assert_none_is_replaced();
        for (file, _) in &self.0 {
            fs::hard_link(file, file.with_added_extension("pipe")).unwrap();
            fs::rename(file.with_added_extension("kept"), file).unwrap();
        }
        for (file, content) in self.0 {
            let pipe = file.with_added_extension("pipe");
            // It fails if no reader waits.
            if let Ok(writer) = open(&pipe, OFlags::WRONLY | OFlags::NONBLOCK, Mode::empty()) {
                fcntl_setfl(&writer, OFlags::empty()).unwrap();
                File::from(writer).write_all(&content).unwrap();
            }
            fs::remove_file(pipe).unwrap();
        }
    }
}

/// Returns the files that the monitor reads in a folder and below it.
pub fn files_in(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files = paths.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] });
    files.filter(|file| !file.ends_with("heartprobe.yml") && !file.ends_with("lock")).collect()
}

/// Returns the files that are never opened for appending, which a pipe cannot stand in for.
pub fn replaced_files_in(storage: &Path) -> Vec<PathBuf> {
    let appended = ["events", "roster", "latency"].map(|folder| storage.join(folder));
    let mut files = files_in(storage);
    files.retain(|file| !appended.iter().any(|folder| file.starts_with(folder)));
    files.sort();
    files
}

/// Returns the sorted ids of the open incidents.
pub fn open_ids(daemon: &Daemon<'_>) -> Vec<String> {
    let incidents = daemon.json("incidents")["incidents"].clone();
    let id = |incident: &Value| incident["id"].to_string();
    let mut ids: Vec<_> = incidents.as_array().unwrap().iter().map(id).collect();
    ids.sort();
    ids
}

/// A file system on a temporary folder, until it is dropped.
pub struct Mount(PathBuf);

impl Mount {
    pub fn new(arguments: &[&str], folder: &Path) -> Self {
        run(Command::new("mount").args(arguments).arg(folder));
        Self(folder.to_owned())
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
        let _ = fs::remove_dir(&self.0);
    }
}

#[track_caller]
pub fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
}
