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

/// Returns whether the writer of the file with all runs also clears the file with the recent ones.
/// After a downgrade, 0.2.0 saves later runs without doing so. Only 0.2.0 saves no boot id.
pub const fn clears_recent_runs(boot_id: Option<&str>) -> bool {
    boot_id.is_some()
}
