//! Reads from the recent pings of some hosts how much they lose, and when that began or ended.

use std::time::Duration;

use heartprobe_verdicts::loss::WINDOW;

use super::{BLIP, MIN_HOSTS, PENALTY, RECENT, gaps};
use crate::{Edge, Timing, search::likelihood};

/// With this many hosts, the recent pings alone give a reliable rate.
const MANY_HOSTS: usize = 10;

/// A time for a change is plausible if its log-likelihood is within this of the best one.
const PLAUSIBLE: f64 = 5.0;

/// Less loss than this is the background of a healthy link.
const CLEAN: f64 = 0.01;

fn lost_by_age(histories: &[u64]) -> Vec<u32> {
    let at_age = |age| histories.iter().map(|pings| (pings >> age & 1) as u32).sum();
    (0..WINDOW).map(at_age).collect()
}

/// Returns the log-likelihood ratio for a higher loss at the ages of `part` than at the other ones.
fn contrast(part: &[u32], all: &[u32], hosts: usize) -> f64 {
    let [(lost, pings), (all_lost, all_pings)] =
        [part, all].map(|ages| (ages.iter().sum::<u32>(), (hosts * ages.len()) as u32));
    if lost as usize * all.len() <= all_lost as usize * part.len() {
        return 0.0;
    }
    likelihood(lost, pings) + likelihood(all_lost - lost, all_pings - pings)
        - likelihood(all_lost, all_pings)
}

/// Returns how long ago the loss of hosts began or ended, if their pings leave little doubt.
pub fn age_of(edge: Edge, histories: &[u64], interval: Duration) -> Option<Duration> {
    let lost = lost_by_age(histories);
    // The other edge of the episode may lie within the history too.
    let gain = |age: usize| {
        let of = |part| contrast(part, &lost, histories.len());
        match edge {
            Edge::Start => (0..age).map(|end| of(&lost[end..age])).fold(0.0, f64::max),
            Edge::End => (age..=lost.len()).map(|start| of(&lost[age..start])).fold(0.0, f64::max),
        }
    };
    let gains: Vec<_> = (0..=lost.len()).map(gain).collect();
    let best = gains.iter().copied().fold(0.0, f64::max);
    let is_plausible = |&gain: &f64| gain > best - PLAUSIBLE;
    let latest = gains.iter().position(is_plausible)?;
    let earliest = gains.iter().rposition(is_plausible)?;
    let likeliest = gains.iter().position(|&gain| gain >= best)?;
    let error = interval * ((likeliest - latest).max(earliest - likeliest) as u32 + 1);
    let is_clear = best > 2.0 * PLAUSIBLE && latest > 0 && earliest < lost.len();
    (is_clear && error <= Timing::MAX_ERROR).then(|| interval * likeliest as u32)
}

fn mean_rate(lost: &[u32], hosts: usize) -> f64 {
    f64::from(lost.iter().sum::<u32>()) / (hosts * lost.len()) as f64
}

/// Returns the age with the highest gain, if that is above `needed`.
fn likeliest(
    ages: impl Iterator<Item = usize>,
    needed: f64,
    gain: impl Fn(usize) -> f64,
) -> Option<usize> {
    let gains = ages.map(|age| (gain(age), age)).filter(|candidate| candidate.0 > needed);
    Some(gains.max_by(|one, other| one.0.total_cmp(&other.0))?.1)
}

/// Returns how many of the newest intervals follow a repair.
fn since_repair(lost: &[u32], hosts: usize) -> Option<usize> {
    let before = |age: usize| &lost[age..age + RECENT as usize];
    let gain = |age| contrast(before(age), &lost[..age + RECENT as usize], hosts);
    let ages = (1..RECENT as usize).filter(|&age| {
        mean_rate(&lost[..age], hosts) < CLEAN.min(mean_rate(before(age), hosts) / 5.0)
    });
    likeliest(ages, PLAUSIBLE, gain)
}

/// Returns the new rate of loss that has just tripled.
fn rate_since_rise(lost: &[u32], hosts: usize) -> Option<f64> {
    let gain = |age| contrast(&lost[..age], lost, hosts);
    let age = likeliest(BLIP + 1..lost.len() - BLIP, 2.0 * PLAUSIBLE, gain)?;
    let [now, before] = [&lost[..age - 1], &lost[age..]].map(|ages| mean_rate(ages, hosts));
    let is_high = |count: &&u32| f64::from(**count) > 2.5 * before * hosts as f64;
    let lasts = lost[..age].iter().filter(is_high).count() > BLIP;
    (hosts >= MANY_HOSTS && lasts && before > CLEAN && now > 3.0 * before).then_some(now)
}

/// Returns the fraction of pings that hosts lost during their loss, which may be shorter than their history; `None` if it was only
/// a short interruption.
pub fn episode_rate(histories: &[u64]) -> Option<f64> {
    const BACKGROUND: f64 = 0.005;
    let ages = if histories.len() >= MANY_HOSTS { RECENT } else { WINDOW };
    let mut all = lost_by_age(histories);
    if let Some(rate) = gaps::rate(&all, histories.len() as u32) {
        return Some(rate);
    }
    if ages == RECENT {
        // Few recent pings are left of repaired loss, and they would set its final figure.
        all.drain(..since_repair(&all, histories.len()).unwrap_or(0));
    }
    let mut sorted = all[..ages as usize].to_vec();
    sorted.sort_unstable_by(|one, other| other.cmp(one));
    let cap = Some(2 * sorted[BLIP]).filter(|&cap| cap > 0)?;
    for count in &mut all {
        *count = cap.min(*count);
    }
    let lost = &all[..ages as usize];
    let hosts = histories.len() as u32;
    if let Some(rate) = rate_since_rise(lost, histories.len()) {
        return Some(rate);
    }
    let counts = |ages: &[u32]| (ages.iter().sum::<u32>(), hosts * ages.len() as u32);
    let gain = |ages: &&[u32]| {
        let (lost, pings) = counts(ages);
        let rate = f64::from(lost) / f64::from(pings);
        let gain = likelihood(lost, pings)
            - f64::from(lost) * BACKGROUND.ln()
            - f64::from(pings - lost) * (1.0 - BACKGROUND).ln();
        if rate > BACKGROUND { gain } else { 0.0 }
    };
    // Among stretches of one length, the gain rises with the loss.
    let worst = |length| lost.windows(length).max_by_key(|ages| counts(ages).0);
    let stretches = (BLIP + 1..=lost.len()).filter_map(worst);
    let (_, episode) =
        stretches.map(|ages| (gain(&ages), ages)).max_by(|one, other| one.0.total_cmp(&other.0))?;
    // The worst stretch of steady loss is only bad luck, and must not make an incident critical.
    let has_eased = contrast(&all[lost.len()..], &all, histories.len()) > PENALTY;
    if hosts >= MIN_HOSTS && !has_eased && contrast(episode, &all, histories.len()) < PENALTY {
        // The pings at either end may be from before the fault, or from after the repair.
        // A stray loss from before the fault must not stretch it, so the gain finds its start.
        let last = all.iter().position(|&count| count > 0)?;
        let (_, lossy) = (last + BLIP..all.len())
            .map(|first| (gain(&&all[last..=first]), &all[last..=first]))
            .max_by(|one, other| one.0.total_cmp(&other.0))?;
        let (lost, pings) = counts(lossy);
        return Some(f64::from(lost) / f64::from(pings));
    }
    // Drop the first and last interval, which were chosen for their loss and may lie only partly within the episode.
    let (lost, pings) = counts(&episode[1..episode.len() - 1]);
    Some(f64::from(lost) / f64::from(pings))
}
