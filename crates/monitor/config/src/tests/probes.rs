//! TCP and HTTP probes, and how the probes of a group leave.

use heartprobe_values::egress::{AddressFamily, HostAddresses};

use super::*;

fn group(keys: &str) -> String {
    format!("groups: [{{name: a, {keys}}}]")
}

#[test]
fn tcp_probes_the_port_of_the_target_or_of_its_group() {
    let config = read(&group("probe: tcp, port: 22, targets: [192.0.2.1, 'a.example:5432']"));
    assert_eq!(labels(config.unwrap()), ["192.0.2.1:22", "a.example:5432"]);
}

#[test]
fn url_has_its_own_scheme_port_and_path() {
    let keys = "probe: http, port: 8080, http: {path: /healthz, bearer_token: sesame}, targets: \
                [a.example, 'https://a.example', 'http://a.example/x', 'http://a.example/y?sesame']";
    let mut config = read(&group(keys)).unwrap();
    assert!(!format!("{config:?}").contains("sesame"));
    let fleet = config.take_fleet(|_| Some([192, 0, 2, 1].into()));
    let asked = fleet.iter().map(|(_, target)| {
        let query = fleet.class_of(target).query.as_ref().unwrap().http().unwrap();
        assert_eq!(query.header("authorization"), Some("Bearer sesame"));
        assert_eq!(target.host_name(), Some("a.example"));
        let port = target.address.unwrap().port();
        let is_https = query.tls.is_some();
        format!("{} {port} {is_https} {}", target.label(), query.path)
    });
    let asked: Vec<_> = asked.collect();
    assert_eq!(
        asked[..3],
        [
            "a.example:8080 8080 false /healthz",
            "https://a.example 443 true /healthz",
            "http://a.example/x 80 false /x"
        ]
    );
    let (name, rest) = asked[3].split_once(' ').unwrap();
    assert!(name.starts_with("http://a.example/y?redacted-"), "{name}");
    assert_eq!(rest, "80 false /y?sesame");
}

#[test]
fn virtual_hosts_of_one_address_are_several_targets() {
    let keys = "probe: http, http: {headers: {host: usual.test, A: b}}, targets: [192.0.2.1, {address: 192.0.2.1, host: shop.test}, \
                {address: 'http://192.0.2.1/', host: blog.test}, {name: wiki, address: 192.0.2.1, host: wiki.test}]";
    let fleet = read(&group(keys)).unwrap().take_fleet(|_| None);
    let asked = fleet.iter().map(|(_, target)| {
        let query = fleet.class_of(target).query.as_ref().unwrap().http().unwrap();
        assert_eq!((query.headers.len(), query.header("a")), (2, Some("b")));
        format!("{} {}", target.label(), query.header("host").unwrap())
    });
    assert_eq!(
        asked.collect::<Vec<_>>(),
        [
            "192.0.2.1:80 usual.test",
            "shop.test@192.0.2.1:80 shop.test",
            "blog.test@http://192.0.2.1/ blog.test",
            "wiki wiki.test"
        ]
    );
}

#[test]
fn queries_have_the_timeout_of_a_server_and_the_port_of_their_protocol() {
    for (keys, label, seconds) in [
        ("probe: dns, dns: {query_name: a}", "a.example:53", 5),
        ("probe: tcp, port: 25, query_response: [{send: sesame}]", "a.example:25", 5),
        ("probe: tcp, port: 25, query_response: []", "a.example:25", 1),
    ] {
        let config = read(&group(&format!("{keys}, targets: [a.example]"))).unwrap();
        assert_eq!(config.classes[0].timeout.as_secs(), seconds, "{keys}");
        assert_eq!(labels(config), [label]);
    }
}

#[test]
fn errors_do_not_repeat_what_a_probe_sends() {
    for keys in [
        "probe: tcp, query_response: [{send: AUTH a, sesame}]",
        "probe: tcp, query_response: [{send: [sesame]}]",
        "probe: tcp, query_response: [AUTH sesame]",
        "probe: tcp, query_response: AUTH sesame",
        "probe: http, http: {body: {key: sesame}}",
    ] {
        let error = read(&group(keys)).unwrap_err();
        assert!(!error.contains("sesame"), "{error}");
    }
}

#[test]
fn tls_config_implies_https() {
    for (scheme, expected) in [("", "a.example:443"), ("scheme: http,", "a.example:80")] {
        let keys = format!(
            "probe: http, http: {{{scheme} tls_config: {{insecure_skip_verify: true}}}}, targets: [a.example]"
        );
        assert_eq!(labels(read(&group(&keys)).unwrap()), [expected]);
    }
}

#[test]
fn groups_take_their_own_address_of_a_name() {
    let text = "groups:
  - {name: a, targets: [a.example]}
  - {name: b, targets: [a.example], address_family: ipv6}
  - {name: c, targets: [a.example], source_address: '2001:db8::9'}";
    let both = HostAddresses { usual: [192, 0, 2, 1].into(), other: "2001:db8::1".parse().ok() };
    let fleet = read(text).unwrap().take_fleet(|_| None).at_addresses(|_| Some(both));
    let families = fleet.iter().map(|(_, target)| AddressFamily::of(target.address.unwrap().ip()));
    assert_eq!(
        families.collect::<Vec<_>>(),
        [AddressFamily::Ipv4, AddressFamily::Ipv6, AddressFamily::Ipv6]
    );
}

