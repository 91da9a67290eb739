use proptest::prelude::*;

use super::*;

fn ip(text: &str, port: Option<u16>) -> ParsedAddress<'_> {
    let kind = AddressKind::Ip(text.parse().unwrap(), text);
    ParsedAddress { kind, port }
}

fn net(text: &str, port: Option<u16>) -> ParsedAddress<'_> {
    let kind = AddressKind::Network(text.parse().unwrap());
    ParsedAddress { kind, port }
}

#[test]
fn valid_addresses_are_parsed() {
    assert_eq!(parse("192.0.2.1"), Ok(ip("192.0.2.1", None)));
    assert_eq!(parse("192.0.2.1:9"), Ok(ip("192.0.2.1", Some(9))));
    assert_eq!(parse("2001:db8::7"), Ok(ip("2001:db8::7", None)));
    assert_eq!(parse("[2001:db8::7]"), Ok(ip("2001:db8::7", None)));
    assert_eq!(parse("[2001:db8::7]:9"), Ok(ip("2001:db8::7", Some(9))));
    assert_eq!(parse("192.0.2.0/24"), Ok(net("192.0.2.0/24", None)));
    assert_eq!(parse("192.0.2.0/24:9"), Ok(net("192.0.2.0/24", Some(9))));
    assert_eq!(parse("2001:db8::/120"), Ok(net("2001:db8::/120", None)));
    assert_eq!(parse("2001:db8::/120:9"), Ok(net("2001:db8::/120", Some(9))));
    assert_eq!(parse("[2001:db8::/120]:9"), Ok(net("2001:db8::/120", Some(9))));
    let kind = AddressKind::Name("web_1.example.org.");
    let port = Some(9);
    assert_eq!(parse("web_1.example.org.:9"), Ok(ParsedAddress { kind, port }));
}

#[test]
fn invalid_addresses_are_refused() {
    let says = |text| parse(text).unwrap_err().to_string();
    for (text, said) in [
        ("", "empty; write an address, a name or a network"),
        ("a:0", r#"invalid port "0": expected 1 to 65535"#),
        ("a:", r#"invalid port "": expected 1 to 65535"#),
        ("a:+1", r#"invalid port "+1": expected 1 to 65535"#),
        (
            "192.0.2.256",
            r#"invalid IPv4 address "192.0.2.256": expected four numbers from 0 to 255"#,
        ),
        ("10.0", r#"invalid IPv4 address "10.0": expected four numbers from 0 to 255"#),
        (
            "2001:db8::7:g",
            r#"invalid IPv6 address "2001:db8::7:g"; write a port after brackets: [2001:db8::7]:4862"#,
        ),
        ("[2001:db8::7", r#""[2001:db8::7" has no closing bracket; write [2001:db8::7]"#),
        (
            "[2001:db8::7]9",
            r#"unexpected "9" after the bracket; write a port as [2001:db8::7]:4862"#,
        ),
        ("[a]:9", r#"invalid IPv6 address "a"; only IPv6 addresses have brackets"#),
        (
            "192.0.2.1-9",
            r#""192.0.2.1-9" is a range; write a network such as 192.0.2.0/24, or each address"#,
        ),
        ("a b", r#"invalid host name "a b": ' ' is not allowed"#),
        (
            "https://ann:sesame@a.example:443/x",
            r#"this is a URL; write only the host: "a.example:443""#,
        ),
        (
            "bücher.example",
            r#""bücher.example" is an internationalised name; write it as it is in DNS: xn--bcher-kva.example"#,
        ),
        ("a…b", r#"invalid host name "a…b": '…' is not allowed"#),
        (
            "a..b",
            r#"invalid host name "a..b": expected parts of 1 to 63 characters, and at most 253 in total"#,
        ),
        ("fe80::1%eth0", r#""fe80::1%eth0" names an interface; write a global address"#),
        ("::ffff:192.0.2.1", "::ffff:192.0.2.1 is an IPv4 address in IPv6 form; write 192.0.2.1"),
        ("224.0.0.1", "224.0.0.1 is a multicast address; list the hosts one by one"),
        ("0.0.0.0", "0.0.0.0 is not the address of a host"),
        ("a:80/healthz", "only a URL can have a path; for probe: http, write http://a:80/PATH"),
        ("a/24", r#"invalid address "a"; write a network as 198.51.100.0/24"#),
        (
            "192.0.2.1/24",
            "192.0.2.1/24 has host bits set; write 192.0.2.0/24 for the network or 192.0.2.1 for the host",
        ),
    ] {
        assert_eq!(says(text), said);
    }
}

#[test]
fn networks_are_expanded() {
    let spell = |text: &str| -> Vec<String> {
        let net: IpNet = text.parse().unwrap();
        let hosts: Vec<_> = hosts(net).map(|ip| ip.to_string()).collect();
        assert_eq!(hosts.len() as u128, host_count(net));
        hosts
    };
    assert_eq!(spell("192.0.2.8/30"), ["192.0.2.9", "192.0.2.10"]);
    assert_eq!(spell("192.0.2.8/31"), ["192.0.2.8", "192.0.2.9"]);
    assert_eq!(spell("192.0.2.8/32"), ["192.0.2.8"]);
    assert_eq!(spell("2001:db8::/127"), ["2001:db8::", "2001:db8::1"]);
    assert_eq!(host_count("::/0".parse().unwrap()), u128::MAX);
}

proptest! {
    #[test]
    fn any_text_is_parsed_without_panic(text: String) {
        let _ = parse(&text);
    }

    #[test]
    fn any_address_characters_are_parsed_without_panic(text in r"[0-9a-f:./\[\]%]{0,40}") {
        let _ = parse(&text);
    }

    #[test]
    fn socket_address_round_trip(address: std::net::SocketAddr) {
        prop_assume!(address.port() > 0 && usable(address.ip()).is_ok());
        prop_assume!(!matches!(address, std::net::SocketAddr::V6(v6) if v6.scope_id() != 0));
        let text = address.to_string();
        let written = parse(&text).unwrap();
        prop_assert_eq!(written.port, Some(address.port()));
        prop_assert!(matches!(written.kind, AddressKind::Ip(ip, _) if ip == address.ip()));
    }
}
