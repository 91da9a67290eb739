//! What the rounds have measured, beside what is required.

use std::time::{SystemTime, UNIX_EPOCH};

use super::setup::SCRAPE_INTERVAL;
use crate::{
    aims::{Aims, at_most},
    bare::BareCost,
    table::{self, digits, megabytes, percent, time},
};

/// The figures of one monitor. Times are in seconds, and NaN if they could not be measured.
pub struct Round {
    /// The bare loops' CPU time per ping, just before the monitor ran.
    pub bare: BareCost,
    /// The monitor's CPU time per ping, before and during the outage.
    pub per_ping: [f64; 2],
    pub outside_probers: f64,
    pub site: PageDelay,
    pub single_host: PageDelay,
    pub memory: f64,
    pub unsent: u64,
    pub pages: usize,
}

/// The time from an incident's opening to its page.
#[derive(Clone, Copy)]
pub struct PageDelay {
    /// Until the next scrape was due. This is chance, and up to a whole scrape interval.
    until_scrape: f64,
    after_scrape: f64,
}

impl PageDelay {
    /// `scraped` is the Unix time of any scrape.
    pub fn new(opened: Option<SystemTime>, paged: Option<SystemTime>, scraped: f64) -> Self {
        let [opened, paged] = [opened, paged].map(|time| {
            let time = time.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
            time.map_or(f64::NAN, |time| time.as_secs_f64())
        });
        let until_scrape = (scraped - opened).rem_euclid(SCRAPE_INTERVAL.as_secs_f64());
        Self { until_scrape, after_scrape: paged - opened - until_scrape }
    }

    /// Returns the whole delay, had the incident waited as long for a scrape as `other`.
    fn aligned_with(self, other: Self) -> f64 {
        other.until_scrape + self.after_scrape
    }
}

/// A figure, its required value, and what a round has measured and whether that meets it.
type Requirement = (&'static str, &'static str, fn(&Round) -> (String, bool));

const REQUIREMENTS: [Requirement; 4] = [
    ("CPU outside the probers, as a share of theirs", "at most 20 %", |round| {
        (percent(round.outside_probers), round.outside_probers <= 0.2)
    }),
    (
        "from the incident's opening to the page",
        "at most 5 s more than for a single host",
        |round| {
            let delays = [round.site, round.single_host];
            let [site, host] = delays.map(|delay| delay.aligned_with(round.site));
            let text = format!("{} (single host: {})", time(site), time(host));
            (text, site <= host + 5.0)
        },
    ),
    ("resident memory, with the register", "at most 480 MB", |round| {
        (megabytes(round.memory), round.memory <= 480e6)
    }),
    ("unsent pings; pages for the site", "none; one", |round| {
        let Round { unsent, pages, .. } = *round;
        (format!("{unsent}; {pages}"), (unsent, pages) == (0, 1))
    }),
];

/// Prints the cost of a ping in the best rounds. Whatever else the machine does only adds to it.
pub fn print_cost(rounds: &[Round]) {
    let best = |of: fn(&Round) -> f64| rounds.iter().map(of).fold(f64::NAN, f64::min);
    for (name, bare, limit) in [
        ("The bare loop", best(|round| round.bare.busy), 1.6),
        ("With the monitor's pacing, the bare loop", best(|round| round.bare.paced), 1.5),
    ] {
        let aim = |when: &str, cost: f64| {
            let what = format!("CPU per ping {when} ({}), relative to that loop", time(cost));
            at_most(&what, cost / bare, limit, digits)
        };
        let aims = Aims(vec![
            aim("before the outage", best(|round| round.per_ping[0])),
            aim("during the outage", best(|round| round.per_ping[1])),
        ]);
        println!("The best rounds. {name} takes {}.\n\n{aims}", time(bare));
    }
}

/// Prints what the outage adds to the cost of a ping, within each round.
pub fn print_outage_cost(rounds: &[Round]) {
    let aims = rounds.iter().enumerate().map(|(index, round)| {
        let [calm, down] = round.per_ping;
        let number = index + 1;
        let what = format!("round {number}, CPU per ping with the site down, relative to calm");
        at_most(&what, down / calm, 1.15, digits)
    });
    println!("{}", Aims(aims.collect()));
}

/// Prints the requirements for the minute in which the site dies.
pub fn print_requirements(rounds: &[Round]) {
    let names: Vec<_> = (1..=rounds.len()).map(|number| format!("round {number}")).collect();
    let mut head = vec!["while the site is down"];
    head.extend(names.iter().map(String::as_str).chain(["required", "met"]));
    let mut table = table::new(&head);
    for (figure, required, judge) in REQUIREMENTS {
        let met = rounds.iter().filter(|round| judge(round).1).count();
        let mut row = vec![figure.to_owned()];
        row.extend(rounds.iter().map(|round| judge(round).0));
        row.extend([required.to_owned(), format!("{met} of {}", rounds.len())]);
        table.add_row(row);
    }
    println!("{table}\n\nThe single host is given the site's wait for the next scrape.\n");
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn wait_for_the_next_scrape_does_not_decide_the_comparison() {
        let at = |seconds| Some(UNIX_EPOCH + Duration::from_secs(seconds));
        let host = PageDelay::new(at(29), at(38), 300.0);
        let site = PageDelay::new(at(91), at(113), 300.0);
        let late = PageDelay::new(at(91), at(128), 300.0);
        let delays = [host, site, late].map(|delay| time(delay.aligned_with(site)));
        assert_eq!(delays, ["22 s", "22 s", "37 s"]);
        assert!(PageDelay::new(at(91), None, 300.0).aligned_with(site).is_nan());
    }
}
