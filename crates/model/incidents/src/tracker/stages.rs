//! One step. This file decides nothing: it calls the stages in order, and hands values between
//! them.

use probe_common::index::TargetIndex;

use super::{
    clocks::{Clocks, known::KnownHosts},
    due::{Due, announcements, departures, emergencies, facts::Facts, rules, shortages, unprobed},
    grouping::{
        Placement,
        adoption::Offers,
        causes, degraded, evidence,
        latecomers::{self, Latecomers},
        outages,
        peers::{self, ByAddress, Missing},
        placement, scopes, tickets, whole_groups,
    },
    inventory::Inventory,
    life_cycle::{
        checks, cover, dating, figures,
        findings::{self, Findings},
        group_alerts,
        ledger::Ledger,
        members,
        paths::Paths,
        remainder, review, silences, withdrawn,
    },
    values::{Changes, Clock, Decision, Role, Step, Times, Topic, has, sort},
};
use crate::IncidentKind;

#[derive(Debug)]
pub struct Stages {
    pub inventory: Inventory,
    pub clocks: Clocks,
    pub due: Due,
    offers: Offers,
    pub ledger: Ledger,
    pub findings: Findings,
    paths: Paths,
}

impl Stages {
    pub fn new(inventory: Inventory, due: Due, ledger: Ledger) -> Self {
        Self {
            inventory,
            clocks: Clocks::default(),
            due,
            offers: Offers::default(),
            ledger,
            findings: Findings::default(),
            paths: Paths::default(),
        }
    }

    pub fn step(&mut self, step: &Step<'_>) -> Changes {
        self.ledger.take_role(step);
        if step.role == Role::Unable {
            // The next step must review the incident that may open now.
            self.findings.is_idle = false;
            return findings::open_unwatched(step, &mut self.ledger);
        }
        let times @ Times { clock, .. } = self.ledger.times();

        // 1. Inventory.
        let mut moved = self.follow_fleet(step);
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        moved.extend(self.due.groups.elastic.release(known, clock));
        let inherited = |host| Some(self.clocks.get(host)?.history);
        let news = step.view.changed();
        let judged = self.inventory.take_judged(step, news.as_deref(), inherited);

        // 2. Clocks.
        let readings = self.clocks.read(step, &self.inventory, &judged, news, moved, clock);
        let is_recounted = self.count_removed(&readings.up);

        // The incidents of earlier steps say which hosts they still cover.
        let before = self.ledger.open.len();
        let orphans = self.ledger.hear_peers(step);
        let has_ended = self.ledger.open.len() < before;
        // A monitor that has just started may yet hear of a silence from the others.
        if self.ledger.delay.is_some() {
            for open in &mut self.ledger.open {
                silences::end_if_removed(step, open, clock);
            }
        }
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        let reviewed =
            review::incidents(step, &mut self.ledger, known, &self.due.groups, &readings);
        let mut touched = [&readings.changed[..], &reviewed.hosts, &orphans].concat();
        sort(&mut touched);
        for (kind, released) in &reviewed.released {
            for id in released {
                self.clocks.reset(*kind, id);
            }
        }

        // 3. Due: the other failing hosts wait, unless a broken path explains them.
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        self.due.note_up(known, &judged.up, clock);
        self.due.flaps.update(reviewed.flaps, clock);
        let has_news = is_recounted || !touched.is_empty() || !readings.up.is_empty();
        if self.due.groups.note_windows(step) || has_news || has_ended {
            self.update_due(step, &touched);
        }
        let turned = self.due.take_turned();
        if !turned.is_empty() {
            self.update_due(step, &turned);
        }
        group_alerts::follow_peers(&self.due.groups, step, &mut self.ledger);
        self.review_groups(step);
        self.due.waiting.note_orphans(&orphans);
        self.due.waiting.note_owed(step, times);
        let covered = self.paths.explain(step, &self.ledger, &self.due.waiting);
        members::release(&mut self.ledger, &covered);
        self.due.cover(&covered, clock);

        // 4. Grouping: hosts join an incident that has paged, or get a new one when they are due.
        self.adopt_offers(step);
        self.follow_peers(step);
        self.join_latecomers(step);
        if self.ledger.delay.is_some_and(|delay| self.due.is_awake(clock, delay)) {
            self.apply_rules(step, times);
        }

        // 5. Life cycle.
        dating::update(step, &mut self.ledger);
        checks::update(step, &mut self.ledger, &self.clocks);
        remainder::note_parents(
            KnownHosts::new(&self.inventory, &self.clocks),
            &mut self.ledger.open,
        );
        self.findings.step(step, &mut self.ledger);
        self.paths.step(step, &mut self.ledger, &self.clocks);
        withdrawn::recount(step, &mut self.ledger, KnownHosts::new(&self.inventory, &self.clocks));
        self.ledger.publish(step)
    }

