//! How often the search names exactly the causes of an outage, with 0.5 % of the hosts dead by chance.

use std::collections::BTreeSet;

use heartprobe_fleet::Fleet;
use probe_common::index::TargetIndex;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng, seq::SliceRandom as _};

use super::fleet::{RACK, ROW, fleet, has_label, rack, site};
use crate::{
    Domains,
    search::{Question, search},
};

const HOSTS: u32 = 4_000;
const RACKS: u32 = HOSTS / RACK;
const RUNS: u64 = 200;

/// Returns the hosts that a fault takes down, and the scopes that are its causes.
type Fault = fn(&Fleet, &mut SmallRng) -> (Vec<u32>, Vec<String>);

fn percent_of(hosts: impl Iterator<Item = u32>, percent: usize, random: &mut SmallRng) -> Vec<u32> {
    let mut hosts: Vec<_> = hosts.collect();
    hosts.shuffle(random);
    hosts.truncate(hosts.len() * percent / 100);
    hosts
}

fn racks(numbers: &[u32]) -> (Vec<u32>, Vec<String>) {
    (
        numbers.iter().flat_map(|&number| rack(number)).collect(),
        numbers.iter().map(|number| format!("rack={number}")).collect(),
    )
}

const FAULTS: [(&str, Fault); 8] = [
    ("none", |_, _| Default::default()),
    ("a rack", |_, random| racks(&[random.random_range(0..RACKS)])),
    ("a row", |_, random| {
        let row = random.random_range(0..RACKS / ROW);
        ((row * ROW..(row + 1) * ROW).flat_map(rack).collect(), vec![format!("row={row}")])
    }),
    ("three racks", |_, random| racks(&percent_of(0..RACKS, 100, random)[..3])),
    ("three racks of one row", |_, random| {
        let first = ROW * random.random_range(0..RACKS / ROW);
        racks(&percent_of(first..first + ROW, 60, random))
    }),
    ("40 % of a rack", |_, random| {
        let number = random.random_range(0..RACKS);
        (percent_of(rack(number), 40, random), vec![format!("rack={number}")])
    }),
    ("80 % of one kernel in one site", |fleet, random| {
        let kernel = random.random_range(0..4);
        let number = random.random_range(0..4);
        let hosts = site(number).filter(|&host| has_label(fleet, host, "kernel", kernel));
        (percent_of(hosts, 80, random), vec![format!("kernel={kernel},site={number}")])
    }),
    ("a rack and 30 % of a role", |fleet, random| {
        let role = random.random_range(0..8);
        let number = random.random_range(0..RACKS);
        let mut hosts =
            percent_of((0..HOSTS).filter(|&host| has_label(fleet, host, "role", role)), 30, random);
        hosts.extend(rack(number));
        (hosts, vec![format!("rack={number}"), format!("role={role}")])
    }),
];

fn scopes(domains: &Domains, bad: impl IntoIterator<Item = u32>) -> BTreeSet<String> {
    let bad: Vec<_> = BTreeSet::from_iter(bad).into_iter().map(TargetIndex).collect();
    let (findings, _) = search(
        domains,
        &Question {
            bad: &bad,
            explained: &[],
            topology: &[],
            is_plain: false,
            prefers_wider: true,
            most: 100,
        },
    );
    findings.iter().map(|finding| finding.scope.to_string()).collect()
}

#[test]
fn scope_is_exactly_right_in_95_percent_of_the_runs() {
    let fleet = fleet(HOSTS, false);
    let domains = Domains::new(&fleet, |_| None);
    let rates = FAULTS.map(|(name, fault)| {
        let is_right = |&seed: &u64| {
            let mut random = SmallRng::seed_from_u64(seed);
            let (mut bad, causes) = fault(&fleet, &mut random);
            bad.extend((0..HOSTS).filter(|_| random.random_bool(0.005)));
            scopes(&domains, bad) == causes.into_iter().collect()
        };
        (name, (0..RUNS).filter(is_right).count() as f64 * 100.0 / RUNS as f64)
    });
    println!("{rates:?}");
    assert!(rates.iter().all(|(_, rate)| *rate >= 95.0), "{rates:?}");
}

#[test]
fn wide_outages_have_one_scope() {
    let domains = Domains::new(&fleet(HOSTS, false), |_| None);
    assert_eq!(scopes(&domains, 0..HOSTS), ["group=all".to_owned()].into());
    assert_eq!(scopes(&domains, site(1).skip(RACK as usize)), ["site=1".to_owned()].into());
    let small = Domains::new(&fleet(4, false), |_| None);
    assert_eq!(scopes(&small, 0..4).len(), 1);
    assert!(scopes(&small, 0..2).is_empty());
}

#[test]
fn small_fleet_is_not_blamed_for_a_rack_and_two_other_hosts() {
    let domains = Domains::new(&fleet(2 * RACK, false), |_| None);
    assert_eq!(scopes(&domains, rack(1).chain([2, 7])), ["rack=1".to_owned()].into());
}