#[test]
fn mistakes_say_what_to_do() {
    for (keys, said) in [
        (
            "probe: tcp, targets: [a.example]",
            "targets[0]: a.example has no port, which probe: tcp needs",
        ),
        ("probe: tls, targets: [a.example]", "a.example has no port, which probe: tls needs"),
        ("probe: tls, targets: ['https://a.example/']", "write only the host"),
        (
            "probe: http, tls_config: {insecure_skip_verify: true}",
            "tls_config: has no effect without probe: tls or a step starttls; for HTTPS, write it under http",
        ),
        ("probe: tcp, port: 22, mtu: 1500", "mtu: needs probe: heartprobe or icmp"),
        (
            "probe: tcp, targets: ['http://a.example/']",
            "write only the host: \"a.example\", or probe: http",
        ),
        ("probe: http, http: {method: 'GET /'}", "http.method: invalid method"),
        ("probe: http, http: {method: head, body_matches: a}", "the answer to HEAD has no body"),
        ("probe: http, http: {body: a, body_file: b}", "body and body_file are both set"),
        ("probe: http, http: {body_file: nowhere}", "http.body_file: cannot read"),
        ("probe: http, http: {body: a, headers: {Content-Length: 2}}", "remove Content-Length"),
        ("probe: dns, targets: [a.example]", "probe: a DNS probe needs a name to ask for"),
        ("probe: dns, dns: {query_type: A}", "dns.query_name: missing"),
        ("probe: dns, dns: {query_name: a, query_type: B}", "dns.query_type: invalid type"),
        ("probe: dns, dns: {query_name: a, valid_rcodes: [OK]}", "invalid response code"),
        ("dns: {query_name: a}", "dns: has no effect without probe: dns"),
        ("query_response: [{expect: a}]", "has no effect without probe: tcp or tls"),
        ("probe: tcp, query_response: [{expect: a}], targets: [a]", "which probe: tcp needs"),
        ("probe: tcp, query_response: [{starttls: false}]", "[0]: the step does nothing"),
        ("probe: tcp, query_response: [{expect: a, expect_bytes: b}]", "are both set"),
        ("probe: tcp, query_response: [{send: !!binary '?'}]", "!!binary needs Base64"),
        ("probe: tcp, query_response: [{starttls: on}, {starttls: on}]", "remove one starttls"),
        ("probe: tcp, query_response: [{expect: a, send: pa$word}]", "write $$ for a dollar"),
        ("probe: tcp, query_response: [{expect: (a), send: $2}]", "write $$ for a dollar"),
        (r"probe: tcp, query_response: [{send: 'PING\r'}]", "only in double quotes"),
        (r#"probe: tcp, query_response: [{expect: "PONG\r\n"}]"#, "matched without its end"),
        ("probe: tls, query_response: [{starttls: on}]", "for starttls, write probe: tcp"),
        (
            "probe: tcp, query_response: [{expect: a}], tls_config: {server_name: a}",
            "tls_config: has no effect without",
        ),
        ("http: {path: /}", "http: has no effect without probe: http"),
        ("probe: http, http: {path: healthz}", "http.path: a path begins with a slash"),
        (
            "probe: http, http: {valid_status_codes: [200, 20]}",
            "http.valid_status_codes[1]: invalid status \"20\": expected a code such as 401",
        ),
        (
            "probe: http, http: {valid_status_codes: []}",
            "http.valid_status_codes: missing; write a list such as [200, 401]",
        ),
        (
            "probe: http, http: {body_matches: '(ok'}",
            "http.body_matches: invalid regular expression: unclosed group",
        ),
        (
            "probe: http, http: {tls_config: {ca_file: no}}",
            "http.tls_config: cannot read certificates",
        ),
        (
            "probe: http, http: {bearer_token: a, headers: {authorization: b}}",
            "Authorization is set twice",
        ),
        ("probe: http, targets: [a.example, 'http://a.example/']", "targets[1]: duplicate target"),
        (
            "probe: http, targets: [{address: a.example, host: b.test}, {address: a.example, host: b.test}]",
            "targets[1]: duplicate target b.test@a.example:80",
        ),
        (
            "probe: http, targets: [{address: a.example, host: \"b.test\\r\\nA\"}]",
            "targets[0]: invalid host",
        ),
        ("targets: [{address: a.example, host: b.test}]", "host has no effect without probe: http"),
        ("address_family: ipv6, targets: [192.0.2.1]", "192.0.2.1 is not an IPv6 address"),
        ("address_family: ipv6, source_address: 192.0.2.9", "is not of the address_family"),
        ("source_address: eth0", "source_address: invalid address \"eth0\""),
        ("source_interface: a/b", "source_interface: invalid interface name"),
        ("dscp: 64", "dscp: 64 is out of range: expected 0 to 63"),
    ] {
        let errors = says(&group(keys));
        assert!(errors.contains(said), "{keys}: {errors}");
    }
}

#[test]
fn only_connections_may_take_a_minute() {
    let with = |probe| {
        let times = "interval: 1m, timeout: 1m, late_after: 30s";
        group(&format!("probe: {probe}, {times}, targets: ['192.0.2.1:443']"))
    };
    for probe in ["tcp", "tls", "http"] {
        assert_eq!(read(&with(probe)).unwrap().classes[0].timeout.as_secs(), 60);
    }
    for probe in ["heartprobe", "stamp"] {
        let error = says(&with(probe));
        assert!(error.contains("timeout 1m needs probe: tcp, tls, http or dns"), "{error}");
    }
}
