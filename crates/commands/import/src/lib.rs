//! `heartprobe import`: converts the configurations of other probers, and inventories. It reads files and prints a configuration.

#![forbid(unsafe_code)]

mod blackbox;
mod copy;
mod document;
mod encoding;
mod exporters;
mod foreign;
mod fping;
mod host_list;
mod inventory;
mod lists;
mod output;
mod prometheus;
mod refused;
pub mod run_list;
mod secrets;
mod smokeping;
mod smokeping_prober;
pub mod table;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::anyhow;
use foldhash::{HashSet, HashSetExt as _};
use heartprobe_config::MOST_TARGETS;
use heartprobe_fleet::MOST_GROUPS;
use heartprobe_os::{program::refuse, stdout, text::Encoding};
use heartprobe_values::is_invisible;
use heartprobe_yaml::problem::{self, Errors, Place, Problems};

pub use self::host_list::{HostList, ListedHost};
use self::{
    inventory::Expected,
    output::{ImportedConfig, ImportedGroup},
    refused::comment_refused,
};

/// Convert the configuration of another prober
///
/// Hosts are pinged by ICMP, or probed by TCP and HTTP where blackbox_exporter does, so nothing needs to be installed on them. The configuration is printed, with a comment where
/// something is not imported; their number goes to standard error.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe import fping hosts.txt > heartprobe.yml
  heartprobe import csv inventory.csv > heartprobe.yml
  heartprobe import blackbox /etc/prometheus/prometheus.yml /etc/prometheus/blackbox.yml")]
pub struct ImportArgs {
    /// The program that the files are written for
    #[arg(value_name = "PROGRAM")]
    from: ImportSource,

    /// Its files
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,

    /// For csv: the column with the addresses, by its heading or its number from 1 [default: detected]
    #[arg(long, value_name = "COLUMN")]
    address_column: Option<String>,

    /// The encoding of all files without a byte order mark, such as windows-1252 for Excel's plain
    /// CSV
    #[arg(long, value_name = "LABEL", default_value = "utf-8", value_parser = encoding::parse)]
    encoding: &'static Encoding,
}

/// Whose files are read.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum ImportSource {
    /// The file of its --config.file
    SmokepingProber,
    /// The configuration of Prometheus, and that of blackbox_exporter: targets of icmp, tcp and http modules
    Blackbox,
    /// Lists of hosts, as its option -f reads them
    Fping,
    /// SmokePing's configuration, or the file Targets alone
    Smokeping,
    /// The configuration of Prometheus: hosts that it scrapes
    Prometheus,
    /// Tables with a row for each host, separated by commas, semicolons or tabs
    #[value(alias = "tsv")]
    Csv,
}

