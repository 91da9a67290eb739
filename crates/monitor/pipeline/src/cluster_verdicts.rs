//! The verdicts of a cluster: made of this monitor's opinions and the votes of the others. Targets and services have the numbers
//! of their rows here.

mod names;
mod vetoes;

use std::{collections::HashMap, sync::Arc, time::Duration};

use heartprobe_cluster::{
    Cluster, Membership, PeerMessage,
    agreement::{Agreement, NOBODY, WeakEvidence},
    broadcast::Announcement,
    by_number::ByNumber,
    evidence::EvidenceBoard,
    fleet_digest::FleetDigest,
    lost_votes::LostVotes,
    members::{MemberSet, Members},
    metrics::ClusterMetrics,
    quorum::{HeldState, VoteCount, correct_by_services},
    topic::Topic,
    veto::Veto,
    votes::Changed,
};
use heartprobe_fleet::{Fleet, Service, Target, shares::TargetShare};
use heartprobe_live::{leadership::Leadership, snapshot::Live};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::clock;
use heartprobe_rows::Observed;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, heard_beat::HeardBeat, verdict::State};
use probe_common::index::{ServiceIndex, TargetIndex};
use prometheus::IntGauge;
use tokio::sync::watch;

use self::names::MatchedNames;
pub use self::vetoes::{VetoBoard, VetoedHost};
use super::prober_command::ProberCommand;

/// Added to the time in which all new targets have been pinged: the prober begins with one after the other.
const START_TIME: Duration = Duration::from_secs(5);

/// How often the monitors' lists are compared. Ballots can arrive far more often.
const COMPARE_INTERVAL: Duration = Duration::from_millis(500);

/// How long after the digest of a monitor's new lists its votes on the new targets can arrive.
const VOTE_DELAY: Duration = Duration::from_secs(2);

/// How long a new monitor waits to hear all peers, before a majority is enough.
const JOIN_TIME: Duration = Duration::from_secs(10);

/// Which targets a monitor observes; `None`: all.
pub type OwnShare = Option<Arc<TargetShare>>;

/// What makes the verdicts of a cluster.
pub struct ClusterVerdicts {
    cluster: Cluster,
    /// The names of all monitors.
    names: Vec<Arc<str>>,
    /// The number of this one.
    own: usize,
    agreement: Agreement,
    members: watch::Receiver<Members>,
    leadership: watch::Receiver<Leadership>,
    share: watch::Sender<OwnShare>,
    /// The number of the first service.
    first_service: usize,
    observed: Arc<Observed>,
    started: Moment,
    /// The causes of this monitor's opinions, if the state does not imply them.
    causes: HashMap<u32, Cause>,
    evidence: Arc<EvidenceBoard>,
    vetoes: Arc<VetoBoard>,
    lost_votes: Arc<LostVotes>,
    matched_names: MatchedNames,
    /// The opinions that [may be about another host](names). Their vote is `pending`.
    withheld: HashMap<u32, (State, Cause)>,
    /// The end of [`JOIN_TIME`]; `None` once this monitor has heard its peers.
    joining: Option<Moment>,
    /// How many targets this monitor observes.
    share_size: IntGauge,
    next_comparison: Moment,
    /// Until when each monitor's lists count as different.
    differs_until: Vec<Moment>,
    /// The numbers whose votes count differently since the last fleet.
    unreviewed: Vec<u32>,
    /// Gives commands to the prober that receives beats.
    command: Box<dyn Fn(ProberCommand) + Send>,
}

