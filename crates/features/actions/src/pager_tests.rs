//! Messy weeks, from the outages to the pager. They measure noise. The tests of the crate
//! `incidents` hold the tracker to the paging contract.

mod fleet;
mod noise;
mod pagers;
mod week;

use std::env;

use heartprobe_incidents::{IncidentSettings, replay::Replay, text::Locale};
use heartprobe_time::calendar::TimeZone;

use self::{noise::Score, pagers::Pagers, week::Week};

/// Plays one week, and returns the score of the pager that did worst.
fn play(hosts: u32, seed: u64) -> Score {
    let week = Week::new(hosts, seed);
    let settings = IncidentSettings {
        topology: vec!["site".into(), "rack".into()],
        ..IncidentSettings::default()
    };
    let locale = Locale { zone: TimeZone::UTC, url: String::new() };
    let mut replay = Replay::new(&week.layout.fleet(&[]), settings, locale, 0);
    let mut pagers = Pagers::new();
    let mut outages = week.outages.iter().peekable();
    for (time, extra) in week.reloads.iter().chain([&(week::END, Vec::new())]) {
        // An outage can be added once its host is in the fleet.
        while let Some(outage) = outages.next_if(|outage| outage.start < time * 1_000) {
            replay.add(outage);
        }
        while let Some((time, changes)) = replay.next_changes(time * 1_000) {
            pagers.hear(time / 1_000, &changes);
        }
        replay.set_fleet(&week.layout.fleet(extra));
    }
    let mut received: Vec<_> = pagers.received().collect();
    received.dedup_by_key(|(_, pages)| *pages);
    let scores = received.into_iter().map(|(name, pages)| {
        let mut score = noise::score(&week, pages);
        for text in score.faults.iter_mut().chain(&mut score.noisy) {
            *text = format!("{hosts} hosts, seed {seed}, {name}: {text}");
        }
        score
    });
    scores.max_by_key(|score| (score.faults.len(), score.pages)).unwrap()
}

fn check(weeks: &[(u32, u64)]) {
    let mut total = Score::default();
    for &(hosts, count) in weeks {
        let mut score = Score::default();
        (0..count).for_each(|seed| score.add(&play(hosts, seed)));
        eprintln!("{hosts} hosts, {count} weeks: {score}");
        total.add(&score);
    }
    eprintln!("all: {total}");
    assert!(total.faults.is_empty(), "{}\n{}", total.faults.join("\n"), total.noisy.join("\n"));
    let total_text = format!("{total}\n{}", total.noisy.join("\n"));
    assert!(total.shared.within(3) >= 0.9 && total.all.within(3) >= 0.99, "{total_text}");
    assert!(total.at_once.within(1) >= 0.9, "{total_text}");
    // The fifth rack must page by itself only if half of its site is down by then.
    assert!(total.five_racks.within(4) >= 0.5, "{total_text}");
    assert!(total.reboots.most() <= 5, "{total_text}");
}

#[test]
fn messy_weeks_page_little() {
    check(&[(1_000, 3), (3_000, 1)]);
}

#[test]
#[ignore = "takes minutes: cargo xtask simulate"]
fn messy_weeks_at_full_size() {
    let weeks = env::var("HEARTPROBE_WEEKS").map_or(20, |weeks| weeks.parse().unwrap());
    let mut sizes = vec![(1_000, weeks), (10_000, weeks / 2), (100_000, weeks / 10)];
    sizes.retain(|&(_, weeks)| weeks > 0);
    check(&sizes);
}
