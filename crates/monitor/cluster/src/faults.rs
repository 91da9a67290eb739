//! The faults of the monitors themselves. Monitors share them, because only the leader notifies.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use heartprobe_os::clock;
use heartprobe_time::Moment;
use serde::{Deserialize, Serialize};

use crate::{
    Membership,
    topic::{Announcer, Topic, TopicMessage, encode_fields},
};

/// How long anything must be unwatched before it is an incident.
pub const UNWATCHED_AFTER: Duration = Duration::from_mins(1);

/// Faults are repeated, and expire, because their monitor may stop or return as an older release.
const REPEAT: Duration = Duration::from_secs(10);
const VALID: Duration = Duration::from_secs(30);

/// The maximum number of characters of a fault's text, which becomes a label and a chat message.
const MAX_TEXT: usize = 300;

/// The maximum size of the faults in a message to a peer, bytes. The cluster's limit is 64 KiB.
const MAX_CARRIED: usize = 48 << 10;

/// The part of a monitor that fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultSource {
    /// Some state cannot be saved.
    UnsavedState,
    /// Stored state is damaged or missing.
    LostState,
    /// A discovery source is unreadable or invalid.
    Discovery,
    /// A group with discovery sources has no targets.
    EmptyGroup,
    /// Most other monitors list a group differently.
    Lists,
    /// Hosts answer under other names than before.
    Renamed,
    /// The last reload was rejected.
    Reload,
    /// The monitor is behind schedule, or loses replies.
    Overload,
    /// A thread has stalled or panicked.
    Thread,
    /// A rule that pages cannot deliver.
    Notifications,
    /// The dead man's switch does not accept requests.
    Watchdog,
}

impl FaultSource {
    /// Returns how long the fault must last. Deployments take minutes to reach all monitors.
    const fn allowance(self) -> Duration {
        match self {
            Self::Lists => Duration::from_mins(10),
            // It will not pass, and the next run would not know of it.
            Self::LostState => Duration::ZERO,
            // Finding it and opening its incident take the rest of the minute.
            Self::Overload => Duration::from_secs(45),
            _ => UNWATCHED_AFTER,
        }
    }

    /// Returns the cause in the scope of the incident.
    pub const fn cause(self) -> &'static str {
        match self {
            Self::UnsavedState | Self::LostState => "storage",
            Self::Discovery => "discovery",
            Self::EmptyGroup => "empty",
            Self::Lists => "lists",
            Self::Renamed => "renamed",
            Self::Reload => "reload",
            Self::Overload => "overload",
            Self::Thread => "thread",
            Self::Notifications => "notifications",
            Self::Watchdog => "watchdog",
        }
    }
}

/// Extends [`FaultSource`], where a new variant would break the callers that match it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Part(FaultSource),
    Namesakes,
}

impl Source {
    const fn allowance(self) -> Duration {
        match self {
            Self::Part(part) => part.allowance(),
            Self::Namesakes => UNWATCHED_AFTER,
        }
    }

    const fn cause(self) -> &'static str {
        match self {
            Self::Part(part) => part.cause(),
            Self::Namesakes => "namesakes",
        }
    }
}

/// Tells the faults of one cause apart, so that each gets its own incident.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FaultSubject {
    /// What follows the cause in the scope, such as `db/unreadable`.
    pub id: String,
    /// The words with which the fault's text begins, such as `group db may lack targets`.
    pub title: String,
}

/// A fault of one monitor. It is sent to other monitors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// See [`FaultSource::cause`]. A later release may send others.
    pub cause: String,
    /// What is wrong. In a cluster it begins with the monitor's name.
    pub text: String,
    /// Whether the fault has lasted long enough for an incident.
    pub is_due: bool,
    /// Set if the cause can have several incidents. Earlier releases ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<FaultSubject>,
}

impl Fault {
    /// Returns how long this fault has lasted when it becomes due.
    pub fn allowance(&self) -> Duration {
        [FaultSource::Lists, FaultSource::Overload]
            .into_iter()
            .find(|source| source.cause() == self.cause)
            .map_or(UNWATCHED_AFTER, FaultSource::allowance)
    }
}

/// The faults of all monitors. It is a board of the live state.
#[derive(Debug, Default)]
pub struct Faults(Mutex<KnownFaults>);

#[derive(Debug, Default)]
struct KnownFaults {
    own_name: Option<Arc<str>>,
    /// Each fault's text and beginning.
    own: BTreeMap<(Option<FaultSubject>, Source), (String, Moment)>,
    /// By monitor: its faults, and when they expire.
    peers: BTreeMap<usize, (Vec<Fault>, Moment)>,
}

#[derive(Serialize, Deserialize)]
struct Carried {
    faults: Vec<Fault>,
}

impl Faults {
    /// Sets what is wrong with a part of this monitor; `None`: nothing.
    pub fn set(&self, source: FaultSource, text: Option<String>) {
        self.replace(Source::Part(source), text.map(|text| (None, text)).into_iter());
    }

    /// Sets which hosts' heartbeats cannot be told from those of a namesake; `None`: no host's.
    pub fn set_namesakes(&self, text: Option<String>) {
        self.replace(Source::Namesakes, text.map(|text| (None, text)).into_iter());
    }

    /// Returns whether any monitor reports namesakes at `now`.
    pub fn has_namesakes(&self, now: Moment) -> bool {
        self.all(now).iter().any(|fault| fault.cause == Source::Namesakes.cause())
    }