impl ClusterVerdicts {
    /// Joins the cluster, whose monitors share what they know of maintenance, incidents and `topics`. `on_message` gets what the others say,
    /// and `command` what the prober that receives beats is to do.
    ///
    /// # Errors
    /// When the others cannot be listened for.
    pub fn new(
        membership: Membership,
        metrics: &Arc<MonitorMetrics>,
        live: &Live,
        mut topics: Vec<Arc<dyn Topic>>,
        on_message: impl Fn(PeerMessage) + Send + Sync + 'static,
        command: impl Fn(ProberCommand) + Send + 'static,
    ) -> anyhow::Result<Self> {
        let names: Vec<_> = membership.members.iter().map(|member| member.name.clone()).collect();
        let own = membership.own;
        let rules = membership.rules;
        let begin = if membership.is_standby { Agreement::standby } else { Agreement::new };
        let agreement = begin(&membership.identities(), own, rules);
        let cluster_metrics = ClusterMetrics::new(metrics, &names, own);
        let share_size = cluster_metrics.share_size.clone();
        topics.insert(0, live.incidents.clone());
        // The members of an incident must arrive before its headline.
        topics.insert(0, live.extensions.board::<heartprobe_cluster::outages::OutageBoard>());
        topics.push(live.identity.clone());
        let evidence = live.extensions.board::<EvidenceBoard>();
        topics.push(evidence.clone());
        topics.push(live.extensions.board::<heartprobe_cluster::stale_votes::StaleVotes>());
        topics.push(live.extensions.board::<heartprobe_history::HistoryTopic>());
        topics.push(live.extensions.board::<heartprobe_cluster::page_urls::PageUrls>());
        let cluster = Cluster::join(
            membership,
            cluster_metrics,
            live.maintenance.clone(),
            topics,
            on_message,
        )?;
        Ok(Self {
            members: cluster.members(),
            leadership: watch::Sender::default().subscribe(),
            share: watch::Sender::new(agreement.wanted_share().cloned()),
            cluster,
            differs_until: vec![Moment(0); names.len()],
            names,
            own,
            agreement,
            // Services have the numbers after those of targets.
            first_service: live.observed.target_states.capacity() as usize,
            observed: live.observed.clone(),
            started: clock::monotonic(),
            causes: HashMap::new(),
            evidence,
            vetoes: live.extensions.board(),
            lost_votes: live.extensions.board(),
            matched_names: MatchedNames::new(live),
            withheld: HashMap::new(),
            joining: Some(clock::monotonic() + JOIN_TIME),
            share_size,
            next_comparison: Moment(0),
            unreviewed: Vec::new(),
            command: Box::new(command),
        })
    }

    /// Returns what is known of each monitor, and follows it.
    pub fn members(&self) -> watch::Receiver<Members> {
        self.cluster.members()
    }

    /// Follows from now on who leads.
    pub fn follow_leader(&mut self, leadership: watch::Receiver<Leadership>) {
        self.leadership = leadership;
    }

    /// Returns which targets this monitor is to observe, and follows it.
    pub fn share(&self) -> watch::Receiver<OwnShare> {
        self.share.subscribe()
    }

    /// Follows a new fleet at `now`. Returns the numbers that are new in it.
    pub fn set_fleet(&mut self, fleet: &Arc<Fleet>, now: Moment) -> Vec<u32> {
        let key = |target: &Option<Target>| {
            let target = target.as_ref();
            target.map_or(NOBODY, |target| fleet.key_of(target))
        };
        let service_key = |service: &Option<Service>| {
            let key = service.as_ref().and_then(|service| fleet.service_key(service));
            key.unwrap_or(NOBODY)
        };
        let keys = ByNumber {
            targets: fleet.targets.iter().map(key).collect(),
            services: fleet.services.iter().map(service_key).collect(),
            first_service: self.first_service as u32,
        };
        let digest = digest(fleet, &keys.targets);
        if self.members.borrow()[self.own].fleet.as_deref().is_some_and(|last| *last != digest) {
            self.differs_until.fill(now + VOTE_DELAY);
        }
        let classes = fleet.whole().classes.iter();
        let warm_up =
            classes.map(|class| class.time_to_miss(class.policy.critical_after.into())).max();
        self.cluster.set_fleet(digest, warm_up.unwrap_or_default());
        if fleet.len() == 0 && fleet.unread.is_empty() && fleet.part.is_none() {
            // Streams open with the first votes, and a monitor of jobs alone has none.
            self.cluster.announce(Announcement::default());
        }
        let classes = fleet.classes.iter();
        let pinged = classes.map(|class| class.interval * 2 + class.timeout);
        let patience = pinged.max().unwrap_or_default() + START_TIME;
        let patience = now + patience.as_nanos() as u64;
        self.share_size.set(fleet.len() as i64);
        let share = fleet.part.as_ref().map(|part| part.share.clone());
        let new = self.agreement.set_fleet(keys, share, patience);
        let changed = self.compare_fleets(now);
        self.unreviewed.extend(changed);
        self.causes.retain(|&number, _| self.agreement.key(number).is_some());
        self.vetoes.retain(|key| fleet.whole().find_key(key).is_some());
        // A subject of another shard matters for as long as some monitor misses it.
        self.lost_votes.retain(|key| {
            self.find(key).is_some()
                || self.votes_elsewhere(key, now).iter().any(|(_, state)| !state.is_up())
        });
        self.withheld.retain(|&number, _| self.agreement.key(number).is_some());
        self.matched_names.set_fleet(fleet.clone());
        self.follow_names();
        new
    }

