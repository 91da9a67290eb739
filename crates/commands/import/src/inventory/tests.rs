use proptest::prelude::*;

use super::*;

/// Returns the comments and the targets, a line each; `None` if the text is not a table.
fn import(text: &str, expected: Expected<'_>) -> Result<Option<Vec<String>>, String> {
    let mut group = ImportedGroup::new("a");
    let is_table = read(text, expected, &mut group)?;
    let written = group.to_string();
    let lines = written.lines().skip(1).map(str::trim).filter(|line| *line != "targets:");
    Ok(is_table.then(|| lines.map(str::to_owned).collect()))
}

fn targets(text: &str, expected: Expected<'_>) -> Vec<String> {
    let mut lines = import(text, expected).unwrap().expect(text);
    lines.retain(|line| !line.starts_with("# addresses") && !line.contains("may have secrets"));
    lines
}

#[test]
fn every_delimiter_gives_the_same_hosts() {
    let table = "Host name,IP address,Rack\nweb 1,192.0.2.1,r7\n,,\n\"db\", 192.0.2.2/24 ,\n";
    for delimiter in ["\t", ";", ",", "|"] {
        for expected in [Expected::ListOrTable, Expected::Table(None)] {
            assert_eq!(
                targets(&table.replace(',', delimiter), expected),
                [
                    "- {name: 'web 1', address: 192.0.2.1, labels: {rack: r7}}",
                    "- {name: db, address: 192.0.2.2}",
                ]
            );
        }
    }
}

#[test]
fn rows_without_a_host_get_a_comment_with_their_line() {
    let table = "Inventory;2026;\n\nName;IP;Note\nlaptop;DHCP;\nweb;192.0.2.1;\"two\nlines\"\n\nspare;;\n# old;192.0.2.8;\nodd;192.0.2.2;a;b\n";
    assert_eq!(
        targets(table, Expected::ListOrTable),
        [
            "# not imported: line 1: Inventory, 2026: it is above the headings",
            "# not imported: line 4: laptop, DHCP: it has no address",
            "# not imported: line 8: spare: it has no address",
            "# not imported: line 9: # old, 192.0.2.8: it begins with #",
            "# not imported: line 10: odd, 192.0.2.2, a, b: it has more cells than there are headings",
            "- {name: web, address: 192.0.2.1, labels: {note: 'two lines'}}",
        ]
    );
}

#[test]
fn secrets_become_neither_labels_nor_comments() {
    for heading in [
        "Password",
        "iLO PW",
        "ansible_ssh_pass",
        "SNMP community",
        "ApiKey",
        "Senha",
        "Zugangsdaten",
        "SNMP",
        "snmp_ro",
        "SNMP_RW",
        "snmp_string",
        "snmp_auth",
        "SNMP v2 RO",
        "SNMP (RO)",
        "Hasło",
    ] {
        let table = format!(
            "IP,{heading},Bypass\n192.0.2.1,sesame,on\nDHCP,sesame,\n192.0.2.3,se,same,on\n"
        );
        assert_eq!(
            targets(&table, Expected::Table(None)),
            [
                &format!("# not imported: the column {heading:?}, because labels are public"),
                "# not imported: line 3: DHCP: it has no address",
                "# not imported: line 4: 192.0.2.3: it has more cells than there are headings",
                "- {address: 192.0.2.1, labels: {bypass: on}}",
            ]
        );
    }
}

#[test]
fn column_of_unknown_content_is_named_and_left_out() {
    let left_out = |column: &str| {
        format!(
            "# not imported: {column}, because it may have secrets; give it a heading in Latin letters"
        )
    };
    let table =
        "Name;IP;SNMP version;密码;Пароль root;;Größe;\nweb;192.0.2.1;2c;a;b;c;2U;\ndb;;;d;e;f;;";
    assert_eq!(
        import(table, Expected::Table(None)).unwrap().unwrap()[1..],
        [
            &left_out("the column \"密码\""),
            &left_out("the column \"Пароль root\""),
            &left_out("column 6"),
            "# not imported: line 3: db: it has no address",
            "- {name: web, address: 192.0.2.1, labels: {gr_e: 2U, snmp_version: 2c}}",
        ]
    );
    assert_eq!(
        import("192.0.2.1,sesame\n192.0.2.2,sesame", Expected::Table(None)).unwrap().unwrap(),
        [&left_out("column 2"), "- 192.0.2.1", "- 192.0.2.2"]
    );
}

