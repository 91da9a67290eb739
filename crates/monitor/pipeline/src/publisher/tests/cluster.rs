//! A monitor among two others, whose votes the test casts.

use std::net::{Ipv4Addr, SocketAddr};

use heartprobe_cluster::{
    Member, Membership,
    ballot::{Ballot, Vote},
    leader::LeaderChoice,
    quorum::{HeldState, Quorum, VotingRules},
    votes::STAND_IN,
};
use heartprobe_fleet::shares::Assignment;
use tokio::sync::{Semaphore, watch};

use super::*;
use crate::prober_command::ProberCommand;

const HOST: TargetIndex = TargetIndex(0);
const SERVICE: ServiceIndex = ServiceIndex(0);

struct Clustered {
    publisher: Publisher,
    fleet: Arc<Fleet>,
    /// What the prober was told to do.
    commands: mpsc::Receiver<ProberCommand>,
}

impl Clustered {
    /// Begins with these verdicts of the last run on a host and its service, and hears nobody yet.
    fn after(host: State, service: State) -> Self {
        let table = Table::in_memory(2).unwrap();
        let live = Arc::new(Live::new(Arc::new(table), 1, 1));
        let cause = Cause::FailureReported("backup".into());
        let restored = |state| Verdict::new(state, &cause, Moment(1_000_000));
        live.published.verdicts.set(HOST, restored(host));
        live.published.service_verdicts.set(SERVICE, restored(service));
        let member = |number: u8| Member {
            name: format!("mon-{number}").into(),
            host: Ipv4Addr::LOCALHOST.to_string().into(),
            // Nobody listens there.
            port: 9,
            weight: 1,
        };
        let membership = Membership {
            members: (0..3).map(member).collect(),
            own: 0,
            listen: Some(SocketAddr::from((Ipv4Addr::LOCALHOST, 0))),
            keys: watch::Sender::default(),
            rules: VotingRules { monitors: 3, observers: 3, quorum: Quorum::Majority },
            leader: LeaderChoice::Gossip,
            is_standby: false,
        };
        let metrics = Arc::default();
        let (sender, commands) = mpsc::channel();
        let command = move |command| drop(sender.send(command));
        let cluster =
            ClusterVerdicts::new(membership, &metrics, &live, Vec::new(), |_| {}, command).unwrap();
        let mut publisher = Publisher::new(live, metrics);
        publisher.cluster = Some(Box::new(cluster));
        let mut fleet = Arc::unwrap_or_clone(fleet([Some("web-1".into())].into_iter()));
        fleet.services = vec![Some(Service::new(
            HOST,
            "backup".into(),
            [1, 1],
            SessionPolicy { timeout: 0, interval: 0, critical_after: 2 },
        ))];
        let fleet = Arc::new(fleet);
        publisher.publish(vec![Report::Fleet(fleet.clone())]);
        Self { publisher, fleet, commands }
    }

    /// Another monitor votes on the host and its service.
    fn hear(&mut self, from: usize, host: State, service: impl Into<HeldState>) {
        let fleet = &self.fleet;
        let host = (fleet.key_of(fleet.target(HOST).unwrap()), host.into());
        let key = fleet.service_key(fleet.service(SERVICE).unwrap());
        let votes = [host, (key.unwrap(), service.into())]
            .map(|(subject, held)| Vote { subject, state: Some(held) });
        let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        self.publisher.receive(PeerMessage::Ballot {
            from,
            ballot: Ballot { is_complete: true, votes: votes.into(), ..Ballot::default() },
            at: clock::monotonic(),
            permit,
        });
    }

    /// Returns the causes of the events since the last call.
    fn causes(events: &mut Receiver<Arc<Event>>) -> Vec<Cause> {
        let events = std::iter::from_fn(|| events.try_recv().ok());
        events.map(|event| event.cause.clone()).collect()
    }

    fn verdicts(&self) -> [State; 2] {
        let live = &self.publisher.live;
        [
            live.published.verdicts.get(HOST).state(),
            live.published.service_verdicts.get(SERVICE).state(),
        ]
    }
}

#[test]
fn monitor_keeps_its_opinions_over_a_restart() {
    // The others were restarted before, and know nothing yet.
    let mut dead = Clustered::after(State::Dead, State::Pending);
    dead.hear(1, State::Dead, State::Pending);
    dead.hear(2, State::Pending, State::Pending);
    dead.publisher.publish(vec![opinion(0, State::Critical, 2_000_000)]);
    assert_eq!(dead.verdicts(), [State::Dead, State::Pending]);

    let mut failed = Clustered::after(State::Zombie, State::Dead);
    failed.hear(1, State::Up, State::Pending);
    failed.hear(2, State::Up, State::Pending);
    assert_eq!(failed.verdicts(), [State::Zombie, State::Dead]);
    failed.publisher.publish(vec![opinion(0, State::Up, 2_000_000)]);
    assert_eq!(failed.verdicts(), [State::Zombie, State::Dead]);
}

#[test]
fn host_dies_once_when_a_voter_drops_out() {
    let mut slow = Clustered::after(State::Pending, State::Pending);
    slow.publisher.publish(vec![opinion(0, State::Critical, 2_000_000)]);
    slow.hear(1, State::Dead, State::Pending);
    slow.hear(2, State::Dead, State::Pending);
    assert_eq!(slow.verdicts()[0], State::Dead);
    let mut events = slow.publisher.live.events.subscribe();
    slow.publisher.receive(PeerMessage::Silence(2));
    slow.publisher.publish(vec![opinion(0, State::Dead, 3_000_000)]);
    assert_eq!(Clustered::causes(&mut events), []);
    slow.hear(1, State::Up, State::Pending);
    assert_eq!(slow.verdicts()[0], State::Up);
}

