//! The register of hosts decides whether an added target is new, or a known host that has returned,
//! perhaps under another name. A restart is no special case: all hosts leave with the last run.
//!
//! The fleet stands for the listed hosts, so only unlisted ones take memory here.

mod journal;

use std::{net::IpAddr, sync::Arc, time::Duration};

use foldhash::HashSet;
use heartprobe_fleet::{Fleet, Label, Name, Target};
use probe_common::{index::TargetIndex, siphash::identity};

pub use self::journal::{Journal, RegisterState};

/// A host that is listed again within this time continues as if it had never left.
pub const REST: Duration = Duration::from_mins(5);
/// Autoscalers reuse addresses, so an address alone identifies a host only for this long.
pub const ADDRESS_REUSE: Duration = Duration::from_mins(2);
/// How long a removed host is recognised, and how many are.
pub(crate) const RETENTION: Duration = Duration::from_hours(24);
pub(crate) const MAX_UNLISTED: usize = 100_000;

/// Hashes of what identifies a host besides its key. Zero means unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Marks {
    /// The target's label and endpoint, which tells the ports of one machine apart.
    pub exact: u64,
    /// The configured address or DNS name, with the port.
    pub endpoint: u64,
    /// The name and the resolved address, both without the port.
    pub name: u64,
    pub address: u64,
}

impl Marks {
    /// `exact` and `endpoint` must stay as release 0.4.0 has stored them.
    pub fn of(target: &Target) -> Self {
        let has_endpoint = target.address.is_some() || target.host_name().is_some();
        let label = target.label().with_text(identity);
        let address = match (target.label(), target.address) {
            (Label::Ip(_), _) => label,
            (_, at) => at.map_or(0, |at| Label::Ip(at.ip()).with_text(identity)),
        };
        let endpoint =
            (has_endpoint && target.name.text().is_some()).then(|| identity(&target.endpoint()));
        let endpoint = endpoint.unwrap_or(label);
        Self {
            exact: label.rotate_left(1) ^ endpoint,
            endpoint,
            name: match target.label() {
                Label::Ip(_) => label,
                _ => identity(&target.host()),
            },
            address,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub key: u64,
    pub marks: Marks,
    /// Seconds of the tracker's clock; zero if the last run listed the host until its end.
    pub left: u32,
    pub is_down: bool,
    pub has_answered: bool,
}

impl Entry {
    fn age(&self, clock: Duration) -> Duration {
        match self.left {
            0 => Duration::ZERO,
            left => Duration::from_secs(clock.as_secs().saturating_sub(left.into())),
        }
    }

    /// Returns whether the host only rested. Otherwise it may have been stopped or rebuilt.
    fn has_rested(&self, target: &Target, clock: Duration) -> bool {
        let is_in_place = |new: Marks| {
            new.endpoint == self.marks.endpoint || [0, self.marks.address].contains(&new.address)
        };
        self.left == 0 || self.age(clock) <= REST && is_in_place(Marks::of(target))
    }
}

/// A target that continues a known host.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Match {
    pub former_key: u64,
    pub host: TargetIndex,
    pub is_renamed: bool,
    pub has_rested: bool,
    pub has_answered: bool,
}

#[derive(Clone, Copy)]
enum By {
    Key,
    Mark(fn(&Marks) -> u64),
    /// Like `Mark`, for the targets that have a name besides their address.
    Name(fn(&Marks) -> u64),
    /// The key of a host that has since continued under another one.
    OldKey,
}

/// The ways to recognise a host, each with the maximum time since its removal. What has just left
/// comes first, because a host that moves back to a group has its outage under its latest key.
const PASSES: [(By, Duration); 8] = [
    (By::Key, ADDRESS_REUSE),
    (By::Mark(|marks| marks.exact), ADDRESS_REUSE),
    (By::Key, Duration::MAX),
    (By::Name(|marks| marks.exact), Duration::MAX),
    (By::Name(|marks| marks.name), Duration::MAX),
    (By::Mark(|marks| marks.endpoint), ADDRESS_REUSE),
    (By::Mark(|marks| marks.address), ADDRESS_REUSE),
    (By::OldKey, Duration::MAX),
];

/// Returns whether the label of a target is more than an address, with a port or in a URL.
fn is_named(target: &Target) -> bool {
    match &target.name {
        Name::Address => false,
        Name::Given(name) => !name.contains("://") && target.host().parse::<IpAddr>().is_err(),
        Name::Dns(_) | Name::Alias(_) => true,
    }
}

/// The known hosts that are not listed.
#[derive(Clone, Debug, Default)]
pub struct Register(Arc<Vec<Entry>>);

impl Register {
    /// Adds hosts, in place of any with the same keys.
    pub(crate) fn add(&mut self, entries: Vec<Entry>) {
        let keys: HashSet<_> = entries.iter().map(|entry| entry.key).collect();
        if !keys.is_empty() {
            let all = Arc::make_mut(&mut self.0);
            all.retain(|entry| !keys.contains(&entry.key));
            all.extend(entries);
        }
    }

