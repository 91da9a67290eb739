//! A kernel in an emulator, and what it says.

use std::{
    io::{BufRead as _, BufReader},
    path::Path,
    process::{Child, Command, Stdio},
    sync::mpsc::{self, Receiver},
    thread,
    time::Instant,
};

use anyhow::{Context as _, Result, bail};

use super::DebianKernel;
use crate::architecture::Architecture;

/// A running machine, stopped when this is dropped.
pub struct Guest {
    emulator: Child,
    console: Receiver<String>,
}

impl Guest {
    /// Boots a kernel in this emulator, with this initramfs and these devices. `runner` is a command that runs the one which
    /// follows it; it may be empty.
    pub fn boot(
        emulator: &Path,
        runner: &[String],
        kernel: &DebianKernel,
        initramfs: &Path,
        devices: &[String],
    ) -> Result<Self> {
        let (board, processor, console) = match kernel.architecture {
            Architecture::Amd64 => ("q35", "max", "ttyS0"),
            // The first version of the instruction set, so that a program which needs a later one fails.
            Architecture::Arm64 => ("virt", "cortex-a72", "ttyAMA0"),
        };
        // The emulator ends with this program, however that one ends.
        let words = ["setpriv", "--pdeathsig", "KILL"];
        let mut words = runner.iter().map(String::as_str).chain(words);
        let mut emulator = Command::new(words.next().context("a command")?)
            .args(words)
            .arg(emulator)
            // With a thread for each CPU, one may still run code that the other has patched: the kernel then dies of a stray
            // int3.
            .args(["-accel", "tcg,thread=single"])
            .args(["-machine", board, "-cpu", processor])
            .args(["-smp", "2", "-m", "2048"])
            .args(["-nodefaults", "-no-reboot", "-display", "none"])
            .args(["-serial", "stdio"])
            .args(["-append", &format!("console={console} quiet panic=-1")])
            .arg("-kernel")
            .arg(kernel.image())
            .arg("-initrd")
            .arg(initramfs)
            .args(devices)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .context("run the emulator")?;
        let (sender, console) = mpsc::channel();
        if let Some(output) = emulator.stdout.take() {
            thread::spawn(move || {
                for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
                    let line = String::from_utf8_lossy(&line).trim_end().to_owned();
                    if sender.send(line).is_err() {
                        return;
                    }
                }
            });
        }
        Ok(Self { emulator, console })
    }

    /// Returns the next line on the console; `None` once the machine is off.
    pub fn line(&self, deadline: Instant) -> Result<Option<String>> {
        let left = deadline.saturating_duration_since(Instant::now());
        match self.console.recv_timeout(left) {
            Ok(line) => Ok(Some(line)),
            Err(mpsc::RecvTimeoutError::Disconnected) => Ok(None),
            Err(mpsc::RecvTimeoutError::Timeout) => bail!("it took too long"),
        }
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        // Both fail where it has ended by itself.
        let _ = self.emulator.kill();
        let _ = self.emulator.wait();
    }
}
