//! Counts the pages of each true cause, by their text alone.

use std::{fmt, ops::Range};

use super::{
    fleet::{Layout, RACK},
    pagers::Page,
    week::{Cause, Sort, Week},
};

/// The seconds within which a rack or a site pages.
const RACK_DEADLINE: u64 = 22;

/// The seconds after which a host pages during a backoff.
const BACKOFF_DEADLINE: Range<u64> = 310..320;

/// How many pages each of some causes got.
#[derive(Debug, Default)]
pub struct Counts(Vec<usize>);

impl Counts {
    /// Returns the fraction of the causes with at most so many pages.
    pub fn within(&self, pages: usize) -> f64 {
        self.0.iter().filter(|&&count| count <= pages).count() as f64 / self.0.len() as f64
    }

    pub fn most(&self) -> usize {
        self.0.iter().copied().max().unwrap_or(0)
    }
}

#[derive(Debug, Default)]
pub struct Score {
    pub pages: usize,
    pub all: Counts,
    pub shared: Counts,
    pub at_once: Counts,
    pub reboots: Counts,
    pub racks: Counts,
    /// The series of five racks, whose last two should page together as their site.
    pub five_racks: Counts,
    /// Late racks and sites, and pages without a cause.
    pub faults: Vec<String>,
    /// The causes with more pages than their sort should have.
    pub noisy: Vec<String>,
}

impl Score {
    pub fn add(&mut self, other: &Self) {
        self.pages += other.pages;
        self.faults.extend_from_slice(&other.faults);
        self.noisy.extend_from_slice(&other.noisy);
        self.racks.0.extend(&other.racks.0);
        self.five_racks.0.extend(&other.five_racks.0);
        self.all.0.extend(&other.all.0);
        self.shared.0.extend(&other.shared.0);
        self.at_once.0.extend(&other.at_once.0);
        self.reboots.0.extend(&other.reboots.0);
    }
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = |counts: &Counts, pages| {
            format!("{:.1} % of {}", 100.0 * counts.within(pages), counts.0.len())
        };
        write!(
            f,
            "{} pages; at most three for {} causes, and for {} shared ones; one for {} that struck at once; \
             at most {} for each of {} rolling reboots; at most four for {} series of racks, \
             and for {} with five racks",
            self.pages,
            percent(&self.all, 3),
            percent(&self.shared, 3),
            percent(&self.at_once, 1),
            self.reboots.most(),
            self.reboots.0.len(),
            percent(&self.racks, 4),
            percent(&self.five_racks, 4),
        )
    }
}

/// What a person reads in a page.
struct Reading<'a> {
    time: u64,
    text: &'a str,
    scope: &'a str,
    count: usize,
    named: Vec<u32>,
}

impl<'a> Reading<'a> {
    fn new((time, text): &'a Page) -> Self {
        let (scope, rest) = text.split_once(": ").unwrap();
        let is_single = !scope.contains('=') && !["fleet", "other"].contains(&scope);
        let names = rest.split_once("; affected: ").or(rest.split_once("; newest: "));
        let names = match names.and_then(|(_, names)| names.split("; ").next()) {
            _ if is_single => scope.rsplit(' ').next().unwrap(),
            Some(names) if names.ends_with(" more") => names.rsplit_once(" and ").unwrap().0,
            names => names.unwrap_or_default(),
        };
        let state = rest.split("; ").next().unwrap();
        let count = state.split(' ').find_map(|word| word.replace(',', "").parse().ok());
        Self {
            time: *time,
            text,
            scope: if is_single { "" } else { scope },
            count: count.unwrap_or(1),
            named: names.split([',', ' ']).filter_map(|name| name.parse().ok()).collect(),
        }
    }

    /// Returns whether its hosts are half of those that other outages had left of its scope.
    fn is_half_of_the_rest(&self) -> bool {
        let total = self.text.rsplit("; ").next().unwrap();
        let total = total.strip_suffix(" down now").unwrap_or_default().replace(',', "");
        let numbers: Vec<usize> = total.split(' ').filter_map(|word| word.parse().ok()).collect();
        matches!(numbers[..], [down, size] if size >= RACK as usize && self.count >= size - down)
    }

    /// Returns whether the page can be about a host.
    fn covers(&self, layout: &Layout, host: u32) -> bool {
        if self.named.contains(&host) || self.named.len() == self.count {
            return self.named.contains(&host);
        }
        self.has_in_scope(layout, host)
    }

    fn has_in_scope(&self, layout: &Layout, host: u32) -> bool {
        self.scope.split(',').all(|label| match label.split_once('=') {
            None => label == "fleet",
            Some(("group", group)) => layout.group_of(host) == group,
            Some(("network", prefix)) => {
                let prefix = prefix.trim_end_matches("0.0/16").trim_end_matches("0/24");
                layout.address_of(host).to_string().starts_with(prefix)
            }
            Some(("parent", parent)) => {
                std::iter::successors(Some(host), |&child| layout.parent_of(child))
                    .any(|ancestor| parent.ends_with(&format!("/{ancestor}")))
            }
            Some((name, value)) => layout.labels_of(host).contains(&(name, value.parse().unwrap())),
        })
    }
}

