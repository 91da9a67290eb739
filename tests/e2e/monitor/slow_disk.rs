//! The monitor starts while opening its stored files blocks, or after a kill during a write.

use std::{fs, thread, time::Duration};

use heartprobe_tests::{
    behaviour::{answer, silent},
    daemon::{Daemon, State, folder},
    net::Net,
    peer::Host,
    process::eventually,
    require_root,
};
use rustix::process::Signal;

use super::stored_site::{
    DEAD, LATER, Site, SlowFiles, WITHIN, ZOMBIE, files_in, open_ids, replaced_files_in,
};
use crate::hosts::jobs::until_job;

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
        slow = SlowFiles::new(replaced_files_in(&site.storage));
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
fn late_incidents_end_in_the_history_and_a_host_in_maintenance_does_not_page() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    site.command(&format!("maintenance add {LATER} --for 1h --reason work"));
    site.later.now(silent());
    daemon.until("its death", WITHIN, |scrape| scrape.state(LATER) == Some(State::Dead));
    let ids = open_ids(&daemon);

    let mut slow_windows = SlowFiles::default();
    let mut slow = SlowFiles::default();
    let daemon = daemon.restart_unready(Signal::TERM, || {
        let mut files = replaced_files_in(&site.storage);
        slow_windows =
            SlowFiles::new(files.extract_if(.., |file| file.ends_with("maintenance.json")));
        slow = SlowFiles::new(files);
    });
    daemon.until_logged_times("continuing without the incidents", 1, WITHIN);
    let has_paged_later = || !site.messages_with(LATER).is_empty();
    assert!(!eventually(Duration::from_secs(10), has_paged_later), "{:?}", site.lines("messages"));
    slow_windows.answer();
    let starts = || site.messages_with("page start").into_iter().filter(|page| page.contains(DEAD));
    site.until(&daemon, "the outage pages again", || starts().count() == 2);
    slow.answer();

    site.until(&daemon, "the earlier incidents are in the history", || {
        let history = daemon.json("incidents?since=1h").to_string();
        ids.iter().all(|id| history.contains(id))
    });
    let daemon = daemon.restart(Signal::TERM);
    let history = daemon.json("incidents?since=1h").to_string();
    assert!(ids.iter().all(|id| history.contains(id)), "{history}");
    for false_claim in [LATER, "never answered", "to=up"] {
        assert_eq!(site.messages_with(false_claim), [""; 0]);
    }
}

#[test]
fn report_has_a_short_window_that_follows_a_slow_write() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let roster = site.storage.join("roster/maintenance.1");
    site.until(&daemon, "the roster is written", || roster.exists());
    let slow = SlowFiles::new([roster]);
    site.command(&format!("maintenance add {ZOMBIE} --for 1h --reason deploy"));
    thread::sleep(Duration::from_secs(3));
    slow.answer();

    site.command(&format!("maintenance add {LATER} --for 1h --reason deploy"));
    thread::sleep(Duration::from_secs(10));
    site.command(&format!("maintenance end {LATER}"));
    let report = site.command("report --since 1h --csv");
    let mut rows = report.lines().map(|line| line.split(',').collect::<Vec<_>>());
    let column = rows.next().unwrap().iter().position(|&name| name == "maintenance_seconds");
    let row = rows.find(|row| row[1] == LATER).unwrap();
    assert!(row[column.unwrap()].parse::<f64>().unwrap() > 0.0, "{report}");
}

#[test]
fn host_and_job_in_an_unread_window_do_not_page_after_a_clean_restart() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    site.run_job("true");
    site.until(&daemon, "the job's page ends", || site.outage_pages().len() == 4);
    site.command(&format!("maintenance add {LATER} --for 1h --reason work"));
    site.command("maintenance add job_name=backup --for 1h --reason work");
    assert!(daemon.json("maintenance").to_string().contains("backup"));

    let mut slow = SlowFiles::default();
    let daemon = daemon.restart_unready(Signal::TERM, || {
        slow = SlowFiles::new([site.storage.join("maintenance.json")]);
        site.later.now(silent());
    });
    daemon.until("its death", WITHIN, |scrape| scrape.state(LATER) == Some(State::Dead));
    site.run_job("false");
    let has_paged = || site.outage_pages().len() > 4;
    assert!(!eventually(Duration::from_secs(15), has_paged), "{:?}", site.lines("messages"));
    slow.answer();
    assert!(!eventually(Duration::from_secs(5), has_paged), "{:?}", site.lines("messages"));
}

#[test]
fn warning_names_events_and_a_roster_that_hang() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let daemon = daemon.restart_unready(Signal::TERM, || {
        SlowFiles::new(
            ["events", "roster"].iter().flat_map(|name| files_in(&site.storage.join(name))),
        );
    });
    let is_named = || {
        let warnings = site.messages_with("not saved:");
        warnings.iter().any(|text| text.contains("events") && text.contains("roster"))
    };
    assert!(eventually(2 * WITHIN, is_named), "{:?}\n{}", site.lines("messages"), daemon.log());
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
