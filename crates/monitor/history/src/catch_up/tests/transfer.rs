//! A large outage travels in parts, through the real topic.

use heartprobe_cluster::{
    Member, Membership,
    leader::LeaderChoice,
    quorum::{Quorum, VotingRules},
    topic::{Topic as _, TopicMessage},
};
use tokio::sync::watch;

use super::*;
use crate::{
    HistoryTopic,
    catch_up::{CatchUp, PART},
};

const FLEET: u64 = 100_000;

/// So many hosts return, which takes a second excerpt.
const RETURNING: u64 = 10_000;

/// Returns a monitor of two that has recorded from this second to second 200, and always heard its peer.
fn monitor(own: usize, since: u64, events: &[u8]) -> Monitor {
    let table = Table::in_memory(FLEET as u32).unwrap();
    let mut monitor = Monitor {
        live: Live::new(table.into(), FLEET as usize, 1),
        known_until: START + since * SECOND,
        ..Monitor::new(own, 2)
    };
    let targets = (0..FLEET).map(|host| {
        Some(Target { name: Name::Given(host.to_string().into()), ..Target::default() })
    });
    let fleet = Fleet::of_group("web", targets.collect());
    monitor.live.fleet.store(fleet.into());
    monitor.record_roster(monitor.known_until);
    let start = Record::Start { at: monitor.known_until, known_until: 0 };
    let mut file = monitor.file();
    file.write_all(&[&start.encode().unwrap(), events].concat()).unwrap();
    monitor.known_until = START + 200 * SECOND;
    file.set_modified(UNIX_EPOCH + Duration::from_millis(monitor.known_until)).unwrap();

    let topic = monitor.live.extensions.board::<HistoryTopic>();
    topic.join(&membership(own));
    topic.set_heard(1 - own, Moment(u64::MAX));
    for second in since..=200 {
        topic.peers().unwrap().sample(START + second * SECOND, true);
    }
    monitor
}

fn membership(own: usize) -> Membership {
    let member = |name: &str| Member { name: name.into(), host: name.into(), port: 1, weight: 1 };
    Membership {
        members: vec![member("a"), member("b")],
        own,
        listen: None,
        keys: watch::Sender::default(),
        rules: VotingRules { monitors: 2, observers: 2, quorum: Quorum::Majority },
        leader: LeaderChoice::Gossip,
        is_standby: false,
    }
}

/// Returns the records of all hosts dying in second 30, and of some returning in second 60.
fn outage() -> Vec<u8> {
    let deaths = (0..FLEET).map(|host| (host, 30, [State::Up, State::Dead]));
    let returns = (0..RETURNING).map(|host| (host, 60, [State::Dead, State::Up]));
    let records = deaths.chain(returns).zip(START * 1_000..);
    let records = records.map(|((host, second, change), id)| {
        let subject =
            Subject::Target(TargetId { group: "web".into(), target: host.to_string().into() });
        let time = START + second * SECOND;
        let event = PastEvent::with_text(id, time, &subject, change.map(Some), "");
        Record::Event(event).encode().unwrap()
    });
    records.collect::<Vec<_>>().concat()
}

#[test]
fn outage_of_a_large_fleet_is_copied_with_one_part_before_each_ballot() {
    let monitors = [monitor(0, 0, &outage()), monitor(1, 150, &[])];
    let topics = [0, 1].map(|number| monitors[number].live.extensions.board::<HistoryTopic>());
    let mut threads = [0, 1].map(|number| {
        let peers = topics[number].peers().unwrap();
        let ledger = Monitor::ledger(&monitors[number].storage, 0..0);
        let inbox = peers.take_inbox().unwrap();
        (CatchUp::new(&monitors[number].live, peers, ledger), inbox)
    });
    let mut streams = [0, 1].map(|number| topics[number].announcer(1 - number));
    let mut full_parts = 0;
    // Until the peer has nothing better.
    for round in 0.. {
        assert!(round < 1_000, "it never ends");
        for (from, to) in [(0, 1), (1, 0)] {
            let news = streams[from].news();
            let bytes: usize = news.iter().map(Vec::len).sum();
            assert!(bytes < PART * 3 / 2, "{bytes} bytes delay a ballot");
            full_parts += usize::from(bytes > PART);
            for message in &news {
                let message = TopicMessage::parse(from, message).unwrap();
                topics[to].hear(&message).unwrap();
            }
            let (catch_up, inbox) = &mut threads[to];
            catch_up.step(inbox).unwrap();
        }
        if threads[1].0.turn.1 != u64::MAX {
            break;
        }
    }
    let copies = copies::list(&monitors[1].events()).unwrap();
    assert!(copies.len() >= 2 && full_parts > copies.len(), "{full_parts} parts of {copies:?}");
    let report = monitors[1].report(&(START..START + 100 * SECOND));
    let lasting = |seconds| {
        let hosts = report.values();
        hosts.filter(|host| (host.outages, host.down) == (1, seconds * SECOND)).count() as u64
    };
    assert_eq!([30, 70].map(lasting), [RETURNING, FLEET - RETURNING]);
}
