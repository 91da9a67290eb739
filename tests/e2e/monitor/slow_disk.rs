//! The monitor starts while opening its stored files blocks, or after a kill during a write.

use std::{
    fs::{self, File},
    io::Write as _,
    path::{Path, PathBuf},
    time::Duration,
};

use heartprobe_tests::{
    behaviour::{answer, silent},
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    peer::Host,
    process::eventually,
    require_root,
    service::{Sender, Service},
};
use rustix::{
    fs::{CWD, Mode, OFlags, fcntl_setfl, mkfifoat, open},
    process::Signal,
};
use serde_json::Value;
use tempfile::TempDir;

use crate::hosts::jobs::until_job;

/// Each host has a group of its own, so that each outage gets its own incident.
const DEAD: &str = "198.19.0.1";
const LATER: &str = "198.19.1.1";
const ZOMBIE: &str = "198.19.2.1";

/// Longer than the monitor waits for its disk.
const WITHIN: Duration = Duration::from_secs(90);

/// Three hosts and a job, with a pager and a rule that acts on dead hosts.
struct Site<'net> {
    net: &'net Net,
    dead: Host,
    later: Host,
    _zombie: (Host, Sender),
    records: TempDir,
    storage: PathBuf,
}

impl<'net> Site<'net> {
    /// Returns once a host, a service and the job have failed and paged, and the rule has acted.
    fn start(net: &'net Net) -> (Self, Daemon<'net>) {
        let records = folder();
        let storage = folder();
        let record = |file, words| {
            let file = records.path().join(file);
            let command =
                format!("[sh, -c, 'echo $HEARTPROBE_ACTION {words} >> {}']", file.display());
            format!("{{start: {command}, end: {command}}}")
        };
        let config = format!(
            "defaults: {{interval: 1s, timeout: 900ms, late_after: 900ms, incident_after: 0s, session_timeout: 5s}}\n\
             incidents: {{resolve_after: 2s}}\n\
             groups:\n\
             - {{name: a, targets: [{DEAD}]}}\n\
             - {{name: b, targets: [{LATER}]}}\n\
             - {{name: c, targets: [{ZOMBIE}], services: [web]}}\n\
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
        let daemon = Daemon::run_in(storage, &net.monitor, &config);
        daemon.until_targets(3, "up", WITHIN);
        daemon.until("a beat", WITHIN, |scrape| {
            scrape.service_state(ZOMBIE, "web") == Some(State::Up)
        });
        service.stop();
        let site = Self { net, dead, later, _zombie: (zombie, service), records, storage: path };
        site.dead.now(silent());
        site.run_job("false");
        site.until(&daemon, "three pages and an action", || {
            site.lines("pages").len() == 3 && site.lines("fenced").len() == 1
        });
        daemon.until_action_is_saved("fence", DEAD);
        (site, daemon)
    }

    fn run_job(&self, command: &str) {
        let mut beat = heartprobe();
        beat.args(["beat", "--to", "198.18.0.1", "--job", "backup", "--", command]);
        self.net.fleet.enter(|| beat.output()).unwrap();
    }

    fn lines(&self, file: &str) -> Vec<String> {
        let text = fs::read_to_string(self.records.path().join(file));
        text.unwrap_or_default().lines().map(str::to_owned).collect()
    }

    #[track_caller]
    fn until(&self, daemon: &Daemon<'_>, what: &str, condition: impl FnMut() -> bool) {
        assert!(
            eventually(WITHIN, condition),
            "{what}: {:?}, {:?}\n{}",
            self.lines("pages"),
            self.lines("fenced"),
            daemon.log()
        );
    }

    /// Lets the second host die, and waits for its page.
    fn kill_later(&self, daemon: &Daemon<'_>) {
        self.later.now(silent());
        self.until(daemon, "the new outage pages", || {
            self.lines("pages").iter().any(|page| page.contains(LATER) || page.ends_with("=b"))
        });
    }
}

/// Named pipes in place of files, so that opening them blocks. A lease would not do: its readers
/// poll, which the monitor takes for a disk that still answers.
#[derive(Default)]
struct SlowFiles(Vec<(PathBuf, Vec<u8>)>);

impl SlowFiles {
    fn new(files: impl IntoIterator<Item = PathBuf>) -> Self {
        let block = |file: PathBuf| {
            let content = fs::read(&file).unwrap();
            fs::rename(&file, file.with_added_extension("kept")).unwrap();
            mkfifoat(CWD, &file, Mode::RUSR | Mode::WUSR).unwrap();
            (file, content)
        };
        Self(files.into_iter().map(block).collect())
    }

