//! A lasting failure of one service changes nothing about later failures.

mod hosts;

use std::time::Duration;

use self::hosts::{Page, ServiceLayout, TrackedHosts};
use super::fleet::rack;
use crate::{Rule, ServiceState};

const WEB: ServiceLayout = |_| ("web", &["app", "logship"]);

/// Plays a fault alone, and after `logship` has died everywhere. Returns the pages of both.
#[track_caller]
fn play(count: u32, layout: ServiceLayout, fault: impl Fn(&mut TrackedHosts)) -> Vec<Page> {
    let [alone, later] = [0, count].map(|with_logship| {
        let mut hosts = TrackedHosts::new(count, layout);
        let has_logship = |&host: &u32| layout(host).1.contains(&"logship");
        hosts.fail((0..with_logship).filter(has_logship), "logship");
        hosts.run(590);
        hosts.begin();
        fault(&mut hosts);
        hosts.pages
    });
    assert_eq!(alone, later);
    alone
}

fn rules(pages: &[Page]) -> Vec<Rule> {
    pages.iter().map(|page| page.1).collect()
}

#[test]
fn service_and_death_wait_for_their_deadline_and_count_themselves() {
    let pages = play(6, WEB, |hosts| {
        hosts.fail([1], "app");
        hosts.run(150);
        hosts.kill([2]);
        hosts.run(150);
        hosts.fail([3], "app");
        hosts.run(150);
    });
    let expected = [
        (120, "app on 1: down since 00:10 UTC", "app is down on 1 of 6 hosts now"),
        (270, "2: down since 00:12 UTC", "1 of 6 hosts is down now"),
        (420, "app on 3: down since 00:15 UTC", "app is down on 3 of 6 hosts now"),
    ];
    assert_eq!(rules(&pages), [Rule::Deadline; 3]);
    for ((time, _, text), (due, start, end)) in pages.iter().zip(expected) {
        assert!(*time == due && text.starts_with(start) && text.ends_with(end), "{time} {text}");
    }
}

#[test]
fn total_counts_a_known_dead_service_and_no_other_service() {
    let pages = play(6, WEB, |hosts| {
        hosts.set([4], "app", Some(ServiceState::KnownDead));
        hosts.run(10);
        hosts.fail([5], "app");
        hosts.run(150);
    });
    assert!(pages[0].2.ends_with("in group web, app is down on 2 of 6 hosts now"), "{pages:?}");
}

#[test]
fn half_of_a_service_and_the_death_of_its_last_host_page_at_once() {
    let pages = play(6, WEB, |hosts| {
        hosts.fail(0..5, "app");
        hosts.run(100);
        hosts.kill([0]);
        hosts.run(30);
        hosts.kill([5]);
        hosts.run(30);
    });
    assert_eq!(rules(&pages), [Rule::Half, Rule::LastHost], "{pages:?}");
    assert!(pages[1].2.starts_with("5: down"), "{pages:?}");
}

#[test]
fn different_services_neither_share_a_clock_nor_make_an_emergency() {
    let mut hosts = TrackedHosts::new(4, WEB);
    hosts.fail([0], "logship");
    hosts.fail([1], "app");
    hosts.run(100);
    hosts.set([0], "logship", None);
    hosts.set([1], "app", None);
    hosts.run(5);
    hosts.fail([0], "app");
    hosts.run(100);
    assert_eq!(hosts.pages, []);
}

#[test]
fn death_does_not_delay_the_page_of_a_service() {
    let pages = play(6, WEB, |hosts| {
        hosts.fail([1], "app");
        hosts.run(100);
        hosts.kill([1]);
        hosts.run(60);
    });
    assert_eq!((pages.len(), pages[0].0), (1, 120), "{pages:?}");
}

#[test]
fn service_that_keeps_failing_after_a_reboot_also_counts_the_reboot() {
    let pages = play(6, WEB, |hosts| {
        hosts.kill([1]);
        hosts.run(60);
        hosts.revive(1);
        for _ in 0..3 {
            hosts.run(200);
            hosts.fail([1], "app");
            hosts.run(25);
            hosts.set([1], "app", None);
        }
    });
    assert_eq!(rules(&pages), [Rule::Deadline], "{pages:?}");
}

