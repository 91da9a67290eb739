//! The CPU time and memory of a monitor, with its eBPF programs and maps.
//!
//! On a veth, the programs that receive run in the time of whichever thread sends or is
//! interrupted. So the kernel times them, and that time is added to the monitor's own.

use std::{collections::HashMap, fs, time::Instant};

use aya::{
    programs::loaded_programs,
    sys::{Stats, enable_stats},
};
use heartprobe_rig::{
    agents::{AgentCounts, Agents},
    usage::{self, Usage},
};

use crate::{
    aims::{Aim, at_most},
    production::setup::{SCRAPE_INTERVAL, Setup},
    table::{self, digits, megabytes, percent, time},
};

/// What a monitor did and used. Rates are per second, CPU is in cores, and memory in bytes.
pub struct Footprint {
    pings: f64,
    acks: f64,
    repeats: f64,
    process: f64,
    ebpf: f64,
    agents: f64,
    machine: f64,
    resident: f64,
    /// Without the pages of rows, which are resident: the monitor maps them and closes them.
    maps: f64,
}

impl Footprint {
    /// Measures for two scrape intervals.
    pub fn measure(setup: &mut Setup<'_>, agents: Option<&Agents>) -> Self {
        let pid = setup.daemon.id();
        let _timing = enable_stats(Stats::RunTime).expect("root may");
        let sent = || {
            agents.map_or_else(AgentCounts::default, |agents| agents.counts().expect("they run"))
        };
        let counts = setup.daemon.counts();
        let ebpf = receive_time(pid);
        let sender = Agents::cpu_time();
        let beats = sent();
        let before = Usage::now(&[pid]);
        setup.wait_until(Instant::now() + 2 * SCRAPE_INTERVAL);
        let beats = sent().since(beats);
        let cost = Usage::now(&[pid]).since(&before);
        let [process, machine] = cost.cores();
        Self {
            acks: beats.acks as f64 / cost.seconds,
            repeats: beats.repeats as f64 / cost.seconds,
            process,
            ebpf: (receive_time(pid) - ebpf) / cost.seconds,
            agents: (Agents::cpu_time() - sender) / cost.seconds,
            machine,
            resident: usage::memory(pid, "VmRSS:") as f64,
            maps: bpf_objects(pid, "map_id:").values().sum::<u64>() as f64,
            pings: setup.daemon.counts().since(&counts).rate(),
        }
    }

    fn cells(&self) -> [(&'static str, String); 9] {
        [
            ("pings a second", digits(self.pings)),
            ("acks a second", digits(self.acks)),
            ("repeats a second", digits(self.repeats)),
            ("CPU of the monitor, of one core", percent(self.process)),
            ("CPU of its receiving eBPF programs", percent(self.ebpf)),
            ("CPU of the simulated agents", percent(self.agents)),
            ("CPU of the machine", percent(self.machine)),
            ("resident memory", megabytes(self.resident)),
            ("other eBPF maps", megabytes(self.maps)),
        ]
    }

    /// Prints it beside that of the fleet without services.
    pub fn print_beside(&self, plain: &Self) {
        let mut table = table::new(&["", "without services", "with services"]);
        for ((name, without), (_, with)) in plain.cells().into_iter().zip(self.cells()) {
            table.add_row([name, &without, &with]);
        }
        println!("{table}\n");
    }

    /// Returns the aims for what so many services add to a fleet without any.
    pub fn aims_beside(&self, plain: &Self, services: u32) -> [Aim; 2] {
        let ping = (plain.process + plain.ebpf) / plain.pings;
        let beat = (self.process + self.ebpf - ping * self.pings) / self.acks;
        let what = format!(
            "CPU of a heartbeat with its ack and eBPF ({}), relative to a ping ({})",
            time(beat),
            time(ping)
        );
        let memory = self.resident + self.maps - plain.resident - plain.maps;
        [
            at_most(&what, beat / ping, 1.0, digits),
            at_most("bytes of a service", memory / f64::from(services), 300.0, digits),
        ]
    }
}

/// Returns for how long a process's receiving programs have run while they were timed, s.
fn receive_time(pid: u32) -> f64 {
    let own = bpf_objects(pid, "prog_id:");
    loaded_programs()
        .flatten()
        .filter(|program| {
            own.contains_key(&program.id().into()) && program.name().starts_with(b"receive")
        })
        .map(|program| program.run_time().as_secs_f64())
        .sum()
}

/// Returns the bytes of each map or program that a process has open, by its id in this field.
fn bpf_objects(pid: u32, id: &str) -> HashMap<u64, u64> {
    let files = fs::read_dir(format!("/proc/{pid}/fdinfo")).expect("the monitor runs");
    let objects = files.flatten().filter_map(|file| {
        let text = fs::read_to_string(file.path()).ok()?;
        let field =
            |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
        field(id).zip(field("memlock:"))
    });
    objects.collect()
}
