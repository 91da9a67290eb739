//! The checker must notice each kind of wrong message.

use super::{Promise, all};
use crate::{messages::Message, play::play, scenario::Scenario};

#[test]
fn checker_notices_each_broken_promise() {
    let scenario = "resolve_after=00:30\n00:40 power-off web-1 for=02:00".parse().unwrap();
    let mut record = play(&scenario);
    // Some cases leave out the restart, so no message may report it.
    for notice in record.messages.iter_mut().filter_map(|message| message.body.incident.as_mut()) {
        notice.tried = None;
    }
    let broken = |messages: &[&Message]| -> Vec<_> {
        let mut record = record.clone();
        record.messages = messages.iter().copied().cloned().collect();
        all(&scenario, &record).iter().map(|violation| violation.promise).collect()
    };
    let [restart, page, release, resolve] = &record.messages[..] else {
        panic!("{record:#?}");
    };
    let at = |message: &Message, seconds: u32| {
        let mut moved = Message { received: seconds, ..message.clone() };
        moved.body.time = format!("2024-01-01T00:{:02}:{:02}Z", seconds / 60, seconds % 60);
        moved
    };
    let of_another_incident = |mut message: Message| {
        message.body.target.push('2');
        message
    };
    let mut inflated = page.clone();
    inflated.body.incident.as_mut().unwrap().affected = 2;
    let [second_page, second_end] = [at(page, 90), resolve.clone()].map(of_another_incident);

    assert_eq!(broken(&[restart, page, release, resolve]), []);
    let cases: [(&[&Message], _); 13] = [
        (&[], Promise::OutagePages),
        (&[&at(page, 95), resolve], Promise::OutagePages),
        (&[restart, page, &at(resolve, 150), release], Promise::TrueRecovery),
        (&[restart, page, &at(release, 150), resolve], Promise::TrueRecovery),
        (&[&at(page, 30), resolve], Promise::NoFalsePage),
        (&[&at(restart, 30), page, release, resolve], Promise::NoFalseRestart),
        (&[restart, page, &at(restart, 90), release, resolve], Promise::OneRestart),
        (&[page, &at(page, 90), resolve], Promise::FewPages),
        (&[page, &second_page, resolve, &second_end], Promise::FewPages),
        (&[&inflated, resolve], Promise::TrueCounts),
        (&[page, resolve], Promise::DeathRestarts),
        (&[restart, page, release], Promise::AlertsEnd),
        (&[restart, page, resolve], Promise::AlertsEnd),
    ];
    for (messages, promise) in cases {
        assert_eq!(broken(messages).first(), Some(&promise), "{messages:#?}");
    }
}

/// Plays one timeline, and judges its messages as if another had happened.
#[track_caller]
fn assert_breaks(played: &str, judged: &str, promises: &[Promise]) {
    let [played, judged] = [played, judged].map(|text| text.parse::<Scenario>().unwrap());
    let mut record = play(&played);
    record.length = record.length.max(judged.healed());
    let found = all(&judged, &record);
    for &promise in promises {
        assert!(
            found.iter().any(|violation| violation.promise == promise),
            "no {promise:?} in {found:#?}"
        );
    }
}

/// A timeline without faults, and so without messages.
const CALM: &str = "seed=0";
const ONE_DEATH: &str = "resolve_after=00:30\n00:40 power-off db-1 for=00:40";

#[test]
fn relapse_must_neither_resolve_nor_page() {
    let faults = "00:40 power-off rack=r1 for=00:30 times=2 gap=00:40";
    assert_breaks(
        &format!("resolve_after=00:10\n{faults}"),
        &format!("resolve_after=05:00\n{faults}"),
        &[Promise::TrueRecovery, Promise::FewPages],
    );
}

#[test]
fn relapse_that_lasts_must_page() {
    let first = "resolve_after=01:00\n00:40 power-off db-1 for=00:40";
    let played = format!("{first}\n02:00 power-off db-1 for=00:50 times=3 gap=00:20");
    let judged = format!("{first}\n02:00 power-off db-1 for=03:10");
    assert_breaks(&played, &judged, &[Promise::OutagePages]);
}

#[test]
fn half_of_a_group_must_page_even_if_it_dies_in_steps() {
    let judged = include_str!("../../timelines/alone/half-in-steps.txt");
    assert_breaks(CALM, judged, &[Promise::EmergencyPages]);
}

