//! What a name means if discovery gives it to several hosts.

use heartprobe_fleet::{Fleet, NameHolders, TargetSearch, matchers::LabelMatchers};
use probe_common::index::TargetIndex;

use super::files::{fleet_after, folder};

const FIRST: &str = "gw@192.0.2.9";
const SECOND: &str = "gw@192.0.2.1";

/// Returns the successor of `old`, in which these addresses are called `gw`.
fn gateways(addresses: &str, old: &Fleet) -> Fleet {
    let (_folder, config) = folder(
        "targets: [{name: pc, address: 192.0.2.7}], labels: {via: gw},
         overrides: [{match: pc, parents: [a/gw, '{{ labels.via }}', a/gw@192.0.2.9]},
                     {match: gw, interval: 7s}],
         file_sd_configs: [{files: [t/a.yml]}],
         relabel_configs: [{target_label: target, replacement: gw}]",
        &[("a.yml", &format!("- targets: [{addresses}]"))],
    );
    let holders = NameHolders { saved: &[], fleet: Some(old) };
    fleet_after(config, holders).unwrap().succeed(old, &[])
}

fn labels(fleet: &Fleet, targets: impl Iterator<Item = TargetIndex>) -> Vec<String> {
    targets.map(|index| fleet.target(index).unwrap().label().to_string()).collect()
}

fn parents(fleet: &Fleet) -> Vec<String> {
    let child = fleet.target(fleet.named("pc")[0]).unwrap();
    labels(fleet, fleet.parents(child.class).iter().flatten().copied())
}

fn selected(fleet: &Fleet, selector: &str) -> Vec<String> {
    let selector = LabelMatchers::try_from(selector.to_owned()).unwrap();
    let found = TargetSearch::new(fleet).find(&selector);
    let matching = fleet.iter().filter(|(_, target)| selector.matches_target(fleet, target));
    assert!(matching.map(|(index, _)| index.0).eq(found.iter()), "{selector}");
    labels(fleet, found.iter().map(TargetIndex))
}

#[test]
fn plain_name_means_the_first_listed_host() {
    let fleet = gateways("192.0.2.9, 192.0.2.1", &Fleet::default());
    assert_eq!(parents(&fleet), [FIRST; 3]);
    for (selector, expected) in [
        ("target=gw", &[FIRST][..]),
        ("target=gw@192.0.2.1", &[SECOND]),
        ("target!=gw", &["pc", SECOND]),
        ("target=~gw|db", &[FIRST]),
        ("target=~gw.*", &[FIRST, SECOND]),
        ("target!~gw|pc", &[SECOND]),
    ] {
        assert_eq!(selected(&fleet, selector), expected, "{selector}");
    }
}

#[test]
fn override_applies_to_all_namesakes() {
    let fleet = gateways("192.0.2.9, 192.0.2.1", &Fleet::default());
    let intervals = fleet.iter().map(|(_, target)| fleet.class_of(target).interval.as_secs());
    assert_eq!(intervals.collect::<Vec<_>>(), [5, 7, 7]);
}

#[test]
fn host_keeps_its_name_while_it_is_listed() {
    let old = gateways("192.0.2.9", &Fleet::default());
    let new = gateways("192.0.2.1, 192.0.2.9", &old);
    assert_eq!(parents(&new), [FIRST; 3]);
    assert_eq!(new.ambiguous_names_since(&old).count(), 1);
    let third = gateways("192.0.2.2, 192.0.2.1, 192.0.2.9", &new);
    assert_eq!(selected(&third, "target=gw"), [FIRST]);
    assert_eq!(third.ambiguous_names_since(&new).count(), 0);
    let without = gateways("192.0.2.1, 192.0.2.2", &third);
    assert_eq!(selected(&without, "target=gw"), [SECOND]);
}

#[test]
fn host_with_or_without_services_keeps_its_name_across_restarts() {
    for services in ["", "services: [agent],"] {
        let mut saved = Vec::new();
        for addresses in ["192.0.2.9", "192.0.2.1, 192.0.2.9", "192.0.2.1, 192.0.2.9"] {
            let (_folder, config) = folder(
                &format!(
                    "{services} file_sd_configs: [{{files: [t/a.yml]}}],
                     relabel_configs: [{{target_label: target, replacement: gw}}]"
                ),
                &[("a.yml", &format!("- targets: [{addresses}]"))],
            );
            let holders = NameHolders { saved: &saved, fleet: None };
            let fleet = fleet_after(config, holders).unwrap().succeed(&Fleet::default(), &[]);
            let holder = fleet.target(fleet.named("gw")[0]).unwrap();
            assert_eq!(holder.endpoint(), "192.0.2.9", "{services} {addresses}");
            saved = fleet.name_holders();
        }
    }
}