#[test]
fn pages_of_one_service_start_no_backoff_for_another() {
    let mut hosts = TrackedHosts::new(20, WEB);
    for host in 0..3 {
        hosts.fail([host], "logship");
        hosts.run(130);
    }
    hosts.begin();
    hosts.fail([3], "logship");
    hosts.fail([4], "app");
    hosts.kill([5]);
    hosts.run(130);
    assert_eq!(rules(&hosts.pages), [Rule::Deadline; 2], "{:?}", hosts.pages);
}

#[test]
fn restart_for_a_failed_check_excuses_only_single_hosts() {
    let restarting = Some(ServiceState::FailedRestarting(Duration::from_mins(4)));
    let pages = play(6, WEB, |hosts| {
        hosts.set([0], "app", restarting);
        hosts.run(200);
        hosts.set([1, 2], "app", restarting);
        hosts.run(20);
    });
    assert_eq!(rules(&pages), [Rule::Half]);
    assert!(pages[0].0 > 200 && pages[0].2.contains("3 of 6 hosts since 00:10"), "{pages:?}");
}

#[test]
fn hosts_on_which_a_service_stays_down_get_a_narrower_page() {
    let pages = play(20, WEB, |hosts| {
        hosts.fail(0..20, "app");
        hosts.run(30);
        hosts.set(2..20, "app", None);
        hosts.run(400);
    });
    assert_eq!(rules(&pages), [Rule::Half, Rule::StillDown]);
}

#[test]
fn group_pages_if_it_loses_the_last_host_of_a_service() {
    let pages = play(2, WEB, |hosts| {
        hosts.fail([0], "app");
        hosts.run(200);
        hosts.remove(&[1]);
        hosts.run(400);
    });
    assert_eq!(rules(&pages), [Rule::Deadline, Rule::NoneUp]);
    assert!(pages[1].2.starts_with("group=web: app down on all remaining hosts,"), "{pages:?}");
}

#[test]
fn group_does_not_page_if_the_service_returns_on_another_host() {
    let pages = play(2, WEB, |hosts| {
        hosts.fail([0], "app");
        hosts.run(200);
        hosts.remove(&[1]);
        hosts.run(60);
        hosts.set([0], "app", None);
        hosts.run(400);
    });
    assert_eq!(rules(&pages), [Rule::Deadline]);
}

#[test]
fn group_loses_no_service_with_a_host_on_which_it_was_known_dead() {
    let mut hosts = TrackedHosts::new(3, WEB);
    hosts.fail(0..2, "logship");
    hosts.set([2], "logship", Some(ServiceState::KnownDead));
    hosts.run(200);
    hosts.remove(&[2]);
    hosts.run(400);
    assert_eq!(rules(&hosts.pages), [Rule::Half]);
}

#[test]
fn scaling_in_makes_no_last_host() {
    let pages = play(2, WEB, |hosts| {
        hosts.remove(&[1]);
        hosts.run(400);
        hosts.fail([0], "app");
        hosts.run(130);
    });
    assert_eq!(rules(&pages), [Rule::Deadline]);
}

#[test]
fn removed_hosts_count_only_for_the_services_of_their_group() {
    let layout: ServiceLayout = |host| match host {
        ..3 => ("db", &["postgres"]),
        _ => ("web", &["app", "logship"]),
    };
    let pages = play(40, layout, |hosts| {
        hosts.kill([10, 30]);
        hosts.run(10);
        hosts.remove(&[10, 30]);
        hosts.run(10);
        hosts.fail([0], "postgres");
        hosts.run(60);
    });
    assert_eq!(pages, []);
}

/// `app` runs on six of the twenty hosts of each rack.
fn fail_by_rack(groups: ServiceLayout, recovers: bool) -> Vec<Rule> {
    rules(&play(1_000, groups, |hosts| {
        for number in [0, 5, 10, 15, 20] {
            hosts.fail(rack(number).take(6), "app");
            hosts.run(20);
            hosts.set(rack(number).take(6).filter(|_| recovers), "app", None);
        }
    }))
}

