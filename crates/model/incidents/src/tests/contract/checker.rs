//! The paging contract, as a check of what a pager receives against the history of each host. It
//! uses nothing of the tracker. Times are in seconds, and each host is pinged every five.

use std::collections::{BTreeMap, BTreeSet};

/// "At once" includes this time to gather verdicts, and for a follower to wait for its leader.
const AT_ONCE: u64 = 9;

/// Hosts fail together if they do so within 12 intervals.
const TOGETHER: u64 = 12 * 5;

/// Domains are checked at this interval, which saves time.
const STRIDE: u64 = 3;

/// What is true of a host at one moment.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct Host {
    pub is_listed: bool,
    pub is_in_maintenance: bool,
    pub is_up: bool,
    pub silent_since: Option<u64>,
    /// `down`, `zombie` or `service`, once enough pings show it.
    pub outage: Option<&'static str>,
    /// Its failure domains: the group, the site, the rack and then the others.
    pub domains: Vec<usize>,
    /// Each `NAME=VALUE` that can be part of its scope.
    pub labels: Vec<String>,
    pub incident_after: u64,
    pub incident_backoff: u64,
    pub is_critical: bool,
    pub owner: Option<String>,
}

impl Host {
    /// Returns whether it is alive, but its service is dead. That counts for no other failure.
    fn lacks_service(&self) -> bool {
        self.outage == Some("service") && !self.is_in_maintenance
    }
}

/// The first notification of an alert.
#[derive(Clone, Debug)]
pub struct Page {
    pub time: u64,
    pub kind: &'static str,
    pub rule: &'static str,
    pub is_critical: bool,
    pub owner: Option<String>,
    pub text: String,
    /// The labels of these names.
    pub scope: String,
    pub cause: String,
    pub hosts: BTreeSet<usize>,
}

impl Page {
    fn reaches(&self, host: &Host) -> bool {
        let rank = |kind| ["service", "zombie", "down"].iter().position(|&name| Some(name) == kind);
        rank(Some(self.kind)) >= rank(host.outage)
            && self.owner == host.owner
            && (self.is_critical || !host.is_critical)
    }

    fn is_at_deadline(&self) -> bool {
        matches!(self.rule, "deadline" | "shared_cause")
    }

    fn has_in_shared_scope(&self, host: &Host) -> bool {
        let mut scope = self.scope.split(',');
        scope.all(|part| !part.contains('=') || host.labels.iter().any(|label| label == part))
    }

    /// Returns the last `N of M` in its text.
    fn total(&self) -> Option<[usize; 2]> {
        let text = self.text.replace(',', "");
        let words: Vec<_> = text.split(' ').collect();
        let mut totals = words.windows(3).filter(|words| words[1] == "of").rev();
        totals.find_map(|words| Some([words[0].parse().ok()?, words[2].parse().ok()?]))
    }
}

/// What a host is owed.
#[derive(Clone, Debug, Default)]
struct Debt {
    was_listed: bool,
    last_listed: Option<u64>,
    has_answered: bool,
    /// The end of its boot, until it is up. Zero after a start without history.
    boot: Option<u64>,
    /// When it was removed, if it had paged then, or if it was unannounced.
    removed: Option<(u64, bool)>,
    /// The firing alerts that have counted it, or to whose outage it belongs.
    alerts: BTreeMap<String, bool>,
    /// Those of them since which it has worked. They cover only a relapse.
    released: BTreeSet<String>,
    /// Whether its present outage is part of a relapse, which may last for `resolve_after`.
    has_relapsed: bool,
    last_out: u64,
    last_bad: u64,
    downtime: u64,
    /// For how long it has had its verdict, has been unannounced, and has been overdue.
    out: u64,
    owed: u64,
    overdue: u64,
}

#[derive(Clone, Debug, Default)]
struct Domain {
    pages: [Vec<u64>; 2],
    is_in_backoff: [bool; 2],
    last_death: u64,
    last_up: u64,
    none_up: Option<u64>,
    /// When `none_up` last grew.
    last_short: u64,
    emergency: u64,
}

#[derive(Debug, Default)]
pub struct Checker {
    pub resolve_after: u64,
    pub is_cluster: bool,
    debts: Vec<Debt>,
    domains: BTreeMap<usize, Domain>,
}

type Firing = BTreeMap<String, Page>;

