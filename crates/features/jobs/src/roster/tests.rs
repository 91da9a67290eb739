use std::time::SystemTime;

use heartprobe_agent::beats::job::Outcome;
use heartprobe_config::testing;
use heartprobe_fleet::{Name, Origin, UnreadList};
use heartprobe_live::maintenance::{Hosts, MaintenanceWindow};

use super::*;
use crate::{board::HttpReport, config::SECTION};

const JOBS: &str = "jobs: [{name: dump, hosts: group=db, every: 1h}, {name: dump, host: db-2, every: 2h}, {name: sync, every: 1h}]";

fn read(hosts: &str) -> (Arc<JobSettings>, Fleet) {
    let text = format!(
        "groups: [{{name: db, targets: [{hosts}]}}, {{name: web, targets: [web-1]}}]\n{JOBS}"
    );
    let mut config = testing::read(&text, &[SECTION]).unwrap();
    let fleet = config.take_fleet(|_| None).succeed(&Fleet::default(), &[]);
    (config.features.get(), fleet)
}

fn follow(roster: &Roster, fleet: Fleet) {
    roster.follow_fleet(fleet.into(), clock::unix_millis());
}

/// Returns a roster on which the job of `db-1` has failed.
fn failed() -> Roster {
    let roster = Roster::default();
    let (settings, fleet) = read("db-1, db-2");
    roster.configure(settings, Vec::new(), clock::unix_millis());
    follow(&roster, fleet);
    let report = HttpReport { random: 1, outcome: Some(Outcome::Failed), ..HttpReport::default() };
    let job = roster.board.readings(0).remove(2).job;
    roster.board.receive_request(job.identity(), report).unwrap();
    roster
}

/// Returns the jobs of the selector, with their states.
fn selected(roster: &Roster) -> Vec<String> {
    let readings = roster.board.readings(clock::unix_millis());
    assert_eq!(readings[0].job.schedule.rhythm.to_string(), "every 2h");
    let selected = readings[2..].iter();
    selected.map(|one| format!("{} {}", one.job.id(), one.status.state.name())).collect()
}

#[test]
fn selector_follows_the_fleet_and_a_host_that_returns_has_its_runs() {
    let roster = failed();
    assert_eq!(selected(&roster), ["db-1/dump failed"]);
    follow(&roster, read("db-2, db-3").1);
    assert_eq!(selected(&roster), ["db-3/dump pending"]);
    follow(&roster, read("db-1").1);
    assert_eq!(selected(&roster), ["db-1/dump failed"]);
}

#[test]
fn hosts_keep_their_job_after_a_restart_until_all_sources_are_read() {
    let saved = failed().board.save();
    let roster = Roster::default();
    let (settings, mut fleet) = read("db-3");
    roster.configure(settings, saved.records.clone().into_iter().collect(), clock::unix_millis());
    roster.board.restore(saved, clock::unix_millis());
    follow(&roster, Fleet::default());
    fleet.unread =
        [UnreadList { group: "db".into(), source: "db.yml".into(), is_loading: false }].into();
    follow(&roster, fleet);
    assert_eq!(selected(&roster), ["db-3/dump pending", "db-1/dump failed"]);
    follow(&roster, read("db-3").1);
    assert_eq!(selected(&roster), ["db-3/dump pending"]);
}

