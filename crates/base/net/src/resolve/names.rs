//! The state of each name, and the schedule of its lookups. It does no I/O: the caller passes in the time and the answers.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    fmt::Write as _,
    hash::{DefaultHasher, Hash, Hasher},
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_values::egress::{AddressSets, HostAddresses};

use super::{LookupResult, ResolvedName, Unresolved};

/// TTLs are clamped to this range.
const MIN_TTL: Duration = Duration::from_secs(5);
const MAX_TTL: Duration = Duration::from_hours(1);

/// The pause after the first failure. It doubles with each further one, and stays under a minute.
const RETRY: Duration = Duration::from_secs(5);
const MAX_RETRY: Duration = Duration::from_secs(50);

/// How many names and reasons a summary lists.
const EXAMPLES: usize = 3;

/// The DNS names of targets.
///
/// A name is one target at one address: the current one as long as it is among the answers, else the first A record, else the
/// first AAAA record. A known address is kept if the lookup fails, or one of its queries does.
#[derive(Debug, Default)]
pub struct Names {
    known: HashMap<Arc<str>, LookedUpName>,
    /// The names without a lookup in progress, ordered by the time of their next lookup.
    queue: BTreeSet<(Instant, Arc<str>)>,
    has_new_sets: bool,
}

#[derive(Debug, Default)]
struct LookedUpName {
    address: Option<IpAddr>,
    /// An address of the other family, for groups that set `address_family`. It is chosen and kept by the same rules.
    other: Option<IpAddr>,
    /// All addresses in ascending order, if there are several.
    all: Option<Arc<[IpAddr]>>,
    /// Whether all queries were answered in the lookup that gave this address.
    is_certain: bool,
    /// Why the last lookup returned no address.
    failure: Option<Unresolved>,
    /// Since when DNS has said that the name has no address.
    vanished: Option<Instant>,
    /// Failed lookups in a row.
    failures: u32,
    /// The shortest time between two uses of the address.
    interval: Duration,
    /// The next lookup; `None` during one.
    due: Option<Instant>,
    /// The earliest next lookup, however short the TTL; `None` unless the last one succeeded.
    earliest: Option<Instant>,
}

impl LookedUpName {
    /// A family that the answer lacks keeps its addresses, because its query may have failed.
    /// Returns whether the set has changed.
    fn set_all(&mut self, mut all: Vec<IpAddr>) -> bool {
        let earlier = self.all.as_deref().unwrap_or_default().iter().copied();
        let is_lacking = |old: &IpAddr| all.iter().all(|new| new.is_ipv4() != old.is_ipv4());
        let kept: Vec<_> = earlier.filter(is_lacking).chain(self.other).collect();
        all.extend(kept);
        all.sort_unstable();
        all.dedup();
        let all = (all.len() > 1).then(|| all.into());
        std::mem::replace(&mut self.all, all) != self.all
    }
}

/// The names that DNS has no address for, in lower case, each with the time of that news.
pub type VanishedNames = HashMap<Arc<str>, Instant>;

/// The addresses of names, as far as they are known.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    probed: HashMap<Arc<str>, HostAddresses>,
    all: Arc<AddressSets>,
}

impl Addresses {
    /// Returns the address of a name, ignoring case.
    pub fn get(&self, name: &str) -> Option<IpAddr> {
        self.both(name).map(|both| both.usual)
    }

    /// Returns its addresses of both families.
    pub fn both(&self, name: &str) -> Option<HostAddresses> {
        self.probed.get(&*name.to_ascii_lowercase()).copied()
    }

    /// Returns all addresses of the names that have several.
    pub fn all(&self) -> Arc<AddressSets> {
        self.all.clone()
    }
}