    fn update_due(&mut self, step: &Step<'_>, hosts: &[TargetIndex]) {
        let covers = cover::update(&mut self.ledger.open, &mut self.clocks, hosts);
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        self.due.update(step, known, hosts, &covers, self.ledger.clock);
    }

    fn review_groups(&mut self, step: &Step<'_>) {
        let (has_left, released) =
            group_alerts::review(&self.due.groups, &self.due.census, step, &mut self.ledger);
        self.due.groups.reset(&released);
        if has_left {
            self.due.note_change(self.ledger.clock);
        }
    }

    /// Applies the rules in their order of precedence. A page changes who is due by the next rule,
    /// so each rule runs through stages 3 to 5: the inner call says who is due, the outer call
    /// groups those hosts, and [`Self::announce`] opens their incidents.
    fn apply_rules(&mut self, step: &Step<'_>, times: Times) {
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        self.due.begin_round(step, known, times);
        let topics = self.due.waiting.topics().into_iter();
        let (out_of_service, in_service): (Vec<_>, Vec<_>) =
            topics.partition(|topic| topic.kind.is_outage());

        self.announce(step, |f| outages::at_start(f, rules::cold_start(f)));
        for topic in &out_of_service {
            let (found, searched) = causes::shared(&self.facts(step), topic);
            let known = KnownHosts::new(&self.inventory, &self.clocks);
            let due = self.due.note_search(known, topic, &searched, found, times.now);
            self.announce(step, |_| due);
            self.announce(step, |f| latecomers::late_parents(f, &searched));
            let further = emergencies::in_further_zones(&self.facts(step), &searched);
            self.due.note_spreading(&further);
        }
        self.announce(step, |f| tickets::unanswered_scopes(f, &rules::unanswered(f, &Topic::DOWN)));
        let (unwatched, next_unwatched) = unprobed::emergencies(&self.facts(step));
        self.announce(step, |_| unwatched);
        // Each page shrinks the other domains of its hosts, which may end or start an emergency.
        loop {
            while self.announce(step, |f| scopes::of_domains(f, emergencies::largest(f))) {}
            let mut has_paged =
                self.announce(step, |f| scopes::of_domains(f, shortages::none_up(f)));
            for topic in &out_of_service {
                has_paged |= self
                    .announce(step, |f| outages::at_deadline(f, topic, &rules::overdue(f, topic)));
                has_paged |= self
                    .announce(step, |f| outages::narrower(f, topic, &rules::still_down(f, topic)));
            }
            if !has_paged
                && !self.announce(step, |f| scopes::of_domains(f, shortages::last_hosts(f)))
            {
                break;
            }
        }
        self.announce(step, |f| tickets::never_answered(f, rules::unanswered(f, &Topic::DOWN)));
        self.announce(step, unprobed::tickets);
        self.announce_whole_groups(step);
        for topic in &in_service {
            self.announce(step, |f| degraded::decide(f, topic, &rules::degraded(f, topic)));
        }
        self.announce_restarts(step);
        let next_growth = self.announce_growth(step, times.now);
        let next_lapse = self.end_announcements(step, times.now);

        let known = KnownHosts::new(&self.inventory, &self.clocks);
        self.due.end_round(step.role, known, times, &[next_unwatched, next_growth, next_lapse]);
    }

