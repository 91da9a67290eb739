//! Writes the configuration that lists the demo's hosts.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use heartprobe_yaml::keys;

use super::{
    fleet::{GROUPS, Host},
    network::Addresses,
};

/// Lists the hosts that are out of service.
const DRAINED_TEMPLATE: &str = "{% for group in groups %}{% for host in group.out %}{{ host.target }} {% endfor %}{% endfor %}";

/// Writes the key and the configuration into a folder, and returns the configuration's path.
pub fn write_config(folder: &Path, addresses: &Addresses, key: [u8; 16]) -> io::Result<PathBuf> {
    let mut options = File::options();
    options.write(true).create_new(true).mode(0o600);
    options.open(folder.join("key"))?.write_all(keys::format(key).as_bytes())?;

    // The monitor attaches nothing to `lo`, so it need not load its programs.
    let xdp = if addresses.hosts.is_loopback() { "off" } else { "auto" };
    let mut config = include_str!("heartprobe.yml")
        .replace("$xdp", xdp)
        .replace("$ping_port", &addresses.ping_port.to_string())
        .replace("$beat_port", &addresses.beats.port().to_string());
    for (group, slots) in GROUPS {
        let targets = Host::all(slots).map(|host| {
            let address = addresses.of(host);
            let rack = host.rack;
            let site = host.site();
            let labels = format!("{{site: {site}, rack: r{rack:02}}}");
            format!("\n      - {{name: {host}, address: {address}, labels: {labels}}}")
        });
        config = config.replace(&format!("${group}"), &targets.collect::<String>());
    }
    let config = config.replace("$folder", &serde_json::to_string(folder)?);
    fs::write(folder.join("drained.j2"), DRAINED_TEMPLATE)?;
    let file = folder.join("heartprobe.yml");
    fs::write(&file, config)?;
    Ok(file)
}
