//! `heartprobe beat-urls`.

use std::{fmt, path::PathBuf, process::ExitCode};

use heartprobe_config as config;
use heartprobe_fleet::Fleet;
use heartprobe_os::{program::refuse, stdout};
use heartprobe_values::table::{Alignment, write_table};

/// Print the secret URLs at which jobs and services report by HTTP
///
/// The URLs follow from the configuration and its secret; a monitor never shows them.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe beat-urls --base-url https://mon-1.example.org:9863
  heartprobe beat-urls db-1/backup")]
pub struct BeatUrlsArgs {
    /// Print only the URL of this job or service: NAME or HOST/NAME
    name: Option<String>,

    /// The configuration
    #[arg(long = "config.file", value_name = "FILE", default_value = config::DEFAULT_FILE)]
    config_file: PathBuf,

    /// Where senders reach --beats.listen-address [default: http://, this host's name and :9863]
    #[arg(long, value_name = "URL", value_parser = |url: &str| heartprobe_http::parse_url(url).map(|_| url.to_owned()))]
    base_url: Option<String>,
}

impl BeatUrlsArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let mut config = crate::features::load_config(&self.config_file)?;
        let settings = config.features.get::<heartprobe_jobs::JobSettings>();
        if settings.tokens.is_empty() {
            return Ok(refuse(&anyhow::anyhow!(
                "there are no URLs; create a secret with: heartprobe keygen --out url-secret, and add to the configuration: url_secret_file: url-secret"
            )));
        }
        let (lists, errors) = config.read_available_lists(true);
        for error in errors {
            tracing::warn!("{error}; the URLs of services on its hosts may be missing");
        }
        let fleet = config.fleet(&lists).succeed(&Fleet::default(), &[]);
        let jobs = settings.jobs_in(&fleet);
        let jobs = jobs.iter().map(|job| ("job", job.id(), job.identity()));
        let services = fleet.services().filter_map(|(_, service)| {
            Some((
                "service",
                format!("{}/{}", fleet.host_of(service)?.label(), service.name),
                service.identity,
            ))
        });
        let base = self
            .base_url
            .unwrap_or_else(|| format!("http://{}:9863", heartprobe_agent::status::host_name()));
        let canonical = canonical_ids(self.name.as_deref().unwrap_or_default(), &fleet);
        let is_wanted = |id: &str| {
            self.name.as_deref().is_none_or(|name| {
                id == name
                    || id.ends_with(&format!("/{name}"))
                    || canonical.iter().any(|one| one == id)
            })
        };
        let rows = jobs.chain(services).filter(|(_, id, _)| is_wanted(id)).filter_map(
            |(kind, id, subject)| {
                Some([
                    kind.to_owned(),
                    id,
                    format!("{}/{}", base.trim_end_matches('/'), settings.tokens.token(subject)?),
                ])
            },
        );
        match (&*rows.collect::<Vec<_>>(), self.name.is_some()) {
            ([], _) => return Ok(refuse(&anyhow::anyhow!("no such job or service has a URL"))),
            ([[.., url]], true) => stdout::line(url)?,
            (rows, _) => stdout::print(fmt::from_fn(|f| write_table(f, rows, Alignment::Left)))?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns `HOST/NAME` with the label of each target that `HOST` means.
fn canonical_ids(id: &str, fleet: &Fleet) -> Vec<String> {
    let (host, name) = id.rsplit_once('/').unwrap_or_default();
    let hosts = fleet.named(host).into_iter().filter_map(|host| fleet.target(host));
    hosts.map(|host| format!("{}/{name}", host.label())).collect()
}
