use super::*;
use crate::resolve::ResolvedName;

const MINUTE: Duration = Duration::from_mins(1);

fn ips(addresses: &[&str]) -> Vec<IpAddr> {
    addresses.iter().map(|address| address.parse().unwrap()).collect()
}

fn found(address: &str, ttl: Duration) -> ResolvedName {
    let addresses = ips(&[address]);
    ResolvedName { addresses, ttl, doubt: None, ipv6_failure: None }
}

fn often(name: &str) -> (&str, Duration) {
    (name, Duration::from_secs(1))
}

fn names(names: &[&str], now: Instant) -> Names {
    let mut known = Names::default();
    known.set(names.iter().copied().map(often), now);
    known
}

/// Looks up one name at the time that it is due, and returns how long it then pauses.
fn look_up(names: &mut Names, answer: LookupResult) -> (Change, Duration) {
    let now = names.next_due().unwrap();
    let name = names.begin(now).unwrap();
    let change = names.end(&name, answer, now);
    (change, names.next_due().unwrap() - now)
}

#[test]
fn current_address_stays_while_it_is_valid() {
    let answers = ips(&["2001:db8::1", "192.0.2.1", "192.0.2.2"]);
    assert_eq!(choose(None, &answers), Some(answers[1]), "A before AAAA");
    assert_eq!(choose(Some(answers[2]), &answers), Some(answers[2]));
    assert_eq!(choose(Some(answers[2]), &answers[..2]), Some(answers[1]));
    assert_eq!(choose(None, &answers[..1]), Some(answers[0]), "AAAA where there is no A");
}

#[test]
fn answers_are_valid_for_their_ttl_within_bounds() {
    let mut names = names(&["a.example"], Instant::now());
    for (ttl, least) in [(MINUTE, MINUTE), (Duration::ZERO, MIN_TTL), (Duration::MAX, MAX_TTL)] {
        let (_, pause) = look_up(&mut names, Ok(found("192.0.2.1", ttl)));
        assert!((least..=least + least / 8).contains(&pause), "{pause:?}");
    }
}

#[test]
fn failure_keeps_the_address_and_is_retried_within_a_minute() {
    let mut names = names(&["a.example"], Instant::now());
    assert_eq!(look_up(&mut names, Ok(found("192.0.2.1", MINUTE))).0, Change::Resolved);
    let none = || Err(Unresolved::NoSuchName);
    assert_eq!(look_up(&mut names, none()).0, Change::Failed);
    for _ in 0..50 {
        let (change, pause) = look_up(&mut names, none());
        assert_eq!(change, Change::None, "told once");
        assert!(pause < MINUTE, "{pause:?}");
    }
    assert!(names.addresses().get("A.example").is_some());
    let moved = look_up(&mut names, Ok(found("192.0.2.2", MINUTE))).0;
    assert_eq!(moved, Change::Moved(ips(&["192.0.2.2"])[0]));
    assert_eq!(names.failures().count(), 0);
}

#[test]
fn half_an_answer_moves_no_host() {
    let mut names = names(&["a.example"], Instant::now());
    let half = || {
        let doubt = Some(Unresolved::NoAnswer("timeout".to_owned()));
        Ok(ResolvedName { doubt, ..found("2001:db8::1", MINUTE) })
    };
    let [v4, v6] = ["192.0.2.1", "2001:db8::1"].map(|address| ips(&[address])[0]);
    assert_eq!(look_up(&mut names, half()).0, Change::Resolved);
    let whole = || {
        let addresses = vec![v4, v6];
        Ok(ResolvedName { addresses, ..found("192.0.2.1", MINUTE) })
    };
    assert_eq!(look_up(&mut names, whole()).0, Change::Moved(v4));
    assert_eq!(look_up(&mut names, half()).0, Change::Failed);
    assert_eq!(names.addresses().get("a.example"), Some(v4));
}

