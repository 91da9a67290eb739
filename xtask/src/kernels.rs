//! `cargo xtask kernels`: the tests that ask something of the kernel, on Debian's kernels in an emulator.

mod cards;
mod debian;
pub mod emulator;
mod guest;
mod initramfs;
mod machine;
mod programs;
mod table;

use std::{
    path::Path,
    thread::{self, ScopedJoinHandle},
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};

use self::{cards::Cards, programs::GuestPrograms, table::KernelTable};
pub use self::{
    debian::{DebianKernel, Flavour},
    machine::Machine,
};
use crate::setup;

/// The modules that the tests need.
pub const MODULES: [&str; 8] = [
    "drivers/net/bonding",
    "drivers/net/veth",
    "net/802",
    "net/8021q",
    "net/llc",
    "net/sched",
    "net/tls",
    "net/xfrm",
];

/// What runs on each kernel, as title and command; first what the page tells. An emulated machine is some ten times slower than a
/// real one, so these are few, and none of them asks for an answer within milliseconds.
const STEPS: [(&str, &str); 6] = [
    ("check-kernel", "heartprobe check-kernel"),
    ("programs, frame by frame", "/tests/heartprobe_kernel --include-ignored"),
    ("VLANs, a bond and a bad line", "/tests/e2e --include-ignored --test-threads 1 kernels::"),
    ("stamps", "/tests/e2e --test-threads 1 stamped_pings"),
    ("acks", "/tests/e2e --include-ignored --test-threads 1 hosts::acks::"),
    // Its exit code also tells of pings that were lost, for which such a machine is slow enough.
    (
        "simulate",
        "sh -c 'heartprobe simulate --targets 40 --for 5s | tee /dev/console | grep -q \"verdicts *0 false, 0 missing\"'",
    ),
];

/// Takes minutes, so `--quick` leaves it out.
const DEVICES: (&str, &str) = (
    "restarts of WireGuard, a VLAN, a bond and a VRF",
    "/tests/e2e --ignored --test-threads 1 network::devices::",
);

/// The further modules of that step.
const DEVICE_MODULES: [&str; 6] = [
    "arch/x86/crypto",
    "drivers/net/vrf",
    "drivers/net/wireguard",
    "lib/crypto",
    "net/ipv4/udp_tunnel",
    "net/ipv6/ip6_udp_tunnel",
];

/// The slowest step, which `--quick` leaves out.
const FLAT_LAN: (&str, &str) = ("a flat LAN", "/tests/e2e --ignored --test-threads 1 flat_lan::");

/// What the last of the kernels runs, too: tests of the kernel engine, which not every machine's own kernel can run.
const ENGINE_STEPS: [(&str, &str); 2] = [
    ("choice of the engine", "/tests/e2e --test-threads 1 choice::"),
    ("next hops", "env HEARTPROBE_TEST_ENGINE=kernel /tests/e2e --test-threads 1 hops::"),
];

/// The test binaries of these steps.
const TESTS: [&str; 2] = ["heartprobe_kernel", "e2e"];

/// The kernels of Debian 12 and of Debian 13; Debian 12 has both.
const SERIES: [&str; 2] = ["6.1", "6.12"];

/// How long a machine may run. On two slow cores, the steps of the last kernel take 35 minutes.
const LIMIT: Duration = Duration::from_mins(55);

/// What to run.
#[derive(clap::Args)]
pub struct KernelOptions {
    /// The kernels, as far as apt has them
    #[arg(value_name = "SERIES", default_values = SERIES)]
    series: Vec<String>,
    /// Leave out the flat LAN and the restarts of devices, and on the last kernel test only the choice of the kernel engine
    #[arg(long)]
    quick: bool,
    /// Run only the steps whose title contains this text
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["drivers", "write"])]
    step: Option<String>,
    /// In place of the tests, try network cards, with the drivers of Debian's full kernels
    #[arg(long)]
    drivers: bool,
    /// Run no tests, but see what works, on network cards too, and write it to docs/internals/kernel-tests.md
    #[arg(long)]
    write: bool,
}

impl KernelOptions {
    /// Returns the options of `cargo xtask test`.
    pub fn for_tests(full: bool) -> Self {
        Self {
            series: SERIES.map(str::to_owned).into(),
            quick: !full,
            step: None,
            drivers: false,
            write: false,
        }
    }
}

