//! The key `certificates`.

use std::{cmp::Reverse, fmt, ops::RangeInclusive, sync::Arc, time::Duration};

use heartprobe_config::section::{Section, SectionSettings};
use heartprobe_fleet::Fleet;
use heartprobe_values::duration::rounded;
use heartprobe_verdicts::connection::Certificate;
use heartprobe_yaml::{Field, keys};

const TIMES: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_hours(365 * 24);

/// How long before its expiry a certificate has an incident.
#[derive(Debug, PartialEq, Eq)]
pub struct CertificateSettings {
    warning_before: Duration,
    critical_before: Duration,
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

impl Default for CertificateSettings {
    fn default() -> Self {
        Self {
            warning_before: Duration::from_hours(14 * 24),
            critical_before: Duration::from_hours(2 * 24),
        }
    }
}

impl CertificateSettings {
    /// Returns the most urgent certificate at `time`, and among equals the first to expire.
    pub fn most_urgent<'a>(&self, chain: &'a [Certificate], time: u64) -> Option<&'a Certificate> {
        chain
            .iter()
            .min_by_key(|one| (Reverse(self.urgency(one, time)), one.expiry))
    }

    /// Judges a certificate at `time`, ms since the Unix epoch.
    pub fn urgency(&self, certificate: &Certificate, time: u64) -> Urgency {
        match Duration::from_secs(certificate.expiry).checked_sub(Duration::from_millis(time)) {
            None => Urgency::Expired,
            Some(left) if left < self.critical_before => Urgency::Critical,
            Some(left) if left < self.warning_before => Urgency::Warning,
            Some(_) => Urgency::Valid,
        }
    }
}

impl SectionSettings for CertificateSettings {
    fn describe(&self, fleet: &Fleet, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut queries = fleet.classes.iter().filter_map(|class| class.http.as_ref());
        if !queries.any(heartprobe_fleet::HttpQuery::may_use_tls) {
            return Ok(());
        }
        let [warning, critical] = [self.warning_before, self.critical_before]
            .map(|time| rounded(time.as_millis() as u64));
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
    let (keys, default) = (
        CertificateKeys::read(field)?,
        CertificateSettings::default(),
    );
    let warning_before = keys
        .warning_before
        .duration(&TIMES)
        .unwrap_or(default.warning_before);
    let critical_before = keys.critical_before.duration(&TIMES);
    if critical_before > Some(warning_before) {
        keys.critical_before
            .report("is longer than warning_before; shorten it, or raise warning_before");
    }
    Some(CertificateSettings {
        warning_before,
        critical_before: critical_before.unwrap_or(default.critical_before.min(warning_before)),
    })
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
            assert_eq!(
                CertificateSettings::default().urgency(&expiring, second * 1_000),
                expected
            );
        }
    }
}
