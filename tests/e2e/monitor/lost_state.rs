//! A kill, a power cut or a lost file must bring neither a false recovery nor a false outage.

use std::{fs, process::Command, time::Duration};

use heartprobe_tests::{
    behaviour::answer,
    daemon::{Daemon, State, folder, heartprobe},
    http,
    net::Net,
    peer::Host,
    process::eventually,
    require_root,
    service::Service,
};
use rustix::process::Signal;

use super::stored_site::{DEAD, LATER, Mount, Site, WITHIN, ZOMBIE, run};
use crate::hosts::jobs::until_job;

#[test]
fn page_of_a_job_is_closed_and_not_resolved_if_its_file_is_damaged_or_missing() {
    require_root!();
    for is_missing in [false, true] {
        let net = Net::new();
        let (site, daemon) = Site::start(&net);
        let file = site.storage.join("jobs.json.gz");
        let daemon = daemon.restart_unready(Signal::TERM, || {
            let content = fs::read(&file).unwrap();
            fs::remove_file(&file).unwrap();
            if !is_missing {
                fs::write(&file, &content[..content.len() / 2]).unwrap();
            }
        });
        site.until(&daemon, "the end and the warning", || {
            site.messages_with("page end").len() == 1
                && site.messages_with("jobs.json.gz is damaged or missing").len() == 1
        });
        let end = site.messages_with("page end").remove(0);
        assert!(end.starts_with("page end to=unknown job=backup"), "{end}");
        assert!(end.ends_with("has lost its stored state"), "{end}");

        // A recovery that this run sees is one.
        site.run_job("false");
        site.until(&daemon, "a new page", || site.messages_with("job=backup").len() == 3);
        site.run_job("true");
        site.until(&daemon, "its end", || site.messages_with("end to=up job=backup").len() == 1);
    }
}

#[test]
fn empty_file_of_a_rule_opens_the_warning() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let file = site.storage.join("actions/fence.json");
    let daemon = daemon.restart_unready(Signal::TERM, || fs::write(&file, "").unwrap());
    site.until(&daemon, "the warning", || {
        site.messages_with("actions/fence.json is damaged or missing").len() == 1
    });
}

#[test]
fn damaged_record_opens_the_warning_in_one_run_only() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let file = site.storage.join("incidents/ended.jsonl");
    let daemon = daemon.restart_unready(Signal::TERM, || fs::write(&file, "\njunk").unwrap());
    site.until(&daemon, "the warning", || site.messages_with("lost stored ended").len() == 1);
    daemon.until_incidents_are_saved();
    let daemon = daemon.restart(Signal::TERM);
    site.until(&daemon, "its end", || {
        site.lines("pages").contains(&"end unwatched=storage".to_owned())
    });
    daemon.until_logged("ended.jsonl is damaged, so");
}

#[test]
fn end_that_is_repeated_after_a_kill_keeps_its_id() {
    require_root!();
    let net = Net::new();
    let (site, daemon) = Site::start(&net);
    let file = site.storage.join("actions/fence.json");
    let before_the_end = fs::read(&file).unwrap();
    site.dead.now(answer());
    site.until(&daemon, "the end", || site.messages_with("fence end").len() == 1);
    // The kill comes before the end is saved.
    let daemon = daemon.restart_unready(Signal::KILL, || fs::write(&file, before_the_end).unwrap());
    site.until(&daemon, "its repetition", || site.messages_with("fence end").len() == 2);
    let ends = site.messages_with("fence end");
    assert_eq!(ends[0], ends[1]);
}

#[test]
fn service_that_recovered_just_before_a_kill_does_not_page_again() {
    require_root!();
    let net = Net::new();
    let records = folder();
    let pages = records.path().join("pages");
    let record = format!("[sh, -c, 'echo $HEARTPROBE_ACTION >> {}']", pages.display());
    let config = format!(
        "defaults: {{interval: 1s, timeout: 900ms, late_after: 900ms, incident_after: 0s, session_timeout: 25s}}\n\
         incidents: {{resolve_after: 1s}}\n\
         groups: [{{name: c, targets: [{ZOMBIE}], services: [web]}}]\n\
         actions: [{{name: page, trigger: incidents, command: {{start: {record}, end: {record}}}}}]"
    );
    let paged = || fs::read_to_string(&pages).unwrap_or_default();
    let _host = Host::start(&net.fleet, ZOMBIE);
    let service = Service::of(ZOMBIE, "web").start(&net.fleet);
    let storage = folder();
    let sessions = storage.path().join("sessions.0");
    let daemon = Daemon::run_in(storage, &net.monitor, &config);
    daemon.until_service(ZOMBIE, "web", State::Up, WITHIN);
    service.stop();
    assert!(eventually(WITHIN, || paged() == "start\n"), "{}", daemon.log());

    let daemon = daemon.restart(Signal::TERM);
    assert!(eventually(WITHIN, || sessions.exists()));
    service.beat();
    assert!(eventually(WITHIN, || paged() == "start\nend\n"), "{}", daemon.log());
    let daemon = daemon.restart(Signal::KILL);
    let is_dead = || daemon.scrape().service_state(ZOMBIE, "web") == Some(State::Dead);
    assert!(!eventually(Duration::from_secs(5), is_dead), "{}", daemon.log());
    service.resume();
    daemon.until_service(ZOMBIE, "web", State::Up, WITHIN);
    assert_eq!(paged().matches("start").count(), 1);
}

#[test]
fn confirmed_changes_survive_a_power_cut() {
    require_root!("mkfs.ext4");
    let images = folder();
    let image = |name: &str| images.path().join(name).display().to_string();
    run(Command::new("mkfs.ext4").args(["-q", &image("disk"), "16M"]));
    let storage = folder();
    // Without a sync, nothing reaches the image for a minute.
    let _disk = Mount::new(&["-o", "loop,commit=60", &image("disk")], storage.path());
    let cut_power = |name| fs::copy(image("disk"), image(name)).unwrap();

    let net = Net::new();
    let (site, daemon) = Site::start_by(heartprobe(), storage, &net, "");
    let config = fs::read_to_string(site.storage.join("heartprobe.yml")).unwrap();
    site.command(&format!("maintenance add {LATER} --for 1h --reason firmware"));
    cut_power("window");
    http::put(&net.monitor, Daemon::web(), "/api/v1/actions/hold").unwrap();
    cut_power("hold");
    site.run_job("true");
    cut_power("job");
    drop(daemon);

    for name in ["window", "hold", "job"] {
        let storage = folder();
        let _disk = Mount::new(&["-o", "loop", &image(name)], storage.path());
        let daemon = Daemon::run_in(storage, &net.monitor, &config);
        match name {
            "window" => assert!(daemon.json("maintenance").to_string().contains("firmware")),
            "hold" => drop(daemon.until_logged("all actions are held")),
            _ => drop(until_job(&daemon, "backup", "ok")),
        }
    }
    assert_eq!(site.lines("fenced"), [format!("start {DEAD}")]);
}