impl Checker {
    /// A monitor that has just started gathers its verdicts again.
    pub fn note_restart(&mut self) {
        self.debts.iter_mut().for_each(|debt| (debt.owed, debt.overdue) = (0, 0));
    }

    /// Checks one second.
    pub fn check(&mut self, now: u64, hosts: &[Host], firing: &Firing) -> Result<(), String> {
        self.follow(now, hosts);
        // Tickets for routine work announce nobody.
        let is_ticket =
            |page: &Page| page.cause.contains("never answered") || page.hosts.is_empty();
        for (id, _) in firing.iter().filter(|(_, page)| now <= page.time + 80 && !is_ticket(page)) {
            self.announce(now, hosts, id, firing)?;
        }
        self.release(hosts, firing);
        for (number, (host, debt)) in hosts.iter().zip(&mut self.debts).enumerate() {
            let mut covering = debt.alerts.keys().filter(|&id| !debt.released.contains(id));
            let is_announced = covering.any(|id| firing[id].reaches(host))
                || debt.has_relapsed && debt.out <= self.resolve_after;
            let is_owed = debt.out > 0 && !is_announced && debt.boot <= Some(now);
            debt.owed = if is_owed { debt.owed + 1 } else { 0 };
            if host.lacks_service() && is_announced {
                debt.downtime = 0;
            }
            let is_in_backoff =
                self.domains[&host.domains[0]].is_in_backoff[usize::from(host.is_critical)];
            let wait = host.incident_after + u64::from(is_in_backoff) * host.incident_backoff;
            let is_due = match debt.boot {
                Some(0) if host.outage == Some("down") && !debt.has_answered => true,
                _ if debt.has_answered => debt.downtime > wait,
                _ => {
                    is_owed
                        && !firing
                            .values()
                            .any(|alert| is_ticket(alert) && alert.owner == host.owner)
                }
            };
            debt.overdue =
                if is_due && !is_announced { debt.overdue + u64::from(is_owed) } else { 0 };
            if debt.overdue > AT_ONCE {
                let rule = 1 + u8::from(is_in_backoff);
                return Err(format!("rule {rule}: host {number} is overdue: {host:?} {debt:?}"));
            }
        }
        if now.is_multiple_of(STRIDE) {
            self.check_domains(now, hosts, firing)?;
        }
        Ok(())
    }

    /// A host that works again starts its clock at zero. Only such hosts count for a relapse.
    fn release(&mut self, hosts: &[Host], firing: &Firing) {
        let mut failing = BTreeMap::<String, usize>::new();
        for (host, debt) in hosts.iter().zip(&mut self.debts) {
            debt.alerts.retain(|id, _| firing.contains_key(id));
            debt.released.retain(|id| debt.alerts.contains_key(id));
            if !host.is_up || host.silent_since.is_some() || !host.is_listed {
                for id in &debt.released {
                    *failing.entry(id.clone()).or_default() += 1;
                }
            } else if debt.has_relapsed || debt.released.len() < debt.alerts.len() {
                debt.released = debt.alerts.keys().cloned().collect();
                debt.has_relapsed = false;
                debt.downtime = 0;
            }
        }
        let is_relapse = |id: &String| {
            let page = &firing[id];
            page.scope.starts_with("target=")
                || failing.get(id).is_some_and(|&count| 2 * count > page.hosts.len())
        };
        for (_, debt) in hosts.iter().zip(&mut self.debts).filter(|(host, _)| !host.is_up) {
            debt.has_relapsed |= debt.released.iter().any(is_relapse);
        }
    }

