//! The key `certificates`.

use std::{cmp::Reverse, fmt, ops::RangeInclusive, sync::Arc, time::Duration};

use heartprobe_config::section::{Section, SectionSettings};
use heartprobe_fleet::Fleet;
use heartprobe_values::duration::rounded;
use heartprobe_verdicts::connection::Certificate;
use heartprobe_yaml::{Field, keys};

const TIMES: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_hours(365 * 24);

/// Automatic renewals usually happen with a third to a fifth of the lifetime left. The defaults
/// stay below that, so that only an overdue renewal alerts.
const WARNING: DefaultThreshold =
    DefaultThreshold { max: Duration::from_hours(14 * 24), lifetime_divisor: 6 };
const CRITICAL: DefaultThreshold =
    DefaultThreshold { max: Duration::from_hours(2 * 24), lifetime_divisor: 12 };

struct DefaultThreshold {
    max: Duration,
    lifetime_divisor: u64,
}

impl DefaultThreshold {
    fn for_lifetime(&self, seconds: Option<u64>) -> Duration {
        Duration::from_secs(seconds.unwrap_or(u64::MAX) / self.lifetime_divisor).min(self.max)
    }
}

/// How long before its expiry a certificate has an incident. `None` stands for the default.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct CertificateSettings {
    warning_before: Option<Duration>,
    critical_before: Option<Duration>,
}

/// How soon a certificate expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    Valid,
    Warning,
    Critical,
    Expired,
}

impl Urgency {
    pub const ALL: [Self; 4] = [Self::Valid, Self::Warning, Self::Critical, Self::Expired];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Valid => "valid",
            Self::Warning => "warning",
            Self::Critical => "critical",
            Self::Expired => "expired",
        }
    }
}

impl CertificateSettings {
    /// Returns the most urgent certificate at `time`, and among equals the first to expire.
    pub fn most_urgent<'a>(&self, chain: &'a [Certificate], time: u64) -> Option<&'a Certificate> {
        chain.iter().min_by_key(|one| (Reverse(self.urgency(one, time)), one.expiry))
    }

    /// Returns the times of the warning and of the critical incident, given a lifetime in s.
    fn thresholds(&self, lifetime: Option<u64>) -> [Duration; 2] {
        let warning = self.warning_before.unwrap_or(WARNING.for_lifetime(lifetime));
        let critical = CRITICAL.for_lifetime(lifetime).min(warning);
        [warning, self.critical_before.unwrap_or(critical)]
    }

    /// Judges a certificate at `time`, ms since the Unix epoch.
    pub fn urgency(&self, certificate: &Certificate, time: u64) -> Urgency {
        let [warning, critical] = self.thresholds(certificate.lifetime);
        match Duration::from_secs(certificate.expiry).checked_sub(Duration::from_millis(time)) {
            None => Urgency::Expired,
            Some(left) if left < critical => Urgency::Critical,
            Some(left) if left < warning => Urgency::Warning,
            Some(_) => Urgency::Valid,
        }
    }
}

impl SectionSettings for CertificateSettings {
    fn describe(&self, fleet: &Fleet, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut queries = fleet.classes.iter().filter_map(|class| class.query.as_ref());
        if !queries.any(heartprobe_fleet::Query::may_use_tls) {
            return Ok(());
        }
        let [warning, critical] =
            self.thresholds(None).map(|time| rounded(time.as_millis() as u64));
        writeln!(
            f,
            "certificates: a warning {warning} before one expires, critical {critical} before"
        )
    }
}

keys!(TopKeys: certificates);
keys!(CertificateKeys: warning_before, critical_before);

pub const SECTION: Section = Section {
    keys: TopKeys::NAMES,
    replaces_groups: None,
    read: |file, problems| {
        Arc::new(read(&TopKeys::of(&file.field(problems)).certificates).unwrap_or_default())
    },
};

fn read(field: &Field<'_>) -> Option<CertificateSettings> {
    let keys = CertificateKeys::read(field)?;
    let warning_before = keys.warning_before.duration(&TIMES);
    let critical_before = keys.critical_before.duration(&TIMES);
    if critical_before > warning_before.or(Some(WARNING.max)) {
        keys.critical_before
            .report("is longer than warning_before; shorten it, or raise warning_before");
    }
    Some(CertificateSettings { warning_before, critical_before })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::tests::certificate;

    #[test]
    fn warning_comes_14_days_and_the_page_2_days_before() {
        const DAY: u64 = 86_400;
        let expiring = certificate(100 * DAY);
        for (second, expected) in [
            (86 * DAY, Urgency::Valid),
            (86 * DAY + 1, Urgency::Warning),
            (98 * DAY, Urgency::Warning),
            (98 * DAY + 1, Urgency::Critical),
            (100 * DAY + 1, Urgency::Expired),
        ] {
            assert_eq!(CertificateSettings::default().urgency(&expiring, second * 1_000), expected);
        }
    }

    /// Returns a certificate that is valid for these hours after the epoch.
    fn valid(from: u64, until: u64) -> Certificate {
        Certificate {
            lifetime: Some((until - from) * 3_600),
            ..Certificate::clone(&certificate(until * 3_600))
        }
    }

    #[test]
    fn lifetime_caps_only_the_defaults() {
        for (lifetime, written, expected) in [
            (24, None, [4, 2]),
            (6 * 24, None, [24, 12]),
            (90 * 24, None, [14 * 24, 48]),
            (24, Some(10), [10, 2]),
            (24, Some(1), [1, 1]),
        ] {
            let settings = CertificateSettings {
                warning_before: written.map(Duration::from_hours),
                critical_before: None,
            };
            assert_eq!(
                settings.thresholds(valid(0, lifetime).lifetime),
                expected.map(Duration::from_hours)
            );
        }
    }

    #[test]
    fn short_lived_certificate_does_not_hide_its_root() {
        let leaf = valid(9_000, 9_024);
        let root = valid(0, 9_200);
        let settings = CertificateSettings::default();
        let chain = [leaf.clone(), root.clone()];
        assert_eq!(settings.most_urgent(&chain, 9_001 * 3_600_000), Some(&root));
        assert_eq!(settings.most_urgent(&chain, 9_023 * 3_600_000), Some(&leaf));
    }
}