impl Names {
    /// Follows these names from now on, and no others. New ones are due at once. An answer is kept
    /// for at least the shortest interval that its name is given with.
    pub fn set<'a>(&mut self, names: impl IntoIterator<Item = (&'a str, Duration)>, now: Instant) {
        let mut intervals: HashMap<Arc<str>, Duration> = HashMap::new();
        for (name, interval) in names {
            let shortest = intervals.entry(name.to_ascii_lowercase().into()).or_insert(interval);
            *shortest = interval.min(*shortest);
        }
        let mut before = std::mem::take(&mut self.known);
        self.queue.clear();
        for (name, interval) in intervals {
            let mut known = before
                .remove(&name)
                .unwrap_or(LookedUpName { due: Some(now), ..LookedUpName::default() });
            if interval < std::mem::replace(&mut known.interval, interval) {
                known.due = known.due.map(|due| due.min(now + interval));
            }
            if let Some(due) = known.due {
                self.queue.insert((due, name.clone()));
            }
            self.known.insert(name, known);
        }
    }

    /// Makes the failed names due at once.
    pub fn retry(&mut self, now: Instant) {
        for (name, known) in &mut self.known {
            // One that is being looked up is not due.
            if let (Some(_), Some(due)) = (&known.failure, known.due) {
                self.queue.remove(&(due, name.clone()));
                self.queue.insert((now, name.clone()));
                known.due = Some(now);
                known.failures = 0;
            }
        }
    }

    /// Looks a name up as soon as the shortest TTL would allow.
    pub fn recheck(&mut self, name: &str) {
        let name: Arc<str> = name.to_ascii_lowercase().into();
        if let Some(known) = self.known.get_mut(&name)
            && let (Some(due), Some(earliest)) = (known.due, known.earliest)
            && earliest < due
        {
            known.due = Some(earliest);
            self.queue.remove(&(due, name.clone()));
            self.queue.insert((earliest, name));
        }
    }

    /// Makes every name due at once, and discards the lookups in progress.
    pub fn expire(&mut self, now: Instant) {
        self.queue.clear();
        for (name, known) in &mut self.known {
            known.due = Some(now);
            self.queue.insert((now, name.clone()));
        }
    }

    /// Returns the time of the next lookup.
    pub fn next_due(&self) -> Option<Instant> {
        self.queue.first().map(|&(due, _)| due)
    }

    /// Returns the next name that is due, and marks its lookup as in progress.
    pub fn begin(&mut self, now: Instant) -> Option<Arc<str>> {
        self.next_due().filter(|&due| due <= now)?;
        let (_, name) = self.queue.pop_first()?;
        if let Some(known) = self.known.get_mut(&name) {
            known.due = None;
        }
        Some(name)
    }

    /// Takes the answer to a lookup.
    pub fn end(&mut self, name: &Arc<str>, answer: LookupResult, now: Instant) -> Change {
        let Some(known) = self.known.get_mut(name) else {
            return Change::None;
        };
        let before = known.address;
        let other_before = known.other;
        let had_failed = known.failure.take();
        let had_vanished = known.vanished;
        // A partial answer never moves a host. But some names, as in mDNS, get only doubtful
        // answers. Such a name follows them, except from IPv4 to IPv6.
        let ipv4 = before.filter(IpAddr::is_ipv4);
        let loses_ipv4 = ipv4.is_some() && answer.as_ref().is_ok_and(ResolvedName::may_lack_ipv4);
        let answer = match answer {
            Ok(ResolvedName { doubt: Some(reason), .. }) if known.is_certain || loses_ipv4 => {
                Err(reason)
            }
            Ok(ResolvedName { ipv6_failure: Some(reason), .. })
                if known.is_certain && ipv4.is_none() =>
            {
                Err(reason)
            }
            answer => answer,
        };
        known.earliest = answer.is_ok().then(|| now + MIN_TTL.max(known.interval));
        let pause = match answer {
            Ok(found) => {
                known.failures = 0;
                known.vanished = None;
                // An IPv6 address from a partial answer yields to the first A record.
                let yields = !known.is_certain && found.addresses.iter().any(IpAddr::is_ipv4);
                known.address = choose(if yields { ipv4 } else { before }, &found.addresses);
                let is_other = |ip: &IpAddr| {
                    known.address.is_some_and(|usual| usual.is_ipv4() != ip.is_ipv4())
                };
                let others: Vec<_> = found.addresses.iter().copied().filter(is_other).collect();
                let current = [before, other_before].into_iter().flatten().find(is_other);
                known.other = choose(current, &others).or(current);
                self.has_new_sets |= known.set_all(found.addresses);
                known.is_certain = found.doubt.is_none();
                // The interval is not spread, or a host that moves could miss a second ping.
                spread(name, found.ttl.clamp(MIN_TTL, MAX_TTL)).max(known.interval)
            }
            Err(failure) => {
                let pause = RETRY * 2_u32.pow(known.failures.min(4));
                if !matches!(failure, Unresolved::NoAnswer(_)) {
                    known.vanished.get_or_insert(now);
                }
                known.failures += 1;
                known.failure = Some(failure);
                spread(name, pause.min(MAX_RETRY))
            }
        };
        self.has_new_sets |= known.vanished != had_vanished;
        let due = now + pause;
        if let Some(due) = known.due.replace(due) {
            self.queue.remove(&(due, name.clone()));
        }
        self.queue.insert((due, name.clone()));
        match known.address {
            Some(_) if before.is_none() => Change::Resolved,
            Some(address) if before != Some(address) => Change::Moved(address),
            _ if known.other != other_before => Change::Resolved,
            _ if known.failure.is_some() && known.failure != had_failed => Change::Failed,
            _ => Change::None,
        }
    }

    /// Returns whether [`Addresses::all`] or [`Self::vanished`] has changed since the last call.
    pub fn take_new_sets(&mut self) -> bool {
        std::mem::take(&mut self.has_new_sets)
    }

    /// Returns all addresses that are known.
    pub fn addresses(&self) -> Addresses {
        let probed = self.known.iter().filter_map(|(name, known)| {
            let usual = known.address?;
            let other = known.other;
            Some((name.clone(), HostAddresses { usual, other }))
        });
        let all = self.known.iter();
        let all = all.filter_map(|(name, known)| Some((name.clone(), known.all.clone()?)));
        Addresses { probed: probed.collect(), all: Arc::new(all.collect()) }
    }

    /// Returns the names that DNS has no address for. Those that had one keep it.
    pub fn vanished(&self) -> VanishedNames {
        let known = self.known.iter();
        let vanished = known.filter_map(|(name, known)| Some((name.clone(), known.vanished?)));
        vanished.collect()
    }

    /// Returns all names.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Arc<str>> {
        self.known.keys()
    }

    /// Returns the names whose last lookup failed, with the reason.
    pub fn failures(&self) -> impl Iterator<Item = (&str, &Unresolved)> {
        let known = self.known.iter();
        known.filter_map(|(name, known)| Some((&**name, known.failure.as_ref()?)))
    }
}

