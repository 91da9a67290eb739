use super::*;

/// Returns a fleet of one pinged group with these services, of the hosts with these names and last bytes of their addresses.
fn fleet(services: &[&str], hosts: &[(&str, u8)]) -> Fleet {
    let expected = |name: &&str| ExpectedService { name: (*name).into(), policy: AS_ASKED };
    let target = |&(name, last): &(&str, u8)| Target {
        name: Name::Given(name.into()),
        address: Some(([192, 0, 2, last], 4862).into()),
        ..Target::default()
    };
    let mut fleet = Fleet::of_group("web", hosts.iter().map(target).map(Some).collect());
    fleet.classes[0].services = services.iter().map(expected).collect();
    fleet
}

/// Its services: number, host, name.
fn list(fleet: &Fleet) -> Vec<(ServiceIndex, String, String)> {
    let services = fleet.services().map(|(number, service)| {
        let host = fleet.host_of(service).unwrap().host().into_owned();
        (number, host, service.name.to_string())
    });
    services.collect()
}

fn entry(number: u32, host: &str, name: &str) -> (ServiceIndex, String, String) {
    (ServiceIndex(number), host.into(), name.into())
}

fn heard(host: &str, service: &str, last: u8) -> Adopted {
    Adopted { identity: [identity(host), identity(service)], source: [192, 0, 2, last].into() }
}

#[test]
fn targets_have_the_services_of_their_class_and_keep_their_numbers() {
    let mut first = fleet(&["db", "web"], &[("a", 1), ("b", 2)]);
    first.place_services(&Fleet::default(), &[]);
    assert_eq!(
        list(&first),
        [entry(0, "a", "db"), entry(1, "a", "web"), entry(2, "b", "db"), entry(3, "b", "web")]
    );
    assert_eq!(first.services[3].as_ref().unwrap().identity, [identity("b"), identity("web")]);
    let mut second = fleet(&["web", "mail"], &[("a", 1), ("b", 2)]);
    second.place_services(&first, &[]);
    assert_eq!(
        list(&second),
        [entry(1, "a", "web"), entry(3, "b", "web"), entry(4, "a", "mail"), entry(5, "b", "mail")],
        "numbers that became free rest"
    );
}

#[test]
fn adopted_service_joins_its_host_or_gets_a_new_one() {
    let adopted = [
        heard("a", "cron", 9),
        heard("who", "web", 2),
        heard("who", "cron", 2),
        heard("else", "cron", 77),
        heard("else", "web", 77),
        heard("a", "web", 1),
    ];
    let mut fleet = fleet(&["web"], &[("a", 1), ("b", 2)]);
    fleet.add_hosts(&adopted);
    fleet.place_services(&Fleet::default(), &adopted);
    let cron = format!("{:016x}", identity("cron"));
    let host = format!("{:016x}", identity("else"));
    assert_eq!(
        list(&fleet),
        [
            entry(0, "a", "web"),
            entry(1, "b", "web"),
            entry(2, "a", &cron),
            entry(3, "b", &cron),
            entry(4, &host, &cron),
            entry(5, &host, "web"),
        ]
    );
    let added = fleet.targets[2].as_ref().unwrap();
    assert_eq!(&*fleet.group_of(added).name, AUTO_GROUP);
    assert!(!fleet.class_of(added).pinged);
    assert_eq!(fleet.targets.len(), 3, "each host once");
}

#[test]
fn relisted_host_has_each_service_once() {
    let mut both = fleet(&["web"], &[("a", 1), ("a", 1), ("b", 2)]);
    both.targets[0].as_mut().unwrap().origin = Origin::Listed;
    both.place_services(&Fleet::default(), &[]);
    assert_eq!(list(&both), [entry(0, "a", "web"), entry(1, "b", "web")]);
    assert_eq!(both.services[0].as_ref().unwrap().target, TargetIndex(1));
}

#[test]
fn adopted_hosts_join_a_configured_group_of_that_name() {
    let mut configured = fleet(&[], &[("a", 1)]);
    configured.groups[0].name = AUTO_GROUP.into();
    configured.groups[0].labels = [("dc".into(), "ams".into())].into();
    let fleet = configured.succeed(&Fleet::default(), &[heard("else", "cron", 77)]);
    assert_eq!((fleet.groups.len(), fleet.groups[0].labels.len()), (1, 1));
    let pinged = fleet.iter().map(|(_, target)| fleet.class_of(target).pinged);
    assert_eq!(pinged.collect::<Vec<_>>(), [true, false]);
}

#[test]
fn beats_from_target_adopts_no_service_from_another_address() {
    let mut fleet = fleet(&[], &[("a", 1), ("b", 2)]);
    fleet.classes[0].beats_from = BeatsFrom::Target;
    let fleet = fleet.succeed(&Fleet::default(), &[heard("a", "x", 2), heard("b", "x", 2)]);
    let hosts: Vec<_> = list(&fleet).into_iter().map(|(_, host, _)| host).collect();
    assert_eq!(hosts, ["b"]);
}

/// Returns a fleet in which `prod` and `staging` each discover an `sql` at one of these addresses.
fn namesakes(services: &[&str], addresses: [u8; 2]) -> Fleet {
    let mut fleet = fleet(services, &addresses.map(|last| ("sql", last)));
    fleet.groups = ["prod", "staging"].map(Group::named).into();
    fleet.classes.push(Class { group: 1, ..fleet.classes[0].clone() });
    for (class, target) in (0..).zip(fleet.targets.iter_mut().flatten()) {
        target.class = ClassIndex(class);
        target.origin = Origin::Listed;
    }
    fleet
}

fn groups_with_services(fleet: Fleet, adopted: &[Adopted]) -> Vec<String> {
    let fleet = fleet.succeed(&Fleet::default(), adopted);
    let hosts = fleet.services().map(|(_, service)| fleet.host_of(service).unwrap());
    hosts.map(|host| fleet.group_of(host).name.to_string()).collect()
}

#[test]
fn namesakes_keep_their_services_unless_they_share_an_address() {
    assert_eq!(groups_with_services(namesakes(&["db"], [1, 1]), &[]), ["prod"]);
    let mut fleet = namesakes(&["db"], [1, 2]);
    fleet.targets[0].as_mut().unwrap().name = Name::Dns("sql".into());
    assert_eq!(groups_with_services(fleet.clone(), &[]), ["prod", "staging"]);
    let both = [1, 2].map(|last| IpAddr::from([192, 0, 2, last]));
    let fleet = fleet.with_address_sets(Arc::new([("sql".into(), both.into())].into()));
    assert_eq!(groups_with_services(fleet, &[]), ["prod"]);
}

#[test]
fn adopted_service_joins_the_namesake_at_its_source() {
    let adopted = [heard("sql", "a", 2), heard("sql", "b", 1), heard("sql", "c", 9)];
    assert_eq!(groups_with_services(namesakes(&[], [1, 2]), &adopted), ["staging", "prod", "prod"]);
}

#[test]
fn only_the_dns_names_of_namesakes_can_move_them() {
    let mut fleet = namesakes(&["db"], [1, 2]);
    fleet.targets[0].as_mut().unwrap().name = Name::Dns("sql".into());
    let fleet = fleet.succeed(&Fleet::default(), &[]);
    let both = [1, 3].map(|last| IpAddr::from([192, 0, 2, last]));
    for (probed, with_both, expected) in
        [(both[0], "web", false), (both[0], "sql", true), (both[1], "web", true)]
    {
        let sets = [(with_both.into(), both.into())].into();
        assert_eq!(fleet.shared_names().have_moved(|_| Some(probed.into()), &sets), expected);
    }
}
