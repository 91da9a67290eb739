//! Incidents of hosts.
//!
//! Each step notes whose condition has changed ([`troubles`], [`inventory`]), and reviews the
//! incidents that this or a timer concerns ([`review`]). Hosts that no incident explains are
//! [`waiting`]. The rules in [`outages`], [`groups`], [`tickets`] and [`milder`] decide on their
//! incidents, and [`assign`] applies the decisions.

mod adopt;
mod assign;
mod debts;
mod draft;
mod groups;
mod host_map;
mod inventory;
mod milder;
mod outages;
mod peers;
mod review;
mod saved;
mod scopes;
mod services;
mod status;
mod tickets;
mod troubles;
mod unwatched;
mod waiting;

use std::{sync::Arc, time::Duration};

use foldhash::HashMap;
use heartprobe_fleet::{Class, Fleet};
use probe_common::index::TargetIndex;

pub(super) use self::saved::SavedHosts;
use self::{
    assign::Assignment,
    groups::Groups,
    inventory::Inventory,
    review::Flap,
    tickets::Restarts,
    troubles::Troubles,
    waiting::{Need, Stage, Topic, Waiting},
};
use super::{
    Clock, Step,
    contract::{Contract, Standing},
    ledger::Ledger,
    open::{Claim, Subject},
};
use crate::{HostCondition, IncidentKind, IncidentSettings, Pattern};

#[derive(Debug, Default)]
pub(super) struct Hosts {
    fleet: Arc<Fleet>,
    settings: IncidentSettings,
    inventory: Inventory,
    troubles: Troubles,
    waiting: Waiting,
    contract: Contract,
    groups: Groups,
    restarts: Restarts,
    flaps: Vec<Flap>,
    /// When this monitor first heard of each incident that other monitors offer.
    heard: HashMap<String, Clock>,
    /// When a leader must next apply the rules.
    wake: Option<Clock>,
    /// Increases whenever the state of a host may have changed.
    pub revision: u64,
    /// When the rules were last applied.
    last_run: Clock,
    /// The first and the last change of a host since then.
    changed: Option<(Clock, Clock)>,
}

impl Hosts {
    /// Returns the hosts that miss pings but are not dead yet.
    pub fn silent(&self) -> impl Iterator<Item = TargetIndex> {
        let hosts = self.troubles.iter();
        hosts.filter_map(|(host, trouble)| {
            (trouble.condition == HostCondition::Silent).then_some(host)
        })
    }

    /// Returns the hosts that some monitors miss, in ascending order.
    pub fn disputed(&self) -> Vec<TargetIndex> {
        self.troubles.disputed.iter().copied().collect()
    }

    /// Returns the hosts with this symptom that no incident of hosts explains.
    pub fn waiting_with(&self, kind: IncidentKind) -> impl Iterator<Item = TargetIndex> {
        self.waiting.hosts.iter().filter_map(move |(&host, own)| {
            (own.topic.kind == kind && own.since.is_some()).then_some(host)
        })
    }

    /// Returns when the next step is needed, unless a host changes.
    pub fn next_due(&self) -> Option<Clock> {
        self.wake.into_iter().chain(self.inventory.recount).min()
    }

    fn note_change(&mut self, clock: Clock) {
        self.wake = Some(self.wake.map_or(clock, |wake| wake.min(clock)));
        self.revision += 1;
    }