/// Returns the cause that a page is about: the one that has just struck its hosts, or else the one that keeps most of them down.
fn cause_of(week: &Week, page: &Reading<'_>) -> Option<usize> {
    let count = |hosts: &[u32]| {
        let is_meant = |host: &&u32| match page.named[..] {
            [] => page.has_in_scope(&week.layout, **host),
            _ => page.named.contains(host),
        };
        hosts.iter().filter(is_meant).count()
    };
    let evidence = |(at, cause): (usize, &Cause)| {
        let strikes = cause.strikes.iter().filter(|(time, _)| *time < page.time);
        let mut fresh = 0;
        let mut all = count(&cause.kept_down);
        for (time, hosts) in
            strikes.filter(|(time, _)| cause.sort != Sort::Reboot || page.time < time + 900)
        {
            let hits = count(hosts);
            fresh += if page.time < time + 180 { hits } else { 0 };
            all += hits;
        }
        // Such a page only takes the rebooting hosts along.
        let is_due = cause.sort != Sort::Reboot
            && cause.strikes.iter().any(|(time, hosts)| {
                BACKOFF_DEADLINE.contains(&page.time.saturating_sub(*time))
                    && page.named.first().is_some_and(|first| hosts.contains(first))
            });
        (all > 0).then_some((is_due, fresh, all, at))
    };
    let causes = week.causes.iter().enumerate();
    let active = causes.filter(|(_, cause)| (cause.start..cause.end + 30).contains(&page.time));
    active.filter_map(evidence).max().map(|(.., at)| at)
}

pub fn score(week: &Week, pages: &[Page]) -> Score {
    let pages: Vec<_> = pages.iter().map(Reading::new).collect();
    let mut score = Score { pages: pages.len(), ..Score::default() };
    let mut pages_by_cause = vec![Vec::new(); week.causes.len()];
    // The first page is that of the start without history, for the stale inventory.
    for page in &pages[1..] {
        match cause_of(week, page) {
            Some(cause) => pages_by_cause[cause].push(page),
            None => {
                score.faults.push(format!("no cause for the page at {}: {}", page.time, page.text));
            }
        }
    }
    for (cause, cause_pages) in
        week.causes.iter().zip(&pages_by_cause).filter(|(cause, _)| !cause.strikes.is_empty())
    {
        match cause.sort {
            Sort::Reboot => {
                // Other outages can leave so little of a rack that a small batch must page by rule 3.
                let pages = cause_pages.iter().filter(|page| !page.is_half_of_the_rest());
                score.reboots.0.push(pages.count() + 1);
            }
            Sort::Single | Sort::Stuck => {}
            Sort::Racks => {
                score.racks.0.push(cause_pages.len());
                score.five_racks.0.extend((cause.strikes.len() == 5).then_some(cause_pages.len()));
            }
            Sort::Steps => score.shared.0.push(cause_pages.len()),
            Sort::Rack | Sort::Site | Sort::Burst => {
                score.shared.0.push(cause_pages.len());
                score.at_once.0.push(cause_pages.len());
            }
        }
        if cause_pages.len()
            > match cause.sort {
                Sort::Reboot | Sort::Racks => 4,
                Sort::Steps => 3,
                _ => 1,
            }
        {
            score.noisy.push(format!(
                "{:?} {:?}: {:#?}",
                cause.sort,
                cause
                    .strikes
                    .iter()
                    .take(5)
                    .map(|(time, hosts)| (time, hosts.len()))
                    .collect::<Vec<_>>(),
                cause_pages
                    .iter()
                    .map(|page| format!("{} {}", page.time, page.text))
                    .collect::<Vec<_>>()
            ));
        }
        if matches!(cause.sort, Sort::Reboot | Sort::Racks) {
            continue;
        }
        score.all.0.push(cause_pages.len());
        let (start, hosts) = &cause.strikes[0];
        let in_time = between(&pages, *start, start + RACK_DEADLINE);
        let is_counted = |&host: &u32| in_time.iter().any(|page| page.covers(&week.layout, host));
        if matches!(cause.sort, Sort::Rack | Sort::Site) && !hosts.iter().all(is_counted) {
            let near = between(&pages, start - 1_800, start + 600).iter();
            let near: Vec<_> = near.map(|page| (page.time, page.text)).collect();
            score.faults.push(format!(
                "late: {} hosts from {} on at {start}: {near:#?}",
                hosts.len(),
                hosts[0]
            ));
        }
    }
    score
}

fn between<'a, 'b>(pages: &'a [Reading<'b>], from: u64, to: u64) -> &'a [Reading<'b>] {
    &pages[pages.partition_point(|page| page.time < from)
        ..pages.partition_point(|page| page.time <= to)]
}
