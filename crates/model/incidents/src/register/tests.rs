use super::*;

const LEFT: Duration = Duration::from_secs(1_000);

/// Takes targets as `NAME@ADDRESS`. The name may be empty.
fn fleet(group: &str, targets: &[&str]) -> Arc<Fleet> {
    let target = |text: &&str| {
        let (name, address) = text.split_once('@')?;
        Some(Target {
            name: if name.is_empty() { Name::Address } else { Name::Given(name.into()) },
            address: address.parse().ok(),
            ..Target::default()
        })
    };
    Fleet::of_group(group, targets.iter().map(target).collect()).into()
}

fn removed(fleet: &Fleet) -> Register {
    let entry = |(_, target)| Entry {
        key: fleet.key_of(target),
        marks: Marks::of(target),
        left: LEFT.as_secs() as u32,
        is_down: false,
        has_answered: true,
    };
    Register(Arc::new(fleet.iter().map(entry).collect()))
}

fn recognise(register: &mut Register, fleet: &Fleet, seconds: u64) -> Vec<Match> {
    let mut all = fleet.iter().map(|(host, _)| host).collect();
    let clock = LEFT + Duration::from_secs(seconds);
    register.expire(clock, |_| false);
    register.recognise(fleet, &mut all, clock)
}

#[test]
fn host_is_recognised_by_key_name_or_recent_address() {
    for (group, target, seconds, has_rested) in [
        ("web", "a@192.0.2.1:7", 300, Some(true)),
        ("web", "a@192.0.2.1:7", 301, Some(false)),
        ("web", "a@192.0.2.1:7", 86_400, None),
        ("www", "a@192.0.2.1:22", 200, Some(true)),
        ("www", "a@192.0.2.9:7", 1, Some(false)),
        ("www", "@192.0.2.1:22", 120, Some(true)),
        ("web", "b@192.0.2.1:7", 121, None),
        ("web", "b@192.0.2.2:7", 1, None),
    ] {
        let mut register = removed(&fleet("web", &["a@192.0.2.1:7"]));
        let found = recognise(&mut register, &fleet(group, &[target]), seconds);
        assert_eq!(
            found.first().map(|matched| matched.has_rested),
            has_rested,
            "{group} {target} {seconds}"
        );
    }
}

#[test]
fn unnamed_host_is_recognised_in_another_group_for_two_minutes() {
    let forms = [
        "@192.0.2.1:4862",
        "@192.0.2.1:80",
        "192.0.2.1@192.0.2.1:7",
        "192.0.2.1:80@192.0.2.1:80",
        "http://192.0.2.1/@192.0.2.1:80",
    ];
    for old in forms {
        let count = |group, new, seconds| {
            recognise(&mut removed(&fleet("web", &[old])), &fleet(group, &[new]), seconds).len()
        };
        for new in forms {
            assert_eq!([count("db", new, 120), count("db", new, 121)], [1, 0], "{old} {new}");
        }
        assert_eq!(count("web", old, 3_600), 1, "{old}");
    }
}

#[test]
fn unnamed_host_is_recognised_at_another_port_for_two_minutes() {
    let [old, new] = ["@192.0.2.1:80", "@192.0.2.1:443"].map(|target| fleet("web", &[target]));
    let count = |seconds| recognise(&mut removed(&old), &new, seconds).len();
    assert_eq!([120, 121].map(count), [1, 0]);
}

#[test]
fn ports_of_one_machine_are_not_mixed_up() {
    let old = fleet("web", &["@192.0.2.1:80", "@192.0.2.1:443"]);
    let found = recognise(&mut removed(&old), &fleet("www", &["@192.0.2.1:443"]), 0);
    assert_eq!(old.find_key(found[0].former_key), Some(TargetIndex(1)));
}

#[test]
fn journal_writes_each_change_once_and_survives_a_torn_record() {
    let [a, b, c] = ["a@192.0.2.1:7", "b@192.0.2.2:7", "c@192.0.2.3:7"];
    let mut state = RegisterState {
        fleet: fleet("web", &[a, b, c]),
        unlisted: Register::default(),
        clock: LEFT,
    };
    let mut file = Vec::new();
    let journal = Journal::snapshot(&state, &mut file).unwrap();
    state.fleet = fleet("web", &[a]);
    state.unlisted = removed(&fleet("web", &[b]));
    state.clock += Duration::from_secs(5);
    let journal = journal.append(&state, &mut file).unwrap();
    let size = file.len();
    journal.append(&state, &mut file).unwrap();
    assert_eq!(file.len(), size);

    file.extend([7; 20]);
    let found = recognise(&mut Register::parse(&file).unwrap(), &fleet("web", &[a, b, c]), 600);
    let found: Vec<_> = found.iter().map(|matched| (matched.host.0, matched.has_rested)).collect();
    assert_eq!(found, [(0, true), (1, false)]);
    assert!(Register::parse(&file[1..]).is_none());
}

#[test]
fn one_target_for_several_inherits_the_outage() {
    let old = fleet("db", &["@192.0.2.1:9999", "@192.0.2.1:80", "@192.0.2.1:7"]);
    let mut register = removed(&old);
    let entries = Arc::make_mut(&mut register.0);
    entries[0].has_answered = false;
    entries[0].is_down = true;
    entries[2].is_down = true;
    let found = recognise(&mut register, &fleet("db", &["@192.0.2.1:22"]), 0);
    assert_eq!(old.find_key(found[0].former_key), Some(TargetIndex(2)));
}