#[test]
fn racks_are_failure_domains_of_a_service_only_if_several_groups_have_it() {
    let one: ServiceLayout = |host| match host % 20 {
        ..6 => ("web", &["app", "logship"]),
        _ => ("other", &["logship"]),
    };
    let two: ServiceLayout = |host| match host % 20 {
        ..3 => ("web", &["app", "logship"]),
        3..6 => ("shop", &["app", "logship"]),
        _ => ("other", &["logship"]),
    };
    assert_eq!(fail_by_rack(one, false), []);
    assert_eq!(fail_by_rack(two, false), [Rule::Half; 3], "further racks wait for the site");
    assert_eq!(fail_by_rack(two, true), [Rule::Half; 5]);
}

#[test]
fn service_that_failed_behind_blocked_heartbeats_pages_once_its_agent_is_heard() {
    for (count, failed, has_reason) in [(6, 1, true), (6, 1, false), (6, 6, true), (1, 1, true)] {
        let mut hosts = TrackedHosts::new(count, |_| ("db", &["agent", "postgres"]));
        hosts.fail(0..count, "agent");
        hosts.fail(0..count, "postgres");
        hosts.run(200);
        hosts.begin();
        hosts.set(0..count, "agent", None);
        hosts.set(failed..count, "postgres", None);
        hosts.run(3);
        if has_reason {
            (0..failed).for_each(|host| hosts.report_status(host, "postgres", 503));
        }
        hosts.run(900);
        let [(time, _, summary)] = &hosts.pages[..] else { panic!("{:?}", hosts.pages) };
        let expected = if has_reason { 0..15 } else { 300..315 };
        assert!(expected.contains(time) && !summary.contains("agent"), "{time}: {summary}");
    }
}

#[test]
fn service_that_has_worked_again_pages_as_if_it_had_never_failed() {
    let [alone, later] = [0, 6].map(|earlier| {
        let mut hosts = TrackedHosts::new(6, WEB);
        hosts.fail(0..earlier, "app");
        hosts.run(200);
        hosts.set(0..earlier, "app", None);
        hosts.run(90);
        hosts.begin();
        hosts.fail([0], "app");
        hosts.run(400);
        hosts.pages
    });
    assert_eq!(rules(&alone), [Rule::Deadline]);
    assert_eq!(later, alone);
}

#[test]
fn relapse_whose_verdicts_are_seconds_apart_pages_once_it_has_lasted() {
    let mut hosts = TrackedHosts::new(4, WEB);
    hosts.fail(0..4, "app");
    hosts.run(30);
    hosts.set(0..4, "app", None);
    hosts.run(30);
    hosts.fail(0..2, "app");
    hosts.run(6);
    hosts.fail(2..4, "app");
    hosts.run(290);
    assert_eq!(rules(&hosts.pages), [Rule::Half]);
    hosts.run(10);
    assert_eq!(rules(&hosts.pages), [Rule::Half; 2]);
    assert!(hosts.pages[1].2.contains("app down on 4 of 4 hosts"), "{:?}", hosts.pages);
}

#[test]
fn page_of_a_service_takes_along_the_other_services_of_its_hosts() {
    // A whole group is an emergency, and six hosts of a rack wait for their deadline.
    for (count, scope) in [(6, 6), (200, 20)] {
        let mut hosts = TrackedHosts::new(count, |_| ("web", &["app", "db", "sidecar"]));
        hosts.fail(0..6, "app");
        hosts.fail(0..2, "sidecar");
        hosts.run(900);
        let [(_, _, summary)] = &hosts.pages[..] else { panic!("{:?}", hosts.pages) };
        assert!(summary.contains(&format!("app down on 6 of {scope} hosts")), "{summary}");
        assert!(summary.contains("sidecar (on 2 hosts) is also down"), "{summary}");
    }
}

