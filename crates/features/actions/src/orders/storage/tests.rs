use std::{
    collections::VecDeque,
    fs,
    sync::mpsc,
    thread,
    time::{Instant, SystemTime},
};

use heartprobe_fleet::TargetId;
use heartprobe_incidents::IncidentKind::{Certificate, Down, Unwatched};
use heartprobe_live::{events::Subject, maintenance::Hold};
use heartprobe_storage::Owner as _;

use super::{
    folder::{file, list_files},
    hold::{HELD, write_decision},
    removed::{removed, targets},
    *,
};
use crate::{ActionEvent, ActionPhase, orders::topic};

#[test]
fn orders_and_suspension_are_saved() {
    let folder = tempfile::tempdir().unwrap();
    let open = || ActionStorage::open(folder.path(), Arc::default());
    let storage = open();
    let _hold = keep_hold(folder.path(), storage.maintenance.clone());
    assert!(!storage.is_held() && storage.read("drain").is_none());
    let until = |condition: &dyn Fn() -> bool| {
        let start = Instant::now();
        while !condition() {
            assert!(start.elapsed() < Duration::from_secs(20));
            thread::yield_now();
        }
    };
    storage.write("drain".into(), b"[]".to_vec());
    until(&|| folder.path().join("actions/drain.json").exists());
    hold(folder.path(), true).unwrap();
    until(&|| storage.is_held());
    let again = open();
    assert!(again.is_held());
    assert_eq!(again.read("drain").unwrap(), b"[]");
    hold(folder.path(), false).unwrap();
    hold(folder.path(), false).unwrap();
    until(&|| !storage.is_held());
}