/// What an answer changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Nothing.
    None,
    /// The name has its first address, or a new one of its other family.
    Resolved,
    /// The name has another address than before.
    Moved(IpAddr),
    /// The lookup failed, and not for the same reason as the one before.
    Failed,
}

/// Failures in one line, by reason: `a.example, b.example and 9 more: no such name; …`.
pub fn summary<'a>(failures: impl Iterator<Item = (&'a str, &'a Unresolved)>) -> String {
    let mut reasons: BTreeMap<&Unresolved, BTreeSet<&str>> = BTreeMap::new();
    for (name, reason) in failures {
        reasons.entry(reason).or_default().insert(name);
    }
    let mut text = String::new();
    for (reason, names) in reasons.iter().take(EXAMPLES) {
        let separator = if text.is_empty() { "" } else { "; " };
        let examples: Vec<&str> = names.iter().copied().take(EXAMPLES).collect();
        // Writing to a string cannot fail.
        let _ = write!(text, "{separator}{}", examples.join(", "));
        if names.len() > EXAMPLES {
            let _ = write!(text, " and {} more", names.len() - EXAMPLES);
        }
        let _ = write!(text, ": {reason}");
    }
    let rest: usize = reasons.values().skip(EXAMPLES).map(BTreeSet::len).sum();
    if rest > 0 {
        let _ = write!(text, "; and {rest} more");
    }
    text
}

fn choose(current: Option<IpAddr>, answers: &[IpAddr]) -> Option<IpAddr> {
    current
        .filter(|address| answers.contains(address))
        .or_else(|| answers.iter().copied().find(IpAddr::is_ipv4))
        .or_else(|| answers.first().copied())
}

/// Lengthens a pause by up to an eighth, depending on the name, so that names that were looked up together drift apart.
fn spread(name: &str, pause: Duration) -> Duration {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    pause + pause / 8 * (hasher.finish() % 1024) as u32 / 1024
}

#[cfg(test)]
mod tests;