#[test]
fn window_covers_the_jobs_of_its_hosts_or_those_that_it_names() {
    for (hosts, expected) in [
        ("db-1", &["db-1/dump"][..]),
        ("group!=web", &["db-2/dump", "db-1/dump"]),
        ("job_name=sync", &["sync"]),
        ("job_name=~.+,target!=db-2", &["sync", "db-1/dump"]),
        ("job_name=dump,group=web", &[]),
    ] {
        let roster = failed();
        let plan = Hosts::parse(hosts, &read("db-1, db-2").1).unwrap().plan(None).unwrap();
        let since = SystemTime::now() - Duration::from_mins(1);
        let window = MaintenanceWindow::planned("a".into(), plan, String::new(), since, None);
        let covered = || {
            roster.follow_maintenance(clock::unix_millis());
            let mut records = roster.board.records();
            records.retain(|(_, record)| record.is_in_maintenance(clock::unix_millis()));
            records.into_iter().map(|(id, _)| id).collect::<Vec<_>>()
        };
        roster.maintenance.add(window.clone());
        assert_eq!(covered(), expected, "{hosts}");
        roster.maintenance.add(window.ended_at(SystemTime::now()));
        assert!(covered().is_empty(), "{hosts}");
    }
}

#[test]
fn jobs_beyond_the_limit_are_a_finding_that_names_them() {
    let roster = failed();
    let apply = |more_jobs: &str| {
        let text = format!(
            "groups: [{{name: db, targets: [db-1]}}, {{name: web, targets: [10.0.0.0/16]}}]\n\
             jobs: [{more_jobs}{{name: dump, hosts: group=db, every: 1h}}]"
        );
        let mut config = testing::read(&text, &[SECTION]).unwrap();
        roster.configure(config.features.get(), roster.board.records(), clock::unix_millis());
        follow(&roster, config.take_fleet(|_| None).succeed(&Fleet::default(), &[]));
        roster.unwatched(clock::unix_millis() + 60_000)
    };
    let finding = apply("{name: trim, hosts: group=web, every: 1d}, ").unwrap();
    assert!(finding.summary.starts_with("15535 jobs are not watched (dump, trim)"), "{finding:?}");
    assert_eq!((finding.severity, finding.is_explained), (Severity::Critical, false));
    assert!(roster.unwatched(finding.since).unwrap().is_explained);
    assert_eq!(apply(""), None);
}

#[test]
fn report_under_a_plain_name_counts_for_the_first_listed_host() {
    let roster = Roster::default();
    let (settings, mut fleet) = read("192.0.2.9, 192.0.2.1");
    for target in fleet.targets.iter_mut().flatten().take(2) {
        target.name = Name::Given("gw".into());
        target.origin = Origin::Listed;
    }
    fleet.rename_namesakes();
    let job = settings.selected[0].1.clone();
    roster.configure(settings, Vec::new(), clock::unix_millis());
    follow(&roster, fleet);
    for host in ["gw", "gw@192.0.2.9"] {
        let found = roster.board.job(job.on(host.into()).identity());
        assert_eq!(found.unwrap().id(), "gw@192.0.2.9/dump");
    }
}

#[test]
fn namesake_in_another_group_gets_a_warning_and_neither_labels_nor_excuses_the_job() {
    for (staging, expected) in [("192.0.2.31", &["prod"][..]), ("192.0.2.32", &["prod", "staging"])]
    {
        let text = format!(
            "groups:
- {{name: staging, targets: [{{name: sql-1, address: {staging}}}]}}
- {{name: prod, targets: [{{name: sql-1, address: 192.0.2.32}}]}}
jobs: [{{name: backup, hosts: group=prod, every: 1h}}]"
        );
        let mut config = testing::read(&text, &[SECTION]).unwrap();
        let fleet = config.take_fleet(|_| None).succeed(&Fleet::default(), &[]);
        let roster = Roster::default();
        let now = clock::unix_millis();
        roster.configure(config.features.get(), Vec::new(), now);
        follow(&roster, fleet.clone());
        let targets = roster.board.readings(now)[0].job.targets(&fleet);
        let groups =
            targets.iter().map(|&index| &*fleet.group_of(fleet.target(index).unwrap()).name);
        assert_eq!(groups.collect::<Vec<_>>(), expected);
        assert_eq!(roster.namesakes(now).is_some(), expected.len() == 1);
        roster.configure(Arc::default(), Vec::new(), now);
        assert_eq!(roster.namesakes(now), None);
    }
}
