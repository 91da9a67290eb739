//! The checks of services must notice each kind of wrong message and action.

use super::{Comparison, Promise, all};
use crate::{
    fleet::{DATABASES, select},
    messages::{Message, Notice},
    play::{Record, play},
    scenario::Scenario,
};

/// The page follows a drain, a restart by the rule, and one by the agent.
const HANG: &str = "incident_after=01:20 resolve_after=00:10 report=at-once on_failure=true \
                    service_rules=true
                    00:40 hang-postgres db-1 for=01:40";

fn page(record: &mut Record) -> &mut Message {
    let mut messages = record.messages.iter_mut();
    messages.rfind(|message| message.is_page()).unwrap()
}

fn notice(record: &mut Record) -> &mut Notice {
    page(record).body.incident.as_mut().unwrap()
}

/// Replaces words in the last page.
#[track_caller]
fn reword(record: &Record, old: &str, new: &str) -> Record {
    let mut record = record.clone();
    let notice = notice(&mut record);
    assert!(notice.summary.contains(old), "{}", notice.summary);
    notice.summary = notice.summary.replace(old, new);
    if let Some(tried) = &mut notice.tried {
        tried.text = tried.text.replace(old, new);
    }
    record
}

fn changed(record: &Record, change: impl FnOnce(&mut Record)) -> Record {
    let mut record = record.clone();
    change(&mut record);
    record
}

#[track_caller]
fn assert_breaks(scenario: &Scenario, record: &Record, promise: Promise, text: &str) {
    let found = all(scenario, record);
    assert!(
        found.iter().any(|found| found.promise == promise && found.text.contains(text)),
        "no {promise:?} with {text:?} in {found:#?}"
    );
}

#[test]
fn each_detail_of_a_page_must_be_true() {
    let scenario = HANG.parse().unwrap();
    let record = play(&scenario);
    assert_eq!(all(&scenario, &record), []);
    let breaks = |wrong, text| assert_breaks(&scenario, &wrong, Promise::TrueDetails, text);
    let timeout = "timed out after 1 s";
    for (old, new, text) in [
        ("postgres on", "shipper on", "accuses shipper"),
        (timeout, "down", "gives no reason"),
        (timeout, "scrape exited with 22", "the reason of exporter"),
        (timeout, "pg_isready exited with 2", "does not have"),
        ("drained", "2 hosts drained", "calls 2 hosts drained"),
        ("drained", "watched", "calls 0 hosts drained, but 1"),
        ("ran once", "ran twice", "rule revive ran 2 times"),
        ("ran once", "ran once on 2 hosts", "on 2 hosts"),
        ("ran once", "waits", "rule revive ran 0 times"),
        ("postgres once", "postgres twice", "postgres 2 times"),
        ("postgres once", "shipper once", "postgres 0 times"),
        ("rule revive ran", "rule restart ran", "restart ran 1 times"),
    ] {
        breaks(reword(&record, old, new), text);
    }
    breaks(changed(&record, |record| notice(record).affected = 2), "counts 2 hosts");
    for (down, text) in [(12, "but 1 to 1 are"), (0, "but 1 to 1 are")] {
        let tally = format!("now {down} of 12 down in db");
        breaks(changed(&record, |record| notice(record).tally = tally), text);
    }
    breaks(changed(&record, |record| record.drained[100..].fill(0)), "calls 1 hosts drained");
}

#[test]
fn rules_of_a_service_must_act_only_on_its_failure() {
    let scenario = HANG.parse().unwrap();
    let record = play(&scenario);
    let drains = |hosts| changed(&record, |record| record.drained[60..].fill(hosts));
    let early = changed(&record, |record| record.commands.revive[0].received = 70);
    for (wrong, promise, text) in [
        (drains(0), Promise::FailureDrains, "is not drained"),
        (drains(select("db-2")), Promise::NoFalseDrain, "works there"),
        (early, Promise::NoFalseRestart, "but worked"),
    ] {
        assert_breaks(&scenario, &wrong, promise, text);
    }
    for (failed, drained, text) in [
        ("group=db", select("db-1"), "works nowhere"),
        ("site=fra", *DATABASES & select("site=fra"), "at_most"),
    ] {
        let scenario = HANG.replace("db-1", failed).parse().unwrap();
        assert_breaks(&scenario, &drains(drained), Promise::NoFalseDrain, text);
    }
}

#[test]
fn check_that_fails_on_half_of_its_hosts_must_page_despite_on_failure() {
    let silence = Record { length: 200, ..Record::default() };
    for (hosts, expected) in [("site=fra", &[Promise::EmergencyPages][..]), ("rack=r1", &[])] {
        let settings = "report=after-timeout on_failure=true";
        let scenario = format!("{settings}\n00:40 stop-postgres {hosts} for=02:00");
        let found = all(&scenario.parse().unwrap(), &silence);
        let broken: Vec<_> = found.iter().map(|found| found.promise).collect();
        assert_eq!(broken, expected, "{hosts}");
    }
}

#[test]
fn lasting_failure_must_change_no_page_and_no_action() {
    let scenario = "resolve_after=00:10 incident_after=00:40 report=at-once service_rules=true
        00:35 stop-shipper db-12 for=03:00
        01:30 hang-postgres db-1 for=01:50";
    let scenario = scenario.parse().unwrap();
    let both = play(&scenario);
    let comparison = Comparison::of(&scenario, &both).unwrap();
    // The product need not keep the promise for this test, so one play stands for both.
    let alone = &both;
    assert_eq!(comparison.check(&both, alone), None);
    let wrong = [
        changed(alone, |record| {
            page(record).body.time = "2024-01-01T00:02:30Z".into();
        }),
        changed(alone, |record| page(record).body.action = "end".into()),
        changed(alone, |record| notice(record).rule = "last_host".into()),
        changed(alone, |record| notice(record).affected = 2),
        changed(alone, |record| notice(record).tally = "now 7 of 12".into()),
        reword(alone, "timed out after 1 s", "check-queue exited with 11"),
        reword(alone, "drained", "2 hosts drained"),
        changed(alone, |record| record.drained.fill(0)),
        changed(alone, |record| record.commands.revive.clear()),
    ];
    for (number, wrong) in wrong.iter().enumerate() {
        for [both, alone] in [[wrong, alone], [alone, wrong]] {
            let broken = comparison.check(both, alone).map(|found| found.promise);
            assert_eq!(broken, Some(Promise::Independence), "case {number}");
        }
    }
}
