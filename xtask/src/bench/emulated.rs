//! The bench in an emulator whose clock counts instructions: no other work on this machine disturbs it, and it has the kernel
//! engine also where this machine's own kernel refuses that.

use std::{path::Path, time::Duration};

use anyhow::{Context as _, Result};

use crate::{
    kernels::{self, DebianKernel, Flavour, Machine, emulator},
    setup,
};

/// The series of its kernel.
const KERNEL: &str = "6.12";

/// Where it has the bench, and the daemon of the other commit.
const BENCH: &str = "/bin/heartprobe-bench";
const OTHER: &str = "/bin/heartprobe-other";

/// How long it may run.
const LIMIT: Duration = Duration::from_hours(2);

/// Compares the daemon in the folder `built` with another one, and prints the table.
pub fn compare(root: &Path, built: &Path, other: &Path, arguments: &[String]) -> Result<()> {
    let kernel = DebianKernel::get(root, KERNEL, Flavour::Cloud)?;
    let mut machine = Machine::new(&kernel, &kernels::MODULES, &built.join("heartprobe"))?;
    let fping = setup::installed("fping").context("there is no fping: run cargo xtask setup")?;
    for (path, program) in
        [(BENCH, &*built.join("heartprobe-bench")), (OTHER, other), ("/bin/fping", &fping)]
    {
        machine.initramfs.program(Path::new(path), program)?;
    }
    let arguments = arguments.join(" ");
    // Two rounds show that there is no noise. The last value of an option counts.
    let bench = format!("{BENCH} --rounds 2 {arguments} --against {OTHER}");
    machine.step("bench", &bench);
    // With a second CPU, the time of each would contain the instructions of the other. A million targets need the memory.
    let devices = ["-smp", "1", "-m", "8192", "-icount", "shift=0,sleep=off"];
    let devices = devices.map(str::to_owned);
    let printed = machine.run(root, &emulator::find(root)?, &[], &devices, LIMIT)?;
    println!("{}", printed.concat());
    Ok(())
}