    pub fn known(&self) -> KnownHosts<'_> {
        KnownHosts::new(&self.inventory, &self.clocks)
    }

    fn facts<'a>(&'a self, step: &'a Step<'a>) -> Facts<'a> {
        let Ledger { open, offers, .. } = &self.ledger;
        let times = self.ledger.times();
        Facts::new(step, times, self.known(), &self.due, open, offers)
    }

    /// Continues with a new fleet or new settings. Returns the hosts that must be read again.
    fn follow_fleet(&mut self, step: &Step<'_>) -> Vec<TargetIndex> {
        let Some(change) = self.inventory.compare(step) else {
            return Vec::new();
        };
        let removed = change.removed();
        let clock = self.ledger.clock;
        self.inventory.recount = Some(clock);
        self.count_removed(&[]);
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        let census = &self.due.census;
        self.due.groups.remember_recipients(known, census, &removed, clock);
        let now = (clock, step.time);
        let left =
            departures::records_of(known, census, removed.into_iter(), Some(clock), now).collect();

        self.clocks.follow(|host| change.follow(host));
        let unwell: Vec<_> = self.clocks.listings().collect();
        let returns = self.inventory.follow_fleet(step, &change, left, &unwell, clock);
        self.clocks.inherit(&returns);
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        let is_patched = self.due.follow_fleet(known, &change, &returns.hosts, clock);
        let mut hosts = self.clocks.hosts();
        hosts.extend(members::follow_fleet(&mut self.ledger, &change, &returns));
        if let Some(changed) = change.changed.filter(|_| is_patched) {
            hosts.retain(|&host| has(&changed, host) || self.inventory.unjudged(host).is_some());
        }
        hosts
    }

    /// Updates the removed hosts in the census, after these new hosts have come `up`. Returns
    /// whether they may have changed.
    fn count_removed(&mut self, up: &[TargetIndex]) -> bool {
        let inventory = &mut self.inventory;
        let due = &mut self.due;
        let clock = self.ledger.clock;
        if !inventory.needs_recount(up, clock) {
            return false;
        }
        let empty =
            inventory.starting.map_or_default(|_| due.census.empty_groups(&inventory.fleet));
        inventory.recount(up, &empty, &due.groups.running(), clock);
        let removed = inventory.records.unannounced();
        due.census.set_removed(removed.flat_map(|(_, host)| &host.domains));
        true
    }

    /// Takes over the incidents of other monitors.
    fn adopt_offers(&mut self, step: &Step<'_>) {
        for offers in self.offers.hear(&self.ledger.offers, self.ledger.clock) {
            for (offer, decision, opened) in self.offers.confirm(&self.facts(step), &offers) {
                if let Some(at) = self.ledger.adopt(|headline| headline.id == offer.id) {
                    self.start(step, at, &decision, opened);
                }
            }
        }
    }

    /// Gives outages the members that they have on other monitors, and adopts them if need be.
    fn follow_peers(&mut self, step: &Step<'_>) {
        if step.peers.is_empty() {
            return;
        }
        let by_address = ByAddress::new();
        for at in 0..self.ledger.open.len() {
            let open = &self.ledger.open[at];
            if let Some(missing) =
                peers::missing_members(&self.facts(step), open.headline(), Some(open), &by_address)
            {
                self.join(step, at, &missing.listed);
                self.add_unlisted(at, &missing);
            }
        }
        for offer in self.ledger.offers.clone() {
            if let Some(missing) =
                peers::missing_members(&self.facts(step), &offer, None, &by_address)
                && let Some(at) = self.ledger.adopt(|headline| headline.id == offer.id)
            {
                let opened = self.ledger.clock.saturating_sub(step.age_of(offer.opened));
                let decision = Decision::new(
                    offer.rule,
                    &Topic::of(&offer),
                    offer.scope,
                    missing.listed.clone(),
                );
                self.start(step, at, &decision, opened);
                self.add_unlisted(at, &missing);
            }
        }
    }

    fn add_unlisted(&mut self, at: usize, missing: &Missing) {
        let clock = self.ledger.clock;
        members::add_unlisted(&mut self.ledger.open[at], missing, clock);
        self.inventory.note_announced(missing.unlisted.iter().copied(), clock);
        self.count_removed(&[]);
    }

    fn join_latecomers(&mut self, step: &Step<'_>) {
        let latecomers = Latecomers::find(&self.facts(step));
        for &at in &latecomers.incidents {
            let hosts = latecomers.of(&self.facts(step), at);
            if !hosts.is_empty() {
                self.join(step, at, &hosts);
            }
        }
    }

    /// Gives the hosts of each decision their incidents. Returns whether any host got one.
    fn announce(
        &mut self,
        step: &Step<'_>,
        decide: impl FnOnce(&Facts<'_>) -> Vec<Decision>,
    ) -> bool {
        let mut has_placed = false;
        for decision in decide(&self.facts(step)) {
            let (whole, has_room) = placement::admit(&self.facts(step), decision);
            for part in placement::by_owner(&self.facts(step), &whole) {
                let (placement, part) = placement::place(&self.facts(step), part, &whole, has_room);
                self.carry_out(step, placement, &part);
                has_placed = true;
            }
        }
        has_placed
    }

    fn announce_whole_groups(&mut self, step: &Step<'_>) {
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        self.due.groups.count(known, &self.due.census, step, self.ledger.clock);
        if self.announce(step, |f| whole_groups::decide(f, &shortages::whole_groups(f))) {
            self.review_groups(step);
        }
    }

    fn announce_restarts(&mut self, step: &Step<'_>) {
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        let clock = self.ledger.clock;
        for hosts in self.due.restarts.take_news(known, clock) {
            if let Some(placement) = tickets::of_restarts(&self.facts(step), &hosts) {
                let at = self.ledger.place(placement);
                members::add_restarts(step, &mut self.ledger.open[at], &hosts, clock);
                self.due.restarts.note_counted(known.fleet, &hosts);
            }
        }
    }

    /// Opens successors for the incidents that have grown. Returns when the next one is due.
    fn announce_growth(&mut self, step: &Step<'_>, now: Clock) -> Option<Clock> {
        let mut timers = Vec::new();
        for at in 0..self.ledger.open.len() {
            let open = &self.ledger.open[at];
            match rules::growth(&self.inventory.fleet, open) {
                Some((due, _)) if due > now => timers.push(due),
                Some((_, rule)) => {
                    let (placement, decision) = placement::successor(&self.facts(step), open, rule);
                    self.carry_out(step, placement, &decision);
                }
                None => {}
            }
        }
        timers.into_iter().min()
    }

    /// Ends the allowances that have lapsed. Returns when the rules must be applied for that.
    fn end_announcements(&mut self, step: &Step<'_>, now: Clock) -> Option<Clock> {
        let (lapsed, next) = announcements::lapsed(&self.facts(step));
        for (host, service) in &lapsed {
            self.clocks.end_allowance(*host, service.as_deref());
        }
        if lapsed.is_empty() { next } else { Some(now) }
    }

    fn carry_out(&mut self, step: &Step<'_>, placement: Placement, decision: &Decision) {
        if let Placement::Join(at) = placement {
            return self.join(step, at, &decision.hosts);
        }
        let at = self.ledger.place(placement);
        self.start(step, at, decision, self.ledger.clock);
    }

    /// Gives a new or adopted incident its first members, and counts it as a page at `opened`.
    fn start(&mut self, step: &Step<'_>, at: usize, decision: &Decision, opened: Clock) {
        let headline = self.ledger.open[at].headline();
        let clock = self.ledger.clock;
        let background = evidence::background(&self.facts(step), headline, decision);
        self.ledger.open[at].opened = opened;
        self.join(step, at, &decision.hosts);
        let groups = decision.groups.iter().map(|group| (&*group.name, &group.recipient.labels));
        members::add_groups(&mut self.ledger, at, groups);
        let open = &mut self.ledger.open[at];
        let fleet = step.view.fleet();
        members::complete(open, fleet, decision, background, clock);
        figures::note_probes(step, open, &decision.hosts);
        figures::note_crash_loop(step, open, &decision.hosts);
        figures::name_worst(step, open, &decision.hosts);
        self.inventory.note_paged(decision, clock);
        self.count_removed(&[]);
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        self.due.note_page(known, &self.ledger.open[at], &decision.hosts, opened);
    }

    /// Moves hosts into an incident, and tells the earlier stages.
    fn join(&mut self, step: &Step<'_>, at: usize, hosts: &[TargetIndex]) {
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        members::join(&mut self.ledger, at, known, hosts);
        let open = &self.ledger.open[at];
        let headline = open.headline();
        if headline.kind == IncidentKind::Down && headline.pattern.ticket().is_some() {
            self.clocks.note_never_answered(hosts);
        }
        cover::note_services(open, &mut self.clocks, hosts);
        let known = KnownHosts::new(&self.inventory, &self.clocks);
        self.due.note_joined(known, headline, hosts, self.ledger.clock);
        let mut owed = hosts.to_vec();
        owed.retain(|&host| self.clocks.owed_services(host).next().is_some());
        if !owed.is_empty() {
            self.update_due(step, &owed);
        }
    }
}
