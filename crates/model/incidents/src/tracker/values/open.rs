//! An open incident with its members, which are hosts, jobs or a path. All stages may read
//! it, and only the life cycle changes it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use heartprobe_fleet::{Fleet, Target};
use heartprobe_verdicts::check_failure::FailedCheck;
use probe_common::index::TargetIndex;

use super::step::{Clock, START};
use crate::{Headline, Incident, tracker::compat};

/// How many references it keeps.
pub const REFERENCES: usize = 10;

/// The group in the scope of a page for several groups. Such a page has no hosts as members.
pub const SEVERAL_GROUPS: &str = "*";

/// Growth pages again once it reaches both this factor and the following number of new members.
const GROWTH_FACTOR: u32 = 4;
const MIN_GROWTH: u32 = 10;

/// What can be a member of an incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberId {
    Host(TargetIndex),
    /// By its key: a job, a path, a group, a host that the fleet lacks, or one that has restarted.
    Key(u64),
}

/// How a member is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// It has the incident's symptom.
    Failing,
    /// It is out of service, but the incident has released it, is not urgent enough for it, or has
    /// another owner.
    Unannounced,
    /// It has a less severe symptom, which the incident explains for as long as it would wait for a
    /// relapse.
    LessSevere {
        is_affected: bool,
    },
    /// Its recovery cannot be observed.
    Unclear,
    /// It counts as well, but has yet to show that all its services work.
    Starting,
    Well,
    /// It went into maintenance, or was removed.
    Withdrawn,
}

/// Whether an incident accounts for the symptom of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    None,
    Explains,
    /// The member stays until it has another incident.
    Leaving,
    /// Like `Leaving`, for a host that this incident has announced.
    StillDown,
}

impl Claim {
    pub const fn is_leaving(self) -> bool {
        matches!(self, Self::Leaving | Self::StillDown)
    }
}

#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct Member {
    /// Identifies it in the next run.
    pub key: u64,
    /// Whether it joined as a zombie, so that this symptom is part of the outage.
    pub is_zombie: bool,
    pub is_affected: bool,
    /// Whether it has worked again, so that the incident covers only a relapse.
    pub is_released: bool,
    /// Whether its status at the last review was [`Status::Failing`].
    pub was_failing: bool,
    pub claim: Claim,
    pub well_since: Option<Clock>,
}

impl Member {
    pub const fn new(key: u64, is_affected: bool) -> Self {
        Self {
            key,
            is_zombie: false,
            is_affected,
            is_released: !is_affected,
            was_failing: false,
            claim: Claim::Explains,
            well_since: None,
        }
    }
}

/// How the failures of an incident arrive.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wave {
    /// When a member last joined.
    pub last_arrival: Option<Clock>,
    /// Whether a later incident includes its members, and takes new ones in its place.
    pub is_absorbed: bool,
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub struct OpenIncident {
    pub incident: Arc<Incident>,
    pub members: BTreeMap<MemberId, Member>,
    /// For the kind `zombie`, the services that the page has named, by the key of their host.
    pub services: BTreeMap<u64, Vec<String>>,
    pub wave: Wave,
    /// Its members as other monitors get them; `None` after a change.
    pub shared: Option<Arc<crate::SharedMembers>>,
    /// When this monitor opened, adopted or restored it.
    pub began: Clock,
    /// When it paged, which is earlier if it was adopted or restored.
    pub opened: Clock,
    /// Whether another monitor opened it during this run.
    pub is_adopted: bool,
    /// Whether nearly all members have been well since the last time that most were down.
    pub has_ebbed: bool,
    /// Until when it covers the released members that fell silent together with most others.
    pub cover_end: Clock,
    /// When a timer of it expires.
    pub next_review: Option<Clock>,
    /// Since when at most half as many members are affected as at its peak.
    pub recovered: Option<Clock>,
    /// Since when some sites of a warning have had critical loss, and the others not.
    pub uneven_since: Option<Clock>,
    /// When the reasons of its failed checks are read next.
    pub checks_due: Clock,
    /// The reason of its checks when more than half of its peak was last affected.
    pub check_of_most: Option<FailedCheck>,
    /// Since when its dead services have had no reason.
    pub unexplained_since: Option<Clock>,
    /// The number of affected members in its page; 0 until it is published.
    pub paged: u32,
    /// How many hosts a member stands for. Only a path, certificate or group stands for several.
    pub weight: u32,
    /// What is wrong now, for jobs and paths.
    pub detail: String,
    pub is_new: bool,
    /// Whether readers have yet to see a change.
    pub is_changed: bool,
}

impl OpenIncident {
    pub fn new(headline: Headline, clock: Clock) -> Self {
        Self {
            is_new: true,
            began: clock,
            opened: clock,
            ..Self::restore(Incident::new(headline), BTreeMap::new())
        }
    }

    pub fn restore(incident: Incident, members: BTreeMap<MemberId, Member>) -> Self {
        let headline = &incident.headline;
        Self {
            members,
            services: BTreeMap::new(),
            wave: Wave::default(),
            shared: None,
            began: START,
            opened: START,
            is_adopted: false,
            has_ebbed: false,
            cover_end: Clock::ZERO,
            next_review: None,
            recovered: None,
            uneven_since: None,
            checks_due: START,
            check_of_most: incident.check.clone(),
            unexplained_since: None,
            paged: compat::paged_hosts(&incident),
            weight: headline.scope.path().map_or(1, |_| incident.affected.max(1)),
            detail: incident.detail().to_owned(),
            is_new: false,
            is_changed: true,
            incident: incident.into(),
        }
    }

