use std::{
    env, fs,
    net::Ipv4Addr,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_fleet::{GroupDigest, shares, shares::Assignment};
use heartprobe_metrics::Unfit;
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use proptest::prelude::*;
use tokio::sync::watch;

use super::{
    Member, Membership, SILENCE,
    agreement::Agreement,
    ballot::{AnnouncedShare, Ballot, Vote},
    broadcast::{Announcement, Broadcast},
    fleet_digest::FleetDigest,
    leader::LeaderChoice,
    members::{MemberStatus, Members},
    quorum::{HeldState, Quorum, VoteCount, VotingRules},
    report::Reporter,
    votes::{Changed, Votes},
};
use crate::metrics::ClusterMetrics;

mod gossip;
mod later_release;
mod parsers;

/// Three monitors that all observe each target.
const RULES: VotingRules = VotingRules { monitors: 3, observers: 3, quorum: Quorum::Majority };

/// The place of one of three monitors on this machine, whose ports follow each other.
fn membership(own: usize, first_port: u16) -> Membership {
    let member = |number: u16| Member {
        name: format!("mon-{number}").into(),
        host: Ipv4Addr::LOCALHOST.to_string().into(),
        port: first_port + number,
        weight: 1,
    };
    Membership {
        members: (0..3).map(member).collect(),
        own,
        listen: None,
        keys: watch::Sender::default(),
        rules: RULES,
        leader: LeaderChoice::Gossip,
        is_standby: false,
    }
}

/// What three monitors hold; `None`: it is not heard.
fn opinions(of: [Option<State>; 3]) -> VoteCount {
    held(of.map(|state| state.map(HeldState::from)))
}

fn held(by: [Option<HeldState>; 3]) -> VoteCount {
    let mut opinions = VoteCount::default();
    by.into_iter().flatten().for_each(|state| opinions.add(Some(state)));
    opinions
}

/// The states that an entry of the documented table stands for.
fn meanings(entry: &str) -> Vec<Option<State>> {
    if entry == "cannot tell" {
        return vec![None, Some(State::Unknown), Some(State::Pending)];
    }
    let state = State::from_name(entry);
    vec![Some(state.unwrap_or_else(|| panic!("{entry}: no state")))]
}

#[test]
fn verdicts_match_the_documented_table() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/cluster.md");
    let page = fs::read_to_string(page).unwrap();
    let rows = page.lines().skip_while(|line| !line.starts_with("| the other two"));
    let rows = rows.take_while(|line| line.starts_with('|'));
    let rows: Vec<Vec<&str>> =
        rows.map(|row| row.trim_matches('|').split('|').map(str::trim).collect()).collect();
    let [head, _, rows @ ..] = &rows[..] else {
        panic!("no table");
    };
    let mut seen = std::collections::HashSet::new();
    for row in rows {
        let (first, second) = row[0].split_once(", ").unwrap();
        for (own, told) in head[1..].iter().zip(&row[1..]) {
            for a in meanings(first) {
                for b in meanings(second) {
                    for own in meanings(own.trim_start_matches("this one: ")) {
                        let opinions = opinions([a, b, own]);
                        let pending = [a, b, own].contains(&Some(State::Pending));
                        let expected = match *told {
                            "unknown" if pending => "pending",
                            told => told,
                        };
                        let verdict = opinions.verdict(RULES);
                        assert_eq!(verdict.name(), expected, "{own:?}: {row:?}");
                        check_signs_of_life([a, b, own], verdict);
                        seen.extend([[a, b, own], [b, a, own]]);
                    }
                }
            }
        }
    }
    // All but `overloaded`, which counts as `up`.
    assert_eq!(seen.len(), 7 * 7 * 7, "the table has a row for everything");
}

#[test]
fn lost_vote_does_not_end_a_death() {
    let [up, critical, dead, unknown] =
        [State::Up, State::Critical, State::Dead, State::Unknown].map(Some);
    for (of, expected) in [
        ([dead, critical, None], State::Dead),
        ([dead, critical, unknown], State::Dead),
        // Without the lost vote there would be no quorum either.
        ([dead, critical, critical], State::Critical),
        ([critical, critical, None], State::Critical),
        ([dead, up, None], State::Up),
        ([dead, None, None], State::Unknown),
    ] {
        let opinions = opinions(of);
        assert_eq!(opinions.verdict_after(State::Dead, RULES), expected, "{of:?}");
        let first = opinions.verdict_after(State::Critical, RULES);
        assert_eq!(first, opinions.verdict(RULES), "{of:?}");
    }
    let witnessed = Some(HeldState { state: State::Critical, is_alive: true });
    let opinions = held([Some(State::Dead.into()), witnessed, None]);
    assert_eq!(opinions.verdict_after(State::Dead, RULES), State::Critical);
}