    fn follow(&mut self, now: u64, hosts: &[Host]) {
        let is_start = self.debts.is_empty();
        self.debts.resize(hosts.len(), Debt::default());
        for (number, host) in hosts.iter().enumerate() {
            let debt = &mut self.debts[number];
            debt.removed.take_if(|(at, has_paged)| {
                now + AT_ONCE >= *at + if *has_paged { 86_400 } else { 1_800 }
            });
            match (std::mem::replace(&mut debt.was_listed, host.is_listed), host.is_listed) {
                (false, true)
                    if debt.removed.take().is_none()
                        && debt.last_listed.is_none_or(|at| now > at + 60) =>
                {
                    debt.boot = Some(if is_start { 0 } else { now + 300 });
                    debt.downtime = 0;
                }
                (true, false) if debt.out > 0 && debt.has_answered => {
                    let has_paged =
                        debt.owed == 0 && debt.alerts.values().any(|&is_counted| is_counted);
                    debt.removed = (has_paged || debt.owed > 0).then_some((now, has_paged));
                }
                _ => {}
            }
            debt.last_listed = debt.last_listed.max(host.is_listed.then_some(now));
            let group = self.domains.entry(host.domains[0]).or_default();
            if host.outage.is_some() && debt.out == 0 {
                group.last_death = now;
            } else if now > group.last_death + 600 {
                group.is_in_backoff = [false; 2];
            }
            let is_out = host.outage.is_some() && !host.is_in_maintenance;
            debt.out = if is_out { debt.out + 1 } else { 0 };
            debt.has_answered |= host.is_up || is_out && host.outage != Some("down");
            if is_out {
                debt.downtime += 1;
                debt.last_out = now;
            } else if now >= debt.last_out + self.resolve_after {
                debt.downtime = 0;
            }
            if is_out || !host.is_up && !host.is_in_maintenance && !debt.alerts.is_empty() {
                debt.last_bad = now;
            } else if now > debt.last_bad + self.resolve_after + AT_ONCE
                && host.silent_since.is_none()
            {
                debt.alerts.clear();
            }
            if host.is_up && debt.boot.take().is_some() {
                // It takes the place of the host of its group that was removed first.
                let debts = self
                    .debts
                    .iter_mut()
                    .zip(hosts)
                    .filter(|(_, neighbour)| neighbour.domains[0] == host.domains[0]);
                let mut removed: Vec<_> =
                    debts.map(|(of_neighbour, _)| &mut of_neighbour.removed).collect();
                let first =
                    removed.iter().filter_map(|slot| slot.filter(|removal| !removal.1)).min();
                removed.iter_mut().filter(|slot| ***slot == first).for_each(|slot| **slot = None);
            }
        }
    }

    /// Rule 4, and the exception for the hosts of an outage that has just paged.
    fn announce(
        &mut self,
        now: u64,
        hosts: &[Host],
        id: &str,
        firing: &Firing,
    ) -> Result<(), String> {
        let page = &firing[id];
        let [down, size] = page.total().unwrap_or([1, 1]);
        let is_cut_off =
            self.is_cluster && page.scope.starts_with("parent=") && page.cause.contains("behind ");
        let window = match page.hosts.len() {
            _ if 2 * down >= size || is_cut_off => TOGETHER,
            1_000.. => 5,
            _ => 0,
        };
        let latest = page.time + 2 + window;
        // A host that is listed again keeps its downtime.
        let debts = page.hosts.iter().map(|&number| &self.debts[number]);
        let longest = debts.map(|debt| debt.out.max(debt.downtime)).max().unwrap_or(0);
        let mut groups = BTreeSet::new();
        let mut dead = 0;
        for (number, (host, debt)) in hosts.iter().zip(&mut self.debts).enumerate() {
            // A host that only missed some pings at the page can still fail together with it.
            let is_member = debt
                .alerts
                .get(id)
                .is_some_and(|&is_counted| is_counted || !debt.released.contains(id));
            if now > page.time && (host.silent_since.is_none() || is_member) {
                continue;
            }
            let is_within =
                host.is_listed && !host.is_in_maintenance && page.has_in_shared_scope(host);
            let counts = page.kind == "service" || !host.lacks_service();
            dead += usize::from(is_within && debt.out > 0 && counts);
            if now == page.time && page.hosts.contains(&number) {
                debt.alerts.insert(id.to_owned(), true);
                debt.last_bad = now;
                debt.removed = debt.removed.map(|(at, _)| (at, true));
                if page.is_at_deadline() || page.rule == "backoff" {
                    groups.insert(host.domains[0]);
                }
            } else if is_within
                && page.reaches(host)
                && host.silent_since.is_some_and(|at| at <= latest)
            {
                let is_owed = debt.owed > AT_ONCE
                    && debt.alerts.is_empty()
                    && debt.has_answered
                    && (!page.is_at_deadline() || longest < debt.out + TOGETHER);
                let counts_it = |other: &Page| other.time == now && other.hosts.contains(&number);
                if now == page.time
                    && is_owed
                    && host.outage == Some(page.kind)
                    && !firing.values().any(counts_it)
                {
                    return Err(format!("rule 4: {page:?} leaves out host {number}"));
                }
                debt.alerts.insert(id.to_owned(), false);
                debt.released.remove(id);
                debt.last_bad = now;
            }
        }
        for group in groups {
            let group = self.domains.entry(group).or_default();
            let level = usize::from(page.is_critical);
            group.pages[level].push(now);
            group.pages[level].retain(|&at| now <= at + 1_800 + AT_ONCE);
            group.is_in_backoff[level] |= group.pages[level].len() >= 3;
        }
        if now == page.time && down < dead {
            return Err(format!("rule 4: {page:?} lacks the total of {dead}"));
        }
        Ok(())
    }