    /// Shares and learns the matched names at the addresses that a new fleet lists twice.
    fn follow_names(&mut self) {
        let agreement = &self.agreement;
        let names = &mut self.matched_names;
        for &number in self.causes.keys() {
            names.share(number, agreement.own_opinion(number));
        }
        names.learn_all();
    }

    fn share_name(&mut self, number: u32) {
        if self.agreement.key(number).is_some() {
            self.matched_names.share(number, self.agreement.own_opinion(number));
        }
    }

    /// Casts the withheld votes that are no longer in doubt. Returns the numbers to judge again.
    fn review_withheld(&mut self) -> Vec<u32> {
        let numbers = self.withheld.keys().copied().collect();
        for (number, (state, cause)) in std::mem::take(&mut self.withheld) {
            self.set_opinion(number, state, cause, None);
        }
        numbers
    }

    /// Returns whether this monitor hears its peers for the first time.
    fn joins(&mut self, now: Moment) -> bool {
        let heard = self.agreement.heard(now);
        let all = self.names.len();
        let is_enough = |end: &mut Moment| heard == all || heard > all / 2 && now >= *end;
        self.joining.take_if(is_enough).is_some()
    }

    /// Notes whose lists differ, and returns the numbers that verdicts may have changed on.
    fn compare_fleets(&mut self, now: Moment) -> Vec<u32> {
        let members = self.members.borrow().clone();
        for member in MemberSet::with_other_lists(&members, self.own).iter() {
            self.differs_until[member] = now + VOTE_DELAY;
        }
        let differs = |&member: &usize| now < self.differs_until[member];
        self.agreement.set_differing((0..members.len()).filter(differs).collect())
    }

    /// Notes this monitor's new opinion. A target, unlike a service, has a `recovery_time`.
    pub fn set_opinion(
        &mut self,
        number: u32,
        state: State,
        cause: Cause,
        recovery_time: Option<Duration>,
    ) {
        let (state, cause) = if self.matched_names.doubts(number, state, self.joining.is_none()) {
            self.withheld.insert(number, (state, cause));
            (State::Pending, Cause::NoResult)
        } else {
            self.withheld.remove(&number);
            (state, cause)
        };
        let held = self.held(number, state, &cause);
        match recovery_time {
            Some(time) => self.agreement.hold_pinged(number, held, time, clock::monotonic()),
            None => self.agreement.hold_with(number, held, self.weak_evidence(number, held)),
        }
        match state {
            State::Pending | State::Up => self.causes.remove(&number),
            _ => self.causes.insert(number, cause),
        };
        self.share_name(number);
    }

    fn weak_evidence(&self, number: u32, held: HeldState) -> Option<WeakEvidence> {
        let service = ServiceIndex(number.checked_sub(self.first_service as u32)?);
        let sessions = &self.observed.sessions;
        if held.has_failed() {
            let beat = sessions.row(self.observed.table.rows(), service).newest_beat();
            return (Moment(beat.at) < self.started).then_some(WeakEvidence::OldFailure);
        }
        let is_never_heard = held.state == State::Dead && !sessions.is_heard(service);
        is_never_heard.then_some(WeakEvidence::NeverHeard)
    }

