//! Checks that a unit of systemd is active, by `systemctl`, which every version of systemd has.

use super::CommandCheck;

/// A unit.
#[derive(Debug)]
pub struct SystemdCheck {
    /// Its name, such as `nginx.service`.
    pub unit: String,
}

impl SystemdCheck {
    /// Asks systemd.
    pub async fn run(&self) -> Result<(), String> {
        let argv = ["systemctl", "is-active", "--quiet", "--", &self.unit];
        let command = CommandCheck {
            argv: argv.map(Into::into).into(),
        };
        let outcome = command.run().await;
        outcome.map_err(|error| format!("{} is not active: systemctl {error}", self.unit))
    }
}
