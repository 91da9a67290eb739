//! Incidents of certificates behind redirects, and in a cluster with sharding. `notifications` follows one to the pager.

use std::time::Duration;

use heartprobe_tests::{
    cluster::{Cluster, configure},
    daemon::{Daemon, heartprobe},
    net::Net,
    process::eventually,
    require_root,
};

use crate::probing::nginx::Nginx;

const AFFECTED: &str = "heartprobe_incident_affected";
const KIND: &[(&str, &str)] = &[("kind", "certificate")];

/// Waits until all monitors have one incident of a certificate, with so many targets. Returns its id, on which they must agree.
fn until_affected(monitors: &[Daemon<'_>], count: u64) -> String {
    let ids = monitors.iter().map(|monitor| {
        let scrape = monitor.until(
            &format!("{count} targets have the certificate"),
            Duration::from_mins(1),
            |scrape| {
                let values: Vec<_> =
                    scrape.all(AFFECTED, KIND).map(|sample| sample.value as u64).collect();
                values == [count]
            },
        );
        let incident = scrape.all(AFFECTED, KIND).next().unwrap();
        assert_eq!(
            (incident.label("severity"), incident.label("team")),
            (Some("warning"), Some("post"))
        );
        let cause = incident.label("cause").unwrap();
        assert!(
            cause.starts_with("intermediate certificate issuing, issued by root, expires 2"),
            "{cause}"
        );
        incident.label("id").unwrap().to_owned()
    });
    let mut ids: Vec<_> = ids.collect();
    ids.dedup();
    assert_eq!(ids.len(), 1, "{ids:?}");
    ids.remove(0)
}

#[test]
fn intermediate_certificate_is_one_incident_until_the_last_shard_has_replaced_it() {
    const LAST: &str = "198.19.0.1";
    require_root!("nginx", "openssl");
    let cluster = Cluster::new(3);
    let mut nginx = Nginx::new();
    nginx.add_authority("issuing", 10);
    for place in [LAST, "any"] {
        nginx.install(place, "issuing", 90);
    }
    nginx.start(&cluster.net, &[LAST], "");
    let rest = format!(
        "  observers: 1\nengine: socket\nxdp: off\ncertificates: {{warning_before: 14d}}\n{}",
        nginx.tls_group("198.19.0.0/28")
    );
    let start = |number| {
        cluster.start_by(heartprobe(), number, &configure(number, &cluster.addresses(), &rest))
    };
    let monitors = [0, 1, 2].map(start);
    let id = until_affected(&monitors, 14);
    for monitor in &monitors {
        assert!(monitor.scrape().sum("heartprobe_share_targets", &[]) < 14);
        let page = monitor.json("certificates");
        let listed = &page["certificates"][0];
        assert_eq!((&page["total"], &listed["target_count"]), (&1.into(), &14.into()));
        assert_eq!((&listed["state"], &listed["days_left"]), (&"warning".into(), &9.into()));
    }

    nginx.install("any", "root", 90);
    assert_eq!(until_affected(&monitors, 1), id);
    nginx.install(LAST, "root", 90);
    assert_eq!(until_affected(&monitors, 0), id);
    for monitor in &monitors {
        // The first monitor that sees the renewal ends the incident on all.
        monitor.until("both new certificates are listed", Duration::from_secs(20), |scrape| {
            scrape.count("heartprobe_certificates", &[("state", "valid")]) == Some(2)
        });
    }
}

#[test]
fn redirect_does_not_hide_the_certificate_of_the_site() {
    const SERVERS: &str = "server { listen 444 ssl; ssl_certificate site; ssl_certificate_key site;
        location /login { return 302 https://shop.test/; }
        location /closed { return 302 https://shop.test:81/; }
        location /silent { return 302 https://198.18.64.1/; } }";
    require_root!("nginx", "openssl");
    let net = Net::new();
    let mut nginx = Nginx::new();
    nginx.install("site", "root", 10);
    nginx.install("any", "root", 1);
    nginx.start(&net, &[], SERVERS);
    let targets =
        ["login", "closed", "silent"].map(|path| format!("'https://198.19.0.1:444/{path}'"));
    let config = format!(
        "groups: [{{name: shop, interval: 1s, probe: http, targets: [{}], http: \
         {{follow_redirects: true, headers: {{Host: 'shop.test:444'}}, tls_config: {{ca_file: {}}}}}}}]",
        targets.join(", "),
        nginx.file("root.pem").display()
    );
    let daemon = Daemon::run(&net.monitor, &config);
    let listed = || {
        let page = daemon.json("certificates");
        [0, 1].map(|at| {
            let one = &page["certificates"][at];
            let named = one["targets"].as_array().map_or(0, Vec::len);
            format!("{} {} {named}", one["state"], one["days_left"])
        })
    };
    let is_complete = || listed() == [r#""valid" 0 1"#, r#""valid" 9 3"#];
    assert!(eventually(Duration::from_mins(1), is_complete), "{:?}", listed());
}