    /// Has this monitor begin with an opinion of its last run.
    pub fn restore_opinion(&mut self, number: u32, state: State, cause: Cause) {
        let held = self.held(number, state, &cause);
        self.agreement.restore(number, held);
        self.causes.insert(number, cause);
        self.share_name(number);
    }

    fn held(&self, number: u32, state: State, cause: &Cause) -> HeldState {
        let is_service = number as usize >= self.first_service;
        let has_failed = is_service && matches!(cause, Cause::FailureReported(_));
        HeldState { state, is_alive: has_failed || cause.proves_life() }
    }

    /// Takes in what another monitor says at `now`. Returns the numbers that verdicts may have changed on.
    pub fn receive(&mut self, message: PeerMessage, now: Moment) -> Vec<u32> {
        let mut changed = match message {
            PeerMessage::Ballot { from, ballot, at, permit } => {
                drop(permit);
                let changed = self.agreement.receive(from, ballot, at);
                self.compare_beats(from, &changed);
                changed
            }
            PeerMessage::Beats(from, beats) => {
                for beat in beats {
                    (self.command)(ProberCommand::HearBeat(from, beat));
                }
                return Vec::new();
            }
            PeerMessage::Silence(from) => self.agreement.forget(from, now),
        };
        let members = self.members.borrow_and_update().clone();
        let quorum = self.agreement.rules().quorum;
        let fit = (0..members.len()).filter(|&member| members[member].may_vote(quorum));
        let all = self.agreement.set_fit(fit.collect());
        if !all.is_empty() {
            changed = all;
        }
        changed.extend(self.compare_fleets(now));
        changed.append(&mut self.unreviewed);
        if self.joins(now) {
            changed.extend(self.review_withheld());
        }
        if let Some(leader) = &self.leadership.borrow().leader
            && let Some(leader) = self.names.iter().position(|name| name == leader)
        {
            self.agreement.set_leader(leader);
        }
        let mut is_resharded = self.agreement.share_among(MemberSet::able(&members), now);
        if now >= self.next_comparison {
            self.next_comparison = now + COMPARE_INTERVAL;
            is_resharded |= self.agreement.compare_lists(&members, now);
            for (number, peer) in self.agreement.contested_failures(now) {
                self.compare_beats(peer, &[number]);
            }
        }
        if is_resharded {
            let share = self.agreement.wanted_share().cloned();
            self.share.send_replace(share);
        }
        changed
    }

    /// Does the periodic work, and returns the numbers to judge again. See [`Agreement::expire`].
    pub fn expire(&mut self, now: Moment) -> Vec<u32> {
        if self.matched_names.settles() {
            self.follow_names();
        }
        if self.evidence.take_new_names() {
            self.matched_names.learn_all();
        }
        let mut changed = self.agreement.expire(now);
        changed.extend(self.review_withheld());
        changed
    }

    /// Sends another monitor the newest beat of each changed service on which the two disagree.
    fn compare_beats(&self, with: usize, changed: &[u32]) {
        let first = self.first_service as u32;
        for &row in changed.iter().filter(|&&row| row >= first) {
            if self.agreement.disagrees(row, with) {
                (self.command)(ProberCommand::TellBeat(with, ServiceIndex(row - first)));
            }
        }
    }

    /// Tells another monitor the newest beat of a service.
    pub fn tell_beat(&self, to: usize, beat: HeardBeat) {
        self.cluster.tell_beat(to, beat);
    }