#[test]
fn undecided_death_has_a_reason() {
    let [dead, unknown] = [State::Dead, State::Unknown].map(Some);
    for (of, why) in [
        (
            [dead, None, None],
            "may be dead, but too few monitors are in contact to confirm that (only 1 of 3)",
        ),
        (
            [dead, unknown, unknown],
            "may be dead, but too few monitors can check the host (only 1 of 3)",
        ),
    ] {
        let opinions = opinions(of);
        assert_eq!(opinions.verdict(RULES), State::Unknown);
        assert_eq!(opinions.cause_of_doubt(RULES).to_string(), why);
    }
}

/// Checks the sentence below the table: a host that one of the monitors knows to be alive is `critical` in place of `dead`.
fn check_signs_of_life(states: [Option<State>; 3], verdict: State) {
    let silent = |state: &Option<State>| *state == Some(State::Critical);
    for (monitor, _) in (0..).zip(&states).filter(|(_, state)| silent(state)) {
        let mut by = states.map(|state| state.map(HeldState::from));
        by[monitor] = Some(HeldState { state: State::Critical, is_alive: true });
        let expected = match verdict {
            State::Dead => State::Critical,
            verdict => verdict,
        };
        assert_eq!(held(by).verdict(RULES), expected, "{by:?}");
    }
}

#[test]
fn target_is_slow_when_most_answers_are_late() {
    let verdict = |states: [State; 3]| opinions(states.map(Some)).verdict(RULES);
    let up = State::Up;
    let late = State::Overloaded;
    let dead = State::Dead;
    assert_eq!(verdict([up, up, late]), up);
    assert_eq!(verdict([up, late, late]), late);
    assert_eq!(verdict([late, dead, up]), up);
    assert_eq!(verdict([late, dead, dead]), State::Critical);
}

#[test]
fn monitors_disagree_if_only_some_reach_a_target() {
    let up = Some(State::Up);
    let dead = Some(State::Dead);
    let zombie = Some(State::Zombie);
    for differ in [[up, up, dead], [Some(State::Critical), zombie, None]] {
        assert!(opinions(differ).differ(), "{differ:?}");
    }
    let unknown = Some(State::Unknown);
    for agree in [[up, up, zombie], [dead, dead, unknown], [up, unknown, None], [None; 3]] {
        assert!(!opinions(agree).differ(), "{agree:?}");
    }
}

#[test]
fn fixed_quorum_decides() {
    let verdict = |states, count| {
        opinions(states).verdict(VotingRules { quorum: Quorum::Count(count), ..RULES })
    };
    let up = Some(State::Up);
    let dead = Some(State::Dead);
    let zombie = Some(State::Zombie);
    assert_eq!(verdict([up, up, dead], 1), State::Dead);
    assert_eq!(verdict([up, up, dead], 2), State::Up);
    assert_eq!(verdict([up, dead, dead], 2), State::Dead);
    assert_eq!(verdict([up, up, zombie], 1), State::Zombie);
    assert_eq!(verdict([up, dead, dead], 3), State::Up);
    assert_eq!(verdict([None, None, dead], 1), State::Unknown, "alone");
}

#[test]
fn monitor_says_that_it_does_not_observe_a_target() {
    let mut votes = Votes::new(&[1, 2]);
    let ballot =
        |state| Ballot { is_complete: true, votes: vec![vote(7, state)], ..Ballot::default() };
    assert_eq!(votes.receive(0, ballot(Some(State::Dead)), Moment(1)), Changed::All(vec![7]));
    assert!(votes.asks_about(7));
    assert_eq!(votes.receive(1, ballot(None), Moment(1)), Changed::All(vec![7]));
    let verdict = |votes: &Votes, own: State| {
        let opinions = votes.opinions(7, Some(own.into()), 2, Moment(1));
        opinions.verdict(RULES)
    };
    assert_eq!(verdict(&votes, State::Dead), State::Dead);
    assert_eq!(verdict(&votes, State::Up), State::Up);
    assert_eq!(votes.forget(0, Moment(1)), Changed::All(vec![7]));
    assert!(!votes.asks_about(7), "who does not observe it asks nobody");
    assert_eq!(verdict(&votes, State::Dead), State::Unknown);
}