#[test]
fn last_host_of_a_group_must_page_at_once() {
    let played = "incident_after=02:00 resolve_after=00:30\n00:40 power-off ldap-1 for=04:00";
    let judged = format!("{played}\n03:30 power-off ldap-2 for=01:00");
    assert_breaks(played, &judged, &[Promise::EmergencyPages]);
}

#[test]
fn relapse_of_a_zombie_must_not_page() {
    let faults = "00:40 stop-sidecars db-1 for=00:40 times=2 gap=00:40";
    assert_breaks(
        &format!("resolve_after=00:10\n{faults}"),
        &format!("resolve_after=05:00\n{faults}"),
        &[Promise::FewPages],
    );
}

#[test]
fn backoff_must_end_after_ten_quiet_minutes() {
    let judged = include_str!("../../timelines/alone/backoff-ends.txt");
    let (three_deaths, _) = judged.split_once("12:45").unwrap();
    assert_breaks(three_deaths, judged, &[Promise::OutagePages]);
}

#[test]
fn maintenance_must_hold_after_a_kill() {
    let judged = format!("{ONE_DEATH}\n00:20 maintenance db-1 for=02:00\n00:25 kill for=00:01");
    assert_breaks(ONE_DEATH, &judged, &[Promise::NoRestartInMaintenance, Promise::NoFalsePage]);
}

#[test]
fn blip_does_not_excuse_a_missing_restart() {
    let judged = include_str!("../../timelines/cluster/blip.txt");
    assert_breaks(CALM, judged, &[Promise::DeathRestarts]);
}

#[test]
fn page_of_a_host_does_not_excuse_the_recovery_of_its_service() {
    let played = "resolve_after=00:30
        00:40 stop-postgres db-1 for=00:30
        01:18 power-off db-1 for=01:00";
    let judged = played.replace("for=00:30", "for=01:30");
    assert_breaks(played, &judged, &[Promise::TrueRecovery]);
}

#[test]
fn one_signed_reply_must_prevent_page_and_restart() {
    let judged = "monitors=3\n00:40 blackhole db-1 on=1,2 for=00:40";
    assert_breaks(ONE_DEATH, judged, &[Promise::NoFalsePage, Promise::NoFalseRestart]);
}

#[test]
fn unsigned_answers_of_a_minority_must_not_prevent_a_page() {
    let judged = "monitors=3\n00:40 blackhole web-1 on=1,2 for=01:00";
    assert_breaks(CALM, judged, &[Promise::OutagePages]);
}

#[test]
fn reused_address_must_not_end_an_outage() {
    let judged = format!("{ONE_DEATH}\n01:20 reuse-address db-1 for=02:00");
    assert_breaks(ONE_DEATH, &judged, &[Promise::TrueRecovery]);
}

#[test]
fn elastic_group_must_page_only_below_min_up() {
    let [enough, short] = [11, 12].map(|hosts| {
        format!("min_up=db:{hosts} resolve_after=00:30\n00:40 power-off db-1 for=01:00")
    });
    assert_breaks(&enough, &short, &[Promise::OutagePages]);
    assert_breaks(&short, &enough, &[Promise::NoFalsePage]);
    assert_breaks(ONE_DEATH, &enough, &[Promise::NoFalsePage]);
}

#[test]
fn last_hosts_of_an_elastic_group_must_page_at_once() {
    let [silent, needed] = [0, 1].map(|hosts| {
        format!("min_up=ldap:{hosts} incident_after=05:00\n00:40 power-off group=ldap for=01:10")
    });
    assert_breaks(&silent, &needed, &[Promise::EmergencyPages]);
}

#[test]
fn restart_must_wait_after_the_return_of_a_switch_and_the_loss_of_a_monitor() {
    let played = "resolve_after=00:30\n01:20 power-off db-1 for=00:40";
    for judged in [
        "seed=0\n00:40 power-off tor-r1 for=00:40\n01:20 blackhole db-1 for=00:40",
        "monitors=3\n00:40 blackhole db-1 on=1,2 for=01:30\n01:20 stop on=3 for=00:30",
    ] {
        assert_breaks(played, judged, &[Promise::NoFalseRestart]);
    }
}

#[test]
fn failover_must_start_once_and_a_command_pager_must_run() {
    let start = "commands=true resolve_after=00:30\n00:40 power-off db-1";
    assert_breaks(
        &format!("{start} for=00:30 times=2 gap=00:50"),
        &format!("{start} for=01:50"),
        &[Promise::OneFailover],
    );
    assert_breaks(
        ONE_DEATH,
        &format!("{start} for=00:40"),
        &[Promise::OneFailover, Promise::OutagePages],
    );
}
