//! Badges of hosts and groups.

use heartprobe_fleet::Name;
use heartprobe_live::verdicts::Verdict;
use heartprobe_verdicts::{cause::Cause, verdict::State};

use super::*;

#[test]
fn badges_show_states_also_of_odd_names() {
    let live = Live::new(Arc::new(Table::in_memory(3).unwrap()), 3, 1);
    let named = |name: &str| Some(Target { name: Name::Given(name.into()), ..Target::default() });
    live.fleet.store(Arc::new(Fleet::of_group(
        "a/b <c>.svg",
        vec![named("x&y é"), named("z"), named("repaired")],
    )));
    let dead = Verdict::new(State::Dead, &Cause::Missed(3), Moment(0));
    live.published.verdicts.set(TargetIndex(0), dead);
    live.published.verdicts.set(TargetIndex(2), dead);
    live.maintenance.add(maintenance_of("repaired"));
    let mut server = Server::start(Exporter {
        live: Arc::new(live),
        metrics: Arc::default(),
        sources: Vec::new(),
    });
    let group = "/badge/a%2Fb%20%3Cc%3E.svg";
    let badge = server.get(&format!("{group}/x%26y%20%C3%A9.svg"));
    assert_eq!(badge.status, 200);
    assert!(badge.headers.contains("content-type: image/svg+xml"));
    assert!(badge.headers.contains("cache-control: no-cache"));
    let text = badge.text();
    assert!(text.contains(r#"aria-label="x&amp;y é: dead""#), "{text}");
    let badge = server.get(&format!("{group}.svg"));
    let text = badge.text();
    let label = r#"aria-label="a/b &lt;c&gt;.svg: 1 dead, 1 pending, 1 in maintenance""#;
    assert!(text.contains(label), "{text}");
    let badge = server.get(&format!("{group}/repaired.svg"));
    let text = badge.text();
    assert!(text.contains("repaired: dead, in maintenance"), "{text}");
    for (path, status) in [
        (format!("{group}/nobody.svg"), 404),
        (format!("{group}/z"), 404),
        ("/badge/%ff.svg".to_owned(), 400),
    ] {
        assert_eq!(server.get(&path).status, status, "{path}");
    }
    server.stop();
}