#[test]
fn old_votes_do_not_count() {
    let silence = SILENCE.as_nanos() as u64;
    let mut votes = Votes::new(&[1, 2, 3]);
    let ballot = Ballot { is_complete: true, ..Ballot::default() };
    votes.receive(0, ballot.clone(), Moment(5));
    votes.receive(1, ballot, Moment(6));
    let heard = |now| votes.opinions(7, Some(State::Up.into()), 2, Moment(now)).heard();
    assert_eq!(
        [heard(6), heard(5 + silence), heard(6 + silence), heard(7 + silence)],
        [3, 3, 2, 1]
    );
}

#[test]
fn missing_vote_means_up_only_for_observed_targets() {
    let members = [1, 2, 3].map(|monitor| shares::member(monitor << 8, 1));
    let by = Assignment { observers: 1, members: members.into() };
    let subject =
        (0..100).map(|target: u64| target << 32).find(|&target| by.has(members[1], target));
    let subject = subject.unwrap();
    let mut votes = Votes::new(&members);
    let ballot = |state| Ballot {
        is_complete: true,
        share: AnnouncedShare { by: vec![by.clone()], is_judged: true },
        votes: vec![vote(subject, state)],
    };
    let rules = VotingRules { observers: 1, ..RULES };
    let verdict = |votes: &Votes, now| {
        let opinions = votes.opinions(subject, None, 1, Moment(now));
        (opinions.heard(), opinions.judged(), opinions.verdict(rules))
    };
    votes.receive(1, ballot(Some(State::Up)), Moment(1));
    votes.receive(2, ballot(Some(State::Up)), Moment(1));
    assert_eq!(verdict(&votes, 1), (3, 1, State::Up));
    votes.receive(1, ballot(Some(State::Dead)), Moment(1));
    assert_eq!(verdict(&votes, 1), (3, 1, State::Dead));
    votes.forget(1, Moment(1));
    assert_eq!(verdict(&votes, 1), (2, 1, State::Dead), "until another observes it");
    votes.receive(2, ballot(Some(State::Up)), Moment(31_000_000_000));
    assert_eq!(verdict(&votes, 31_000_000_002), (2, 0, State::Unknown));
}

#[test]
fn service_is_up_if_one_monitor_receives_its_beats() {
    let verdict = |states| opinions(states).service_verdict(RULES);
    let [up, critical, dead, unknown, pending] =
        [State::Up, State::Critical, State::Dead, State::Unknown, State::Pending].map(Some);
    assert_eq!(verdict([dead, dead, up]), State::Up);
    assert_eq!(verdict([dead, critical, dead]), State::Critical);
    assert_eq!(verdict([dead, dead, dead]), State::Dead);
    assert_eq!(verdict([dead, pending, pending]), State::Dead);
    assert_eq!(verdict([dead, unknown, pending]), State::Pending);
    assert_eq!(verdict([dead, unknown, unknown]), State::Unknown);
    assert_eq!(verdict([dead, None, None]), State::Unknown, "alone");
    assert_eq!(verdict([pending; 3]), State::Pending);
}

#[test]
fn reported_failure_counts_until_most_monitors_have_heard_a_good_beat() {
    let failed = Some(HeldState { state: State::Dead, is_alive: true });
    let [up, pending] = [State::Up, State::Pending].map(|state| Some(state.into()));
    let verdict = |by| held(by).service_verdict(RULES);
    assert_eq!(verdict([failed, failed, up]), State::Dead);
    assert_eq!(verdict([failed, up, pending]), State::Dead);
    assert_eq!(verdict([failed, up, up]), State::Up);
    assert_eq!(verdict([failed, None, None]), State::Unknown, "alone");
}

