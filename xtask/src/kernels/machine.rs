//! An emulated machine: what is on it, what it does, and what came of that.

use std::{
    fmt::Write as _,
    fs,
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail, ensure};

use super::{debian::DebianKernel, guest::Guest, initramfs::Initramfs};
use crate::{apt::PrivateApt, setup};

/// What `init.sh` prints before and after each step.
const BEGIN: &str = "@begin ";
const END: &str = "@end ";

/// The shell, `ip`, and the libraries that `ip` and the daemon need.
const FOREIGN_PACKAGES: [&str; 11] = [
    "busybox-static",
    "iproute2",
    "libbpf1",
    "libbsd0",
    "libc6",
    "libcap2",
    "libelf1",
    "libgcc-s1",
    "libmd0",
    "libmnl0",
    "zlib1g",
];

/// A machine that has not been booted yet.
pub struct Machine<'a> {
    kernel: &'a DebianKernel,
    /// More files for it.
    pub initramfs: Initramfs,
    steps: String,
}

impl<'a> Machine<'a> {
    /// Returns a machine with this daemon, the programs that tests run, and these modules.
    pub fn new(kernel: &'a DebianKernel, modules: &[&str], daemon: &Path) -> Result<Self> {
        let mut machine = Self::bare(kernel, modules, include_bytes!("init.sh"))?;
        for program in ["ethtool", "ip", "setpriv", "tc"] {
            machine.program(program, &format!("/sbin/{program}"))?;
        }
        let path = Path::new("/bin/heartprobe");
        machine.initramfs.program(path, daemon)?;
        // By this path the kernel asks for modules.
        let modprobe = Path::new("/sbin/modprobe");
        machine.initramfs.link(modprobe, "/bin/busybox");
        Ok(machine)
    }

    /// Returns a machine of another architecture than this one, with a shell, `ip` and their libraries from Debian's packages.
    pub fn foreign(root: &Path, kernel: &'a DebianKernel, modules: &[&str]) -> Result<Self> {
        let architecture = kernel.architecture;
        let folder = root.join(format!("target/tools/guest-{}", architecture.name()));
        if !folder.is_dir() {
            let apt = PrivateApt::foreign(root, architecture)?;
            setup::unpack(apt.get(), &FOREIGN_PACKAGES, &folder)?;
        }
        let mut machine = Self::empty(kernel, modules, include_bytes!("init.sh"))?;
        let initramfs = &mut machine.initramfs;
        initramfs.copy(Path::new("/bin/busybox"), &folder.join("bin/busybox"))?;
        initramfs.copy(Path::new("/sbin/ip"), &folder.join("bin/ip"))?;
        initramfs.link(Path::new("/sbin/modprobe"), "/bin/busybox");
        for above in ["lib", "usr/lib"] {
            let libraries = format!("{above}/{}-linux-gnu", architecture.machine());
            for entry in fs::read_dir(folder.join(libraries))? {
                let entry = entry?;
                if entry.path().is_file() {
                    initramfs.copy(&Path::new("/lib").join(entry.file_name()), &entry.path())?;
                }
            }
        }
        Ok(machine)
    }

    /// Returns a machine with a shell and these modules, which begins with this script.
    pub fn bare(kernel: &'a DebianKernel, modules: &[&str], init: &[u8]) -> Result<Self> {
        let mut machine = Self::empty(kernel, modules, init)?;
        machine.program("busybox", "/bin/busybox")?;
        Ok(machine)
    }

    fn empty(kernel: &'a DebianKernel, modules: &[&str], init: &[u8]) -> Result<Self> {
        let mut initramfs = Initramfs::default();
        for folder in ["/dev", "/proc", "/run", "/sys", "/tmp"] {
            initramfs.folder(Path::new(folder));
        }
        initramfs.file(Path::new("/init"), init);
        let folder = Path::new("/lib/modules").join(&kernel.release);
        for (name, module) in kernel.modules(modules)? {
            initramfs.file(&folder.join(name), &module);
        }
        Ok(Self { kernel, initramfs, steps: String::new() })
    }

    /// Adds a program of this machine.
    pub fn program(&mut self, program: &str, path: &str) -> Result<()> {
        let file = setup::installed(program)
            .with_context(|| format!("there is no {program}: run cargo xtask setup"))?;
        self.initramfs.program(Path::new(path), &file)
    }

    /// Has it run a command of its shell, after those before.
    pub fn step(&mut self, title: &str, command: &str) {
        self.steps += &step_line(title, command);
    }

    /// Boots it and waits until it is off; returns what each step printed. For what it runs in see [`Guest::boot`].
    ///
    /// # Errors
    /// When a step fails, or all of them take longer than `limit`; then its output has been printed.
    pub fn run(
        mut self,
        root: &Path,
        emulator: &Path,
        runner: &[String],
        devices: &[String],
        limit: Duration,
    ) -> Result<Vec<String>> {
        let release = &self.kernel.release;
        self.initramfs.file(Path::new("/steps"), self.steps.as_bytes());
        let folder = root.join("target/kernels");
        fs::create_dir_all(&folder)?;
        let file = folder.join(format!("{release}.cpio"));
        fs::write(&file, self.initramfs.finish())?;
        let guest = Guest::boot(emulator, runner, self.kernel, &file, devices)?;

        let started = Instant::now();
        let mut outputs = Vec::new();
        let mut title = "the boot".to_owned();
        let mut output = String::new();
        loop {
            let line = match guest.line(started + limit) {
                Ok(Some(line)) => line,
                Ok(None) => break,
                Err(error) => {
                    println!("{output}");
                    return Err(error.context(title));
                }
            };
            if let Some(begun) = line.strip_prefix(BEGIN) {
                begun.clone_into(&mut title);
                output.clear();
            } else if let Some(status) = line.strip_prefix(END) {
                if status != "0" {
                    println!("{output}");
                    bail!("{title} ended with {status}");
                }
                let seconds = started.elapsed().as_secs();
                println!("Linux {release}: {title}: ok, {seconds} s after the start");
                outputs.push(std::mem::take(&mut output));
            } else {
                writeln!(output, "{line}")?;
            }
        }
        if outputs.len() < self.steps.lines().count() {
            println!("{output}");
            bail!("the machine went off during {title}");
        }
        ensure!(!outputs.is_empty(), "it had nothing to do");
        Ok(outputs)
    }
}

/// Returns the line of shell script that runs a step.
fn step_line(title: &str, command: &str) -> String {
    format!("step '{}' {command}\n", title.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::process;

    #[test]
    fn title_may_contain_an_apostrophe() {
        let line = step_line("the agent's package", "true");
        let script = format!("step() {{ echo \"$1: $2\"; }}\n{line}");
        let printed = process::answer(Command::new("sh").args(["-c", &script]));
        assert_eq!(printed.as_deref(), Some("the agent's package: true"));
    }
}