#[test]
fn full_name_still_works_when_the_namesake_has_left() {
    let old = gateways("192.0.2.9, 192.0.2.1", &Fleet::default());
    let new = gateways("192.0.2.9", &old);
    assert_eq!(parents(&new), ["gw"; 3]);
    assert_eq!(selected(&new, "target=gw@192.0.2.9"), ["gw"]);
    assert_eq!(selected(&new, "target=gw@192.0.2.1"), [""; 0]);
}

#[test]
fn stored_key_follows_its_host_when_a_namesake_comes_or_leaves() {
    let one = gateways("192.0.2.9", &Fleet::default());
    let two = gateways("192.0.2.9, 192.0.2.1", &one);
    for (old, name, new, expected) in
        [(&one, "gw", &two, &[FIRST][..]), (&two, FIRST, &one, &["gw"]), (&two, SECOND, &one, &[])]
    {
        let key = old.key_of(old.target(old.named(name)[0]).unwrap());
        let found = TargetSearch::new(new).with_keys(&[key]);
        assert_eq!(labels(new, found.iter().map(TargetIndex)), expected);
    }
}

#[test]
fn unread_list_keeps_earlier_holders_and_gives_them_no_rival() {
    let mut fleet = gateways("192.0.2.1, 192.0.2.2", &Fleet::default());
    let holders = fleet.name_holders();
    let missing = 0;
    assert!(!holders.is_empty());
    let unread = |group: &str| heartprobe_fleet::UnreadList {
        group: group.into(),
        source: "b.yml".into(),
        is_loading: false,
    };
    fleet.unread = [unread("another")].into();
    let both = fleet.name_holders_with(&[missing]);
    assert_eq!(both[0], missing);
    assert_eq!(both[1..], holders[..]);
    fleet.unread = [unread("a")].into();
    assert_eq!(fleet.name_holders_with(&[]), holders);
    assert_eq!(fleet.name_holders_with(&[missing]), [missing]);
}

#[test]
fn any_spelling_finds_a_host_but_the_exact_one_wins() {
    let (_folder, config) = folder(
        "targets: [DB-1.example.org., '2001:db8::1', {name: web, address: 192.0.2.1},
                   {name: Web, address: 192.0.2.2}, {name: pc, address: 192.0.2.7}],
         overrides: [{match: pc, parents: [a/db-1.example.org, a/WEB, 'a/2001:DB8:0::1']}]",
        &[],
    );
    let fleet = fleet_after(config, NameHolders::default()).unwrap();
    assert_eq!(parents(&fleet), ["DB-1.example.org.", "web", "2001:db8::1"]);
    for (selector, expected) in [
        ("target=db-1.EXAMPLE.org", &["DB-1.example.org."][..]),
        ("target=PC.", &["pc"]),
        ("target=web", &["web"]),
        ("target=Web", &["Web"]),
        ("target=db-1", &[]),
    ] {
        assert_eq!(selected(&fleet, selector), expected, "{selector}");
    }
    let fleet = gateways("192.0.2.9, 192.0.2.1", &Fleet::default());
    assert_eq!(selected(&fleet, "target=GW"), [FIRST]);
    assert_eq!(selected(&fleet, "target=GW@192.0.2.1"), [SECOND]);
}

#[test]
fn url_keeps_its_name_while_it_is_listed() {
    // The queries of these two have the same short digest.
    let pages = |ids: &[u32], holders: NameHolders<'_>| {
        let urls: Vec<_> = ids.iter().map(|id| format!("http://192.0.2.1/p?id={id}")).collect();
        let (_folder, config) = folder(
            "probe: http, file_sd_configs: [{files: [t/a.yml]}]",
            &[("a.yml", &format!("- targets: {urls:?}"))],
        );
        fleet_after(config, holders).unwrap().succeed(&Fleet::default(), &[])
    };
    let name_of = |fleet: &Fleet, id: u32| {
        let (_, target) = fleet
            .iter()
            .find(|(_, target)| {
                *fleet.class_of(target).query.as_ref().unwrap().page().path()
                    == format!("/p?id={id}")
            })
            .unwrap();
        target.label().to_string()
    };
    let both = pages(&[130, 167], NameHolders::default());
    assert_eq!(name_of(&both, 130), "http://192.0.2.1/p?redacted-28e8");
    assert_ne!(name_of(&both, 130), name_of(&both, 167));
    for is_restarted in [false, true] {
        let mut fleet = pages(&[130], NameHolders::default());
        for ids in [&[167, 130][..], &[130, 167], &[167, 130], &[167], &[167], &[167, 130]] {
            let saved = fleet.name_holders();
            let holders = if is_restarted {
                NameHolders { saved: &saved, fleet: None }
            } else {
                NameHolders { saved: &[], fleet: Some(&fleet) }
            };
            fleet = pages(ids, holders);
            for &id in ids {
                assert_eq!(name_of(&fleet, id), name_of(&both, id), "{ids:?} {is_restarted}");
            }
        }
    }
}
