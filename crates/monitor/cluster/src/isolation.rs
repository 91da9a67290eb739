//! A monitor that hears no majority may have lost its path to the hosts too. So it doubts the
//! silence that it finds meanwhile, until it is back and the host has had time to answer. Pure.
//!
//! If hosts fall silent while a monitor is cut off, that monitor votes `unknown` on them. After it
//! reconnects, it pings them again before it changes these votes, which takes at most 30 s.
//!
//! After a hang, a monitor does not vote until it has had the time to notice `critical_after`
//! missed pings. It waits at most 30 s.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use heartprobe_time::Moment;

use crate::SILENCE;

/// How long a monitor may have been isolated before it notices.
const UNNOTICED: Duration = SILENCE.saturating_add(Duration::from_secs(1));

/// The longest doubt after a return, because it also delays real deaths.
const MAX_DOUBT: Duration = Duration::from_secs(30);

/// How often the silent hosts are scanned. Ballots can arrive far more often.
const SCAN_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Contact {
    #[default]
    Starting,
    Connected,
    Isolated,
    Returned(Moment),
}

#[derive(Debug)]
struct Silence {
    found: Moment,
    recovery_time: Duration,
    is_doubted: bool,
}

impl Contact {
    fn doubts(self, recovery_time: Duration, now: Moment) -> bool {
        match self {
            Self::Starting | Self::Connected => false,
            Self::Isolated => true,
            Self::Returned(at) => now < at + recovery_time.min(MAX_DOUBT),
        }
    }
}

#[derive(Debug, Default)]
pub struct Isolation {
    contact: Contact,
    /// The hosts whose silence is recent or doubted, by number.
    silent: HashMap<u32, Silence>,
    /// The silent hosts that the other monitors have called dead since the return.
    confirmed: HashSet<u32>,
    next_scan: Moment,
    has_doubts: bool,
}

impl Isolation {
    /// Notes a new opinion that a host is silent.
    pub fn note_silence(&mut self, number: u32, recovery_time: Duration, now: Moment) {
        if self.confirmed.contains(&number) {
            return;
        }
        let silence = Silence {
            found: now,
            recovery_time,
            is_doubted: self.contact.doubts(recovery_time, now),
        };
        self.silent.insert(number, silence);
    }

    pub fn forget(&mut self, number: u32) {
        self.silent.remove(&number);
        self.confirmed.remove(&number);
    }

    /// Ends the doubt about a host, also for this monitor's later step from `critical` to `dead`.
    pub fn confirm(&mut self, number: u32) {
        self.silent.remove(&number);
        self.confirmed.insert(number);
    }

    pub fn doubts(&self, number: u32) -> bool {
        self.silent.get(&number).is_some_and(|silence| silence.is_doubted)
    }

    /// Returns whether the last scan left any host in doubt.
    pub const fn has_doubts(&self) -> bool {
        self.has_doubts
    }

    /// Returns the hosts for which the doubt has begun or ended.
    pub fn update(&mut self, hears_majority: bool, now: Moment) -> Vec<u32> {
        let contact = match (self.contact, hears_majority) {
            (Contact::Starting, true) => Contact::Connected,
            (Contact::Connected | Contact::Returned(_), false) => Contact::Isolated,
            (Contact::Isolated, true) => Contact::Returned(now),
            (same, _) => same,
        };
        let is_new = std::mem::replace(&mut self.contact, contact) != contact;
        if !is_new && now < self.next_scan {
            return Vec::new();
        }
        self.next_scan = now + SCAN_INTERVAL;
        self.has_doubts = false;
        // A further isolation prolongs no doubt, so a flapping link cannot hide a death.
        let keeps_doubts = !(is_new && contact == Contact::Isolated);
        if !keeps_doubts {
            self.confirmed = HashSet::new();
        }
        let mut changed = Vec::new();
        self.silent.retain(|&number, silence| {
            let is_recent = now < silence.found + UNNOTICED;
            let is_doubted = (is_recent || silence.is_doubted && keeps_doubts)
                && contact.doubts(silence.recovery_time, now);
            if std::mem::replace(&mut silence.is_doubted, is_doubted) != is_doubted {
                changed.push(number);
            }
            self.has_doubts |= is_doubted;
            is_recent || is_doubted
        });
        if self.silent.is_empty() {
            self.silent.shrink_to_fit();
        }
        changed.sort_unstable();
        changed
    }
}

#[test]
fn doubt_spares_old_deaths_and_ends_although_the_link_flaps() {
    let at = |seconds| Moment(0) + Duration::from_secs(seconds);
    let mut isolation = Isolation::default();
    isolation.update(true, at(0));
    for (host, recovery_time, found) in [(0, 2, 1), (1, 2, 9), (2, 60, 9)] {
        isolation.note_silence(host, Duration::from_secs(recovery_time), at(found));
    }
    assert_eq!(isolation.update(false, at(10)), [1, 2]);
    assert!(isolation.update(true, at(100)).is_empty());
    assert_eq!(isolation.update(true, at(102)), [1]);
    assert_eq!(isolation.update(false, at(110)), [2]);
    assert!(!isolation.has_doubts());
}

#[test]
fn confirmed_death_is_doubted_again_only_after_an_answer_or_an_isolation() {
    let at = |seconds| Moment(0) + Duration::from_secs(seconds);
    let is_doubted = |isolation: &mut Isolation, host, seconds| {
        isolation.note_silence(host, Duration::from_secs(20), at(seconds));
        isolation.doubts(host)
    };
    let mut isolation = Isolation::default();
    for (hears_majority, seconds) in [(true, 0), (false, 10), (true, 20)] {
        isolation.update(hears_majority, at(seconds));
    }
    for host in 0..2 {
        assert!(is_doubted(&mut isolation, host, 21));
        isolation.confirm(host);
        assert!(!is_doubted(&mut isolation, host, 22));
    }
    isolation.forget(0);
    assert!(is_doubted(&mut isolation, 0, 23));
    isolation.update(false, at(24));
    assert!(is_doubted(&mut isolation, 1, 25));
}