#[test]
fn unreadable_order_spoils_no_other() {
    let orders = [Down, Certificate, Unwatched].map(topic::tests::orders);
    let folder = tempfile::tempdir().unwrap();
    let open = || ActionStorage::open(folder.path(), Arc::default());
    open().write_orders("page".into(), &orders);
    let actions = folder.path().join("actions");
    assert_eq!(removed(&actions, |_| false), [("page".into(), orders.to_vec())]);
    let file = file(&actions, "page");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(file, text.replacen('[', r#"[{"newest": "later"},"#, 1)).unwrap();
    for _ in 0..2 {
        assert_eq!(open().read_orders("page"), orders);
    }
    assert!(actions.join("page.unusable").exists() && !actions.join("page.2.unusable").exists());
}

#[test]
fn unfinished_order_that_0_10_0_left_in_the_second_file_continues_and_ends() {
    let folder = tempfile::tempdir().unwrap();
    let open = || ActionStorage::open(folder.path(), Arc::default());
    let mut orders = [topic::tests::orders(Unwatched)];
    let content = serde_json::json!({"orders": orders});
    open().write("page.later".into(), content.to_string().into());
    let storage = open();
    assert_eq!(storage.read_orders("page"), orders);
    orders[0].newest.action = ActionPhase::End;
    storage.write_orders("page".into(), &orders);
    assert!(storage.stored("page").orders[0].is_done());
    // Its end is evicted while another incident is open.
    storage.write_orders("page".into(), &[topic::tests::orders(Down)]);
    drop(storage);
    let stored = open().read_orders("page");
    let subjects: Vec<_> = stored.iter().map(|orders| &*orders.newest.target).collect();
    assert_eq!(subjects, ["down"]);
}

#[test]
fn removed_rule_is_found_by_what_it_still_does() {
    let folder = tempfile::tempdir().unwrap();
    let target = Subject::Target(TargetId { group: "web".into(), target: "a".into() });
    let orders = TargetOrders {
        newest: ActionEvent::new("drain", ActionPhase::Start, &target, SystemTime::now()),
        waiting: VecDeque::new(),
        at: 0,
        seen: 0,
        by: 0,
        operator_state: crate::orders::shared_orders::AdminState::Ready,
        accepted_by: None,
        has_failed: false,
    };
    let orders = serde_json::to_vec(&[orders]).unwrap();
    for (name, content) in
        [("drain.json", &*orders), ("kept.json", &*orders), ("done.json", b"[]"), (HELD, b"")]
    {
        fs::write(folder.path().join(name), content).unwrap();
    }
    let removed = removed(folder.path(), |rule| rule == "kept");
    let removed: Vec<_> = removed.iter().map(|(name, orders)| (&**name, targets(orders))).collect();
    assert_eq!(removed, [("drain", "web a".to_owned())]);
}

#[test]
fn new_decision_beats_a_file_from_the_future() {
    let folder = tempfile::tempdir().unwrap();
    let actions = folder.path().join("actions");
    fs::create_dir(&actions).unwrap();
    let mut ahead = Hold::default().followed_by(false);
    ahead.at += 3_600_000;
    write_decision(&actions, ahead).unwrap();
    assert!(hold(folder.path(), true).unwrap());
    assert!(!hold(folder.path(), false).unwrap());
}

#[test]
fn orders_that_were_queued_while_the_folder_was_unread_replace_no_stored_ones() {
    let folder = tempfile::tempdir().unwrap();
    let actions = folder.path().join("actions");
    fs::create_dir(&actions).unwrap();
    for name in ["page", "removed"] {
        fs::write(file(&actions, name), "[]").unwrap();
    }
    let (disk, answer) = mpsc::channel::<()>();
    let read = move |folder: &Path| {
        let _ = answer.recv();
        read_files(folder)
    };
    let mut storage = ActionStorage::new(Saver::open(FOLDER, &actions, read), Arc::default());
    storage.write("page".into(), b"new".to_vec());
    storage.write("removed".into(), Vec::new());
    drop(disk);
    let merge = |storage: &ActionStorage| {
        let merged = [storage.read("page").unwrap(), b" new".to_vec()].concat();
        storage.write("page".into(), merged);
    };
    let start = Instant::now();
    let content = |name| fs::read_to_string(file(&actions, name)).unwrap();
    while content("page") == "[]" {
        assert!(start.elapsed() < Duration::from_secs(20));
        storage.finish_reading(merge);
        thread::yield_now();
    }
    drop(storage);
    assert_eq!(["page", "removed"].map(content), ["[] new", "[]"]);
}

#[test]
fn folder_that_cannot_be_listed_is_not_empty() {
    let folder = tempfile::tempdir().unwrap();
    let actions = folder.path().join("actions");
    // A loop of links stands in for a failing disk.
    std::os::unix::fs::symlink(&actions, &actions).unwrap();
    list_files(&actions).unwrap_err();
    fs::remove_file(&actions).unwrap();
    fs::write(&actions, "").unwrap();
    for unusable in [actions.join("below"), actions] {
        assert!(list_files(&unusable).unwrap().is_empty());
    }
}

#[test]
fn failed_write_is_repeated() {
    let folder = tempfile::tempdir().unwrap();
    let state = ChangedFiles::default();
    let mut writer = FolderWriter::new(state.clone());
    let obstacle = file(folder.path(), "drain");
    fs::create_dir(&obstacle).unwrap();
    state.changed().insert("drain".into(), b"[]".to_vec());
    writer.save(folder.path(), false).unwrap_err();
    fs::remove_dir(&obstacle).unwrap();
    writer.save(folder.path(), false).unwrap();
    assert_eq!(fs::read(&obstacle).unwrap(), b"[]");
    for _ in 0..2 {
        state.changed().insert("drain".into(), Vec::new());
        writer.save(folder.path(), false).unwrap();
        assert!(!obstacle.exists());
    }
    assert!(state.changed().is_empty());
}

/// Returns the delivered order of the rule `drain` for a host, at a second.
fn delivered(host: usize, action: ActionPhase, second: u64) -> TargetOrders {
    let target = Subject::Target(TargetId { group: "web".into(), target: host.to_string().into() });
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs(second);
    let newest = ActionEvent::new("drain", action, &target, time);
    serde_json::from_value(serde_json::json!({"newest": newest, "waiting": []})).unwrap()
}

#[test]
fn finished_orders_are_rewritten_only_in_batches_and_none_is_lost() {
    use super::rule_files::MAX_RECENT;

    let folder = tempfile::tempdir().unwrap();
    let open = || ActionStorage::open(folder.path(), Arc::default());
    let mut orders: Vec<_> = (0..100).map(|host| delivered(host, ActionPhase::End, 0)).collect();
    // So 0.9.0 leaves them.
    open().write("drain".into(), serde_json::to_vec(&orders).unwrap());
    let mut rewrites = 0;
    let mut last = None;
    for outage in 1..=2 * MAX_RECENT as u64 {
        for action in [ActionPhase::Start, ActionPhase::End] {
            let storage = open();
            storage.read_orders("drain");
            let host = orders.remove(0).newest.target.parse().unwrap();
            orders.push(delivered(host, action, outage));
            if action == ActionPhase::Start {
                orders.rotate_right(1);
            }
            storage.write_orders("drain".into(), &orders);
            drop(storage);
            let storage = open();
            let stored = storage.read_orders("drain");
            assert!(stored.len() == 100 && orders.iter().all(|one| stored.contains(one)));
            let main = StoredOrders::parse(storage.read("drain").as_deref(), None);
            assert!(main.orders.len() <= MAX_RECENT + 1);
            let later = storage.read("drain.later");
            rewrites += usize::from(std::mem::replace(&mut last, later) != last);
        }
    }
    assert_eq!(rewrites, 2);
    open().write_orders("drain".into(), &[]);
    assert_eq!(fs::read_dir(folder.path().join("actions")).unwrap().count(), 0);
}

#[test]
fn finished_order_keeps_only_what_ends_its_alert() {
    let mut incident = heartprobe_live::testing::incident("a");
    incident.recovered = Some(1);
    incident.headline.ended = Some(2);
    let mut newest = crate::incident_event("page", ActionPhase::End, (&incident).into(), false);
    let body = |event: &ActionEvent| {
        let format = crate::MessageFormat::Alertmanager;
        format.body(std::slice::from_ref(event), SystemTime::UNIX_EPOCH)
    };
    let expected = body(&newest).unwrap();
    newest.incident.as_mut().unwrap().output = Some("a long output".into());
    let orders = serde_json::json!({"newest": newest, "waiting": []});
    let folder = tempfile::tempdir().unwrap();
    let storage = ActionStorage::open(folder.path(), Arc::default());
    storage.write_orders("page".into(), &[serde_json::from_value(orders).unwrap()]);
    let stored = storage.read_orders("page");
    assert!(stored[0].is_final());
    assert_eq!(body(&stored[0].newest).unwrap(), expected);
}

#[test]
fn files_of_a_removed_rule_stay_only_if_it_has_something_to_end() {
    let folder = tempfile::tempdir().unwrap();
    let storage = ActionStorage::open(folder.path(), Arc::default());
    let [start, end] = [ActionPhase::Start, ActionPhase::End].map(|step| [delivered(0, step, 0)]);
    for (name, orders) in [("finished", &end), ("kept", &end), ("unfinished", &start)] {
        storage.write_orders(name.into(), orders);
    }
    storage.remove_finished_rules(&[ActionRule::pager("kept").into()]);
    let files = storage.files();
    let names: Vec<_> = files.keys().map(|name| &**name).collect();
    assert_eq!(names, ["kept.later", "unfinished"]);
}
