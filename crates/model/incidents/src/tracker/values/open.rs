//! An open incident: a headline, and the rows that it counts or has counted. All stages may read
//! it, and only the life cycle changes it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::{Fleet, Target};
use heartprobe_verdicts::check_failure::FailedCheck;
use probe_common::index::TargetIndex;

use super::{
    row::{Check, FaultId, Row, Subject},
    step::{Clock, START},
};
use crate::{FaultKey, Headline, Incident, Pattern, tracker::compat};

/// How many references it keeps.
pub const REFERENCES: usize = 10;

/// The group in the scope of a page for several groups. Such a page has no hosts as members.
pub const SEVERAL_GROUPS: &str = "*";

/// Growth pages again once it reaches both this factor and the following number of new members.
const GROWTH_FACTOR: u32 = 4;
const MIN_GROWTH: u32 = 10;

/// A subject with rows in an incident.
#[derive(Clone, Copy, Debug)]
pub struct Member {
    pub subject: Subject,
    pub key: u64,
    /// Whether the incident counts any of its rows.
    pub is_affected: bool,
}

/// What the open incidents say about the present symptom of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cover {
    /// An incident with this pattern explains it.
    Explained(Pattern),
    /// A page has counted the host, which has stayed down after most others recovered.
    StillDown,
    /// The host was excused as part of a relapse, which has lasted.
    Lapsed,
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
    pub rows: BTreeMap<FaultId, Row>,
    /// The keys of the members that have left without a recovery. Their rows may be gone.
    pub withdrawn: BTreeSet<u64>,
    /// Those that have worked since. They can fail again before their window ends.
    pub repaired: BTreeSet<u64>,
    /// When they are counted next.
    pub recount_due: Clock,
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
    /// Until when the rows of its present relapse are excused.
    pub relapse_end: Option<Clock>,
    /// Since when half of its hosts have been back at some time. A relapse does not change that.
    pub returned: Option<Clock>,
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

    pub fn restore(incident: Incident, rows: BTreeMap<FaultId, Row>) -> Self {
        let headline = &incident.headline;
        Self {
            rows,
            withdrawn: BTreeSet::new(),
            repaired: BTreeSet::new(),
            recount_due: START,
            wave: Wave::default(),
            shared: None,
            began: START,
            opened: START,
            is_adopted: false,
            has_ebbed: false,
            relapse_end: None,
            returned: None,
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

    /// Returns its subjects, the hosts first and in ascending order.
    pub fn members(&self) -> impl Iterator<Item = Member> {
        let mut rows = self.rows.iter().peekable();
        std::iter::from_fn(move || {
            let (&FaultId { subject, .. }, first) = rows.next()?;
            let mut is_affected = first.is_affected();
            while let Some((_, row)) = rows.next_if(|(id, _)| id.subject == subject) {
                is_affected |= row.is_affected();
            }
            Some(Member { subject, key: first.key, is_affected })
        })
    }

    pub fn hosts(&self) -> impl Iterator<Item = (TargetIndex, Member)> {
        self.members().map_while(|member| match member.subject {
            Subject::Host(host) => Some((host, member)),
            Subject::Key(_) => None,
        })
    }

    /// Returns the hosts that have a `wanted` row, in ascending order.
    pub fn hosts_with(&self, wanted: impl Fn(&Row) -> bool) -> impl Iterator<Item = TargetIndex> {
        let rows = self.rows.iter().filter(move |(_, row)| wanted(row));
        let mut previous = None;
        let hosts = rows.map_while(|(id, _)| id.host());
        hosts.filter(move |&host| previous.replace(host) != Some(host))
    }

    /// Returns the hosts that are affected, and are not about to leave.
    pub fn affected(&self) -> impl Iterator<Item = TargetIndex> {
        self.hosts_with(|row| row.is_affected() && !row.state.is_owed())
    }

    pub fn rows_of(&self, subject: Subject) -> impl Iterator<Item = (&FaultId, &Row)> {
        let rows = self.rows.range(FaultId::of(subject)..);
        rows.take_while(move |(id, _)| id.subject == subject)
    }

    /// Returns the only row of a job, a path or a group.
    pub fn row(&self, key: u64) -> Option<&Row> {
        self.rows.get(&FaultId::of(Subject::Key(key)))
    }

    pub fn has(&self, subject: Subject) -> bool {
        self.rows_of(subject).next().is_some()
    }

    pub fn has_host(&self, host: TargetIndex) -> bool {
        self.has(Subject::Host(host))
    }

    /// Returns the services of a host that have a row.
    pub fn services_of(&self, host: TargetIndex) -> impl Iterator<Item = &str> {
        self.rows_of(Subject::Host(host)).filter_map(|(id, _)| Some(&**id.service()?))
    }

    /// Returns whether any of these sorted hosts is a member.
    pub fn has_any(&self, hosts: &[TargetIndex]) -> bool {
        if hosts.len() < self.rows.len() {
            return hosts.iter().any(|&host| self.has_host(host));
        }
        self.rows.keys().map_while(FaultId::host).any(|host| hosts.binary_search(&host).is_ok())
    }

    /// Returns the rows of these sorted hosts. The cost depends on the smaller of the two lists.
    pub fn among(&self, hosts: &[TargetIndex]) -> Vec<(TargetIndex, &FaultId, &Row)> {
        let mut found = Vec::new();
        if hosts.len() < self.rows.len() {
            for &host in hosts {
                found.extend(self.rows_of(Subject::Host(host)).map(|(id, row)| (host, id, row)));
            }
        } else {
            found.extend(self.rows.iter().map_while(|(id, row)| Some((id.host()?, id, row))));
            found.retain(|(host, ..)| hosts.binary_search(host).is_ok());
        }
        found
    }

    /// Returns how many subjects have a `wanted` row.
    pub fn count_with(&self, wanted: impl Fn(&Row) -> bool) -> u32 {
        count_subjects(self.rows.iter().filter(|(_, row)| wanted(row)))
    }

    pub fn count(&self) -> u32 {
        self.count_with(Row::is_affected) * self.weight
    }

    pub fn is_over(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns whether new failures can join it: it has not recovered, and the last one arrived
    /// within `window`.
    pub fn is_live(&self, clock: Clock, window: Duration) -> bool {
        let is_recent = |last: Clock| clock.saturating_sub(last) <= window;
        self.takes_hosts() && self.wave.last_arrival.is_some_and(is_recent)
    }

    /// Returns whether somebody has ended its silence, so that it covers nothing any more.
    pub fn has_lost_its_silence(&self) -> bool {
        self.incident.is_muted() && self.incident.silenced().is_none()
    }

    /// Returns the faults that its silence covers, in ascending order.
    pub fn silenced_faults(&self) -> Arc<[FaultKey]> {
        // The rows of rolling restarts stay for a while, although their hosts work.
        if self.incident.silenced().is_none() || self.headline().pattern == Pattern::Restarts {
            return Arc::default();
        }
        let affected = self.rows.iter().filter(|(_, row)| row.is_affected());
        let mut faults: Vec<_> =
            affected.map(|(id, row)| (row.key, id.service().cloned())).collect();
        faults.sort_unstable();
        faults.into()
    }

    /// Returns whether it can stand for further faults of its scope, apart from late verdicts.
    pub fn can_grow(&self) -> bool {
        !self.wave.is_absorbed && !self.incident.is_muted()
    }

    /// Returns whether it has neither recovered nor been succeeded.
    pub const fn takes_hosts(&self) -> bool {
        self.recovered.is_none() && !self.wave.is_absorbed
    }

    /// Returns whether it has become so much larger than its page said that a successor must page
    /// again.
    pub fn has_outgrown_its_page(&self) -> bool {
        let least = (GROWTH_FACTOR * self.paged).max(self.paged + MIN_GROWTH);
        self.rows.len() as u32 >= least
            && self.paged > 0
            && !self.wave.is_absorbed
            && self.count() >= least
    }

    /// Asks for a review at `due`, unless one is earlier.
    pub fn review_at(&mut self, due: Clock) {
        self.next_review = Some(self.next_review.map_or(due, |next| next.min(due)));
    }

    /// Adds a row, or replaces it. Returns whether it is new.
    pub fn insert(&mut self, id: FaultId, row: Row, clock: Clock) -> bool {
        self.note_row(&id, clock);
        self.rows.insert(id, row).is_none()
    }

    /// Adds rows, or replaces them.
    pub fn extend(&mut self, rows: Vec<(FaultId, Row)>, clock: Clock) {
        for (id, _) in &rows {
            self.note_row(id, clock);
        }
        if rows.len() < self.rows.len() {
            self.rows.extend(rows);
        } else {
            // Ascending insertions would leave the nodes of the tree half empty.
            self.rows.append(&mut rows.into_iter().collect());
        }
    }

    fn note_row(&mut self, id: &FaultId, clock: Clock) {
        self.is_changed = true;
        self.review_at(clock);
        let headline = self.headline();
        if let Check::Service(name) = &id.check
            && headline.kind.is_of_services()
            && headline.service.as_deref() != Some(name)
            && !self.incident.services.contains(&**name)
        {
            self.edit().services.insert(name.to_string());
        }
    }

    /// Adds a failing job, path or group, or a host by its key. Returns whether it is new.
    pub fn add(&mut self, key: u64, clock: Clock) -> bool {
        self.insert(FaultId::of(Subject::Key(key)), Row::new(key), clock)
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

/// Returns how many subjects these rows have, which are in their order.
pub fn count_subjects<'a>(rows: impl Iterator<Item = (&'a FaultId, &'a Row)>) -> u32 {
    let mut previous = None;
    rows.filter(|(id, _)| previous.replace(id.subject) != Some(id.subject)).count() as u32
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