    #[track_caller]
    fn assert_none_is_replaced(&self) {
        for (file, _) in &self.0 {
            assert!(file.exists() && !file.is_file(), "{}", file.display());
        }
    }

    /// Puts the files back, and gives their content to the readers that wait.
    fn answer(self) {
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
fn files_in(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files = paths.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] });
    files.filter(|file| !file.ends_with("heartprobe.yml") && !file.ends_with("lock")).collect()
}

/// Returns the sorted ids of the open incidents.
fn open_ids(daemon: &Daemon<'_>) -> Vec<String> {
    let incidents = daemon.json("incidents")["incidents"].clone();
    let id = |incident: &Value| incident["id"].to_string();
    let mut ids: Vec<_> = incidents.as_array().unwrap().iter().map(id).collect();
    ids.sort();
    ids
}

/// Returns whether the history has a step of the rule `fence` on this host.
fn was_fenced(daemon: &Daemon<'_>, host: &str) -> bool {
    let events = daemon.json(&format!("events?actions=true&target={host}"));
    events.to_string().contains("\"fence\"")
}

#[test]
fn slow_start_keeps_pages_jobs_and_the_history_of_actions() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let ids = open_ids(&daemon);
    let pages = site.lines("pages");

    let mut slow = SlowFiles::default();
    let daemon = daemon.restart_unready(Signal::TERM, || {
        let mut files = files_in(&site.storage);
        // These are also opened for appending, which a pipe cannot stand in for.
        files.retain(|file| {
            !["events", "roster", "latency"]
                .iter()
                .any(|folder| file.starts_with(site.storage.join(folder)))
        });
        slow = SlowFiles::new(files);
    });
    // Pings do not wait for the disk.
    daemon.until("an answer", WITHIN, |scrape| scrape.state(LATER) == Some(State::Up));
    slow.answer();

    until_job(&daemon, "backup", "failed");
    site.until(&daemon, "the same incidents", || open_ids(&daemon) == ids);
    site.until(&daemon, "the service is dead again", || {
        daemon.scrape().state(ZOMBIE) == Some(State::Zombie)
    });
    site.kill_later(&daemon);
    site.until(&daemon, "the next action", || was_fenced(&daemon, LATER));
    let daemon = daemon.restart(Signal::TERM);
    until_job(&daemon, "backup", "failed");
    assert!(was_fenced(&daemon, DEAD) && was_fenced(&daemon, LATER));
    assert!(ids.iter().all(|id| open_ids(&daemon).contains(id)));
    let after = site.lines("pages");
    assert_eq!(after[..after.len() - 1], pages, "{}", daemon.log());
    assert_eq!(site.lines("fenced"), [DEAD, LATER].map(|host| format!("start {host}")));
}

#[test]
fn page_of_a_job_stays_open_while_only_the_jobs_are_unread() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let mut slow = SlowFiles::default();
    let daemon = daemon.restart_unready(Signal::TERM, || {
        slow = SlowFiles::new([site.storage.join("jobs.json.gz")]);
    });
    daemon.until("an answer", WITHIN, |scrape| scrape.state(LATER) == Some(State::Up));
    site.kill_later(&daemon);
    slow.answer();
    until_job(&daemon, "backup", "failed");
    assert_eq!(site.lines("pages").len(), 4, "{:?}", site.lines("pages"));

    site.run_job("true");
    site.until(&daemon, "the job's page ends", || {
        site.lines("pages").contains(&"end job=backup".to_owned())
    });
}

#[test]
fn disk_that_never_answers_hides_no_outage_and_loses_no_file() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let mut slow = SlowFiles::default();
    let daemon = daemon.restart_unready(Signal::TERM, || {
        slow = SlowFiles::new(files_in(&site.storage));
        site.dead.now(answer());
    });
    daemon.until("an answer", WITHIN, |scrape| scrape.state(LATER) == Some(State::Up));
    site.kill_later(&daemon);
    // The hold and the earlier actions are unknown.
    assert_eq!(site.lines("fenced").len(), 1);

    let mut daemon = daemon;
    daemon.signal(Signal::TERM);
    assert_eq!(daemon.exit(WITHIN).code(), Some(0));
    slow.assert_none_is_replaced();
}

