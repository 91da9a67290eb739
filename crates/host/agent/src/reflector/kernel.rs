//! Has the kernel answer pings, at the configured interfaces and for the addresses of this host.

use std::{path::Path, sync::mpsc, thread, time::Duration};

use anyhow::Context;
use heartprobe_kernel::{XdpMode, index_of, reflect::ReflectKernel};
use heartprobe_net::network::local_prefixes;
use ipnet::IpNet;
use probe_common::maps::{Reflection, Reflector};

use super::ReflectorConfig;

/// How often this host's addresses are read.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(1);

/// The kernel's part while its program is being loaded, which may take seconds.
pub(super) type Loading = mpsc::Receiver<anyhow::Result<KernelReflector>>;

/// The kernel's part of a reflector.
pub(super) struct KernelReflector {
    kernel: ReflectKernel,
    /// This host's addresses, from a thread that may wait for netlink.
    addresses: mpsc::Receiver<Vec<IpNet>>,
}

/// Starts to load the program, if any interface is configured for it. The sockets answer whatever it does not.
pub(super) fn load(
    places: &ReflectorConfig,
    identity: Reflector,
) -> anyhow::Result<Option<Loading>> {
    if places.xdp.is_empty() {
        return Ok(None);
    }
    for interface in &places.xdp {
        index_of(interface)?;
    }
    let (done, loading) = mpsc::sync_channel(1);
    let places = places.clone();
    let load = move || {
        let (readings, addresses) = mpsc::channel();
        let kernel = KernelReflector::start(&places, &identity, addresses);
        if let Err(error) = &kernel {
            tracing::warn!("answering pings through sockets only: {error:#}");
        }
        // If the reflector was stopped meanwhile, the send fails and the program is dropped here.
        let _ = done.send(kernel);
        // Addresses that cannot be read are left to the sockets.
        while readings.send(local_prefixes().unwrap_or_default()).is_ok() {
            thread::sleep(ADDRESS_INTERVAL);
        }
    };
    // Nobody joins it: it ends with the process, even if the kernel never answers.
    thread::Builder::new()
        .name("loader".into())
        .spawn(load)
        .context("starting the thread that loads the eBPF program")?;
    Ok(Some(loading))
}

impl KernelReflector {
    fn start(
        places: &ReflectorConfig,
        identity: &Reflector,
        addresses: mpsc::Receiver<Vec<IpNet>>,
    ) -> anyhow::Result<Self> {
        let mut reflector = Self { kernel: ReflectKernel::load()?, addresses };
        reflector.set_addresses(&local_prefixes().context("reading this host's addresses")?)?;
        reflector.update(identity)?;
        for interface in &places.xdp {
            let want = match places.xdp_mode {
                XdpMode::Auto if is_virtual(interface) => XdpMode::Generic,
                want => want,
            };
            let mode = reflector.kernel.attach(interface, want)?.name();
            tracing::info!(%interface, %mode, "the kernel answers pings on {interface}, XDP {mode}");
        }
        Ok(reflector)
    }

    /// Passes keys, health, time and this host's addresses to the program.
    pub(super) fn update(&mut self, identity: &Reflector) -> anyhow::Result<()> {
        if let Some(local) = self.addresses.try_iter().last() {
            self.set_addresses(&local)?;
        }
        let passed = self.kernel.set(identity);
        passed.context("passing key and time to the kernel's reflector")
    }

    fn set_addresses(&mut self, local: &[IpNet]) -> anyhow::Result<()> {
        let reachable = local.iter().filter(|prefix| !prefix.addr().is_loopback());
        let passed = self.kernel.set_addresses(reachable.copied());
        passed.context("passing this host's addresses to the kernel's reflector")
    }

    pub(super) fn counts(&self) -> [u64; Reflection::ALL.len()] {
        self.kernel.counts()
    }
}

/// Returns whether an interface is virtual, that is, has no hardware device.
fn is_virtual(interface: &str) -> bool {
    !Path::new("/sys/class/net").join(interface).join("device").exists()
}
