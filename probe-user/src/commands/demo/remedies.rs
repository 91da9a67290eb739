//! What the monitor's rules have done about the service that hangs.

use std::{fs, path::Path};

use super::fleet::Host;

/// Lists the hosts that are out of service.
pub const DRAINED_TEMPLATE: &str = "{% for group in groups %}{% for host in group.out %}{{ host.target }} {% endfor %}{% endfor %}";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    Pending,
    Drained,
    Restarted,
}

impl Remedy {
    /// Reads the files that the rules of `heartprobe.yml` write into the demo's folder.
    pub fn read(folder: &Path, host: Host) -> Self {
        let lists_host = |file| {
            fs::read_to_string(folder.join(file)).is_ok_and(|text| text.contains(&host.to_string()))
        };
        if lists_host("restarted") {
            Self::Restarted
        } else if lists_host("drained") {
            Self::Drained
        } else {
            Self::Pending
        }
    }
}