#[test]
fn rules_continue_when_the_disk_answers_after_pages_have_stopped_waiting() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let mut slow = SlowFiles::default();
    let daemon = daemon.restart_unready(Signal::TERM, || {
        slow = SlowFiles::new(files_in(&site.storage.join("actions")));
    });
    daemon.until("an answer", WITHIN, |scrape| scrape.state(LATER) == Some(State::Up));
    site.kill_later(&daemon);
    assert_eq!(site.lines("fenced").len(), 1);
    let has_called_hook = || {
        let is_call = |line: &str| line.contains("action hook") && line.contains(LATER);
        daemon.log().lines().any(is_call)
    };
    // A rule on verdicts first waits for fresh pings.
    assert!(!eventually(Duration::from_secs(20), has_called_hook));
    slow.answer();
    site.until(&daemon, "the webhook", has_called_hook);
    site.until(&daemon, "the next action", || site.lines("fenced").len() > 1);
    site.dead.now(answer());
    site.until(&daemon, "the earlier action ends", || site.lines("fenced").len() > 2);
    let expected = [("start", DEAD), ("start", LATER), ("end", DEAD)];
    assert_eq!(site.lines("fenced"), expected.map(|(step, host)| format!("{step} {host}")));
}

#[test]
fn page_of_a_job_ends_while_an_unrelated_file_is_unread() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let mut slow = SlowFiles::default();
    let daemon = daemon.restart_unready(Signal::TERM, || {
        slow = SlowFiles::new([site.storage.join("action-steps.jsonl")]);
    });
    daemon.until("an answer", WITHIN, |scrape| scrape.state(LATER) == Some(State::Up));
    until_job(&daemon, "backup", "failed");
    site.run_job("true");
    site.until(&daemon, "the job's page ends", || {
        site.lines("pages").contains(&"end job=backup".to_owned())
    });
    slow.assert_none_is_replaced();
}

#[test]
fn open_incidents_continue_while_their_archive_is_unread() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let ids = open_ids(&daemon);
    let mut slow = SlowFiles::default();
    let daemon = daemon.restart_unready(Signal::TERM, || {
        let archive = site.storage.join("incidents/ended.1.jsonl");
        fs::write(&archive, "").unwrap();
        slow = SlowFiles::new([archive]);
    });
    daemon.until("an answer", WITHIN, |scrape| scrape.state(LATER) == Some(State::Up));
    site.until(&daemon, "the same incidents", || {
        let open = open_ids(&daemon);
        ids.iter().all(|id| open.contains(id))
    });
    slow.assert_none_is_replaced();
}

#[test]
fn invalid_list_with_an_unread_copy_hides_no_other_list() {
    require_root!();
    let net = Net::new();
    let storage = folder();
    let lists = folder();
    let _host = Host::start(&net.fleet, ZOMBIE);
    let [first, second] = ["a.json", "b.json"].map(|name| lists.path().join(name));
    for (file, host) in [(&first, DEAD), (&second, LATER)] {
        fs::write(file, format!(r#"[{{"targets": ["{host}"]}}]"#)).unwrap();
    }
    let config = format!(
        "groups: [{{name: listed, interval: 1s, file_sd_configs: [{{files: ['{}/*.json']}}]}}]",
        lists.path().display()
    );
    let saved = storage.path().join("lists");
    let daemon = Daemon::run_in(storage, &net.monitor, &config);
    let copies = || {
        let mut files = files_in(&saved);
        files.retain(|file| file.extension().is_some_and(|suffix| suffix == "json"));
        files
    };
    assert!(eventually(WITHIN, || saved.exists() && copies().len() == 2));

    let mut slow = SlowFiles::default();
    let daemon = daemon.restart_unready(Signal::TERM, || {
        slow = SlowFiles::new(copies());
        fs::write(&first, "[{").unwrap();
        fs::write(&second, format!(r#"[{{"targets": ["{ZOMBIE}"]}}]"#)).unwrap();
    });
    daemon.until("the target of the valid list", WITHIN, |scrape| {
        scrape.state(ZOMBIE) == Some(State::Up)
    });
}

#[test]
fn start_removes_the_unfinished_files_of_a_kill() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let unfinished = [
        "actions/page.json",
        "actions/removed.json",
        "identity.json",
        "maintenance.json",
        "jobs.json.gz",
    ];
    let unfinished = unfinished.map(|name| site.storage.join(format!("{name}.1.new")));
    let daemon = daemon.restart_unready(Signal::KILL, || {
        for file in &unfinished {
            fs::write(file, "{").unwrap();
        }
    });
    site.until(&daemon, "they are removed", || !unfinished.iter().any(|file| file.exists()));
}
