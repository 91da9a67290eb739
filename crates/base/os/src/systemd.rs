//! Messages to systemd, if it has started this program as a service of `Type=notify`.

use std::time::Duration;

use sd_notify::NotifyState;

/// Sends one message to systemd.
pub fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!("cannot notify systemd: {error}");
    }
}

/// Tells systemd that the configuration is being reloaded. [`NotifyState::Ready`] must follow, whatever the result.
pub fn reloading() {
    // Since version 253, systemd needs the time at which it began.
    match NotifyState::monotonic_usec_now() {
        Ok(now) => notify(&[NotifyState::Reloading, now]),
        Err(error) => tracing::warn!("cannot notify systemd of the reload: {error}"),
    }
}

/// Returns how often the watchdog must be notified, if there is one: twice in its time.
pub fn watchdog() -> Option<Duration> {
    sd_notify::watchdog_enabled().map(|limit| limit / 2)
}
