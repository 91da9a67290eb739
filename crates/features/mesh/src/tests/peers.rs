//! The peers cover the fleet, are balanced, and are stable.

use std::{collections::BTreeSet, sync::Arc};

use heartprobe_fleet::Fleet;
use heartprobe_incident_types::IncidentSettings;
use heartprobe_time::Moment;

use super::{KEYS, Shape, fleet};
use crate::{Mesh, MeshSettings, Tick};

/// Returns all pairs of a host and its peer in a turn.
fn links(fleet: &Arc<Fleet>, turn: u64) -> BTreeSet<[u32; 2]> {
    let mut mesh = Mesh::new(MeshSettings::default(), KEYS, 1, Moment(0));
    let settings = IncidentSettings {
        topology: vec!["site".to_owned(), "rack".to_owned()],
        ..IncidentSettings::default()
    };
    mesh.set_fleet(fleet.clone(), &settings);
    mesh.tick(&Tick { now: Moment(0), time: turn * 300_000, unwell: &[], watched: &[] });
    let hosts = fleet.iter().map(|(host, _)| host.0);
    hosts.flat_map(|host| mesh.peers_of(host).into_iter().map(move |peer| [host, peer])).collect()
}

fn most_pinged(links: &BTreeSet<[u32; 2]>) -> usize {
    let mut pinged: Vec<_> = links.iter().map(|[_, to]| to).collect();
    pinged.sort();
    pinged.chunk_by(|a, b| a == b).map(<[_]>::len).max().unwrap()
}

#[test]
fn every_host_rack_and_pair_of_sites_is_covered_at_once() {
    for shape in
        [Shape::new(5, 50, 40), Shape::new(2, 3, 4), Shape::new(5, 1, 12), Shape::new(1, 1, 500)]
    {
        let links = links(&shape.fleet(), 3);
        assert_eq!(links.len() as u32, 10 * shape.hosts(), "{shape:?}");
        assert_eq!(
            links.iter().map(|[_, to]| to).collect::<BTreeSet<_>>().len() as u32,
            shape.hosts()
        );
        let sites: BTreeSet<_> =
            links.iter().map(|ends| ends.map(|host| shape.site(host))).collect();
        assert_eq!(sites.len() as u32, shape.sites.pow(2), "{shape:?}");
        assert!(most_pinged(&links) <= 26, "{shape:?}: {}", most_pinged(&links));
    }
}

#[test]
fn pairs_of_racks_are_covered_in_turn() {
    let shape = Shape::new(5, 50, 16);
    let fleet = shape.fleet();
    let mut covered = BTreeSet::new();
    for turn in 1..=25 {
        covered
            .extend(links(&fleet, turn).into_iter().map(|ends| ends.map(|host| shape.rack(host))));
        if turn == 7 {
            assert_eq!(covered.iter().filter(|[a, b]| a / 50 == b / 50).count(), 5 * 50 * 50);
        }
    }
    assert_eq!(covered.len(), 250 * 250);
}

#[test]
fn host_that_leaves_moves_few_others() {
    let whole = Shape::new(5, 10, 40).fleet();
    let before = links(&whole, 0);
    for host in [0, 777, 1_999] {
        let mut fleet = Fleet::clone(&whole);
        fleet.targets[host] = None;
        let moved = links(&fleet.into(), 0).difference(&before).count();
        assert!(moved <= 40, "{moved}");
    }
}

#[test]
fn monitors_agree_whatever_their_numbers_are() {
    let one = Shape::new(3, 5, 20).fleet();
    let mut other = Fleet::clone(&one);
    let targets: Vec<_> = other.targets.iter().cloned().collect();
    other.targets = targets.into_iter().rev().collect();
    let renumbered = links(&other.into(), 9).into_iter().map(|ends| ends.map(|host| 299 - host));
    assert_eq!(links(&one, 9), renumbered.collect());
}

#[test]
fn small_zone_is_not_flooded() {
    let links = links(&fleet((0..2_004).map(|host| [host / 2_000, host / 40])), 0);
    assert!(most_pinged(&links) <= 32, "{}", most_pinged(&links));
    assert!(links.iter().filter(|[from, to]| *from < 2_000 && *to >= 2_000).count() >= 16);
}
