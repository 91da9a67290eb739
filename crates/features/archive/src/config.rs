//! The key `archive`.

use std::{fmt, ops::RangeInclusive, path::PathBuf, sync::Arc, time::Duration};

use heartprobe_config::section::{Section, SectionSettings};
use heartprobe_fleet::Fleet;
use heartprobe_http::{TlsOptions, client_config::read_tls_config};
use heartprobe_values::duration::show;
use heartprobe_yaml::{Field, keys};
use tokio_postgres::config::SslMode;

use crate::{error::EXPECTED_URL, servers::Servers};

const RETENTION: Duration = Duration::from_hours(365 * 24);
const RETENTIONS: RangeInclusive<Duration> =
    Duration::from_hours(48)..=Duration::from_hours(36_500 * 24);

const SILENT_AFTER: Duration = Duration::from_mins(2);
const SILENCES: RangeInclusive<Duration> = Duration::from_secs(6)..=Duration::from_hours(24);

/// The archive of a configuration; `None`: there is none.
#[derive(Debug, Default)]
pub(crate) struct ArchiveSection(pub Option<Arc<ArchiveSettings>>);

#[derive(Debug, PartialEq)]
pub(crate) struct ArchiveSettings {
    /// Without the password.
    pub servers: Servers,
    pub cluster: String,
    pub password_file: Option<PathBuf>,
    pub tls: TlsOptions,
    /// How long ended outages and incidents are kept.
    pub retention: Duration,
    /// After how long without a heartbeat the other clusters call this one silent.
    pub silent_after: Duration,
}

impl ArchiveSettings {
    /// Returns the time between two heartbeats.
    pub fn interval(&self) -> Duration {
        (self.silent_after / 6).min(Duration::from_secs(10))
    }

    pub fn has_tls(&self) -> bool {
        self.servers.options.get_ssl_mode() != SslMode::Disable
    }
}

impl SectionSettings for ArchiveSection {
    fn describe(&self, _fleet: &Fleet, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|archive| {
            let tls = if archive.has_tls() { "with" } else { "without" };
            let days = archive.retention.as_secs() / 86_400;
            writeln!(
                f,
                "archive: as cluster {}, {tls} TLS, with a heartbeat every {}; outages are kept for {days} days",
                archive.cluster,
                show(archive.interval()),
            )
        })
    }
}

keys!(TopKeys: archive);
keys!(ArchiveKeys: url, cluster, password_file, tls_config, retention, silent_after);

pub(crate) const SECTION: Section = Section {
    keys: TopKeys::NAMES,
    replaces_groups: None,
    read: |file, problems| {
        let settings = read(&TopKeys::of(&file.field(problems)).archive);
        Arc::new(ArchiveSection(settings.map(Arc::new)))
    },
};

fn read(field: &Field<'_>) -> Option<ArchiveSettings> {
    let keys = ArchiveKeys::read(field)?;
    keys.url.required(EXPECTED_URL);
    let servers = keys.url.parse(|url| {
        Servers::parse(url, keys.tls_config.is_given()).map_err(|error| error.to_string())
    });
    keys.cluster.required("write a name that no other cluster has, such as fra");
    let cluster = keys.cluster.text();
    if let Some(name) = cluster.filter(|name| !is_cluster_name(name)) {
        keys.cluster.report(format!(
            "invalid name {name:?}: expected 1 to 63 letters, digits, dots, hyphens and underscores"
        ));
    }
    let tls = read_tls_config(&keys.tls_config);
    if let Some(tls) = &tls
        && let Err(error) = tls.verifier().and_then(|verifier| tls.config(verifier))
    {
        keys.tls_config.report(format!("{error:#}"));
    }
    let password = keys.password_file.secret();
    Some(ArchiveSettings {
        password_file: password.and_then(|_| keys.password_file.file()),
        retention: keys.retention.duration(&RETENTIONS).unwrap_or(RETENTION),
        silent_after: keys.silent_after.duration(&SILENCES).unwrap_or(SILENT_AFTER),
        servers: servers?,
        cluster: cluster?.to_owned(),
        tls: tls.unwrap_or_default(),
    })
}

fn is_cluster_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    (1..=63).contains(&name.len()) && name.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use heartprobe_config::testing;

    use super::*;

    fn read(section: &str) -> Result<Arc<ArchiveSection>, String> {
        let text = format!("groups: [{{name: a, targets: [192.0.2.1]}}]\narchive: {{{section}}}");
        testing::read(&text, &[SECTION]).map(|config| config.features.get())
    }

    #[test]
    fn only_a_local_database_is_reached_without_tls_by_default() {
        for (url, more, has_tls) in [
            ("db.example.org/hp", "", true),
            ("127.0.0.1,db.example.org/hp", "", true),
            ("db.example.org/hp?sslmode=disable", "", false),
            ("localhost/hp?channel_binding=require", "", true),
            ("[::1]/hp", "", false),
            ("%2Frun%2Fpostgresql/hp", "", false),
            ("localhost/hp?sslmode=verify-full", "", true),
            ("localhost/hp", "tls_config: {insecure_skip_verify: true}", true),
        ] {
            let section =
                read(&format!("url: 'postgres://hp@{url}', cluster: fra, {more}")).unwrap();
            assert_eq!(section.0.as_ref().unwrap().has_tls(), has_tls, "{url}");
        }
    }

    #[test]
    fn errors_name_the_key_and_never_the_password() {
        for (section, said) in [
            ("cluster: fra", "archive.url: missing"),
            ("url: 'postgres://hp@db/hp'", "archive.cluster: missing"),
            ("url: 'postgres://hp@db', cluster: 'a b'", "archive.cluster: invalid name"),
            ("url: 'mysql://hp:sesame@db'", "archive.url: invalid URL"),
            ("url: 'postgres://hp:sesame@db'", "name that in password_file"),
            ("url: 'postgres://hp:sesame@db:port'", "archive.url: invalid URL"),
            ("url: 'postgres://db/hp'", "lacks the user"),
            ("url: 'postgres://hp@db?sslmode=prefer'", "sslmode is not supported"),
            ("url: 'postgres://hp@db?sslmode=disable', tls_config: {}", "contradicts"),
            ("password_file: sesame", "archive.password_file: there is no such file"),
            ("password_file: /dev/null", "password_file: cannot read /dev/null: the file is empty"),
            ("tls_config: {ca_file: none.pem}", "archive.tls_config: "),
            ("retention: 1h", "archive.retention: 1h is out of range"),
        ] {
            let error = read(section).unwrap_err();
            assert!(error.contains(said) && !error.contains("sesame"), "{error}");
        }
    }
}
