//! Reads what older releases have stored in words.

/// Returns whether `stored` is how 0.2.0 wrote this rhythm, which has a POSIX zone.
pub fn is_same_rhythm(stored: &str, rhythm: &str) -> bool {
    let cron = stored.strip_suffix("local time)");
    cron.is_some_and(|cron| rhythm.starts_with(cron))
}