    /// Finds the known hosts among the `candidates`, and leaves the new ones there.
    pub(crate) fn recognise(
        &mut self,
        fleet: &Fleet,
        candidates: &mut Vec<TargetIndex>,
        clock: Duration,
    ) -> Vec<Match> {
        let mut matches = Vec::new();
        for (by, max_age) in PASSES {
            if candidates.is_empty() || self.0.is_empty() {
                break;
            }
            let is_renamed = matches!(by, By::Mark(_) | By::Name(_));
            // Of several targets for one machine, the outage must be inherited, and not the excuse.
            if is_renamed {
                Arc::make_mut(&mut self.0)
                    .sort_by_key(|entry| (!entry.has_answered, !entry.is_down));
            }
            let hash = |host| {
                fleet.target(host).map_or(0, |target| match by {
                    By::Key | By::OldKey => fleet.key_of(target),
                    By::Name(_) if !is_named(target) => 0,
                    By::Mark(mark) | By::Name(mark) => mark(&Marks::of(target)),
                })
            };
            // The flag marks the taken ones, which stay in front of their equals.
            let mut hosts: Vec<_> =
                candidates.iter().map(|&host| (hash(host), false, host)).collect();
            hosts.sort_unstable();
            // Most entries match no candidate, and this filter spares them the search.
            let mut has_prefix = vec![false; 1 << 16];
            let prefix = |hash: u64| (hash >> 48) as usize;
            for &(hash, ..) in &hosts {
                has_prefix[prefix(hash)] = true;
            }
            Arc::make_mut(&mut self.0).retain_mut(|entry| {
                let wanted = match by {
                    By::Key if entry.marks == Marks::default() => 0,
                    By::Key | By::OldKey => entry.key,
                    By::Mark(mark) | By::Name(mark) => mark(&entry.marks),
                };
                if wanted == 0 || !has_prefix[prefix(wanted)] || entry.age(clock) > max_age {
                    return true;
                }
                let at = hosts
                    .partition_point(|&(hash, is_taken, _)| (hash, !is_taken) < (wanted, true));
                let Some((_, is_taken, host)) = hosts.get_mut(at).filter(|slot| slot.0 == wanted)
                else {
                    return true;
                };
                *is_taken = true;
                matches.push(Match {
                    former_key: entry.key,
                    host: *host,
                    is_renamed,
                    has_rested: fleet
                        .target(*host)
                        .is_some_and(|target| entry.has_rested(target, clock)),
                    has_answered: entry.has_answered,
                });
                // The match may be a second target for the machine, and the first one may return.
                entry.marks = Marks::default();
                entry.left = clock.as_secs() as u32;
                is_renamed
            });
            *candidates = hosts.iter().filter(|slot| !slot.1).map(|slot| slot.2).collect();
        }
        if self.0.capacity() > 2 * self.0.len() {
            Arc::make_mut(&mut self.0).shrink_to_fit();
        }
        candidates.sort_unstable();
        matches
    }

    /// Counts the hosts of the last run that are still missing as removed.
    pub(crate) fn end_start(&mut self, clock: Duration) {
        for entry in Arc::make_mut(&mut self.0).iter_mut().filter(|entry| entry.left == 0) {
            entry.left = clock.as_secs() as u32;
        }
    }

    /// Forgets what is too old or too much, except for the hosts that are `needed`.
    pub(crate) fn expire(&mut self, clock: Duration, needed: impl Fn(u64) -> bool) {
        let removed = self.0.iter().filter(|entry| entry.left != 0).count();
        let mut excess = removed.saturating_sub(MAX_UNLISTED);
        Arc::make_mut(&mut self.0).retain(|entry| {
            let is_over = entry.left != 0
                && (excess > 0 || entry.age(clock) >= RETENTION)
                && !needed(entry.key);
            excess = excess.saturating_sub(is_over.into());
            !is_over
        });
    }
}

#[cfg(test)]
mod tests;