#[test]
fn deploy_on_a_few_hosts_pages_once_whichever_fails_first() {
    for (count, broken, with_sidecar) in [(8, 2, 1), (8, 3, 1), (8, 3, 2), (40, 3, 2), (40, 5, 4)] {
        for first in 0..broken {
            let mut hosts = TrackedHosts::new(count, |_| ("web", &["app", "db", "sidecar"]));
            for host in (0..broken).map(|number| (first + number) % broken) {
                hosts.fail([host], "app");
                if host < with_sidecar {
                    hosts.fail([host], "sidecar");
                }
                hosts.run(1);
            }
            hosts.run(900);
            let case = [count, broken, with_sidecar, first];
            assert_eq!(hosts.pages.len(), 1, "{case:?}: {:?}", hosts.pages);
        }
    }
}

#[test]
fn service_that_was_taken_along_keeps_the_page_open() {
    let mut hosts = TrackedHosts::new(6, |_| ("web", &["app", "db", "sidecar"]));
    hosts.fail(0..6, "app");
    hosts.fail(0..2, "sidecar");
    hosts.run(60);
    hosts.set(0..6, "app", None);
    hosts.run(900);
    assert_eq!(rules(&hosts.pages), [Rule::Half, Rule::StillDown]);
    assert!(hosts.pages[1].2.contains("sidecar down on 2 of 6 hosts"), "{:?}", hosts.pages);
}

#[test]
fn service_that_recovered_in_a_zombie_and_dies_for_good_pages_again() {
    let mut hosts = TrackedHosts::new(6, |_| ("web", &["app", "db", "sidecar"]));
    hosts.fail([0], "app");
    hosts.fail([0], "sidecar");
    hosts.run(200);
    hosts.set([0], "app", None);
    hosts.run(60);
    hosts.begin();
    hosts.fail([0], "app");
    hosts.run(900);
    let [(300..315, _, summary)] = &hosts.pages[..] else { panic!("{:?}", hosts.pages) };
    assert!(summary.starts_with("app on 0: down"), "{summary}");
}

#[test]
fn announced_restarts_excuse_no_group_in_which_nothing_serves() {
    let restarting = Some(ServiceState::Restarting(Duration::from_mins(5)));
    for (count, pages) in [(5, 0), (6, 1)] {
        let mut hosts = TrackedHosts::new(6, WEB);
        hosts.set(0..count, "app", restarting);
        hosts.run(30);
        assert_eq!(hosts.pages.len(), pages, "{:?}", hosts.pages);
    }
}

#[test]
fn blocked_heartbeats_of_a_site_are_one_page_that_counts_its_agents() {
    let layout: ServiceLayout = |host| match host % 1_000 {
        0 | 20 | 40 | 60 | 80 | 100 if host < 1_000 => ("web", &["agent", "app"]),
        200 | 400 | 600 | 800 => ("db", &["agent", "postgres"]),
        _ => ("other", &[]),
    };
    let mut hosts = TrackedHosts::new(2_000, layout);
    for host in 0..1_000 {
        layout(host).1.iter().for_each(|service| hosts.fail([host], service));
    }
    hosts.run(400);
    let summaries: Vec<_> = hosts.pages.iter().map(|page| &*page.2).collect();
    assert_eq!(
        summaries,
        [
            "site=0: no heartbeats arrive from 10 of 10 agents since 00:00 UTC; pings are answered, so \
          check that the agent runs and that no firewall blocks its heartbeats (UDP 4863 by default)"
        ]
    );
}

#[test]
fn service_that_stays_dead_when_its_host_is_heard_again_pages_without_the_service_agent() {
    for count in [1, 6] {
        let mut hosts = TrackedHosts::new(count, WEB);
        hosts.fail(0..count, "app");
        hosts.fail(0..count, "logship");
        hosts.run(200);
        hosts.begin();
        hosts.set(0..count, "logship", None);
        hosts.run(900);
        let [(300..315, _, summary)] = &hosts.pages[..] else { panic!("{:?}", hosts.pages) };
        assert!(summary.contains("app") && !summary.contains("logship"), "{summary}");
    }
}
