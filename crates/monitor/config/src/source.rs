//! Where lists of targets are, and what they list: all have the format of Prometheus' `file_sd_configs`.

mod reader;

use std::{
    fmt, fs, io,
    path::{self, PathBuf},
    sync::Arc,
    time::Duration,
};

use heartprobe_http::{redacted, without_path};
use heartprobe_os::files;
use heartprobe_yaml::{
    self as yaml, Format,
    problem::{Errors, Path, Place, Problems},
};
use hyper::body::Bytes;

use self::reader::ListReader;
use super::{
    dns_sd::DnsList,
    http_sd::{self, WebList},
    listing::{Listing, MAX_BYTES},
    table::TargetTable,
    targets::Rules,
};

/// Lists whose targets belong to a group.
#[derive(Debug)]
pub struct TargetSource {
    /// Where they are.
    pub lists: TargetLists,
    /// How often they are read again whether they changed or not.
    pub refresh_interval: Duration,
    /// How their targets are probed.
    pub(super) rules: Arc<Rules>,
}

/// Where targets are listed.
#[derive(Debug)]
pub enum TargetLists {
    /// In files with this path, whose last part may have wildcards.
    Files(PathBuf),
    /// On a web server.
    Web(WebList),
    /// In the records of a DNS name.
    Dns(DnsList),
}

/// Shows the location without secrets.
impl fmt::Display for TargetLists {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Files(pattern) => pattern.display().fmt(f),
            Self::Web(list) => without_path(&list.url).fmt(f),
            Self::Dns(list) => list.fmt(f),
        }
    }
}

impl TargetSource {
    /// Returns the name of the group that the targets belong to.
    pub fn group(&self) -> &str {
        &self.rules.name
    }

    /// Returns whether another one has the same lists, for the same group.
    pub fn is_same(&self, other: &Self) -> bool {
        self.id() == other.id()
    }

    /// Returns a text that identifies the group and the location. It can contain a secret.
    pub fn id(&self) -> String {
        let group = self.group();
        match &self.lists {
            TargetLists::Web(list) => format!("{group} {}", list.url),
            lists => format!("{group} {lists}"),
        }
    }

    /// Returns the URL of a web server's list with its path, which only the owner of the
    /// configuration may see.
    pub fn private_url(&self) -> Option<String> {
        match &self.lists {
            TargetLists::Web(list) => Some(redacted(&list.url)),
            TargetLists::Files(_) | TargetLists::Dns(_) => None,
        }
    }

    /// Returns whether the lists come from another machine, which may be gone after a restart.
    pub fn is_remote(&self) -> bool {
        !matches!(self.lists, TargetLists::Files(_))
    }

    /// Returns the files that there are, in order. For a web server that is its URL as everybody may see it, and for DNS the URI of
    /// the records.
    ///
    /// # Errors
    /// When a folder cannot be read.
    pub fn files(&self) -> io::Result<Vec<PathBuf>> {
        let TargetLists::Files(pattern) = &self.lists else {
            return Ok(vec![self.lists.to_string().into()]);
        };
        let found = glob::glob(&pattern.to_string_lossy()).map_err(io::Error::other)?;
        let files = found.map(|file| file.map_err(io::Error::from));
        let mut files = files.collect::<io::Result<Vec<_>>>()?;
        // As in a shell. Editors, Ansible and macOS leave hidden files that end like the list.
        let is_hidden = |file: &path::Path| {
            file.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
        };
        files.retain(|file| is_hidden(pattern) || !is_hidden(file));
        files.sort();
        Ok(files)
    }

    /// Returns how long [`Self::text`] may wait for a web server.
    pub fn download_time(&self) -> Duration {
        match self.lists {
            TargetLists::Web(_) => http_sd::time_limit(self.refresh_interval),
            TargetLists::Files(_) | TargetLists::Dns(_) => Duration::ZERO,
        }
    }

    /// Returns the text of one of the files. Waits for the disk or the server.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn text(&self, file: &path::Path) -> anyhow::Result<Bytes> {
        let runtime = || {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            runtime.enable_all().build()
        };
        match &self.lists {
            TargetLists::Web(list) => runtime()?.block_on(list.download(self.refresh_interval)),
            TargetLists::Dns(list) => runtime()?.block_on(list.look_up()),
            // A pipe would keep its reader waiting.
            TargetLists::Files(_) if fs::metadata(file).is_ok_and(|file| !file.is_file()) => {
                anyhow::bail!("not a regular file")
            }
            TargetLists::Files(_) => Ok(files::read(file, MAX_BYTES)?.into()),
        }
    }

    /// Returns what one of the files lists, from what [`TargetSource::text`] returned. Invalid entries are skipped.
    ///
    /// # Errors
    /// If it cannot be parsed, exceeds a limit, or has only invalid targets: a line for each problem.
    pub fn read(&self, file: &path::Path, text: &anyhow::Result<Bytes>) -> Result<Listing, Errors> {
        self.read_again(file, text, None)
    }

    /// Works like [`Self::read`], and shares memory with the `previous` version of the list.
    pub fn read_again(
        &self,
        file: &path::Path,
        text: &anyhow::Result<Bytes>,
        previous: Option<&Listing>,
    ) -> Result<Listing, Errors> {
        let mut problems = Problems::new(file);
        let listing = match text {
            Ok(text) => self.parse(file, text, previous, &mut problems),
            Err(error) => {
                let what = format!("cannot read the targets: {error:#}");
                problems.add(Place::default(), Path::Top, what);
                None
            }
        };
        problems.into_result(listing)
    }

    /// Reads the text of a file, as Prometheus does: only a file whose name ends with `.yml` or `.yaml` can have YAML.
    pub fn parse(
        &self,
        file: &path::Path,
        text: &[u8],
        previous: Option<&Listing>,
        problems: &mut Problems,
    ) -> Option<Listing> {
        let ending = file.extension().unwrap_or_default();
        let format = if self.is_remote() || ending.eq_ignore_ascii_case("json") {
            Format::Json
        } else {
            Format::Yaml
        };
        let origin = match &self.lists {
            TargetLists::Files(_) => ("__meta_filepath", file.to_string_lossy().into_owned()),
            TargetLists::Web(list) => ("__meta_url", list.url.to_string()),
            TargetLists::Dns(list) => ("__meta_dns_name", list.name.to_string()),
        };
        let mut table = TargetTable::new();
        let mut reader = ListReader::new(file, origin, table.targets_of(0, &self.rules), previous);
        yaml::parse_list(text, format, problems, &mut |item| reader.read_item(item));
        reader.finish(problems)
    }
}
