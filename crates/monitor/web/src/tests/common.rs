//! What hosts have in common.

use heartprobe_fleet::LabelSet;
use heartprobe_live::verdicts::Verdict;
use heartprobe_verdicts::{cause::Cause, verdict::State};

use super::*;

/// Returns four racks of ten hosts; all of the third one are dead.
fn racks() -> Exporter {
    let label = |rack: u32| LabelSet::from([("rack".into(), format!("r{rack}").into())]);
    let target = |number: u32| Target {
        address: Some((Ipv4Addr::new(192, 0, 2, number as u8), 4862).into()),
        labels: 1 + number % 4,
        ..Target::default()
    };
    let live = Live::new(Arc::new(Table::in_memory(40).unwrap()), 40, 1);
    live.fleet.store(Arc::new(Fleet {
        labels: (0..4).map(label).collect(),
        ..Fleet::of_group("web", (0..40).map(|number| Some(target(number))).collect())
    }));
    for number in (2..40).step_by(4) {
        let dead = Verdict::new(State::Dead, &Cause::Missed(3), Moment(0));
        live.published.verdicts.set(TargetIndex(number), dead);
    }
    Exporter { live: Arc::new(live), metrics: Arc::default(), sources: Vec::new() }
}

#[test]
fn common_label_of_dead_hosts_is_found() {
    let mut server = Server::start(racks());
    let common = server.get("/api/v1/common?state=dead,zombie");
    assert_eq!(
        common.text().trim(),
        r#"{"targets":10,"common":[{"label":"rack","value":"r2","targets":10,"of":10}]}"#
    );
    let page = server.get("/api/v1/targets?label=rack=r2&text=0.2.1");
    let page: serde_json::Value = serde_json::from_str(page.text()).unwrap();
    let names = page["targets"].as_array().unwrap().iter();
    let names: Vec<_> = names.map(|found| found["target"].as_str().unwrap()).collect();
    assert_eq!(names, ["192.0.2.10", "192.0.2.14", "192.0.2.18"]);
    assert_eq!(server.get("/api/v1/targets?label=r2").status, 400);
    let window = maintenance_of("192.0.2.10");
    server.exporter.live.maintenance.add(window);
    let common = server.get("/api/v1/common?state=dead").text().to_owned();
    assert!(common.starts_with(r#"{"targets":9,"#), "{common}");
    let maintained = server.get("/api/v1/targets?state=dead&maintenance=true");
    let others = server.get("/api/v1/targets?state=dead&maintenance=false");
    let count = |page: &WebAnswer| page.text().matches("192.0.2.").count() / 2;
    assert_eq!([count(&maintained), count(&others)], [1, 9]);
    server.stop();
}

#[test]
fn common_label_is_found_also_if_most_hosts_are_dead() {
    let sample = racks();
    for number in (0..40).filter(|number| number % 4 < 2) {
        let dead = Verdict::new(State::Dead, &Cause::Missed(3), Moment(0));
        sample.live.published.verdicts.set(TargetIndex(number), dead);
    }
    let mut server = Server::start(sample);
    let common = server.get("/api/v1/common?state=dead").text().to_owned();
    for (rack, expected) in [("r0", true), ("r1", true), ("r2", true), ("r3", false)] {
        assert_eq!(common.contains(rack), expected, "{common}");
    }
    server.stop();
}

#[test]
fn network_is_common_only_to_many_of_its_hosts() {
    for (dead, is_common) in [(3, false), (10, true)] {
        let target = |number: u32| {
            let network = if number < 20 { 18 } else { 19 };
            let address = Ipv4Addr::new(198, network, (number / 200) as u8, (number % 200) as u8);
            Some(Target { address: Some((address, 4862).into()), ..Target::default() })
        };
        let live = Live::new(Arc::new(Table::in_memory(2_000).unwrap()), 2_000, 1);
        let fleet = Fleet::of_group("web", (0..2_000).map(target).collect());
        live.fleet.store(Arc::new(fleet));
        for host in (0..dead).map(TargetIndex) {
            let verdict = Verdict::new(State::Dead, &Cause::Missed(3), Moment(0));
            live.published.verdicts.set(host, verdict);
        }
        let mut server = Server::start(Exporter {
            live: Arc::new(live),
            metrics: Arc::default(),
            sources: Vec::new(),
        });
        let common = server.get("/api/v1/common?state=dead").text().to_owned();
        assert_eq!(common.contains("198.18."), is_common, "{common}");
        server.stop();
    }
}
