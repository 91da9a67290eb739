//! The monitor's own links fail, return, vanish and are recreated, while hosts and services die or
//! stay healthy. The prober's opinions are held against the truth.

mod machine;
mod plan;

use heartprobe_verdicts::verdict::State;

use self::{
    machine::{Machine, STEP},
    plan::{END, Fate, Host, Plan, SERVICES},
};
use super::simulation::scenario::SECOND;

/// The usual times to `dead` with the defaults, for a host and for a service.
const HOST_DETECTION: u64 = 17 * SECOND;
const SERVICE_DETECTION: u64 = 16 * SECOND;

/// How long a host's links must have worked before a fault: they settle, and the host is heard.
const CALM: u64 = 8 * SECOND;

fn fail(plan: &Plan, host: &Host, now: u64, what: &str) -> ! {
    let second = now as f64 / SECOND as f64;
    let links = plan.links.iter().map(|link| format!("{link:?}"));
    let links = links.collect::<Vec<_>>().join("\n");
    let seed = plan.seed;
    let has_default_route = plan.has_default_route;
    panic!(
        "seed {seed}: at {second} s, {what}\n{host:?}\n{links}\ndefault route: {has_default_route}"
    );
}

/// Nothing healthy is ever dead.
fn check_no_false_death(machine: &Machine<'_>, host: &Host, now: u64) {
    let fail = |what| fail(machine.plan, host, now, what);
    let states: Vec<_> = (0..SERVICES).map(|of| machine.service(host, of)).collect();
    if (0..SERVICES).any(|of| states[of] == State::Dead && host.sends_beats(of, now)) {
        fail("a healthy service is dead");
    }
    if machine.opinion(host) == State::Dead && host.is_alive(now) {
        fail("a live host is dead");
    }
}

/// A death that the monitor could have seen is reported in its usual time. Returns whether one was
/// due just now.
fn check_detection(machine: &Machine<'_>, host: &Host, now: u64) -> bool {
    let (died, detection, state) = match host.fate {
        Fate::Dies(at) if host.is_pinged => (at, HOST_DETECTION, machine.opinion(host)),
        Fate::Dies(at) | Fate::ServiceDies(at) => (at, SERVICE_DETECTION, machine.service(host, 0)),
        Fate::Healthy | Fate::Lossy => return false,
    };
    let is_due = now == died + detection && machine.plan.is_clear(host, died - CALM, now);
    if (is_due || now == END) && state != State::Dead {
        fail(machine.plan, host, now, "a death is not reported");
    }
    is_due
}

/// A page names a link that the host needs, and that has really failed. Pages wait for a minute, so
/// the seconds after a change do not matter.
fn check_blame(machine: &Machine<'_>, host: &Host, now: u64) -> bool {
    let plan = machine.plan;
    let is_hidden = machine.opinion(host) == State::Unknown
        || (0..SERVICES).any(|of| machine.service(host, of) == State::Unknown);
    let broken = plan.broken_links(host, now);
    let is_lasting = || plan.is_steady(host, now.saturating_sub(CALM), now);
    if host.fate != Fate::Healthy || !is_hidden || broken.is_empty() || !is_lasting() {
        return false;
    }
    let blamed = machine.blamed_link(host);
    if !blamed.as_ref().is_some_and(|name| broken.contains(name)) {
        let what = format!("the page names {blamed:?}, and not one of {broken:?}");
        fail(plan, host, now, &what);
    }
    true
}

/// Plays a seed, and returns how many deaths, lost pings and pages were checked.
fn play(seed: u64) -> [usize; 3] {
    let plan = Plan::draw(seed);
    let mut machine = Machine::new(&plan);
    let mut deaths = 0;
    let mut losses = 0;
    let mut pages = 0;
    for now in (SECOND..=END).step_by(STEP as usize) {
        machine.advance(now);
        for host in &plan.hosts {
            check_no_false_death(&machine, host, now);
            deaths += usize::from(check_detection(&machine, host, now));
            pages += usize::from(check_blame(&machine, host, now));
        }
        for (host, sent, is_counted) in machine.take_judged_losses(now) {
            let is_visible = plan.is_clear(host, sent.saturating_sub(2 * CALM), now);
            if is_visible && !is_counted {
                fail(&plan, host, now, "a lost ping does not count");
            }
            losses += usize::from(is_visible);
        }
    }
    [deaths, losses, pages]
}

#[test]
fn links_of_the_monitor_hide_nothing_and_kill_nothing() {
    let seeds = 0..super::seeds().end.max(100);
    let checked: Vec<_> = seeds.map(play).collect();
    for kind in 0..3 {
        let count: usize = checked.iter().map(|counts| counts[kind]).sum();
        assert!(count >= checked.len(), "too few of kind {kind}: {count}");
    }
}