    /// Reads the conditions that have changed, and reviews the incidents that they or a timer
    /// concern. `touched` hosts are read in any case. `orphans` have lost their incident to a
    /// decision of another monitor.
    pub fn review(
        &mut self,
        step: &Step<'_>,
        ledger: &mut Ledger,
        mut touched: Vec<TargetIndex>,
        orphans: &[TargetIndex],
    ) {
        let clock = ledger.clock;
        let mut up = self.judge_new(step, &mut touched);
        let mut candidates = step
            .view
            .changed()
            .unwrap_or_else(|| [self.troubles.all.hosts(), step.view.unwell()].concat());
        candidates.extend(&touched);
        sort(&mut candidates);
        for host in candidates {
            let was_new = self.troubles.history(host).is_new();
            if self.inventory.unjudged(host).is_none() && self.troubles.read(step, host, clock) {
                up.extend((was_new && !self.troubles.history(host).is_new()).then_some(host));
                touched.push(host);
            }
        }
        sort(&mut touched);
        sort(&mut up);
        self.troubles.sweep(clock, step.settings.resolve_after);
        let is_recounted = self.count_removed(&up, clock);

        let changed = touched.clone();
        self.flaps.retain(|flap| flap.is_relevant(clock));
        for open in &mut ledger.open {
            let is_due = open.next_review.is_some_and(|due| due <= clock);
            // A new host can already be a member, if a peer has named it.
            let has_news = || open.has_any(&changed) || open.has_any(&up);
            if open.headline().is_of_hosts() && (is_due || has_news()) {
                touched.extend(self.review_incident(step, open, &changed, clock));
            }
            review::note_trace(step, open, clock);
        }
        touched.extend(orphans);
        sort(&mut touched);
        if is_recounted || !touched.is_empty() || !up.is_empty() || self.has_new_excuses(step) {
            self.classify(ledger, &touched);
            self.count_groups(step, clock);
            self.changed.get_or_insert((clock, clock)).1 = clock;
            self.note_change(clock);
        }
        self.review_groups(step, ledger);
        for host in orphans {
            if let Some(own) = self.waiting.hosts.get_mut(host)
                && own.need == Need::Failure
            {
                own.need = Need::Orphan;
            }
        }
    }

    /// Updates which of these sorted hosts wait for an incident, and their standing in the census.
    fn classify(&mut self, ledger: &mut Ledger, hosts: &[TargetIndex]) {
        let (fleet, clock, claims) = (
            self.fleet.clone(),
            ledger.clock,
            claims(ledger, &mut self.troubles, hosts),
        );
        for &host in hosts {
            let (claim, trouble) = (claims.get(&host).copied(), self.troubles.get(host));
            let claim = claim.filter(|own| {
                own.0 != Claim::Explains || self.troubles.owed_services(host).next().is_none()
            });
            let is_elastic = self.is_elastic(host);
            let condition = trouble.map_or(&HostCondition::Well, |own| &own.condition);
            let topic = Topic::of_condition(condition);
            let is_out = topic.as_ref().is_some_and(|own| own.kind.is_outage());
            let is_explained = matches!(claim, Some((Claim::Explains, _)));
            match topic
                .zip(trouble)
                .filter(|_| !is_explained && (is_out || !is_elastic))
            {
                Some((topic, trouble)) => self.waiting.note(host, topic, trouble, clock),
                None => self.waiting.remove(&fleet, host, clock),
            }
            if let Some((own, _)) = self.waiting.hosts.get_mut(&host).zip(claim) {
                own.need = Need::StillDown;
            }
            if let Some(own) = self.waiting.hosts.get_mut(&host).filter(|_| is_elastic) {
                own.need = Need::Elastic;
            }
            let history = self.history(host);
            let is_unsure =
                history.is_new() || trouble.is_some_and(|own| own.failed.is_some() || own.is_out());
            let standing = match (claim, self.waiting.get(host)) {
                _ if *condition == HostCondition::Maintenance => Standing::Maintenance,
                _ if !is_out && !is_unsure => Standing::Up,
                (_, Some(own)) if is_elastic && own.stage > Stage::Gathering => Standing::Elastic,
                (Some((_, Pattern::NeverAnswered)), _) => Standing::Stale,
                (Some(_), _) => Standing::Announced,
                (None, Some(own)) if own.is_unannounced(clock) => match own.stage {
                    Stage::Gathering => Standing::Gathering,
                    _ => Standing::Unannounced,
                },
                (None, _) => Standing::Pending,
            };
            let (before, group) = (self.contract.census.standing(host), group_of(&fleet, host));
            self.contract.census.set(host, standing);
            match (standing, history.downtime.since()) {
                (Standing::Gathering | Standing::Announced, Some(death)) if !history.is_new() => {
                    let audience = self.audience(host);
                    self.contract.note_death((group, &audience), death, clock);
                }
                // On its way up, a host may pass through a time without a verdict.
                (Standing::Up | Standing::Pending, _)
                    if before == Standing::Unannounced && history.allowance.is_zero() =>
                {
                    self.restarts.expect(&fleet, host, clock);
                }
                _ => {}
            }
            if standing == Standing::Up {
                self.restarts.note_up(&fleet, host, clock);
            }
        }
    }