#[test]
fn restored_verdict_waits_for_the_others_but_not_for_long() {
    let mut alone = Clustered::after(State::Dead, State::Pending);
    assert_eq!(alone.verdicts()[0], State::Dead);
    let later = clock::monotonic() + super::super::last_run::GRACE.as_nanos() as u64;
    alone.publisher.end_restored(later);
    assert_eq!(alone.verdicts()[0], State::Unknown);

    let mut told = Clustered::after(State::Dead, State::Pending);
    told.hear(1, State::Up, State::Pending);
    assert_eq!(told.verdicts()[0], State::Up);
}

#[test]
fn silence_of_others_does_not_make_a_new_target_up() {
    let mut first = Clustered::after(State::Pending, State::Pending);
    first.hear(1, State::Up, State::Up);
    first.hear(2, State::Up, State::Up);
    assert_eq!(first.verdicts()[0], State::Up);
    let mut events = first.publisher.live.events.subscribe();
    for (version, name) in (1..).zip([None, Some("web-2".to_owned())]) {
        let mut fleet = Arc::unwrap_or_clone(fleet([name].into_iter()));
        fleet.version = version;
        first.publisher.publish(vec![Report::Fleet(fleet.into())]);
    }
    assert_eq!(first.verdicts()[0], State::Pending);
    // They have had time to say that they do not have it.
    let now = clock::monotonic() + std::time::Duration::from_secs(3);
    for from in [1, 2] {
        let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
        let empty = PeerMessage::Ballot { from, ballot: Ballot::default(), at: now, permit };
        first.publisher.cluster.as_mut().unwrap().receive(empty, now);
    }
    first.publisher.last_run.until = now;
    first.publisher.end_restored(now);
    let events = std::iter::from_fn(|| events.try_recv().ok());
    let events = events.filter(|event| event.subject.target().target == "web-2".into());
    let states: Vec<_> = events.map(|event| event.to).collect();
    assert_eq!(states, [State::Pending, State::Up].map(Some));
}

#[test]
fn monitor_that_never_received_a_service_does_not_speak_for_it() {
    let mut new = Clustered::after(State::Pending, State::Pending);
    new.publisher.publish(vec![opinion(0, State::Up, 2_000_000)]);
    new.hear(1, State::Zombie, State::Dead);
    new.hear(2, State::Zombie, State::Dead);
    assert_eq!(new.verdicts(), [State::Zombie, State::Dead]);
    new.hear(1, State::Zombie, State::Up);
    assert_eq!(new.verdicts(), [State::Up, State::Up]);
}

#[test]
fn monitor_that_missed_a_reported_failure_learns_of_it() {
    let mut late = Clustered::after(State::Pending, State::Pending);
    let good = Report::Opinion {
        target: HOST,
        service: Some(SERVICE),
        state: State::Up,
        cause: Cause::Beats,
        at: Moment(2_000_000),
    };
    late.publisher.publish(vec![good, opinion(0, State::Up, 2_000_000)]);
    let mut events = late.publisher.live.events.subscribe();
    let failed = HeldState { state: State::Dead, is_alive: true };
    late.hear(1, State::Up, State::Up);
    assert!(late.commands.try_recv().is_err(), "they agree");
    late.hear(1, State::Zombie, failed);
    let command = late.commands.try_recv();
    assert!(matches!(command, Ok(ProberCommand::TellBeat(1, SERVICE))));
    late.hear(2, State::Zombie, failed);
    assert_eq!(late.verdicts(), [State::Zombie, State::Dead]);
    let failed = Cause::FailureReported("backup".into());
    assert_eq!(Clustered::causes(&mut events), [failed.clone(), failed]);
    late.hear(1, State::Up, State::Up);
    assert_eq!(late.verdicts(), [State::Up, State::Up]);
}

#[test]
fn monitor_learns_why_a_host_is_a_zombie() {
    let failed = HeldState { state: State::Dead, is_alive: true };
    for (service, expected) in [
        (failed, Cause::FailureReported("backup".into())),
        (State::Dead.into(), Cause::ServiceSilent("backup".into())),
        (State::Up.into(), Cause::PortClosed),
    ] {
        let mut new = Clustered::after(State::Pending, State::Pending);
        let mut events = new.publisher.live.events.subscribe();
        new.hear(1, State::Zombie, service);
        new.hear(2, State::Zombie, service);
        assert_eq!(new.verdicts()[0], State::Zombie);
        assert!(Clustered::causes(&mut events).contains(&expected));
    }
}

#[test]
fn verdict_does_not_outlast_the_last_vote_of_a_lost_monitor() {
    let mut left = Clustered::after(State::Pending, State::Pending);
    let mut ballot = Ballot {
        is_complete: true,
        votes: vec![Vote {
            subject: left.fleet.key_of(left.fleet.target(HOST).unwrap()),
            state: Some(State::Overloaded.into()),
        }],
        ..Ballot::default()
    };
    ballot.share.by.push(Assignment { observers: 1, members: [1 << 8].into() });
    left.publisher.receive(PeerMessage::Ballot {
        from: 1,
        ballot,
        at: clock::monotonic(),
        permit: Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap(),
    });
    left.publisher.receive(PeerMessage::Silence(1));
    let now = clock::monotonic();
    left.publisher.publish(vec![opinion(0, State::Dead, now.0)]);
    left.publisher.expire_votes(now);
    assert_eq!(left.verdicts()[0], State::Overloaded);
    left.publisher.expire_votes(now + 2 * STAND_IN);
    assert_eq!(left.verdicts()[0], State::Unknown);
}
