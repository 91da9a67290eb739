//! Recurring pauses and overflows neither hide a dead service, nor kill a healthy one.

use super::{
    hold,
    simulation::scenario::{
        BEATS, Draws, HostPlan, Incident, MILLISECOND, SECOND, Scenario, Trouble, usual_settings,
    },
};

/// This host's service asks for acks, so that its beats need the socket. Its first beat leaves
/// between 1 s and 1.34 s, and it repeats none.
const HOST: u32 = 1;

const PAUSE: Trouble = Trouble::Stall(0);
const OVERFLOW: Trouble = Trouble::Flood(BEATS);

/// Returns an event that recurs until `end`. All times are in ms.
fn recurring(cause: Trouble, [first, length, period, end]: [u64; 4]) -> Vec<Incident> {
    let event =
        |from| Incident { from: from * MILLISECOND, until: (from + length) * MILLISECOND, cause };
    (first..end).step_by(period as usize).map(event).collect()
}

fn scenario(session_timeout: u64, events: &[Incident]) -> Scenario {
    let settings = usual_settings(session_timeout);
    let mut scenario = Scenario::history([settings.clone(), settings], events);
    scenario.hosts = vec![HostPlan { number: HOST, group: 0 }];
    // Otherwise the simulated overflows lose no beat.
    scenario.xdp.fill(false);
    scenario
}

/// Stops the service after its beat at 61 s, and returns how long after that it is dead, s.
fn time_to_death(session_timeout: u64, mut events: Vec<Incident>) -> f64 {
    events.push(Incident {
        from: 62 * SECOND,
        until: 400 * SECOND,
        cause: Trouble::ServiceOff(HOST, 0),
    });
    let figures = hold(scenario(session_timeout, &events));
    assert_eq!(figures.service_deaths, 1, "{:?}", events[0]);
    figures.last_service_death as f64 / SECOND as f64 - 61.0
}

#[test]
fn recurring_pauses_hide_no_death() {
    // Each stretch between two pauses contains a beat, and the third missed one ends the session.
    for first in (30_000..42_000).step_by(500) {
        let time = time_to_death(15, recurring(PAUSE, [first, 1_500, 12_000, 400_000]));
        assert!((15.0..38.0).contains(&time), "{first}: {time}");
    }
}

#[test]
fn recurring_overflows_hide_no_death() {
    for first in (62_000..70_000).step_by(250) {
        let time = time_to_death(15, recurring(OVERFLOW, [first, 10, 8_000, 400_000]));
        assert!((15.0..28.0).contains(&time), "{first}: {time}");
    }
}

#[test]
fn overflows_more_frequent_than_the_beats_delay_a_death_until_a_timeout_after_them() {
    let time = time_to_death(15, recurring(OVERFLOW, [63_000, 10, 3_000, 121_000]));
    assert!((74.0..75.0).contains(&time), "{time}");
}

#[test]
fn long_overflows_with_room_for_a_beat_between_them_hide_no_death() {
    let time = time_to_death(15, recurring(OVERFLOW, [62_000, 6_000, 14_000, 400_000]));
    // The third stretch begins 35 s after the last beat.
    assert!((40.0..42.0).contains(&time), "{time}");
}

#[test]
fn overflows_in_step_with_a_healthy_service_do_not_kill_it() {
    // The overflows take each beat, each second one, or also recur between the beats.
    for period in [5_000, 10_000, 2_500] {
        let overflows = recurring(OVERFLOW, [60_950, 450, period, 400_000]);
        assert_eq!(hold(scenario(15, &overflows)).service_deaths, 0, "{period}");
    }
}

#[test]
fn overflows_in_step_with_a_sender_of_another_interval_do_not_kill_it() {
    // The monitor expects a beat every 5 s.
    for period in [3_000, 4_000, 8_000] {
        let overflows = recurring(OVERFLOW, [48_950, 450, period, 400_000]);
        let mut scenario = scenario(15, &overflows);
        scenario.beat_interval = Some(period * MILLISECOND);
        assert_eq!(hold(scenario).service_deaths, 0, "{period}");
    }
}

#[test]
fn two_beats_may_be_lost_after_overflows_in_step() {
    // The overflows take the beats from 61 s to 116 s, and the network those at 121 s and 126 s.
    let mut events = recurring(OVERFLOW, [60_950, 450, 5_000, 120_000]);
    events.extend(recurring(Trouble::Cut(HOST), [120_000, 7_000, 1, 120_001]));
    let mut scenario = scenario(15, &events);
    scenario.end = 200 * SECOND;
    assert_eq!(hold(scenario).service_deaths, 0);
}

#[test]
fn frozen_machine_that_loses_every_beat_kills_no_healthy_service() {
    for (length, period) in [(8_000, 10_000), (1_500, 5_000)] {
        let times = [60_500, length, period, 400_000];
        // A pause alone loses nothing.
        let events = [PAUSE, Trouble::Cut(HOST)].map(|cause| recurring(cause, times));
        let figures = hold(scenario(15, &events.concat()));
        assert_eq!(figures.service_deaths, 0, "{period}");
    }
}

#[test]
fn overflows_in_step_with_a_job_that_runs_every_minute_do_not_kill_it() {
    // Each beat comes from a new process, and the monitor expects one every 40 s.
    let runs = [30_000, 100, 60_000, 900_000];
    let mut events = recurring(Trouble::ServiceOff(HOST, 0), runs);
    events.extend(recurring(OVERFLOW, [180_950, 450, 60_000, 600_000]));
    let mut scenario = scenario(120, &events);
    scenario.beat_interval = Some(60 * SECOND);
    assert_eq!(hold(scenario).service_deaths, 0);
}

#[test]
fn beat_that_an_overflow_took_may_come_again() {
    // The network loses the beats at 66 s and 71 s, and the overflow takes that at 76 s.
    let mut events = recurring(Trouble::Cut(HOST), [65_000, 7_000, 100_000, 100_000]);
    events.extend(recurring(OVERFLOW, [75_950, 450, 50_000, 130_000]));
    assert_eq!(hold(scenario(15, &events)).service_deaths, 0);
}

#[test]
fn irregular_overflows_kill_no_healthy_service() {
    for seed in 0..60 {
        let mut draws = Draws(seed);
        let mut events = Vec::new();
        let [longest, longest_break] = [(); 2].map(|()| draws.pick(&[500, 2_000, 8_000]));
        let mut from = 500;
        while from < 300_000 {
            let length = 1 + draws.below(longest);
            events.extend(recurring(OVERFLOW, [from, length, 1, from + 1]));
            from += length + 1 + draws.below(longest_break);
        }
        assert_eq!(hold(scenario(15, &events)).service_deaths, 0, "{seed}");
    }
}
