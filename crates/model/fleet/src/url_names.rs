//! Gives distinct names to listed URLs whose queries have the same short digest. A URL keeps its
//! name while it is listed, or its history, windows and incidents would pass to another URL.

use probe_common::{index::TargetIndex, siphash::identity};

use super::{Fleet, NameHolders, Origin, Page, Target, TargetId, name_holders::NameClaim};

/// A target whose name ends with a digest of its query.
struct Url<'a> {
    id: TargetId,
    page: Page<'a>,
}

impl Url<'_> {
    /// Returns the saved form of the fact that this URL has this name.
    fn key(&self) -> u64 {
        self.id.key() ^ identity(self.page.path())
    }

    fn claim(&self, holders: NameHolders<'_>) -> NameClaim {
        let current_path = || {
            let fleet = holders.fleet?;
            Some(fleet.page_of(fleet.target(fleet.find(&self.id)?)?)?.path())
        };
        if holders.saved.binary_search(&self.key()).is_ok() {
            NameClaim::Saved
        } else if current_path() == Some(self.page.path()) {
            NameClaim::Current
        } else {
            NameClaim::New
        }
    }
}

impl Fleet {
    /// Returns the URLs that get a longer name: those that had it before, and those whose short
    /// name another URL holds.
    pub(super) fn longer_url_names(&self, holders: NameHolders<'_>) -> Vec<(TargetIndex, String)> {
        let mut claims = Vec::new();
        let mut renames = Vec::new();
        let mut configured = foldhash::HashSet::default();
        for (index, target) in self.iter() {
            let Some(url) = self.url(target) else {
                continue;
            };
            let Some(name) = url.page.longer_name(&url.id.target) else {
                // The targets of the configuration come first, and have their names already.
                configured.insert(url.id);
                continue;
            };
            let id = TargetId { group: url.id.group.clone(), target: name.as_str().into() };
            let longer = Url { id, page: url.page };
            if target.origin != Origin::Listed {
                claims.push((NameClaim::Configured, index, url, name));
            } else if longer.claim(holders) == NameClaim::New && !configured.contains(&longer.id) {
                claims.push((url.claim(holders), index, url, name));
            } else {
                renames.push((index, name));
            }
        }
        claims.sort_unstable_by_key(|&(claim, index, ..)| (claim, index));
        let mut held = foldhash::HashMap::default();
        for (_, index, url, name) in claims {
            if *held.entry(url.id).or_insert(url.page.path()) != url.page.path() {
                renames.push((index, name));
            }
        }
        renames
    }

    /// Returns the key by which a URL claims its name after a restart.
    pub(super) fn url_key(&self, target: &Target) -> Option<u64> {
        Some(self.url(target)?.key())
    }

    fn url(&self, target: &Target) -> Option<Url<'_>> {
        let page = self.page_of(target)?;
        target.name.text()?.contains("?redacted-").then(|| Url { id: self.id_of(target), page })
    }
}