#[test]
fn monitors_that_never_heard_a_service_call_it_dead_only_all_together() {
    let never = Some(HeldState::NEVER_HEARD);
    let [up, dead, unknown, pending] =
        [State::Up, State::Dead, State::Unknown, State::Pending].map(|state| Some(state.into()));
    for (third, verdict) in [
        (never, State::Dead),
        (dead, State::Dead),
        (up, State::Up),
        (unknown, State::Unknown),
        (pending, State::Unknown),
        (None, State::Unknown),
    ] {
        assert_eq!(held([never, never, third]).service_verdict(RULES), verdict, "{third:?}");
    }
    for third in [None, unknown] {
        assert_eq!(held([never, dead, third]).service_verdict(RULES), State::Dead);
    }
}

#[test]
fn failure_does_not_win_against_heartbeats_before_all_monitors_have_voted() {
    let failed = Some(HeldState { state: State::Dead, is_alive: true });
    let up = Some(State::Up.into());
    let verdict = |presumed| {
        let mut votes = held([failed, up, up]);
        (0..presumed).for_each(|_| votes.presume());
        votes.counted(State::Up).service_verdict(RULES)
    };
    assert_eq!([1, 2].map(verdict), [State::Up, State::Dead]);
}

#[test]
fn restored_failure_loses_against_one_monitor_that_gets_heartbeats() {
    let mut agreement = Agreement::new(&[1, 2, 3], 0, RULES);
    agreement.set_fleet(vec![7], None, Moment(0));
    agreement.restore(0, HeldState { state: State::Dead, is_alive: true });
    assert_eq!(agreement.take_news().unwrap().votes.pop(), Some(vote(7, Some(State::Dead))));
    agreement.receive(1, Ballot { is_complete: true, ..Ballot::default() }, Moment(1));
    assert_eq!(agreement.opinions(0, Moment(1)).unwrap().service_verdict(RULES), State::Up);
    assert_eq!(
        agreement.contested_failures(Moment(1)),
        [(0, 1)],
        "the newest beat is still to decide"
    );
}

fn first_of_two_shards() -> Agreement {
    let members = [1, 2].map(|monitor| shares::member(monitor << 8, 1));
    let rules = VotingRules { monitors: 2, observers: 1, ..RULES };
    Agreement::new(&members, 0, rules)
}

#[test]
fn next_observer_knows_that_a_service_reported_its_failure() {
    let mut agreement = first_of_two_shards();
    let share = agreement.wanted_share().cloned();
    agreement.set_fleet(vec![7], share, Moment(0));
    let state = Some(HeldState { state: State::Dead, is_alive: true });
    let ballot =
        Ballot { is_complete: true, votes: vec![Vote { subject: 7, state }], ..Ballot::default() };
    agreement.receive(1, ballot, Moment(1));
    assert!(agreement.opinions(0, Moment(1)).unwrap().has_failed());
    agreement.forget(1, Moment(1));
    let opinions = agreement.opinions(0, Moment(100_000_000_000));
    assert!(opinions.unwrap().has_failed(), "long after the other died");
}

#[test]
fn recovery_is_explicit_while_lists_differ_even_if_it_came_first() {
    let mut agreement = first_of_two_shards();
    let share = agreement.wanted_share().cloned().unwrap();
    let key = (1..100).map(|key| key << 32).find(|&key| share.has(key));
    agreement.set_fleet(vec![key.unwrap()], Some(share), Moment(0));
    let is_explicit = |agreement: &mut Agreement| {
        let vote = agreement.take_news().unwrap().votes.pop().unwrap();
        vote.state != Some(State::Up.into())
    };
    agreement.hold(0, State::Dead.into());
    agreement.hold(0, State::Up.into());
    assert!(is_explicit(&mut agreement), "the peer's lists are unknown");
    let ballot = Ballot { is_complete: true, ..Ballot::default() };
    agreement.receive(1, ballot, Moment(0));
    agreement.hold(0, State::Dead.into());
    agreement.hold(0, State::Up.into());
    assert!(!is_explicit(&mut agreement));
    agreement.set_differing([1].into_iter().collect());
    assert!(is_explicit(&mut agreement));
    agreement.set_differing([].into_iter().collect());
    assert!(!is_explicit(&mut agreement));
}