#[test]
fn failed_aaaa_query_holds_only_a_host_that_is_probed_by_ipv6() {
    for (first, probed) in [("2001:db8::1", "2001:db8::1"), ("192.0.2.1", "192.0.2.2")] {
        let mut names = names(&["a.example"], Instant::now());
        look_up(&mut names, Ok(found(first, MINUTE)));
        let half = ResolvedName {
            ipv6_failure: Some(Unresolved::NoAnswer("timeout".into())),
            ..found("192.0.2.2", MINUTE)
        };
        look_up(&mut names, Ok(half));
        assert_eq!(names.addresses().get("a.example"), probed.parse().ok());
    }
}

#[test]
fn name_with_only_doubtful_answers_moves_but_never_from_ipv4_to_ipv6() {
    let mut names = names(&["pi.local"], Instant::now());
    let [a, b, c, d] = ["192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2"];
    for (answer, probed) in
        [(&[c][..], c), (&[d, c], c), (&[d], d), (&[d, a], a), (&[d], a), (&[b, a], a), (&[b], b)]
    {
        let doubtful = ResolvedName {
            addresses: ips(answer),
            ttl: MINUTE,
            doubt: Some(Unresolved::NoAnswer("refused".into())),
            ipv6_failure: None,
        };
        look_up(&mut names, Ok(doubtful));
        assert_eq!(names.addresses().get("pi.local"), probed.parse().ok(), "{answer:?}");
    }
}

#[test]
fn names_resolved_together_are_not_due_together() {
    let all: Vec<String> = (0..1000).map(|n| format!("host-{n}.example")).collect();
    let now = Instant::now();
    let mut names = Names::default();
    names.set(all.iter().map(String::as_str).map(often), now);
    while let Some(name) = names.begin(now) {
        names.end(&name, Ok(found("192.0.2.1", MINUTE)), now);
    }
    let mut due = 0;
    while names.begin(now + MINUTE + MINUTE / 16).is_some() {
        due += 1;
    }
    assert!((300..700).contains(&due), "{due} of 1000 are due in the first half");
}

#[test]
fn reload_keeps_known_names_and_retries_failed_ones() {
    let start = Instant::now();
    let mut names = names(&["a.example", "b.example", "c.example"], start);
    for _ in 0..3 {
        let name = names.begin(start).unwrap();
        let answer = match &*name {
            "a.example" => Ok(found("192.0.2.1", MINUTE)),
            _ => Err(Unresolved::NoSuchName),
        };
        names.end(&name, answer, start);
    }
    names.set(["A.example", "b.example", "d.example"].map(often), start);
    assert_eq!(names.begin(start), Some("d.example".into()));
    names.retry(start);
    let due: BTreeSet<_> = std::iter::from_fn(|| names.begin(start)).collect();
    assert_eq!(due, ["b.example"].map(Arc::from).into());
    assert!(names.addresses().get("a.example").is_some());
    // The answer to a lookup that nobody waits for any more.
    let change = names.end(&"c.example".into(), Ok(found("192.0.2.3", MINUTE)), start);
    assert_eq!(change, Change::None);
    names.expire(start);
    assert_eq!(std::iter::from_fn(|| names.begin(start)).count(), 3);
}

#[test]
fn failures_are_summarised_by_reason() {
    let timeout = Unresolved::NoAnswer("no answer from 192.0.2.53: request timed out".into());
    let failures = [
        ("e", &Unresolved::NoSuchName),
        ("d", &Unresolved::NoSuchName),
        ("c", &Unresolved::NoSuchName),
        ("b", &Unresolved::NoSuchName),
        ("a", &timeout),
    ];
    assert_eq!(
        summary(failures.into_iter()),
        "b, c, d and 1 more: no such name; a: no answer from 192.0.2.53: request timed out"
    );
}