    /// Returns the verdict of the cluster on a target or a service at `now`, why, and whether some monitors reach it and others
    /// do not. Its verdict was `before`.
    pub fn verdict(&mut self, number: u32, before: State, now: Moment) -> (State, Cause, bool) {
        let Some(opinions) = self.agreement.opinions(number, now) else {
            return (State::Pending, Cause::NoResult, false);
        };
        // A monitor that hears no majority has nobody to ask, and shows what it sees.
        if self.joining.is_some_and(|end| now >= end)
            && self.agreement.heard(now) <= self.names.len() / 2
            && let Some((state, cause)) =
                self.withheld.get(&number).filter(|opinion| opinion.0.is_up())
        {
            return (*state, cause.clone(), false);
        }
        let opinions = opinions.counted(before);
        let own = self.agreement.own_opinion(number);
        let own_cause = || self.causes.get(&number).cloned();
        let is_service = number as usize >= self.first_service;
        let (state, cause) = self.conclude(opinions, is_service, before, own, own_cause);
        if is_service {
            self.agreement.follow_verdict(number, state);
        }
        if let Some(key) = self.agreement.key(number) {
            // A vote that this monitor has only inherited must not take the place of a lost one.
            let others =
                self.is_inherited(number).then(|| self.agreement.opinions_elsewhere(key, now));
            self.lost_votes.follow(key, others.unwrap_or(opinions), now);
            if !is_service {
                self.note_veto(key, opinions, before, now);
            }
        }
        (state, cause, !is_service && opinions.differ())
    }

    /// Returns the verdict on a host of any shard, after [`correct_by_services`].
    pub fn correct_by_services(
        &mut self,
        verdict: (State, Cause),
        fleet: &Fleet,
        host: TargetIndex,
        now: Moment,
    ) -> (State, Cause) {
        let agreement = &mut self.agreement;
        let rules = agreement.rules();
        let keys = fleet.services_of(host).filter_map(|(_, service)| fleet.service_key(service));
        let services = keys.filter_map(|key| match agreement.find(key) {
            Some(number) => agreement.opinions(number, now),
            None => Some(agreement.opinions_elsewhere(key, now)),
        });
        let is_pinged = fleet.target(host).is_some_and(|host| fleet.class_of(host).pinged);
        correct_by_services(verdict, is_pinged, services.map(VoteCount::confirmed), rules)
    }

    /// Lists or unlists the veto on a host whose verdict was `before`.
    fn note_veto(&self, key: u64, opinions: VoteCount, before: State, now: Moment) {
        self.vetoes.update(key, |last| {
            let veto = Veto::among(opinions, self.agreement.rules(), last.is_some())?;
            let number = self.find(key);
            let peers = self.votes_elsewhere(key, now);
            let peers = peers.into_iter().map(|(monitor, _)| monitor);
            let cause = number.and_then(|number| self.causes.get(&number));
            let was_down = !before.is_up() && before != State::Critical;
            Some(VetoedHost {
                veto,
                voters: peers.chain(number.map(|_| self.own)).collect(),
                since: last.map_or(now, |last| last.since),
                may_be_recovery: last.map_or(was_down, |last| last.may_be_recovery),
                is_behind_dead_parent: matches!(cause, Some(Cause::Behind(_))),
            })
        });
    }

    /// Returns the verdict of the cluster at `now` on something that only other monitors observe, by its key, and why.
    pub fn verdict_elsewhere(
        &self,
        key: u64,
        is_service: bool,
        before: State,
        now: Moment,
    ) -> (State, Cause) {
        let opinions = self.agreement.opinions_elsewhere(key, now).counted(before);
        self.lost_votes.follow(key, opinions, now);
        if !is_service {
            self.note_veto(key, opinions, before, now);
        }
        match self.conclude(opinions, is_service, before, State::Pending, || None) {
            // The caller finds the dead service among those of the host.
            (State::Zombie, _) => (State::Zombie, Cause::ServiceSilent(Arc::default())),
            verdict => verdict,
        }
    }

    /// Returns whether no observer of a key of another shard is known to get answers.
    pub fn is_only_presumed(&self, key: u64, now: Moment) -> bool {
        self.agreement.opinions_elsewhere(key, now).confirmed().reached() == 0
    }

