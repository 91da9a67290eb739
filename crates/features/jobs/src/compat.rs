//! Reads what release 0.2.0 has stored.

/// Returns whether `stored` is how 0.2.0 wrote this rhythm, which has a POSIX zone.
pub fn is_same_rhythm(stored: &str, rhythm: &str) -> bool {
    let cron = stored.strip_suffix("local time)");
    cron.is_some_and(|cron| rhythm.starts_with(cron))
}

/// Corrects the time of the last dropped run. Release 0.2.0 left it in the future when the clock
/// was set back.
pub fn dropped_until(stored: u64, newest_run: u64) -> u64 {
    stored.min(newest_run)
}
