use std::time::UNIX_EPOCH;

use heartprobe_cluster::topic::TopicMessage;
use heartprobe_fleet::{ServiceId, TargetId};
use heartprobe_live::{
    action_reports::ActionStep::{self, Ended, Failed, Repeated, Started},
    agent_restarts::AgentRestart,
    events::Subject,
};
use heartprobe_verdicts::agent_note::RestartPhase;

use super::{recorder::RuleRecorder, *};
use crate::{
    Action, ActionEvent,
    ActionPhase::{self, End, Start},
    ActionRule, Haproxy, Template,
    board::record::ActionRecord,
    kinds::rule_targets::RuleTargets,
    tests::pool::{balancer, command, rule},
};

fn host() -> TargetId {
    TargetId { group: "web".into(), target: "a".into() }
}

fn steps(board: &ActionBoard) -> Vec<ActionStep> {
    let records = board.log.of_target(&host());
    records.iter().map(|record| record.step).collect()
}

/// Plays the attempts of one start and one end, each with whether it succeeds.
fn play(rule: &ActionRule, attempts: &[(ActionPhase, bool)]) -> Vec<ActionStep> {
    let board = ActionBoard::default();
    let subject = Subject::Target(host());
    let recorder = RuleRecorder::new(&board.log, rule);
    for order in attempts.chunk_by(|one, next| one.0 == next.0) {
        let phase = order[0].0;
        let mut change = [imbl::ordset![], imbl::ordset![subject.clone()]];
        change.rotate_left(usize::from(phase == End));
        if rule.action.policy().steers {
            recorder.drained(&change[0], &change[1]);
        }
        for &(_, succeeds) in order {
            recorder.attempt(&ActionEvent::new(&rule.name, phase, &subject, UNIX_EPOCH));
            recorder.result(&subject, phase, (!succeeds).then_some("refused"));
        }
    }
    steps(&board)
}

const ATTEMPTS: [(ActionPhase, bool); 7] = [
    (Start, false),
    (Start, false),
    (Start, true),
    (Start, true),
    (End, false),
    (End, false),
    (End, true),
];

#[test]
fn each_attempt_of_a_command_is_recorded() {
    assert_eq!(
        play(&command(&["undo"]), &ATTEMPTS),
        [Started, Failed, Repeated, Failed, Repeated, Repeated, Ended, Failed, Ended]
    );
}

#[test]
fn refreshes_of_a_load_balancer_are_not_recorded() {
    let haproxy = rule(Action::Haproxy(Haproxy {
        socket: "admin.sock".into(),
        server: Template::parse("web/a").unwrap(),
    }));
    assert_eq!(play(&haproxy, &ATTEMPTS), [Started, Failed, Started, Ended, Failed, Ended]);
}

#[test]
fn dry_run_leaves_no_record() {
    for mut rule in [command(&[]), balancer()] {
        rule.dry_run = true;
        assert_eq!(play(&rule, &ATTEMPTS), []);
    }
}

#[test]
fn file_that_cannot_be_written_fails_for_the_hosts_that_should_change() {
    let board = ActionBoard::default();
    let rule = balancer();
    let recorder = RuleRecorder::new(&board.log, &rule);
    let before = RuleTargets::default();
    let wanted =
        RuleTargets { active: imbl::ordset![Subject::Target(host())], ..RuleTargets::default() };
    recorder.drained(&before.active, &wanted.active);
    for error in [Some("full"), Some("full"), None] {
        recorder.file_written(&before, &wanted, error);
    }
    recorder.file_written(&wanted, &wanted, Some("full"));
    assert_eq!(steps(&board), [Started, Failed, Started]);
}

fn restart(number: u64, time: u64) -> ActionRecord {
    recorder::of_agent(AgentRestart {
        service: ServiceId { target: host(), service: "app".into() },
        step: RestartPhase::Started,
        time,
        number,
    })
}

#[test]
fn monitors_exchange_each_record_once_and_correct_its_time() {
    let [one, other] = [(); 2].map(|()| SharedActions(Arc::default()));
    let mut forth = one.announcer(1);
    let mut back = other.announcer(0);
    let pass = |messages: Vec<Vec<u8>>, to: &SharedActions, ahead| {
        for bytes in &messages {
            let mut message = TopicMessage::parse(0, bytes).unwrap();
            message.clock_offset = ahead;
            to.hear(&message).unwrap();
        }
        messages.len()
    };
    // Both monitors have heard the first report.
    one.0.log.add(restart(1, 70_000));
    other.0.log.add(restart(1, 10_005));
    one.0.log.add(restart(2, 80_000));
    assert_eq!(pass(forth.news(), &other, 60), 1);
    assert_eq!(pass(back.news(), &one, -60), 1);
    assert_eq!(pass(forth.news(), &other, 60), 0);
    let records = other.0.log.of_target(&host());
    let times: Vec<_> = records.iter().map(|record| record.time).collect();
    assert_eq!(times, [10_005, 20_000]);
}

#[test]
fn stored_record_keeps_its_format_and_one_of_a_later_release_is_skipped() {
    let stored = r#"{"id":7,"time":1000,"group":"web","target":"a","service":"app","rule":"restart","method":"command","step":"failed","error":"refused"}"#;
    let board = ActionBoard::default();
    for text in [stored, &stored.replace("failed", "paused").replace('7', "8")] {
        board.log.add(serde_json::from_str(text).unwrap());
    }
    let records = board.log.of_target(&host());
    let records: Vec<_> = records.iter().map(Arc::as_ref).collect();
    assert_eq!(serde_json::to_string(&records).unwrap(), format!("[{stored}]"));
}