    /// Returns the verdict that follows from these opinions, and why. `own` is this monitor's opinion among them, with its cause.
    fn conclude(
        &self,
        opinions: VoteCount,
        is_service: bool,
        before: State,
        own: State,
        own_cause: impl Fn() -> Option<Cause>,
    ) -> (State, Cause) {
        let rules = self.agreement.rules();
        if is_service {
            let state = opinions.service_verdict(rules);
            let cause = own_cause().filter(|_| own == state);
            let cause = cause.unwrap_or(match state {
                State::Up => Cause::Beats,
                State::Critical => Cause::BeatsOverdue,
                // The caller knows its name.
                State::Dead if opinions.has_failed() => Cause::FailureReported(Arc::default()),
                State::Dead => Cause::SessionEnded,
                State::Unknown => opinions.cause_of_doubt(rules),
                _ => Cause::NoResult,
            });
            return (state, cause);
        }
        let state = opinions.verdict_after(before, rules);
        let cause = match state {
            State::Pending => Cause::NoResult,
            State::Up => Cause::Answers,
            State::Critical if opinions.reached() == 0 && opinions.is_alive() => {
                let own = own_cause().filter(Cause::proves_life);
                own.unwrap_or(Cause::KnownAlive)
            }
            State::Critical
                if opinions.reached() == 0 && own_cause() == Some(Cause::RestartAnnounced) =>
            {
                Cause::RestartAnnounced
            }
            // Another monitor may have counted its last failure a moment sooner.
            State::Critical | State::Zombie
                if let Some(failed @ Cause::Failed(_)) = own_cause() =>
            {
                failed
            }
            State::Dead if let Some(overdue @ Cause::RepliesOverdue(_)) = own_cause() => overdue,
            State::Overloaded | State::Zombie | State::Unknown if own == state => {
                own_cause().unwrap_or(Cause::NoResult)
            }
            State::Unknown => opinions.cause_of_doubt(rules),
            // The caller looks for a dead service.
            State::Zombie => Cause::PortClosed,
            _ => Cause::ReachableFrom(opinions.reached(), opinions.judged()),
        };
        (state, cause)
    }

    /// Returns the number of what this monitor observes by this key.
    pub fn find(&self, key: u64) -> Option<u32> {
        self.agreement.find(key)
    }

    /// Returns what may have changed since the last time on targets that only other monitors observe.
    pub fn take_elsewhere(&mut self) -> Changed {
        self.agreement.take_elsewhere()
    }

    /// Returns this monitor's own opinion.
    pub fn own_opinion(&self, number: u32) -> State {
        self.agreement.own_opinion(number)
    }

    /// Returns whether a target or service was already down when this monitor took it over, and has not answered since.
    pub fn is_inherited(&self, number: u32) -> bool {
        self.agreement.is_inherited(number)
    }

    /// Returns the names of the monitors that vote for one of these states on a target at `now`.
    pub fn voters(&self, number: u32, states: &[State], now: Moment) -> String {
        let votes = self.agreement.votes(number, now);
        let side = votes.iter().filter(|(_, state)| states.contains(state));
        let names: Vec<&str> = side.map(|(monitor, _)| &*self.names[*monitor]).collect();
        names.join(", ")
    }

    /// Returns the opinion of each monitor that observes a target at `now`, by the numbers of the monitors.
    pub fn votes(&self, number: u32, now: Moment) -> Vec<(usize, State)> {
        self.agreement.votes(number, now)
    }

    /// Returns the votes on a target of another shard, by its key.
    pub fn votes_elsewhere(&self, key: u64, now: Moment) -> Vec<(usize, State)> {
        self.agreement.votes_elsewhere(key, now)
    }

    /// Tells the others what is new.
    pub fn announce(&mut self) {
        if let Some(news) = self.agreement.take_news() {
            self.cluster.announce(news);
        }
    }
}

/// Returns the digest of a fleet whose targets have these keys, or of the one that monitors share.
fn digest(fleet: &Fleet, keys: &[u64]) -> FleetDigest {
    if let Some(part) = &fleet.part {
        return FleetDigest::new(part.groups.iter().map(|(name, group)| (&**name, *group)));
    }
    let groups = fleet.digest(|number, _| keys[number.get()]);
    FleetDigest::new(groups.iter().map(|(name, group)| (&**name, *group)))
}