/// Returns the verdict of any number of monitors by the sentences of `docs/reference/cluster.md`; `None`: a monitor that is not heard.
fn argue(monitors: &[Option<HeldState>]) -> State {
    let count = |is_meant: &dyn Fn(HeldState) -> bool| {
        let heard = monitors.iter().flatten();
        heard.filter(|held| is_meant(**held)).count()
    };
    let are_most = |some: usize| 2 * some > monitors.len();
    let see = |state| count(&|held| held.state == state);
    let answers = |held: HeldState| held.state.is_up() || held.state == State::Zombie;
    let is_silent = |held: HeldState| matches!(held.state, State::Critical | State::Dead);
    let can_tell = |held| answers(held) || is_silent(held);
    let good = match (see(State::Up), see(State::Overloaded)) {
        (0, 0) => None,
        (up, late) if late > up => Some(State::Overloaded),
        _ => Some(State::Up),
    };
    if !are_most(count(&|_| true)) || !are_most(count(&can_tell)) {
        let is_pending = see(State::Pending) > 0;
        let untold = if is_pending { State::Pending } else { State::Unknown };
        return good.unwrap_or(untold);
    }
    if !are_most(count(&is_silent)) {
        return good.unwrap_or(State::Zombie);
    }
    let is_alive = count(&|held| answers(held) || held.is_alive && held.state != State::Dead) > 0;
    if are_most(see(State::Dead)) && !is_alive { State::Dead } else { State::Critical }
}

fn vote(subject: u64, state: Option<State>) -> Vote {
    let state = state.map(HeldState::from);
    Vote { subject, state }
}

fn votes() -> impl Strategy<Value = Vec<Vote>> {
    let vote = (0..20_u64, prop::option::of(held_state()));
    prop::collection::vec(vote.prop_map(|(subject, state)| Vote { subject, state }), 0..200)
}

fn share() -> impl Strategy<Value = AnnouncedShare> {
    let members = prop::collection::vec(any::<u64>(), 0..5);
    let assignment = (any::<u8>(), members)
        .prop_map(|(observers, members)| Assignment { observers, members: members.into() });
    let by = prop::collection::vec(assignment, 0..4);
    (by, any::<bool>()).prop_map(|(by, is_judged)| AnnouncedShare { by, is_judged })
}

fn held_state() -> impl Strategy<Value = HeldState> {
    let state = (prop::sample::select(&State::ALL[..]), any::<bool>());
    state.prop_map(|(state, is_alive)| HeldState { state, is_alive })
}

fn vote_on_a_host() -> impl Strategy<Value = HeldState> {
    held_state().prop_filter("only for services", |&held| held != HeldState::NEVER_HEARD)
}

proptest! {
    #[test]
    fn verdict_of_any_cluster_follows_the_documented_rules(
        monitors in prop::collection::vec(prop::option::weighted(0.8, vote_on_a_host()), 1..10),
    ) {
        let all = monitors.len() as u8;
        let rules = VotingRules { monitors: all, observers: all, ..RULES };
        let mut count = VoteCount::default();
        monitors.iter().flatten().for_each(|&held| count.add(Some(held)));
        prop_assert_eq!(count.verdict(rules), argue(&monitors));
    }

    #[test]
    fn ballot_round_trip(votes in votes(), share in share(), is_complete: bool) {
        let ballot = Ballot { is_complete, share, votes };
        prop_assert_eq!(Ballot::decode(&ballot.encode()), Some(ballot));
    }

    #[test]
    fn any_bytes_decode_without_panic(bytes: Vec<u8>) {
        if let Some(ballot) = Ballot::decode(&bytes) {
            let again = ballot.encode();
            prop_assert_eq!(again.len(), bytes.len());
            // Only the states of later releases change.
            let is_kept = |(new, old): (&u8, &u8)| new == old || new & 0x7f == 6 && old & 0x7f > 6;
            prop_assert!(again.iter().zip(&bytes).all(is_kept));
        }
    }

    #[test]
    fn receiver_gets_the_newest_votes_whenever_it_connects(before in votes(), after in votes()) {
        let mut broadcast = Broadcast::new(1);
        let mut received = Votes::new(&[1]);
        let newest = |target| {
            let mut votes = before.iter().chain(&after).rev();
            let vote = votes.find(|vote: &&Vote| vote.subject == target);
            vote.map_or(Some(State::Up.into()), |vote| vote.state)
        };
        let announce = |votes: &Vec<Vote>| Announcement { votes: votes.clone(), ..Announcement::default() };
        broadcast.announce(announce(&before));
        broadcast.connect(0);
        received.receive(0, broadcast.next(0), Moment(1));
        broadcast.announce(announce(&after));
        received.receive(0, broadcast.next(0), Moment(1));
        prop_assert!(!broadcast.has_pending(0));
        for target in 0..20 {
            let mut expected = VoteCount::default();
            expected.add(Some(State::Pending.into()));
            expected.add(Some(newest(target).unwrap_or(State::Unknown.into())));
            prop_assert_eq!(received.opinions(target, Some(State::Pending.into()), 2, Moment(1)), expected);
        }
    }
}

