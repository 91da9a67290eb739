//! `heartprobe check-kernel`.

use std::{fmt, process::ExitCode, time::Duration};

use heartprobe_daemon::{FLOOD_FROM, NATIVE_FROM, RAW_FRAMES_FROM};
use heartprobe_engine::{QueueError, open_queues};
use heartprobe_kernel::{
    AttachError, FleetSize, Hook, Kernel, LoadError, MapSizes, Mode, Transmitter, XdpMode, check,
};
use heartprobe_net::{network, network::Link, xdp_socket::XdpSocket};
use heartprobe_os::stdout;
use heartprobe_values::table::{Alignment, write_table};

/// Check which eBPF and AF_XDP features this kernel supports
///
/// Has the kernel verify each eBPF program, and prints the number of instructions. Needs no configuration, but the same
/// privileges as `run`. Whatever a kernel lacks, `run` does through sockets. The exit code is 0 if the kernel accepts every
/// program and every named interface, 1 if not.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe check-kernel
  heartprobe check-kernel eth0 eth1")]
pub struct CheckKernelArgs {
    /// Also check this network interface: attaches the programs for a moment, for which some drivers restart the link
    #[arg(value_name = "INTERFACE")]
    interfaces: Vec<String>,
}

/// The smallest maps: nothing is probed.
const SIZES: MapSizes = MapSizes { targets: 1, services: 1, classes: 1, hops: 1 };

