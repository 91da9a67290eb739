//! The processors that heartprobe is built for, and what each tool calls them.

use std::env::consts::ARCH;

use anyhow::{Result, bail};

/// A kind of processor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Architecture {
    Amd64,
    Arm64,
}

impl Architecture {
    /// Returns that of this machine.
    pub fn native() -> Result<Self> {
        match ARCH {
            "x86_64" => Ok(Self::Amd64),
            "aarch64" => Ok(Self::Arm64),
            other => bail!("packages are built on amd64 and arm64, and this is {other}"),
        }
    }

    /// Returns the one that a machine with this one needs a cross compiler for.
    pub fn other(self) -> Self {
        match self {
            Self::Amd64 => Self::Arm64,
            Self::Arm64 => Self::Amd64,
        }
    }

    /// Returns its name for Debian and for container images.
    pub fn name(self) -> &'static str {
        match self {
            Self::Amd64 => "amd64",
            Self::Arm64 => "arm64",
        }
    }

    /// Returns its name for compilers, as `uname -m` prints it.
    pub fn machine(self) -> &'static str {
        match self {
            Self::Amd64 => "x86_64",
            Self::Arm64 => "aarch64",
        }
    }

    /// Returns its target for rustc.
    pub fn target(self) -> String {
        format!("{}-unknown-linux-gnu", self.machine())
    }
}
