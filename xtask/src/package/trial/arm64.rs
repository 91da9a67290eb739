//! The programs for arm64 on an emulated arm64 kernel, with their eBPF programs.

use std::{path::Path, time::Duration};

use anyhow::{Context as _, Result};

use crate::{
    architecture::Architecture,
    kernels::{DebianKernel, Flavour, Machine},
    package::{Product, Release},
    setup,
};

const KERNEL: &str = "6.12";

const MODULES: [&str; 2] = ["drivers/net/veth", "net/sched"];

/// What runs there, as title and command. `heartprobe` and `heartprobe-agent` are the static programs.
const STEPS: [(&str, &str); 7] = [
    ("check-kernel", "heartprobe check-kernel"),
    ("the program of the package", "/dynamic check-kernel"),
    ("the program of the agent's package", "/dynamic-agent --version"),
    ("engine: kernel", "sh /arm64.sh kernel native xdp-native"),
    ("engine: af-xdp", "sh /arm64.sh af-xdp generic tc"),
    ("engine: socket", "sh /arm64.sh socket generic tc"),
    // Its exit code also tells of pings that were lost, for which such a machine is slow enough.
    (
        "simulate",
        "sh -c 'heartprobe simulate --targets 40 --for 5s | tee /dev/console | grep -q \"verdicts *0 false, 0 missing\"'",
    ),
];

const LIMIT: Duration = Duration::from_mins(15);

/// Boots the machine and runs the steps.
pub fn run(root: &Path, release: &Release) -> Result<()> {
    let for_arm64 = |product| {
        let mut all = release.programs.iter();
        all.find(|built| built.product == product && built.architecture == Architecture::Arm64)
            .context("nothing was built for arm64")
    };
    let programs = for_arm64(Product::Full)?;
    let agent = for_arm64(Product::Agent)?;
    let emulator = setup::arm_emulator(root)?;
    let kernel = DebianKernel::get(root, KERNEL, Flavour::CloudArm64)?;
    let mut machine = Machine::foreign(root, &kernel, &MODULES)?;
    let files = &mut machine.initramfs;
    files.copy(Path::new("/bin/heartprobe"), &programs.standalone)?;
    files.copy(Path::new("/dynamic"), &programs.dynamic)?;
    files.copy(Path::new("/bin/heartprobe-agent"), &agent.standalone)?;
    files.copy(Path::new("/dynamic-agent"), &agent.dynamic)?;
    files.file(Path::new("/arm64.sh"), include_bytes!("arm64.sh"));
    for (title, command) in STEPS {
        machine.step(title, command);
    }
    // Its clock counts instructions, so that the monitor's own time limits hold however busy this machine is.
    let clock = ["-icount", "shift=0,sleep=off"].map(str::to_owned);
    let printed = machine.run(root, &emulator, &[], &clock, LIMIT)?;
    println!("{}", printed[0]);
    Ok(())
}