impl CheckKernelArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        stdout::line(format_args!("Linux {}\n", release()))?;
        let programs = match check::programs() {
            Ok(programs) => programs,
            Err(error) => anyhow::bail!("{error}; `heartprobe run` would use only sockets"),
        };
        let mut all_well = true;
        let mut rows = vec![["program", "instructions", "result"].map(str::to_owned)];
        for check in &programs {
            let (verified, result) = match &check.result {
                Ok(verified) => (*verified, "ok".to_owned()),
                Err(_) if check.is_too_new() => (None, "needs Linux 5.18".to_owned()),
                Err(LoadError::Refused { reason, .. }) => (None, format!("refused: {reason}")),
                Err(error) => (None, error.to_string()),
            };
            all_well &= check.result.is_ok() || check.is_too_new();
            rows.push([
                check.program.to_owned(),
                verified.map_or_else(|| "-".to_owned(), |count| count.to_string()),
                result,
            ]);
        }
        let took: Duration = programs.iter().map(|check| check.took).sum();
        stdout::line(format_args!("{}\nverified in {:.2} s", columns(&rows), took.as_secs_f32()))?;
        let (mut kernel, loader) = Kernel::create(SIZES)?;
        kernel.set_programs(loader.load()?);
        let smallest = FleetSize { targets: SIZES.targets, services: SIZES.services, groups: 1 };
        if let Err(error) = kernel.pages().grow(smallest) {
            stdout::line(format_args!(
                "maps: they cannot grow, so sockets receive all replies: {error:#}"
            ))?;
            all_well = false;
        }
        let mut transmitter = kernel
            .transmitter(None)
            .and_then(|transmitter| transmitter.check_live_frames().map(|()| transmitter))
            .map_err(|error| error.to_string());
        match &transmitter {
            Ok(_) => stdout::line("live frames: yes, the kernel can send pings by itself")?,
            Err(error) => stdout::line(format_args!("live frames: no: {error}"))?,
        }
        match XdpSocket::check() {
            Ok(()) => stdout::line("AF_XDP: yes, heartprobe can send raw frames")?,
            Err(error) => stdout::line(format_args!("AF_XDP: no: {}", QueueError::Socket(error)))?,
        }
        stdout::line(format_args!(
            "\nengine: auto uses sockets below {RAW_FRAMES_FROM} pings a second, and AF_XDP from there on. xdp: auto receives at TC ingress.\n\
             From {NATIVE_FROM} pings a second through one interface, they use native XDP and live frames where these work;\n\
             so does xdp: auto in a flood of {FLOOD_FROM} packets a second."
        ))?;
        if !self.interfaces.is_empty() {
            all_well &= check_interfaces(&mut kernel, &mut transmitter, &self.interfaces)?;
        }
        Ok(if all_well { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

/// Prints what each interface offers at the highest rate, and why it offers no more.
fn check_interfaces(
    kernel: &mut Kernel,
    transmitter: &mut Result<Transmitter, String>,
    names: &[String],
) -> anyhow::Result<bool> {
    let network = heartprobe_os::program::runtime()?.block_on(network::follow()).network;
    let network = network.borrow().clone();
    let mut all_well = true;
    let mut notes = Vec::new();
    let mut rows = vec![["interface", "driver", "receive", "transmit"].map(str::to_owned)];
    for name in names {
        let mut note = |text: String| notes.push(format!("\n{name}: {text}\n"));
        let link = network.links.iter().find(|link| link.name == *name);
        let hook = link.map_or_else(
            || Err(AttachError::NoInterface(name.clone())),
            |link| attach(kernel, link, &mut note),
        );
        all_well &= hook.is_ok();
        let [receive, transmit] = match (hook, link) {
            (Ok(hook), Some(link)) => [
                if hook == Hook::Tc { "tc" } else { "xdp-native" }.to_owned(),
                transmit(transmitter, link, hook, &mut note),
            ],
            (hook, _) => {
                let error = hook.err().map(|error| error.to_string());
                [error.unwrap_or_default(), "no eBPF".to_owned()]
                    .map(|why| format!("socket: {why}"))
            }
        };
        kernel.detach(name);
        let driver = link.and_then(Link::driver).unwrap_or("-".to_owned());
        rows.push([name.clone(), driver, receive, transmit]);
    }
    stdout::line("\nThe fastest that each interface offers:\n")?;
    stdout::print(format_args!("{}{}", columns(&rows), notes.concat()))?;
    Ok(all_well)
}

/// Attaches the programs by native XDP, or else at TC ingress.
fn attach(
    kernel: &mut Kernel,
    link: &Link,
    note: &mut impl FnMut(String),
) -> Result<Hook, AttachError> {
    match kernel.attach(&link.name, XdpMode::Native) {
        Ok(_) => return Ok(Hook::Xdp(Mode::Native)),
        Err(error @ AttachError::Busy(_)) => note(format!(
            "no native XDP: {error}. If that is a running heartprobe's, heartprobe_engine_info shows what it uses"
        )),
        Err(error) => note(format!("no native XDP: {error}")),
    }
    Ok(kernel.attach_tc(&link.name)?.receive)
}

/// Returns the fastest engine that can send pings at an interface.
fn transmit(
    transmitter: &mut Result<Transmitter, String>,
    link: &Link,
    hook: Hook,
    note: &mut impl FnMut(String),
) -> String {
    let Some(mac) = link.ethernet else {
        return "socket: it is not an Ethernet interface".to_owned();
    };
    let af_xdp = open_queues(link.index, mac, 1).map(drop);
    if let (Ok(transmitter), Hook::Xdp(_)) = (transmitter, hook) {
        transmitter.keep_below(link.xdp_cpu_limit());
        match (transmitter.test_interface(link.index, mac), &af_xdp) {
            (Ok(()), Ok(())) => return "kernel, af-xdp".to_owned(),
            (Ok(()), Err(error)) => {
                note(format!("no AF_XDP: {error}"));
                return "kernel".to_owned();
            }
            (Err(error), _) => note(format!("no live frames: {error}")),
        }
    }
    af_xdp.map_or_else(|error| format!("socket: {error}"), |()| "af-xdp".to_owned())
}

fn release() -> String {
    let name = rustix::system::uname();
    name.release().to_string_lossy().into_owned()
}

fn columns<const N: usize>(rows: &[[String; N]]) -> impl fmt::Display {
    fmt::from_fn(|f| write_table(f, rows, Alignment::Left))
}