    /// Sets all faults of a part of this monitor, each with the details that follow its title.
    pub fn set_each(&self, source: FaultSource, details: BTreeMap<FaultSubject, String>) {
        let faults = details.into_iter().map(|(subject, details)| {
            let text = format!("{}: {details}", subject.title);
            (Some(subject), text)
        });
        self.replace(Source::Part(source), faults);
    }

    fn replace(
        &self,
        source: Source,
        faults: impl Iterator<Item = (Option<FaultSubject>, String)>,
    ) {
        let own = &mut self.known().own;
        let before: BTreeMap<_, _> = own.extract_if(.., |key, _| key.1 == source).collect();
        for (subject, text) in faults {
            let key = (subject, source);
            let line = text.lines().next().unwrap_or_default();
            let since = before.get(&key).map_or_else(clock::monotonic, |&(_, since)| since);
            own.insert(key, (line.chars().take(MAX_TEXT).collect(), since));
        }
    }

    /// Returns the faults of this monitor, and of the others that it hears at `now`.
    pub fn all(&self, now: Moment) -> Vec<Fault> {
        let mut all = self.own(now);
        for (faults, expiry) in self.known().peers.values() {
            if now <= *expiry {
                all.extend_from_slice(faults);
            }
        }
        all
    }

    fn own(&self, now: Moment) -> Vec<Fault> {
        let known = self.known();
        let own = known.own.iter().map(|((subject, source), (text, since))| Fault {
            subject: subject.clone(),
            cause: source.cause().to_owned(),
            text: match &known.own_name {
                Some(name) => format!("monitor {name}: {text}"),
                None => text.clone(),
            },
            is_due: now >= *since + source.allowance(),
        });
        own.collect()
    }

    fn known(&self) -> MutexGuard<'_, KnownFaults> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What one stream has been told.
struct FaultAnnouncer<'a> {
    faults: &'a Faults,
    sent: Vec<Fault>,
    next_repeat: Moment,
}

impl Announcer for FaultAnnouncer<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        let now = clock::monotonic();
        // Faults without a subject come first, so they always fit.
        let mut faults = self.faults.own(now);
        let mut size = 0;
        faults.retain(|fault| {
            size += serde_json::to_vec(fault).map_or(0, |json| json.len());
            size <= MAX_CARRIED
        });
        if self.sent == faults && (faults.is_empty() || now < self.next_repeat) {
            return Vec::new();
        }
        self.sent.clone_from(&faults);
        self.next_repeat = now + REPEAT;
        vec![encode_fields(&Carried { faults })]
    }
}

impl Topic for Faults {
    fn join(&self, membership: &Membership) {
        self.known().own_name = Some(membership.members[membership.own].name.clone());
    }

    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(FaultAnnouncer { faults: self, sent: Vec::new(), next_repeat: Moment(0) })
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        if let Some(Carried { faults }) = message.fields() {
            let until = clock::monotonic() + VALID;
            self.known().peers.insert(message.from, (faults, until));
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_is_due_a_minute_after_it_began_although_its_text_changes() {
        let faults = Faults::default();
        faults.set(FaultSource::Reload, Some("first".into()));
        let began = clock::monotonic();
        faults.set(FaultSource::Reload, Some("second\nwith a snippet".into()));
        assert!(!faults.all(began)[0].is_due);
        let later = faults.all(began + UNWATCHED_AFTER);
        assert_eq!((&*later[0].text, later[0].is_due), ("second", true));
        faults.set(FaultSource::Reload, None);
        assert_eq!(faults.all(began), []);
    }

    #[test]
    fn fault_reports_the_allowance_of_its_source() {
        for (source, seconds) in
            [(FaultSource::Overload, 45), (FaultSource::Reload, 60), (FaultSource::Lists, 600)]
        {
            let faults = Faults::default();
            faults.set(source, Some("text".into()));
            let allowance = faults.all(clock::monotonic())[0].allowance();
            assert_eq!(allowance.as_secs(), seconds, "{source:?}");
        }
    }

    #[test]
    fn fault_of_a_peer_counts_until_it_is_withdrawn_or_expires() {
        let sender = Faults::default();
        let receiver = Faults::default();
        let mut announcer = sender.announcer(0);
        let mut exchange = || {
            for message in announcer.news() {
                receiver.hear(&TopicMessage::parse(1, &message).unwrap()).unwrap();
            }
            receiver.all(clock::monotonic())
        };
        sender.set(FaultSource::UnsavedState, Some("disk full".into()));
        assert_eq!(exchange()[0].cause, "storage");
        assert_eq!(receiver.all(clock::monotonic() + 2 * VALID), []);
        sender.set(FaultSource::UnsavedState, None);
        assert_eq!(exchange(), []);
    }

    #[test]
    fn faults_of_many_groups_fit_a_message_and_displace_no_other() {
        let sender = Faults::default();
        let receiver = Faults::default();
        let groups = (0..1000).map(|group| {
            let id = group.to_string();
            let title = format!("group {group}");
            (FaultSubject { id, title }, "\"".repeat(MAX_TEXT))
        });
        sender.set_each(FaultSource::Discovery, groups.collect());
        sender.set(FaultSource::Notifications, Some("refused".into()));
        let message = sender.announcer(0).news().remove(0);
        assert!(message.len() < 60_000);
        receiver.hear(&TopicMessage::parse(1, &message).unwrap()).unwrap();
        let heard = receiver.all(clock::monotonic());
        assert_eq!(heard[0].cause, "notifications");
        assert_eq!(heard[1].subject.as_ref().unwrap().id, "0");
    }
}
