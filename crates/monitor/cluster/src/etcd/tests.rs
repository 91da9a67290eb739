use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;

const MS: u64 = 1_000_000;

fn election(name: &str) -> Election {
    let mut election = Election::new(name.into());
    assert_eq!(election.set_able(true), None);
    election
}

/// Leads since `at`, with lease 1.
fn leader(at: u64) -> Election {
    let mut election = election("a");
    election.answered(EtcdAnswer::Leader(None), BootTime(at));
    assert_eq!(election.question(), EtcdQuestion::Grant);
    election.answered(EtcdAnswer::Granted(LeaseId(1), LEASE), BootTime(at));
    assert_eq!(election.question(), EtcdQuestion::Create(LeaseId(1)));
    election.answered(EtcdAnswer::Created(Some(7)), BootTime(at));
    election
}

#[test]
fn leader_acts_until_its_lease_may_have_ended() {
    let mut election = leader(0);
    let term = |election: &Election, now| election.leadership(BootTime(now)).term(BootTime(now));
    let until = LEASE.saturating_sub(MARGIN).as_nanos() as u64;
    assert_eq!(term(&election, until - 1).unwrap().token, Some(7));
    let held = election.leadership(BootTime(0));
    assert_eq!(held.term(BootTime(until)), None, "asked later, after a stop");
    assert_eq!(election.leadership(BootTime(until)), Leadership::default());

    // No answer for a while, then one that says that the lease lives on: nobody else can have led.
    election.failed();
    assert_eq!(election.question(), EtcdQuestion::Renew(LeaseId(1)));
    election.answered(EtcdAnswer::Renewed(Some(LEASE)), BootTime(2 * until));
    assert_eq!(term(&election, 2 * until + 1).unwrap().token, Some(7));

    election.answered(EtcdAnswer::Renewed(None), BootTime(2 * until + 2));
    assert_eq!(term(&election, 2 * until + 3), None);
    assert_eq!(election.question(), EtcdQuestion::Leader);
}

#[test]
fn resigning_leader_stops_at_once_and_returns_its_lease() {
    let mut election = leader(0);
    assert_eq!(election.set_able(false), Some(LeaseId(1)));
    assert_eq!(election.leadership(BootTime(1)), Leadership::default());
    assert_eq!(election.resign(), None);
    election.answered(EtcdAnswer::Leader(None), BootTime(1));
    assert_eq!(election.question(), EtcdQuestion::Leader, "it may not lead");
}

/// An etcd in virtual time.
#[derive(Debug, Default)]
struct Etcd {
    revision: u64,
    /// Leases and when they end, ns.
    leases: BTreeMap<i64, u64>,
    leader: Option<(Arc<str>, i64)>,
}

impl Etcd {
    fn answer(&mut self, name: &str, question: EtcdQuestion, now: u64) -> EtcdAnswer {
        self.leases.retain(|_, end| now < *end);
        let leases = &self.leases;
        self.leader.take_if(|(_, lease)| !leases.contains_key(lease));
        let end = now + LEASE.as_nanos() as u64;
        match question {
            EtcdQuestion::Leader => {
                EtcdAnswer::Leader(self.leader.as_ref().map(|(name, _)| name.clone()))
            }
            EtcdQuestion::Grant => {
                self.revision += 1;
                let lease = self.revision as i64;
                self.leases.insert(lease, end);
                EtcdAnswer::Granted(LeaseId(lease), LEASE)
            }
            EtcdQuestion::Create(LeaseId(lease)) => {
                if self.leader.is_some() || !self.leases.contains_key(&lease) {
                    return EtcdAnswer::Created(None);
                }
                self.revision += 1;
                self.leader = Some((name.into(), lease));
                EtcdAnswer::Created(Some(self.revision))
            }
            EtcdQuestion::Renew(LeaseId(lease)) => {
                let renewed = self.leases.get_mut(&lease);
                EtcdAnswer::Renewed(renewed.map(|until| {
                    *until = end;
                    LEASE
                }))
            }
        }
    }
}

proptest! {
    /// Whatever is lost or late, and however long a monitor hangs: no two lead at a time, and tokens grow.
    #[test]
    fn only_one_monitor_leads_at_a_time(steps in prop::collection::vec((0..3_usize, 0..2_000_u64, 0..2_000_u64, 0..8_u8), 1..300)) {
        let names = ["a", "b", "c"];
        let mut monitors = names.map(election);
        let mut held: [Leadership; 3] = Default::default();
        let mut etcd = Etcd::default();
        let mut now = 0;
        let mut newest = 0;
        for (at, way_there, way_back, fate) in steps {
            let asked = now;
            let question = monitors[at].question();
            now += way_there * MS;
            let answer = (fate > 0).then(|| etcd.answer(names[at], question, now));
            now += way_back * MS;
            match answer.filter(|_| fate > 1) {
                Some(answer) => monitors[at].answered(answer, BootTime(asked)),
                None => monitors[at].failed(),
            }
            held[at] = monitors[at].leadership(BootTime(now));
            let terms: Vec<_> = held.iter().filter_map(|held| held.term(BootTime(now))).collect();
            prop_assert!(terms.len() <= 1, "{terms:?}");
            for term in terms {
                prop_assert!(term.token >= Some(newest));
                newest = term.token.unwrap();
            }
        }
    }

    /// A minute without trouble: somebody leads, and goes on.
    #[test]
    fn leader_is_elected_soon(way in 0..300_u64) {
        let mut monitors = [election("a"), election("b")];
        let mut etcd = Etcd::default();
        let mut now = 0;
        for _ in 0..4 {
            for (monitor, name) in monitors.iter_mut().zip(["a", "b"]) {
                let asked = now;
                now += way * MS;
                let answer = etcd.answer(name, monitor.question(), now);
                monitor.answered(answer, BootTime(asked));
            }
        }
        prop_assert!(monitors[0].leadership(BootTime(now)).term(BootTime(now)).is_some());
        prop_assert_eq!(monitors[1].leadership(BootTime(now)).leader, Some("a".into()));
    }
}