    /// Gives the waiting hosts their incidents. `covered` hosts, in ascending order, are explained
    /// by a broken path.
    pub fn assign(&mut self, step: &Step<'_>, ledger: &mut Ledger, covered: &[TargetIndex]) {
        if !covered.is_empty() {
            for open in &mut ledger.open {
                for (host, claim) in open.among(covered) {
                    if claim.is_leaving() {
                        open.members.remove(&Subject::Host(host));
                        open.is_changed = true;
                    }
                }
            }
        }
        if self.waiting.cover(covered, ledger.clock) {
            self.note_change(ledger.clock);
        }
        Assignment {
            step,
            now: ledger
                .clock
                .saturating_sub(ledger.delay.unwrap_or_default()),
            ledger,
            hosts: self,
        }
        .run();
    }
}

/// Returns those of these sorted hosts that an incident counts, with its claim and its pattern.
/// Takes explained hosts out of the incidents that they are leaving.
/// Notes which of their services the incidents have named.
fn claims(
    ledger: &mut Ledger,
    troubles: &mut Troubles,
    hosts: &[TargetIndex],
) -> HashMap<TargetIndex, (Claim, Pattern)> {
    let (mut explained, mut leaving) = (HashMap::default(), Vec::new());
    let mut claims = HashMap::default();
    for &host in hosts {
        if let Some(own) = troubles.all.get_mut(host) {
            own.services.forget_pages();
        }
    }
    for (at, open) in ledger.open.iter().enumerate() {
        if !open.has_any(hosts) {
            continue;
        }
        for (host, claim) in open.among(hosts) {
            if claim == Claim::Explains {
                explained.insert(host, at);
                if let Some(own) = troubles.all.get_mut(host) {
                    own.services.note_page(open, host);
                }
                claims.insert(host, (claim, open.headline().pattern));
            } else if claim == Claim::StillDown {
                claims.entry(host).or_insert((claim, Pattern::Outage));
            }
            leaving.extend(claim.is_leaving().then_some((host, at)));
        }
    }
    for (host, at) in leaving {
        let is_owed = troubles.owed_services(host).next().is_some();
        if let Some(&other) = explained.get(&host).filter(|_| !is_owed) {
            let successor = ledger.open[other].incident.clone();
            ledger.open[at].hand_over(Subject::Host(host), &successor.headline);
        }
    }
    claims
}

fn class_of(fleet: &Fleet, host: TargetIndex) -> Option<&Class> {
    Some(fleet.class_of(fleet.target(host)?))
}

fn group_of(fleet: &Fleet, host: TargetIndex) -> &str {
    let target = fleet.target(host);
    target.map_or("", |target| &fleet.group_of(target).name)
}

fn interval_of(fleet: &Fleet, host: TargetIndex) -> Duration {
    class_of(fleet, host).map_or(Duration::ZERO, |class| class.interval)
}

fn sort(hosts: &mut Vec<TargetIndex>) {
    // The stable sort merges sorted runs in linear time.
    hosts.sort();
    hosts.dedup();
}

/// Returns whether a sorted list has a host.
fn has(hosts: &[TargetIndex], host: TargetIndex) -> bool {
    hosts.binary_search(&host).is_ok()
}