fn digest(groups: &[(&str, &[u64])]) -> FleetDigest {
    FleetDigest::new(groups.iter().map(|(name, keys)| {
        let mut group = GroupDigest::default();
        keys.iter().for_each(|&key| group.add(key));
        (*name, group)
    }))
}

#[test]
fn digest_names_the_groups_that_differ() {
    let own = digest(&[("web", &[1, 2, 3]), ("db", &[4, 5]), ("gone", &[])]);
    assert_eq!(own, digest(&[("db", &[5, 4]), ("web", &[3, 1, 2])]));
    let other = digest(&[("web", &[1, 2, 7]), ("db", &[4]), ("www", &[8])]);
    assert_eq!(
        own.describe_difference(&other),
        "group \"db\" has 2 here and 1 there, group \"web\" has 3 with other names, group \"www\" has 1 there and does not exist here"
    );
}

#[test]
fn digest_of_any_fleet_fits_into_a_message() {
    let names: Vec<String> = (0..20_000).map(|number| format!("ä{number:0300}")).collect();
    let fleet = |last: u64| {
        let group = |(name, key)| {
            let mut group = GroupDigest::default();
            group.add(key);
            (name, group)
        };
        let keys = (0..names.len() as u64 - 1).chain([last]);
        FleetDigest::new(names.iter().map(String::as_str).zip(keys).map(group))
    };
    let status = MemberStatus { fleet: Some(fleet(0).into()), ..MemberStatus::default() };
    assert!(status.encode().len() < Ballot::MOST_BYTES);
    assert_eq!(fleet(0), fleet(0));
    assert_ne!(fleet(0), fleet(1), "a group that is not named");
}

#[test]
fn monitor_describes_itself() {
    let status = MemberStatus {
        is_fit: false,
        reasons: vec![Unfit::LinkDown, Unfit::BehindSchedule],
        fleet: Some(digest(&[("web", &[1, 2])]).into()),
        reads_plain_topics: true,
        ..MemberStatus::default()
    };
    let mut of_0_11_0 = status.encode();
    of_0_11_0[2] |= 0b1010_0000;
    let mut older = MemberStatus::default();
    assert!(older.update(&of_0_11_0));
    assert_eq!(older, MemberStatus { reads_plain_topics: false, ..status.clone() });

    let message = status.encode();
    assert!(MemberStatus::is_in(&message));
    let mut heard = MemberStatus::default();
    assert!(heard.update(&message));
    assert_eq!(heard, status);
    assert!(!heard.update(&message[..message.len() - 1]));
    assert_eq!(heard, status);
}

#[test]
fn lasting_fleet_differences_are_logged_once() {
    let member = |keys: &[u64]| MemberStatus {
        is_live: true,
        fleet: Some(digest(&[("web", keys)]).into()),
        ..MemberStatus::default()
    };
    let same: Members = [member(&[1]), member(&[1])].into();
    let other: Members = [member(&[1]), member(&[1, 2])].into();
    let names = ["mon-0", "mon-1"].map(Arc::from);
    let metrics = ClusterMetrics::new(&Arc::default(), &names, 0);
    let members = Arc::new(watch::Sender::new(same.clone()));
    let mut reporter = Reporter::new(membership(0, 4864), members, metrics.into());
    let start = Instant::now();
    let mut log = |seconds, members| {
        let now = start + Duration::from_secs(seconds);
        reporter.describe_difference(1, members, now)
    };
    assert_eq!(log(0, &other), None);
    assert_eq!(log(59, &same), None);
    assert_eq!(log(60, &other), None);
    assert_eq!(log(119, &other), None);
    let text = log(120, &other).expect("it is time");
    assert!(text.contains("mon-1") && text.contains("1 here and 2 there"), "{text}");
    assert_eq!(log(500, &other), None);
}