#[test]
fn each_family_keeps_its_own_address() {
    let mut names = names(&["a.example"], Instant::now());
    let mut answer = |addresses: &[&str]| {
        let answer = ResolvedName { addresses: ips(addresses), ..found("192.0.2.1", MINUTE) };
        let (change, _) = look_up(&mut names, Ok(answer));
        let both = names.addresses().both("a.example").unwrap();
        assert_eq!(both.usual.to_string(), "192.0.2.1");
        (change, both.other.map_or_default(|ip| ip.to_string()))
    };
    assert_eq!(answer(&["192.0.2.1"]), (Change::Resolved, String::new()));
    for (addresses, change, other) in [
        (&["192.0.2.1", "2001:db8::1"][..], Change::Resolved, "2001:db8::1"),
        (&["192.0.2.1", "2001:db8::2", "2001:db8::1"], Change::None, "2001:db8::1"),
        (&["192.0.2.1"], Change::None, "2001:db8::1"),
        (&["192.0.2.1", "2001:db8::2"], Change::Resolved, "2001:db8::2"),
    ] {
        assert_eq!(answer(addresses), (change, other.to_owned()));
    }
}

#[test]
fn name_vanishes_only_when_dns_says_that_it_has_no_address() {
    let mut names = Names::default();
    let now = Instant::now();
    names.set([often("db")], now);
    let mut has_vanished = |answer| {
        names.end(&"db".into(), answer, now);
        names.vanished().contains_key("db")
    };
    let resolved = ResolvedName {
        addresses: vec![[192, 0, 2, 1].into()],
        ttl: MIN_TTL,
        doubt: None,
        ipv6_failure: None,
    };
    let timeout = Unresolved::NoAnswer("timed out".into());
    assert!(!has_vanished(Err(timeout.clone())));
    assert!(has_vanished(Err(Unresolved::NoSuchName)));
    assert!(!has_vanished(Ok(resolved.clone())));
    assert!(!has_vanished(Err(timeout.clone())));
    assert!(has_vanished(Err(Unresolved::NoSuchName)));
    assert!(has_vanished(Err(timeout)));
    assert!(!has_vanished(Ok(resolved)));
}

#[test]
fn name_is_resolved_no_more_often_than_its_fastest_target_is_pinged() {
    let mut names = Names::default();
    let start = Instant::now();
    names.set([("db", 5 * MINUTE), ("DB", MINUTE), ("db", 2 * MINUTE)], start);
    let (_, pause) = look_up(&mut names, Ok(found("192.0.2.1", Duration::ZERO)));
    assert_eq!(pause, MINUTE);
    names.set([("db", MINUTE / 6)], start);
    assert_eq!(names.next_due(), Some(start + MINUTE / 6));
}

#[test]
fn all_addresses_follow_the_answers_of_their_family() {
    let mut names = names(&["db"], Instant::now());
    let [a, b, c, d] = ["192.0.2.1", "192.0.2.2", "2001:db8::1", "2001:db8::2"];
    for (answer, is_new, all) in [
        (&[a, c][..], true, &[a, c][..]),
        (&[a, b, c, d], true, &[a, b, c, d]),
        (&[b, a, d, c], false, &[a, b, c, d]),
        (&[a], true, &[a, c, d]),
    ] {
        let answer = ResolvedName { addresses: ips(answer), ..found(a, MINUTE) };
        look_up(&mut names, Ok(answer));
        assert_eq!(names.take_new_sets(), is_new);
        assert_eq!(*names.addresses().all()["db"], ips(all));
    }
}

#[test]
fn recheck_shortens_a_ttl_to_the_minimum_and_keeps_a_backoff() {
    let now = Instant::now();
    let mut names = names(&["a.example"], now);
    look_up(&mut names, Ok(found("192.0.2.1", MINUTE)));
    names.recheck("A.example");
    assert_eq!(names.next_due(), Some(now + MIN_TTL));
    look_up(&mut names, Err(Unresolved::NoAnswer("timeout".into())));
    let backoff = names.next_due();
    names.recheck("a.example");
    assert_eq!(names.next_due(), backoff);
}
