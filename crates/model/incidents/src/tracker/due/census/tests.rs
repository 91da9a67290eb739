use super::*;

#[test]
fn patched_census_equals_a_new_one() {
    let topology = ["site".to_owned(), "rack".to_owned()];
    let describe = |census: &Census, host| {
        let domains = census.domains_of(host).iter().map(|&domain| {
            let FailureDomain { wider, tally, .. } = &census[domain];
            (
                census[domain].scope().to_string(),
                wider.map(|wider| census[wider].scope().to_string()),
                *tally,
            )
        });
        (census.domains.len(), census.standing(host), domains.collect::<BTreeSet<_>>())
    };
    let mut known = Census::default();
    let mut old = std::sync::Arc::<Fleet>::default();
    let mut patches = 0;
    for fleet in crate::tests::churn::fleets().take(400) {
        let mut new = Census::new(&fleet, &topology);
        let changed = fleet.changes_since(&old);
        if let Some((host, _)) = old.iter().nth(patches % 100) {
            known.set_entry(host, CensusEntry::of_host(Standing::Announced));
        }
        for (host, _) in fleet.iter() {
            if changed.as_ref().is_some_and(|all| !all.contains(&host)) {
                new.set_entry(host, known.entry(host));
            }
        }
        let patched = changed.and_then(|changed| known.patched(&fleet, &topology, &changed));
        if let Some(patched) = &patched {
            for host in (0..100).map(TargetIndex) {
                assert_eq!(describe(patched, host), describe(&new, host));
            }
            patches += 1;
        }
        known = patched.unwrap_or(new);
        old = fleet;
    }
    assert!(patches > 200, "{patches}");
}

#[test]
fn scope_of_each_kind_of_domain_survives_packing() {
    let parent = heartprobe_fleet::TargetId { group: "switches".into(), target: "tor-1".into() };
    let mut census = Census::default();
    for scope in
        [IncidentScope::label("rack", "r1"), IncidentScope::Parent(parent), IncidentScope::Fleet]
    {
        let domain = census.number(&scope);
        assert_eq!(census.find(&scope), Some(domain));
        assert_eq!(census[domain].scope(), scope);
    }
}
