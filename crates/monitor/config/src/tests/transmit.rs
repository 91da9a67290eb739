//! How pings are sent and received.

use super::*;

#[test]
fn engine_and_xdp_are_read_or_refused() {
    let groups = "groups: [{name: a, targets: []}]";
    let config =
        read(&format!("engine: socket\nxdp: off\ninterfaces: [eth0, eth1]\n{groups}")).unwrap();
    assert_eq!(config.xdp, None);
    assert_eq!(config.interfaces.unwrap(), ["eth0", "eth1"]);
    assert_eq!(
        says(&format!("engine: kernel\nxdp: natve\ninterfaces: [eth0, eth0, 'a b']\n{groups}")),
        "hp.yml:2:6: xdp: unknown value \"natve\"; did you mean native?\n\
         hp.yml:3:20: interfaces[1]: duplicate interface eth0\n\
         hp.yml:3:26: interfaces[2]: invalid interface name \"a b\"; ip link lists the interfaces"
    );
}

#[test]
fn pumps_beyond_the_most_probers_are_ignored() {
    let config = read("pumps: [9, 8, 7, 6, 5, 4, 3, 2, 1, 0]\ngroups: [{name: a, targets: []}]");
    let transmit = config.unwrap().transmit;
    assert_eq!(transmit.pumps, [9, 8, 7, 6, 5, 4, 3, 2]);
    assert_eq!(transmit.probers, Some(8));
}

#[test]
fn transmit_settings_are_read_or_refused() {
    let groups = "groups: [{name: a, targets: []}]";
    assert_eq!(read(groups).unwrap().transmit, TransmitConfig::default());
    let config = read(&format!(
        "engine: kernel\nsource_ports: 4\nsource_port: 40000\npumps: [2, 3]\ndscp: 46\n{groups}"
    ))
    .unwrap();
    let expected = TransmitConfig {
        engine: EngineChoice::Kernel,
        paths: 4,
        first_port: Some(40_000),
        probers: Some(2),
        pumps: vec![2, 3],
        dscp: 46,
    };
    assert_eq!(config.transmit, expected);
    assert_eq!(expected.traffic_class(), 0xb8);
    assert_eq!(
        says(&format!(
            "engine: kernle\nsource_ports: 3\nsource_port: 65505\npumps: [0, 0, 9999, x]\ndscp: 64\n{groups}"
        )),
        "hp.yml:1:9: engine: unknown value \"kernle\"; did you mean kernel?\n\
         hp.yml:2:15: source_ports: invalid number of ports 3: expected 1, 2, 4, 8 or 16\n\
         hp.yml:3:14: source_port: 65505 is out of range: expected 1 to 65504, since it is the first of 32 ports\n\
         hp.yml:4:12: pumps[1]: duplicate CPU 0\n\
         hp.yml:4:15: pumps[2]: invalid CPU 9999: lscpu --extended lists them\n\
         hp.yml:4:21: pumps[3]: invalid number \"x\": expected digits only\n\
         hp.yml:5:7: dscp: invalid DSCP 64: expected 0 to 63"
    );
    assert_eq!(
        says(&format!("engine: kernel\nxdp: off\n{groups}")),
        "hp.yml:1:9: engine: the kernel engine needs XDP; remove xdp: off"
    );
}