#[test]
fn address_column_is_found_by_heading_or_content() {
    for (table, target) in [
        (
            "Gateway,IPv4\n192.0.2.254,192.0.2.1",
            "- {address: 192.0.2.1, labels: {gateway: 192.0.2.254}}",
        ),
        ("Rechner;Adresse\nweb;192.0.2.1", "- {address: 192.0.2.1, labels: {rechner: web}}"),
        ("Hostname,Address\nweb,Main St. 1", "- {address: web, labels: {address: 'Main St. 1'}}"),
        ("Hostname,Netmask\nweb,255.0.0.0", "- {address: web, labels: {netmask: 255.0.0.0}}"),
        ("Name,FQDN\nweb,w.example.org", "- {name: web, address: w.example.org}"),
        ("web 1\t192.0.2.1", "- 192.0.2.1"),
        (
            "#,IP,Group,2nd OS,a,A\n1,192.0.2.1,x,y,b,c",
            "- {address: 192.0.2.1, labels: {_2nd_os: y, a: b, a_6: c, exported_group: x}}",
        ),
    ] {
        assert_eq!(targets(table, Expected::ListOrTable), [target], "{table}");
    }
}

#[test]
fn untidy_tables_lose_no_host_and_invent_none() {
    let cases: [(&str, &[&str]); 10] = [
        (
            "Name,IP\na,DHCP\nb,DHCP\nc,192.0.2.1",
            &[
                "# not imported: line 2: a, DHCP: it has no address",
                "# not imported: line 3: b, DHCP: it has no address",
                "- {name: c, address: 192.0.2.1}",
            ],
        ),
        (
            "#old,server,192.0.2.9\nweb,server,192.0.2.1",
            &["# not imported: line 1: #old, server, 192.0.2.9: it begins with #", "- 192.0.2.1"],
        ),
        (
            "Asset,Hostname,IP,Rack\n#N/A,web-1,192.0.2.1,#REF!",
            &["- {name: web-1, address: 192.0.2.1}"],
        ),
        (
            "web-0,,r7\nweb-1,192.0.2.1,r7",
            &["# not imported: line 1: web-0, r7: it has no address", "- 192.0.2.1"],
        ),
        (
            "mail,DHCP,server\nweb,192.0.2.1,server",
            &["# not imported: line 1: mail, DHCP, server: it has no address", "- 192.0.2.1"],
        ),
        (
            "Hostname,IP,Rack\nweb-1,192.0.2.1,r7\n\nIP,Hostname,Site\n192.0.2.2,web-2,fra",
            &[
                "- {name: web-1, address: 192.0.2.1, labels: {rack: r7}}",
                "- {name: web-2, address: 192.0.2.2, labels: {site: fra}}",
            ],
        ),
        (
            "Host,Rack\nweb-1,r7\nHost,Rack\nweb-2,r8",
            &["- {address: web-1, labels: {rack: r7}}", "- {address: web-2, labels: {rack: r8}}"],
        ),
        (
            "Hostname,iLO\nweb-1.example.org,192.0.2.1",
            &["- {address: web-1.example.org, labels: {ilo: 192.0.2.1}}"],
        ),
        (
            "BMC IP,Pilot\n198.51.100.1,192.0.2.1",
            &["- {address: 192.0.2.1, labels: {bmc_ip: 198.51.100.1}}"],
        ),
        (
            "Name,IP\na,192.0.2.0/31\nb,192.0.2.1/31\nc,2001:db8::/127",
            &[
                "- {name: a, address: 192.0.2.0}",
                "- {name: b, address: 192.0.2.1}",
                "- {name: c, address: '2001:db8::'}",
            ],
        ),
    ];
    for (table, expected) in cases {
        assert_eq!(targets(table, Expected::Table(None)), expected, "{table}");
    }
}

#[test]
fn user_chooses_where_the_table_is_ambiguous() {
    let table = "LAN,SAN\n192.0.2.1,198.51.100.1";
    let error = import(table, Expected::Table(None)).unwrap_err();
    assert!(error.contains("columns 1 and 2 both have addresses"), "{error}");
    for column in ["san", "2"] {
        assert_eq!(
            targets(table, Expected::Table(Some(column))),
            ["- {address: 198.51.100.1, labels: {lan: 192.0.2.1}}"]
        );
    }
    for (table, column, said) in [
        (table, Some("3"), "there is no column \"3\""),
        ("Hostname,IP\n", None, "has headings, but no rows"),
        ("Rechner\tOrt\nweb\tBonn", None, "cannot tell which column"),
        ("IP,Note\n192.0.2.1,\"open\n192.0.2.2,b\n", None, "line 2 opens a quote"),
    ] {
        let error = import(table, Expected::Table(column)).unwrap_err();
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn lists_of_fping_are_no_tables() {
    for list in [
        "192.0.2.1\n192.0.2.2  printer, second floor",
        "gate\trouter\n192.0.2.1\tprinter",
        "# name, address\n192.0.2.1\ngate.example.org",
        "# name, address\n192.0.2.1\n192.0.2.2 printer, old\n",
        "web\nmail\ngate  was, 192.0.2.9",
    ] {
        assert_eq!(import(list, Expected::ListOrTable), Ok(None), "{list}");
    }
}

proptest! {
    #[test]
    fn any_text_is_read_without_panic(text in "(IP|Name|192\\.0\\.2\\.1|[,;\t\n\"#ä ]){0,30}") {
        for expected in [Expected::ListOrTable, Expected::Table(None), Expected::Table(Some("2"))] {
            let _ = import(&text, expected);
        }
    }
}
