//! What the probes that connect cost the monitor. The figures are those of
//! `docs/reference/performance.md`, rounded up.

use heartprobe_fleet::{Class, Query};

/// The CPU time of one probe, s.
const TCP: f64 = 65e-6;
const DNS: f64 = 55e-6;
const PLAIN: f64 = 115e-6;
const TLS: f64 = 440e-6;

/// Describes the cost of classes, each with its probes a second.
pub fn describe<'a>(classes: impl Iterator<Item = (&'a Class, f64)>) -> String {
    let mut probes = 0.0;
    let mut cores = 0.0;
    for (class, rate) in classes.filter(|(class, _)| class.probe.is_connection()) {
        probes += rate;
        cores += rate * cpu_time(class.query.as_ref());
    }
    let percent = (100.0 * cores).ceil();
    format!("cost of connections: about {percent} % of a core, for {probes:.1} probes a second")
}

fn cpu_time(query: Option<&Query>) -> f64 {
    match query {
        None => TCP,
        Some(Query::Dns(query)) if !query.is_tcp => DNS,
        Some(query) if query.uses_tls() => TLS,
        Some(_) => PLAIN,
    }
}

#[test]
fn only_connections_count_each_at_its_own_cost() {
    use heartprobe_fleet::{HttpQuery, Probe};
    let query = Some(Query::Http(HttpQuery::default()));
    let http = Class { probe: Probe::Http, query, ..Class::default() };
    let tcp = Class { probe: Probe::Tcp, ..Class::default() };
    let text = describe([(&http, 1_000.0), (&tcp, 500.0), (&Class::default(), 9e3)].into_iter());
    assert!(text.ends_with("about 15 % of a core, for 1500.0 probes a second"), "{text}");
}