    /// Rule 3, and the rule for a group without a live host.
    fn check_domains(&mut self, now: u64, hosts: &[Host], firing: &Firing) -> Result<(), String> {
        let mut members: BTreeMap<usize, Vec<(&Host, &Debt)>> = BTreeMap::new();
        for (host, debt) in hosts.iter().zip(&self.debts) {
            host.domains
                .iter()
                .for_each(|&domain| members.entry(domain).or_default().push((host, debt)));
        }
        let count = |domain: usize, is: &dyn Fn(&Host, &Debt) -> bool| {
            members[&domain].iter().filter(|(host, debt)| is(host, debt)).count()
        };
        let has_paged_since = |domain, since| {
            count(domain, &|_, debt| debt.alerts.keys().any(|id| firing[id].time + 80 >= since)) > 0
        };
        let is_half_down = |zone| {
            has_paged_since(zone, now.saturating_sub(1_800))
                && 2 * count(zone, &|host, debt| {
                    host.is_listed && !host.is_up && !debt.alerts.is_empty()
                }) >= count(zone, &|host, _| host.is_listed)
        };
        for (&number, in_domain) in &members {
            let domain = self.domains.entry(number).or_default();
            let first = &in_domain[0].0.domains;
            let removed = count(number, &|_, debt| matches!(debt.removed, Some((_, false))));
            // Hosts that have never answered count when the time to boot of one of them ends.
            let booted = count(number, &|_, debt| {
                debt.owed > 5
                    && !debt.has_answered
                    && debt.boot.is_some_and(|end| now <= end + AT_ONCE + 2 * STRIDE)
            });
            let owed = removed
                + count(number, &|_, debt| debt.owed > 5 && (debt.has_answered || booted > 0));
            let is_of_deaths =
                count(number, &|host, debt| host.lacks_service() && debt.owed > 5) == 0;
            let size = owed
                + count(number, &|host, debt| {
                    host.is_listed
                        && !host.is_in_maintenance
                        && debt.owed <= 5
                        && (debt.out == 0 || debt.owed > 0 || is_of_deaths && host.lacks_service())
                });
            let is_emergency = owed >= if number == first[0] { 2 } else { 3 }
                && (2 * owed >= size || owed >= 100 && 10 * owed >= size);
            let is_spreading = || {
                let racks: BTreeSet<_> =
                    members[&first[1]].iter().map(|member| member.0.domains[2]).collect();
                in_domain.iter().all(|member| member.0.domains[2] == first[2])
                    && racks.into_iter().filter(|&rack| is_half_down(rack)).count() >= 3
            };
            domain.emergency =
                if is_emergency && !is_spreading() { domain.emergency + STRIDE } else { 0 };
            if domain.emergency > AT_ONCE {
                return Err(format!(
                    "rule 3: {owed} of {size} hosts of domain {number} are unannounced: {in_domain:?}"
                ));
            }
            let works = |host: &Host, debt: &Debt| {
                host.is_up && !host.is_in_maintenance || host.lacks_service() && debt.owed == 0
            };
            if count(number, &works) > 0 {
                domain.none_up = (number == first[0]).then_some(0);
                domain.last_up = now;
            } else if has_paged_since(number, domain.last_up) {
                domain.none_up = domain.none_up.map(|time| time.min(300));
            } else if count(number, &|_, debt| {
                debt.out > 0
                    && debt.alerts.is_empty()
                    && (debt.has_answered || debt.boot > Some(now))
            }) > 0
            {
                domain.none_up = domain.none_up.map(|time| time + STRIDE);
                domain.last_short = now;
            } else if now >= domain.last_short + self.resolve_after
                && count(number, &|host, _| host.is_listed && host.is_in_maintenance) > 0
            {
                // As for a host, a long maintenance ends the sum of earlier outages.
                domain.none_up = domain.none_up.map(|_| 0);
            }
            if domain.none_up > Some(300 + 2 * AT_ONCE) {
                return Err(format!("no host of a group is up: {in_domain:?}"));
            }
        }
        Ok(())
    }
}
