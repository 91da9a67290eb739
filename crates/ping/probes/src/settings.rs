//! The keys that say what a probe asks: `http`, `dns`, `query_response` and `tls_config`.

use std::{path::Path, sync::Arc};

use heartprobe_fleet::{Dialogue, DnsQuery, Probe, Query, Step, TlsHandle};
use heartprobe_http::client_config;
use heartprobe_values::url::ProbeUrl;
use heartprobe_yaml::{Field, file::load_file, keys, problem::Errors};

use crate::tls::{self, SystemTlsError};
pub use crate::{
    dialogue::settings::read as read_steps,
    dns::settings::read as read_dns,
    http::settings::{HttpSettings, load as load_http, read as read_http},
};

keys!(ProbeKeys: probe, port, http, dns, query_response, tls_config);

/// The values of these keys, as far as they are set.
#[derive(Clone, Debug, Default)]
pub struct QuerySettings {
    /// The value of `http`.
    pub http: Option<HttpSettings>,
    /// The value of `dns`.
    pub dns: Option<DnsQuery>,
    /// The value of `query_response`.
    pub steps: Option<Arc<[Step]>>,
    /// The value of `tls_config`.
    pub tls: Option<TlsHandle>,
}

/// A key that does not fit the probe.
#[derive(Clone, Copy, Debug)]
pub struct Misfit {
    /// The key.
    pub key: &'static str,
    /// What is wrong, and what to do.
    pub what: &'static str,
    /// Whether it merely has no effect, so that it can be meant for other probes.
    pub is_unused: bool,
}

impl QuerySettings {
    /// Returns the probe that the key `probe` stands for with these settings.
    pub fn refine(&self, probe: Probe) -> Probe {
        let has_steps = self.steps.as_ref().is_some_and(|steps| !steps.is_empty());
        if probe == Probe::Tcp && has_steps { Probe::Dialogue } else { probe }
    }

    /// Returns the query of a [refined](Self::refine) probe, for a target that may be a URL.
    pub fn query(
        &self,
        probe: Probe,
        url: Option<&ProbeUrl<'_>>,
    ) -> Result<Option<Query>, SystemTlsError> {
        Ok(match probe {
            Probe::Http => Some(Query::Http(match &self.http {
                Some(http) => http.query(url)?,
                None => HttpSettings::default().query(url)?,
            })),
            Probe::Dialogue | Probe::Tls => {
                let uses_tls = probe == Probe::Tls || self.starts_tls();
                let tls = uses_tls.then(|| self.tls.clone().map_or_else(tls::system, Ok));
                let steps = self.steps.clone().unwrap_or_default();
                Some(Query::Dialogue(Dialogue { steps, tls: tls.transpose()?, host: None }))
            }
            Probe::Dns => self.dns.clone().map(Query::Dns),
            Probe::Heartprobe | Probe::Icmp | Probe::Stamp | Probe::Tcp => None,
        })
    }

    /// Returns the keys that do not fit a [refined](Self::refine) probe.
    pub fn misfits(&self, probe: Probe) -> Vec<Misfit> {
        let mut misfits = Vec::new();
        let mut unused = |key, what| misfits.push(Misfit { key, what, is_unused: true });
        if self.http.is_some() && probe != Probe::Http {
            unused("http", "has no effect without probe: http; add that, or remove it");
        }
        if self.dns.is_some() && probe != Probe::Dns {
            unused("dns", "has no effect without probe: dns; add that, or remove it");
        }
        if self.steps.is_some() && !matches!(probe, Probe::Tcp | Probe::Dialogue | Probe::Tls) {
            let what = "has no effect without probe: tcp or tls; add one, or remove it";
            unused("query_response", what);
        }
        let uses_tls = probe == Probe::Tls || probe == Probe::Dialogue && self.starts_tls();
        if self.tls.is_some() && !uses_tls {
            let what = "has no effect without probe: tls or a step starttls; for HTTPS, write it \
                        under http";
            unused("tls_config", what);
        }
        let mut wrong = |key, what| misfits.push(Misfit { key, what, is_unused: false });
        if probe == Probe::Tls && self.starts_tls() {
            let what = "probe: tls uses TLS from the first byte; for starttls, write probe: tcp";
            wrong("query_response", what);
        }
        if probe == Probe::Dns && self.dns.is_none() {
            wrong("probe", "a DNS probe needs a name to ask for; add dns: {query_name: NAME}");
        }
        misfits
    }

    fn starts_tls(&self) -> bool {
        self.steps.iter().flat_map(|steps| steps.iter()).any(|step| step.starts_tls)
    }
}

/// One probe, as a file describes it.
#[derive(Clone, Debug, Default)]
pub struct ProbeFile {
    /// The [refined](QuerySettings::refine) probe.
    pub probe: Probe,
    /// The port of targets that name none.
    pub port: Option<u16>,
    /// What it asks.
    pub settings: QuerySettings,
}

/// Reads a file with the keys of a group that describe a probe which connects.
///
/// # Errors
/// All errors of the file, one on each line.
pub fn load(file: &Path) -> Result<ProbeFile, Errors> {
    let advice = "create it, or remove --probe.config.file";
    load_file(file, advice, |source, folder, problems| {
        let top = heartprobe_yaml::parse(source, problems)?;
        let top = Field::top(&top, folder, problems);
        let keys = ProbeKeys::read(&top)?;
        let settings = QuerySettings {
            http: keys.http.given().and_then(read_http),
            dns: keys.dns.given().and_then(read_dns),
            steps: keys.query_response.given().and_then(read_steps),
            tls: keys.tls_config.given().and_then(read_tls),
        };
        let words = Probe::WORDS.iter().copied().filter(|(_, probe)| probe.is_connection());
        let probe = keys.probe.required("write probe: tcp, tls, http or dns")?;
        let probe = settings.refine(probe.word(&words.collect::<Vec<_>>())?);
        if problems.len() == 0 {
            for misfit in settings.misfits(probe) {
                top.key(misfit.key).report(misfit.what);
            }
        }
        Some(ProbeFile { probe, port: keys.port.port(), settings })
    })
}

/// Reads the value of `tls_config` beside `probe`.
pub fn read_tls(field: &Field<'_>) -> Option<TlsHandle> {
    tls::load_for(field, &client_config::read_tls_config(field)?)
}
