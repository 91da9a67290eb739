use std::time::Duration;

use heartprobe_core::fleet::{Class, LabelSets, Name};

use super::*;

const HOUR: Duration = Duration::from_hours(1);

/// Two groups, both of which have a `db-1`; `web-2` is in another rack.
fn fleet() -> Arc<Fleet> {
    let group = |name: &str| Group {
        name: name.into(),
        labels: [("dc".into(), "ams".into())].into(),
        gone: false,
    };
    let mut labels = LabelSets::default();
    let mut target = |name: &str, class: u16, rack: &str| {
        Some(Target {
            name: Name::Given(name.into()),
            class: probe_common::index::ClassIndex(class),
            labels: labels.number(&[("rack".into(), rack.into())].into()),
            ..Target::default()
        })
    };
    let targets = vec![
        target("web-1", 0, "r1"),
        target("web-2", 0, "r2"),
        target("db-1", 0, "r1"),
        target("db-1", 1, "r1"),
        target("rack=r1,b", 1, "r3"),
        target("spare ", 1, "r3"),
    ];
    let class = |group| Class {
        group,
        ..Class::default()
    };
    Arc::new(Fleet {
        groups: vec![group("web"), group("db")],
        classes: vec![class(0), class(1)],
        targets,
        labels: labels.into_sets(),
        ..Fleet::default()
    })
}

fn window(id: &str, hosts: &str, ends_in: Duration) -> MaintenanceWindow {
    let since = SystemTime::now();
    MaintenanceWindow {
        id: id.to_owned(),
        labels: parse(hosts, &fleet()).unwrap(),
        reason: "a new disk".to_owned(),
        since,
        until: since + ends_in,
        ended: false,
    }
}

#[test]
fn target_group_or_labels_select_targets() {
    let fleet = fleet();
    for (hosts, expected) in [
        ("web-1", vec![0]),
        ("db-1", vec![2, 3]),
        ("db/db-1", vec![3]),
        ("web", vec![0, 1, 2]),
        ("rack=r1", vec![0, 2, 3]),
        ("rack=r1, group=web", vec![0, 2]),
        ("dc=ams,target=web-2", vec![1]),
        ("dc=fra", vec![]),
        (r#"{rack = "r2"}"#, vec![1]),
        ("rack=r2,rack=r2", vec![1]),
        ("spare ", vec![5]),
        ("rack=r1,b", vec![4]),
        ("db/rack=r1,b", vec![4]),
    ] {
        let targets = window("a", hosts, HOUR).targets(&fleet);
        let targets: Vec<_> = targets.into_iter().map(|target| target.0).collect();
        assert_eq!(targets, expected, "{hosts}");
    }
    for wrong in ["web-3", "db/web-1", "rack=r1 dc=ams", ""] {
        assert!(parse(wrong, &fleet).is_err(), "{wrong}");
    }
}

#[test]
fn selectors_that_a_window_cannot_store_are_refused() {
    for (hosts, said) in [
        (
            "rack=r1,rack=r2",
            r#"one maintenance for "r1" and one for "r2""#,
        ),
        ("rack!=r1", "cannot select by rack!="),
        ("dc=ams,rack=~r.*", "cannot select by rack=~"),
    ] {
        let error = parse(hosts, &fleet()).unwrap_err();
        assert!(error.contains(said), "{hosts}: {error}");
    }
}

#[test]
fn target_is_the_same_with_and_without_its_group() {
    let [short, long] = ["web-1", "web/web-1"].map(|hosts| window("a", hosts, HOUR));
    assert_eq!(short.labels, long.labels);
    assert_eq!(short.to_string(), "web/web-1");
    for (hosts, name, is_called) in [
        ("web-1", "web-1", true),
        ("web-1", "web/web-1", true),
        ("web-1", "web", false),
        ("db/db-1", "db-1", true),
        ("db/db-1", "web/db-1", false),
        ("db-1", "db-1", true),
        ("db-1", "db/db-1", false),
        ("web", "web-1", false),
    ] {
        let window = window("a", hosts, HOUR);
        assert_eq!(window.is_called(name), is_called, "{hosts}, {name}");
    }
}

#[test]
fn maintenance_expires_or_is_ended_for_good() {
    let (maintenance, fleet) = (Maintenance::default(), fleet());
    let number = |maintenance: &Maintenance| maintenance.targets(&fleet).len();
    assert!(!maintenance.add(window("over", "web", Duration::ZERO)));
    let whole = window("a", "web", HOUR);
    assert!(maintenance.add(whole.clone()) && !maintenance.add(whole.clone()));
    assert!(maintenance.add(window("b", "web-1", HOUR * 2)));
    assert_eq!(number(&maintenance), 3);
    assert_eq!(maintenance.targets(&fleet)[&TargetIndex(0)].id, "b");

    let ended = MaintenanceWindow {
        ended: true,
        ..whole.clone()
    };
    assert!(maintenance.add(ended));
    assert!(!maintenance.add(whole), "another monitor does not know yet");
    assert_eq!(number(&maintenance), 1);
    assert_eq!(maintenance.current().len(), 1);
    assert_eq!(maintenance.windows().len(), 2);
}

#[test]
fn number_of_entries_is_limited() {
    let maintenance = Maintenance::default();
    let add = |number: usize| maintenance.add(window(&number.to_string(), "web", HOUR));
    assert!((0..MOST_WINDOWS).all(add));
    assert!(!add(MOST_WINDOWS));

    let end = |id: &str| {
        maintenance.add(MaintenanceWindow {
            ended: true,
            ..window(id, "web", HOUR)
        })
    };
    assert!(end("7") && !end("unknown"));
    assert!(add(MOST_WINDOWS), "an ended one takes no room");
    assert!(!add(MOST_WINDOWS + 1));
    assert_eq!(maintenance.current().len(), MOST_WINDOWS);
}

#[test]
fn new_decision_beats_one_of_a_clock_that_is_ahead() {
    let maintenance = Maintenance::default();
    let mut ahead = Hold::default().followed_by(false);
    ahead.at += 3_600_000;
    maintenance.set_hold(ahead);
    for is_held in [true, false] {
        maintenance.decide(is_held);
        assert_eq!(maintenance.hold().is_held, is_held);
    }
    assert_eq!(maintenance.hold().at, ahead.at + 2);
}
