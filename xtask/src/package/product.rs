//! The two programs of a release, and the names of their files.

use super::VERSION;
use crate::architecture::Architecture;

/// A program, with its own packages and image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Product {
    /// The commands that hosts need
    #[value(name = "heartprobe-agent")]
    Agent,
    /// All commands
    #[value(name = "heartprobe")]
    Full,
}

impl Product {
    /// The agent comes first, so that a build fails early if the agent is too large.
    pub const ALL: [Self; 2] = [Self::Agent, Self::Full];

    /// Returns the name of the program, which is also that of its crate, Debian package and image.
    pub fn name(self) -> &'static str {
        match self {
            Self::Agent => "heartprobe-agent",
            Self::Full => "heartprobe",
        }
    }

    /// Returns the other program's name. It is installed as a link, so that units and cron lines work with either package.
    pub fn alias(self) -> &'static str {
        match self {
            Self::Agent => Self::Full.name(),
            Self::Full => Self::Agent.name(),
        }
    }

    /// Returns the file name of the static program.
    pub fn static_program(self, architecture: Architecture) -> String {
        format!("{}-{VERSION}-{}", self.name(), architecture.machine())
    }

    /// Returns the file name of the tarball.
    pub fn tarball(self, architecture: Architecture) -> String {
        format!("{}.tar.gz", self.static_program(architecture))
    }

    /// Returns the file name of the Debian package. `revision` counts the packages of one version.
    pub fn debian_package(self, architecture: Architecture, revision: u32) -> String {
        let name = self.name();
        let architecture = architecture.name();
        format!("{name}_{VERSION}-{revision}_{architecture}.deb")
    }

    /// Returns the file name of the image.
    pub fn image_archive(self) -> String {
        format!("{}-{VERSION}.oci.tar", self.name())
    }

    /// Returns the name under which an engine loads the image.
    pub fn image(self) -> String {
        format!("localhost/{}:{VERSION}", self.name())
    }
}