/// Runs the tests on every kernel, and prints what works there.
pub fn run(root: &Path, options: &KernelOptions) -> Result<()> {
    if let Some(reason) = missing(root) {
        bail!(reason);
    }
    let programs = GuestPrograms::build(root, &TESTS)?;
    let mut table = KernelTable::default();
    if options.write || !options.drivers {
        let last = options.series.last().map(|series| format!("{series}."));
        let test = |kernel: &DebianKernel| {
            let is_last = last.as_ref().is_some_and(|series| kernel.release.starts_with(series));
            let mut steps = match (options.write, is_last) {
                (true, _) => STEPS[..1].to_vec(),
                (false, false) if options.quick => STEPS.to_vec(),
                (false, false) => [&STEPS[..], &[FLAT_LAN, DEVICES]].concat(),
                (false, true) if options.quick => vec![STEPS[0], ENGINE_STEPS[0]],
                (false, true) => [&STEPS[..], &[FLAT_LAN, DEVICES], &ENGINE_STEPS].concat(),
            };
            if let Some(text) = &options.step {
                // The table needs the first step.
                steps.retain(|step| *step == STEPS[0] || step.0.contains(text));
                ensure!(steps.len() > 1, "no test has {text:?} in its title");
            }
            test(root, kernel, &programs, &steps)
        };
        let printed = on_each(root, &options.series, Flavour::Cloud, test)?;
        table.add("eBPF programs", "program", &printed);
    }
    if options.write || options.drivers {
        let cards = Cards::find(root)?;
        let try_cards = |kernel: &DebianKernel| try_cards(root, kernel, &programs, &cards);
        let printed = on_each(root, &options.series, Flavour::Full, try_cards)?;
        table.add("NICs", "interface", &printed);
    }
    println!("\n{table}");
    if options.write {
        table.write(root)?;
    }
    Ok(())
}

/// Returns why no kernel can be emulated here.
pub fn missing(root: &Path) -> Option<String> {
    setup::missing(root, &["apt-get", "busybox", setup::EMULATOR, "ip", "strip"])
}

/// Boots all kernels at the same time; returns for each its release and what `work` returns.
fn on_each(
    root: &Path,
    series: &[String],
    flavour: Flavour,
    work: impl Fn(&DebianKernel) -> Result<String> + Sync,
) -> Result<Vec<(String, String)>> {
    let kernels = series.iter().map(|series| DebianKernel::get(root, series, flavour));
    let kernels = kernels.collect::<Result<Vec<_>>>()?;
    thread::scope(|scope| {
        let machines: Vec<_> = kernels.iter().map(|kernel| scope.spawn(|| work(kernel))).collect();
        // Each is waited for: one that fails does not stop the others.
        let results: Vec<_> = machines.into_iter().map(ScopedJoinHandle::join).collect();
        let results = kernels.iter().zip(results).map(|(kernel, result)| {
            let result = result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            let printed = result.with_context(|| format!("Linux {}", kernel.release))?;
            Ok((kernel.release.clone(), printed))
        });
        results.collect()
    })
}

/// Runs these steps; returns what the first prints.
fn test(
    root: &Path,
    kernel: &DebianKernel,
    programs: &GuestPrograms,
    steps: &[(&str, &str)],
) -> Result<String> {
    let modules = [&MODULES[..], &DEVICE_MODULES].concat();
    let mut machine = Machine::new(kernel, &modules, &programs.daemon)?;
    if steps.contains(&DEVICES) {
        machine.program("fping", "/sbin/fping")?;
        machine.program("wg", "/sbin/wg")?;
        // fping looks up the number of ICMP.
        let protocols = b"icmp 1 ICMP\nipv6-icmp 58 IPv6-ICMP\n";
        machine.initramfs.file(Path::new("/etc/protocols"), protocols);
    }
    for file in TESTS {
        programs.add_tests(&mut machine.initramfs, file)?;
    }
    for (title, command) in steps {
        machine.step(title, command);
    }
    let mut printed = machine.run(root, &emulator::find(root)?, &[], &[], LIMIT)?;
    Ok(printed.swap_remove(0))
}

/// Pings hosts behind each card; returns what `heartprobe check-kernel` prints of the cards.
fn try_cards(
    root: &Path,
    kernel: &DebianKernel,
    programs: &GuestPrograms,
    cards: &Cards,
) -> Result<String> {
    let mut machine = Machine::new(kernel, &cards::MODULES, &programs.daemon)?;
    let script = include_bytes!("kernels/cards.sh");
    machine.initramfs.file(Path::new("/cards"), script);
    machine.step("network cards", &format!("sh /cards {}", cards.count()));
    let runner = cards.runner(&programs.daemon);
    let printed = machine.run(root, &cards.emulator, &runner, &cards.devices(), LIMIT)?;
    Ok(printed.concat())
}
