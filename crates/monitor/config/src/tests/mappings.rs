//! Targets that are written as mappings.

use super::{read, says};

#[test]
fn mapping_gives_a_target_name_and_labels() {
    let mut config = read(
        "groups:
- name: a
  port: 7
  labels: {dc: ams}
  targets:
  - {name: web-1, address: 192.0.2.1, labels: {rack: r1, slot: 07}}
  - {name: db, address: DB-7.example.org, port: 9}
  - {address: db-8.example.org, port: 9, labels: {rack: r1, slot: 07}}
  - {address: 198.51.100.0/30, labels: {rack: r2}}
  - 192.0.2.2",
    )
    .unwrap();
    let names: Vec<_> = config.names(&config.targets).map(|(name, _)| name.to_owned()).collect();
    assert_eq!(names, ["db-7.example.org", "db-8.example.org"]);
    let fleet =
        config.take_fleet(|name| (name == "db-7.example.org").then_some([192, 0, 2, 7].into()));
    let targets = fleet.iter().map(|(_, target)| {
        let labels = fleet.labels_of(target).iter();
        let labels: Vec<_> = labels.map(|(name, value)| format!(" {name}={value}")).collect();
        let address = target.address.map_or("?".into(), |at| at.to_string());
        format!("{} {address}{}", target.label(), labels.concat())
    });
    assert_eq!(
        targets.collect::<Vec<_>>(),
        [
            "web-1 192.0.2.1:7 rack=r1 slot=07",
            "db 192.0.2.7:9",
            "db-8.example.org:9 ? rack=r1 slot=07",
            "198.51.100.1:7 198.51.100.1:7 rack=r2",
            "198.51.100.2:7 198.51.100.2:7 rack=r2",
            "192.0.2.2:7 192.0.2.2:7",
        ]
    );
    assert_eq!(fleet.labels.len(), 2, "what is alike is one set");
}

#[test]
fn invalid_mappings_are_refused() {
    assert_eq!(
        says(
            "groups:
- name: a
  labels: {dc: ams}
  targets:
  - {name: web-1}
  - {address: '192.0.2.1:7', port: 8}
  - {address: 192.0.2.2, labels: {dc: fra, target: x, 9: y}}
  - {address: 192.0.2.0/24, name: rack}
  - {address: 192.0.2.3, name: '', port: 0, label: {}}
  - {name: 192.0.2.5, address: a.example}
  - {name: web-2, address: 192.0.2.4}
  - {name: web-2, address: 192.0.2.5}
  - {name: web-3, address: 192.0.2.4}
  - {name: 192.0.2.6, address: b.example}
  - 192.0.2.6"
        ),
        "hp.yml:5:5: groups[0].targets[0].address: missing; write an address, a name or a network\n\
         hp.yml:6:5: groups[0].targets[1]: 192.0.2.1:7 already has a port; remove port: 8\n\
         hp.yml:7:35: groups[0].targets[2].labels.dc: the group already has a label dc; choose another name\n\
         hp.yml:7:44: groups[0].targets[2].labels.target: label target is reserved; choose another name\n\
         hp.yml:7:55: groups[0].targets[2].labels.9: invalid label name: expected letters, digits and _, not starting with a digit\n\
         hp.yml:8:5: groups[0].targets[3]: 192.0.2.0/24 is a network, and its hosts are named by their addresses; remove name\n\
         hp.yml:9:32: groups[0].targets[4].name: empty; write a name, or remove the key\n\
         hp.yml:9:42: groups[0].targets[4].port: invalid port 0: expected 1 to 65535\n\
         hp.yml:9:45: groups[0].targets[4].label: unknown key; did you mean labels?\n\
         hp.yml:12:5: groups[0].targets[7]: duplicate target web-2: already defined at hp.yml:11:5\n\
         hp.yml:13:5: groups[0].targets[8]: duplicate target web-3: already defined at hp.yml:11:5\n\
         hp.yml:15:5: groups[0].targets[10]: duplicate target 192.0.2.6: already defined at hp.yml:14:5"
    );
}