impl ImportArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let (config, problems) = match self.convert()? {
            Ok(converted) => converted,
            Err(why) => return Ok(refuse(&anyhow!(why))),
        };
        stdout::print(&config)?;
        // The configuration usually goes to a file, where nobody sees the comments.
        match omissions(&config).count() {
            0 => {}
            1 => tracing::warn!("1 item is not imported; a comment in the configuration says why"),
            count => tracing::warn!(
                "{count} items are not imported; comments in the configuration say why"
            ),
        }
        anyhow::ensure!(
            problems.len() == 0,
            "correct the rest of the configuration by hand:\n{}",
            problems.into_errors()
        );
        Ok(ExitCode::SUCCESS)
    }

    /// Returns the configuration with the problems that it still has, or why valid files give none.
    fn convert(&self) -> Result<Result<(String, Problems), String>, Errors> {
        if self.address_column.is_some() && !matches!(self.from, ImportSource::Csv) {
            return Ok(
                Err("--address-column is only for tables: heartprobe import csv".to_owned()),
            );
        }
        let mut groups = match self.from {
            ImportSource::SmokepingProber => self.read(smokeping_prober::read)?,
            ImportSource::Fping => self.read_hosts(Expected::ListOrTable)?,
            ImportSource::Csv => {
                self.read_hosts(Expected::Table(self.address_column.as_deref()))?
            }
            ImportSource::Smokeping => self.read(|text, file, problems| {
                Some(smokeping::read(text, file, self.encoding, problems))
            })?,
            ImportSource::Prometheus => {
                let read =
                    |text: &_, file: &_, problems: &_| prometheus::read(text, file, None, problems);
                let mut groups = self.read(read)?;
                // Most hosts have several exporters.
                let mut known = HashSet::new();
                for group in &mut groups {
                    group.drop_known(&mut known);
                }
                groups
            }
            ImportSource::Blackbox => {
                let modules = self.read(blackbox::read)?;
                if modules.is_empty() {
                    let what = "none of these files has a module that pings, or probes by TCP or HTTP: name the configuration of blackbox_exporter, too";
                    return Ok(Err(what.to_owned()));
                }
                let mut groups = self.read(|text, file, problems| {
                    prometheus::read(text, file, Some(&modules), problems)
                })?;
                exporters::name_several(&mut groups);
                groups
            }
        };
        if groups.iter().all(ImportedGroup::is_empty) {
            let what = "these files have no hosts to import".to_owned();
            let reasons = groups.iter().flat_map(ImportedGroup::explained);
            let reasons = reasons.map(|line| secrets::hide(&line));
            let lines: Vec<_> = [what].into_iter().chain(reasons).collect();
            return Ok(Err(lines.join("\n")));
        }
        if let Some(excess) = describe_excess(&groups) {
            return Ok(Err(excess));
        }
        let mut names = HashSet::new();
        for group in &mut groups {
            let mut name = group.name.replace(is_invisible, " ");
            if name.trim().is_empty() {
                "imported".clone_into(&mut name);
            }
            group.name.clone_from(&name);
            let mut number = 1;
            while !names.insert(group.name.clone()) {
                number += 1;
                group.name = format!("{name}-{number}");
            }
        }
        let histogram =
            matches!(self.from, ImportSource::SmokepingProber | ImportSource::Smokeping);
        let config = stdout::printable(ImportedConfig::new(groups, histogram));
        let (config, problems) = comment_refused(&config);
        let lines = config.lines().map(|line| {
            if is_comment(line) { secrets::hide(line) + "\n" } else { format!("{line}\n") }
        });
        Ok(Ok((lines.collect(), problems)))
    }

    /// Reads lists and tables of hosts. Each file becomes a group that is named after it.
    fn read_hosts(&self, expected: Expected<'_>) -> Result<Vec<ImportedGroup>, Errors> {
        self.read(|text, file, problems| {
            let name = file.file_stem().unwrap_or(file.as_os_str());
            let mut group = ImportedGroup::new(&name.to_string_lossy());
            if let Err(what) = host_list::read(text, expected, &mut group) {
                problems.add(Place::default(), problem::Path::Top, what);
            }
            Some(vec![group])
        })
    }

    /// Reads each file with `parse`, which gets its text and its path.
    fn read<T>(
        &self,
        parse: impl Fn(&str, &Path, &Problems) -> Option<Vec<T>>,
    ) -> Result<Vec<T>, Errors> {
        let mut read = Vec::new();
        for file in &self.files {
            let parse = |bytes: &[u8], _: &Path, problems: &mut Problems| {
                let text = encoding::decode_as(bytes, self.encoding);
                let text =
                    text.map_err(|what| problems.add(Place::default(), problem::Path::Top, what));
                parse(&text.ok()?, file, problems)
            };
            read.extend(heartprobe_yaml::file::load_file(file, "check its name", parse)?);
        }
        Ok(read)
    }
}

/// Says which limit of a monitor the groups exceed. Checking such a configuration would take long.
fn describe_excess(groups: &[ImportedGroup]) -> Option<String> {
    let written = groups.iter().filter(|group| !group.is_empty()).count();
    let targets = groups.iter().flat_map(ImportedGroup::addresses).count();
    let limits = [(written, MOST_GROUPS, "groups"), (targets, MOST_TARGETS, "targets")];
    let (count, limit, what) = limits.into_iter().find(|(count, limit, _)| count > limit)?;
    Some(format!(
        "these files would make {count} {what}, and a monitor takes {limit}; split the files, or \
         merge entries that have the same settings"
    ))
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with('#')
}

/// Returns the comments that name something as not imported.
fn omissions(config: &str) -> impl Iterator<Item = &str> {
    let comments = config.lines().filter(|line| is_comment(line));
    comments.filter(|line| line.contains("not imported: "))
}

#[cfg(test)]
mod tests;
