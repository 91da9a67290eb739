//! Network cards as the emulator has them, and the fleet behind them.

use std::path::{Path, PathBuf};

use anyhow::Result;

use super::emulator;

/// The cards as the emulator names them, and how many queues each has on the side of the wire.
const CARDS: [(&str, u32); 4] =
    [("virtio-net-pci,mq=on,vectors=10", 4), ("e1000e", 1), ("vmxnet3", 1), ("igb", 1)];

/// The modules of their drivers, and what those need.
pub const MODULES: [&str; 12] = [
    "drivers/dca",
    "drivers/i2c/algos/i2c-algo-bit",
    "drivers/net/ethernet/intel/e1000e",
    "drivers/net/ethernet/intel/igb",
    "drivers/net/net_failover",
    "drivers/net/virtio_net",
    "drivers/net/vmxnet3",
    "drivers/pps",
    "drivers/ptp",
    "drivers/virtio",
    "net/core/failover",
    "net/sched",
];

/// The cards that can be emulated here, each at the end of a wire that `fleet.sh` makes.
pub struct Cards {
    /// The emulator that has them.
    pub emulator: PathBuf,
    cards: Vec<(&'static str, u32)>,
}

impl Cards {
    /// Looks for an emulator that has them all. Cards that it lacks are left out.
    pub fn find(root: &Path) -> Result<Self> {
        let mut emulator = emulator::find(root)?;
        if !CARDS.iter().all(|(card, _)| emulator::has(&emulator, card)) {
            match emulator::backport(root) {
                Ok(newer) => emulator = newer,
                Err(error) => println!("no newer emulator: {error:#}"),
            }
        }
        let mut cards = CARDS.to_vec();
        cards.retain(|(card, _)| {
            let has = emulator::has(&emulator, card);
            if !has {
                println!("{card}: left out, the emulator does not have it");
            }
            has
        });
        Ok(Self { emulator, cards })
    }

    /// Returns how many there are.
    pub fn count(&self) -> usize {
        self.cards.len()
    }

    /// Returns the command that runs the one which follows it, the emulator, beside the fleet. `daemon` answers there.
    pub fn runner(&self, daemon: &Path) -> Vec<String> {
        let wires: Vec<_> = self.cards.iter().map(|(_, queues)| queues.to_string()).collect();
        let script = include_str!("fleet.sh");
        let words = ["unshare", "--map-root-user", "--net", "sh", "-c", script, "fleet.sh"];
        let mut words = words.map(str::to_owned).to_vec();
        words.extend([daemon.to_string_lossy().into_owned(), wires.join(" ")]);
        words
    }

    /// Returns the emulator's arguments.
    pub fn devices(&self) -> Vec<String> {
        let mut devices = Vec::new();
        for (wire, (card, queues)) in (1..).zip(&self.cards) {
            devices.push("-netdev".to_owned());
            devices.push(format!(
                "tap,id=wire{wire},ifname=wire{wire},script=no,downscript=no,queues={queues}"
            ));
            devices.push("-device".to_owned());
            devices.push(format!("{card},netdev=wire{wire},mac=52:54:00:00:00:0{wire}"));
        }
        devices
    }
}
