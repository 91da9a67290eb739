//! Clusters in the configuration.

use heartprobe_cluster::{etcd::gateway::Password, leader::LeaderChoice};

use super::*;

#[test]
fn clusters_are_read_or_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("hp.yml");
    for (name, digit) in [("key", "1"), ("cluster-key", "2")] {
        fs::write(folder.path().join(name), digit.repeat(32)).unwrap();
    }
    let load = |cluster: &str| {
        let fleet = "keys: {current: key}\ngroups: [{name: a, targets: []}]";
        fs::write(&file, format!("cluster: {cluster}\n{fleet}")).unwrap();
        load(&file, &[]).map_err(|errors| {
            let errors = errors.to_string();
            errors.replace(folder.path().to_str().unwrap(), "DIR")
        })
    };
    let config = load(
        "{monitors: {m-1: 192.0.2.1, m-2: \"m-2.example:7\"}, keys: {current: cluster-key}, quorum: 2}",
    );
    let cluster = config.unwrap().cluster.unwrap();
    assert!(cluster.clone().membership(Some("m-3".into())).is_err());
    let membership = cluster.membership(Some("m-2".into())).unwrap();
    let members = membership.members.iter();
    let members: Vec<_> = members.map(|member| (&*member.host, member.port)).collect();
    assert_eq!(membership.own, 1);
    assert_eq!(members, [("192.0.2.1", 4864), ("m-2.example", 7)]);
    assert_eq!(membership.first_share(), None, "both observe all");
    let weights = "{monitors: {a: 192.0.2.1, b: 192.0.2.2, c: 192.0.2.3}, keys: {current: cluster-key}, observers: 1, weights: {b: 2}}";
    let cluster = load(weights).unwrap().cluster.unwrap();
    assert_eq!(cluster.shares(1_000), [250, 500]);
    let of_five = |observers: &str| {
        let monitors = (1..=5).map(|number| format!("m-{number}: 192.0.2.{number}"));
        let monitors = monitors.collect::<Vec<_>>().join(", ");
        let cluster =
            format!("{{monitors: {{{monitors}}}, keys: {{current: cluster-key}}{observers}}}");
        let membership = load(&cluster)?.cluster.unwrap().membership(Some("m-2".into()));
        Ok::<_, String>(membership.unwrap().rules)
    };
    let observers = |written| of_five(written).map(|rules| rules.observers);
    assert_eq!(observers(""), Ok(3));
    assert_eq!(observers(", observers: all"), Ok(5));
    assert_eq!(observers(", observers: 1"), Ok(1));
    let error = observers(", observers: 2, quorum: 3").unwrap_err();
    assert!(
        error.ends_with("cluster.quorum: 3 is out of range: expected majority, or 1 to 2"),
        "{error}"
    );
    let error = observers(", weights: {m-1: 17, m-9: 2}").unwrap_err();
    assert!(
        error.contains("cluster.weights.m-1: 17 is out of range: expected 1 to 16")
            && error.ends_with("cluster.weights.m-9: cluster.monitors has no monitor \"m-9\""),
        "{error}"
    );
    let error = observers(", observers: 6").unwrap_err();
    assert!(
        error.ends_with("cluster.observers: 6 is out of range: expected all, or 1 to 5"),
        "{error}"
    );
    assert_eq!(
        load("{monitors: {a: 192.0.2.1, b: 192.0.2.1}, keys: {current: key}, name: c, quorum: 3}")
            .unwrap_err(),
        "DIR/hp.yml:1:39: cluster.monitors.b: has the address of a\n\
         DIR/hp.yml:1:57: cluster.keys: this is a key of the fleet, which every host has; create another with: heartprobe keygen --out FILE\n\
         DIR/hp.yml:1:79: cluster.name: cluster.monitors has no monitor \"c\"\n\
         DIR/hp.yml:1:90: cluster.quorum: 3 is out of range: expected majority, or 1 to 2"
    );
    assert_eq!(
        load("{monitors: {a: 192.0.2.1}, listen: 4864}").unwrap_err(),
        "DIR/hp.yml:1:10: cluster.keys: missing; create a key for the cluster with: heartprobe keygen --out FILE\n\
         DIR/hp.yml:1:21: cluster.monitors: expected 2 to 50 monitors, found 1\n\
         DIR/hp.yml:1:45: cluster.listen: invalid address \"4864\": expected one with a port, such as 0.0.0.0:4864 or \"[::]:4864\""
    );
}

#[test]
fn leader_election_is_read_or_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("hp.yml");
    fs::write(folder.path().join("key"), "1".repeat(32)).unwrap();
    fs::write(folder.path().join("password"), "secret\n").unwrap();
    let load = |leader: &str| {
        let cluster = "monitors: {a: 192.0.2.1, b: 192.0.2.2}, keys: {current: key}";
        let fleet = "groups: [{name: a, targets: []}]";
        let text = format!("cluster: {{{cluster}, leader:\n {leader}}}\n{fleet}");
        fs::write(&file, text).unwrap();
        let config = load(&file, &[]).map_err(|errors| {
            let errors = errors.to_string();
            errors.replace(folder.path().to_str().unwrap(), "DIR")
        })?;
        let membership = config.cluster.unwrap().membership(Some("a".into()));
        Ok::<_, String>(membership.unwrap().leader)
    };
    assert_eq!(load("gossip"), Ok(LeaderChoice::Gossip));
    let etcd = load("{etcd: [http://192.0.2.9:2379], username: hp, password_file: password}");
    let Ok(LeaderChoice::Etcd(etcd)) = etcd else {
        panic!("{etcd:?}");
    };
    assert_eq!(etcd.login, Some(("hp".into(), Password("secret".into()))));
    assert_eq!(
        load("raft").unwrap_err(),
        "DIR/hp.yml:2:2: cluster.leader: expected gossip, or {etcd: [URL, ..]}"
    );
    assert_eq!(
        load("{etcd: [etcd-1], ca_file: password, username: hp}").unwrap_err(),
        "DIR/hp.yml:2:2: cluster.leader: cannot read certificates from DIR/password: it has no certificate in PEM format\n\
         DIR/hp.yml:2:2: cluster.leader: username and password_file are needed together\n\
         DIR/hp.yml:2:10: cluster.leader.etcd: invalid URL: expected http://HOST:PORT/PATH or https://HOST:PORT/PATH"
    );
}

#[test]
fn monitors_that_share_a_fleet_accept_a_larger_one() {
    let error = |weights: &[usize], observers, count| {
        let mut budget = budget::Budget::new();
        budget.share(weights.to_vec(), observers);
        budget.add_targets("x", count).unwrap_err()
    };
    assert!(error(&[1; 3], 3, (1 << 20) + 1).ends_with("the limit of 1048576 targets per monitor"));
    assert!(
        error(&[1; 3], 1, (2 << 20) + 1)
            .ends_with("the limit of 2097152 targets for these monitors")
    );
    // The monitor with the double weight may be left with one other.
    assert!(
        error(&[1, 2, 1], 1, (3 << 19) + 1)
            .ends_with("the limit of 1572864 targets for these monitors")
    );
}