    pub fn headline(&self) -> &Headline {
        &self.incident.headline
    }

    pub fn has_several_groups(&self) -> bool {
        self.headline().short_group() == Some(SEVERAL_GROUPS)
    }

    pub fn edit(&mut self) -> &mut Incident {
        self.is_changed = true;
        Arc::make_mut(&mut self.incident)
    }

    pub fn hosts(&self) -> impl Iterator<Item = (TargetIndex, &Member)> {
        self.members.iter().map_while(|(subject, member)| match subject {
            MemberId::Host(host) => Some((*host, member)),
            MemberId::Key(_) => None,
        })
    }

    /// Returns the hosts that are affected, and are not about to leave.
    pub fn affected(&self) -> impl Iterator<Item = TargetIndex> {
        self.hosts()
            .filter(|(_, member)| member.is_affected && !member.claim.is_leaving())
            .map(|(host, _)| host)
    }

    pub fn member(&self, host: TargetIndex) -> Option<&Member> {
        self.members.get(&MemberId::Host(host))
    }

    /// Returns the services of a member that the page has named.
    pub fn services_of(&self, member: &Member) -> &[String] {
        let named = self.services.get(&member.key);
        named.map_or(self.headline().service.as_slice(), Vec::as_slice)
    }

    /// Returns whether any of these sorted hosts is a member.
    pub fn has_any(&self, hosts: &[TargetIndex]) -> bool {
        if hosts.len() < self.members.len() {
            return hosts.iter().any(|&host| self.member(host).is_some());
        }
        self.hosts().any(|(host, _)| hosts.binary_search(&host).is_ok())
    }

    /// Returns its members among `hosts`, which are sorted. The cost depends on the smaller of the
    /// two lists.
    pub fn among(&self, hosts: &[TargetIndex]) -> Vec<(TargetIndex, Claim)> {
        if hosts.len() <= self.members.len() {
            let claim = |&host| Some((host, self.member(host)?.claim));
            return hosts.iter().filter_map(claim).collect();
        }
        self.hosts()
            .filter(|(host, _)| hosts.binary_search(host).is_ok())
            .map(|(host, member)| (host, member.claim))
            .collect()
    }

    pub fn count(&self) -> u32 {
        let affected = self.members.values().filter(|member| member.is_affected);
        affected.count() as u32 * self.weight
    }

    pub fn is_over(&self) -> bool {
        self.members.is_empty()
    }

    /// Returns whether new failures can join it: it has not recovered, and the last one arrived
    /// within `window`.
    pub fn is_live(&self, clock: Clock, window: Duration) -> bool {
        let is_recent = |last: Clock| clock.saturating_sub(last) <= window;
        self.takes_hosts() && self.wave.last_arrival.is_some_and(is_recent)
    }

    /// Returns whether it has neither recovered nor been succeeded.
    pub const fn takes_hosts(&self) -> bool {
        self.recovered.is_none() && !self.wave.is_absorbed
    }

    /// Returns whether it has become so much larger than its page said that a successor must page
    /// again.
    pub fn has_outgrown_its_page(&self) -> bool {
        let least = (GROWTH_FACTOR * self.paged).max(self.paged + MIN_GROWTH);
        self.members.len() as u32 >= least
            && self.paged > 0
            && !self.wave.is_absorbed
            && self.count() >= least
    }

    /// Asks for a review at `due`, unless one is earlier.
    pub fn review_at(&mut self, due: Clock) {
        self.next_review = Some(self.next_review.map_or(due, |next| next.min(due)));
    }

    /// Adds a failing member. Returns whether it is new.
    pub fn add(&mut self, subject: MemberId, key: u64, clock: Clock) -> bool {
        self.is_changed = true;
        self.review_at(clock);
        let before = self.members.insert(subject, Member::new(key, true));
        before.is_none()
    }

    pub fn add_host(&mut self, fleet: &Fleet, host: TargetIndex, is_zombie: bool, clock: Clock) {
        if let Some(target) = fleet.target(host) {
            self.add(MemberId::Host(host), fleet.key_of(target), clock);
            self.members
                .entry(MemberId::Host(host))
                .and_modify(|member| member.is_zombie = is_zombie);
            self.note_target(fleet, target);
        }
    }

    /// Records the name and the labels of a member.
    pub fn note_target(&mut self, fleet: &Fleet, target: &Target) {
        let incident = self.edit();
        let labels = fleet.all_labels_of(target);
        incident.note_labels(
            Some(&fleet.group_of(target).name),
            labels.map(|(name, value)| (&**name, &**value)),
        );
        incident.name_member(|| fleet.id_of(target));
    }
}

/// Returns the incidents that began here within `window` with their positions, the newest first.
pub fn recent(
    open: &[OpenIncident],
    clock: Clock,
    window: Duration,
) -> impl Iterator<Item = (usize, &OpenIncident)> {
    let open = open.iter().enumerate().rev();
    open.take_while(move |(_, open)| clock.saturating_sub(open.began) <= window)
}
