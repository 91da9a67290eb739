use std::path::Path;

use heartprobe_fleet::{Name, Target, TargetId};
use heartprobe_live::verdicts::Verdict;
use heartprobe_rows::table::Table;
use heartprobe_time::Moment;
use heartprobe_verdicts::cause::Cause;

use super::*;
use crate::{Action, kinds::rule_targets::LatestRuleTargets, metrics::ActionMetrics};

const NGINX: &str = include_str!("../../../../../../deploy/templates/nginx.conf.j2");
const ENVOY: &str = include_str!("../../../../../../deploy/templates/envoy.yaml.j2");

/// Waits until the file has this text.
async fn until(path: &Path, text: &str) {
    while fs::read_to_string(path).unwrap() != text {
        sleep(CHECK_INTERVAL).await;
    }
}

fn rule(path: &Path, template: &str) -> (RenderedFile, Arc<ActionRule>) {
    let file = RenderedFile {
        path: path.to_owned(),
        template: Template::parse(template).unwrap(),
        values: [("port".to_owned(), "80".to_owned())].into(),
        reload: Vec::new(),
    };
    let rule = Arc::new(ActionRule {
        states: vec![State::Dead.into()],
        ..ActionRule::sample("web", crate::Trigger::Verdicts, Action::File(file.clone()))
    });
    (file, rule)
}

fn target(name: &str) -> Target {
    Target {
        name: Name::Given(name.into()),
        address: Some(([127, 0, 0, 1], 1).into()),
        ..Target::default()
    }
}

fn render(template: &str, fleet: &Fleet) -> Result<String, String> {
    let (file, rule) = rule(Path::new("unused"), template);
    file.render(&rule, fleet, &RuleTargets::default(), |_| State::Up)
        .map_err(|error| error.to_string())
}

#[test]
fn group_without_addresses_keeps_a_valid_entry() {
    let unresolved = Target { address: None, ..target("a") };
    for targets in [vec![], vec![Some(unresolved)]] {
        let fleet = Fleet::of_group("web", targets);
        let nginx = render(NGINX, &fleet).unwrap();
        assert!(nginx.contains("\"web\" {\n    server 127.0.0.1:1 down;"), "{nginx}");
        let envoy = render(ENVOY, &fleet).unwrap();
        assert!(envoy.ends_with("- lb_endpoints: []\n"), "{envoy}");
    }
}

#[test]
fn envoy_gets_only_one_cluster() {
    let second = Target { class: probe_common::index::ClassIndex(1), ..target("b") };
    let mut fleet = Fleet::of_group("web", vec![Some(target("a"))]);
    fleet.groups.push(Group { name: "db".into(), ..fleet.groups[0].clone() });
    assert_eq!(render(ENVOY, &fleet).unwrap().matches("cluster_name").count(), 1);
    fleet.classes.push(fleet.classes[0].clone());
    fleet.classes[1].group = 1;
    fleet.targets.push(Some(second));
    let error = render(ENVOY, &fleet).unwrap_err();
    assert!(error.contains("web, db: write one action for each"), "{error}");
}

#[tokio::test]
async fn new_monitor_does_not_put_back_who_may_be_down() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("up.conf");
    let (file, rule) = rule(&path, "{% for t in targets %}{{ t.target }} {% endfor %}");
    let live = Arc::new(Live::new(Table::in_memory(2).unwrap().into(), 2, 1));
    live.fleet
        .store(Arc::new(Fleet::of_group("web", ["a", "b"].map(|name| Some(target(name))).into())));
    fs::write(&path, "a, as before").unwrap();
    let rule_targets = Arc::new(LatestRuleTargets::from_pointee(RuleTargets::default()));
    let metrics = Arc::new(ActionMetrics::new(&Arc::default()));
    let writer = file.follow(ServerContext {
        restored: Arc::default(),
        rule,
        live: live.clone(),
        targets: rule_targets.clone(),
        metrics,
        failure: Arc::default(),
    });
    let writer = tokio::spawn(writer);

    let judge = |index, state| {
        let verdict = Verdict::new(state, &Cause::Answers, Moment(1));
        live.published.verdicts.set(TargetIndex(index), verdict);
    };
    judge(0, State::Up);
    judge(1, State::Dead);
    sleep(CHECK_INTERVAL * 5).await;
    assert_eq!(fs::read_to_string(&path).unwrap(), "a, as before");
    let dead = TargetId { group: "web".into(), target: "b".into() };
    rule_targets.store(Some(Arc::new(RuleTargets {
        active: imbl::ordset![Subject::Target(dead)],
        ..RuleTargets::default()
    })));
    until(&path, "a ").await;
    writer.abort();
}
