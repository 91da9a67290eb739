//! Decides which row of the table `clusters` a monitor writes. It has no I/O and no clock.
//!
//! A row belongs to the identity of a cluster, so a renamed cluster keeps its history, and two
//! clusters with one name get a row each. Time is counted in polls of the table.
//!
//! The writer holds an advisory lock on the name that is chosen here.

use std::collections::HashMap;

use serde::Deserialize;

/// A writer whose heartbeat stood still for so many polls may be replaced. That is at most half of
/// `silent_after`, so the cluster does not become silent meanwhile.
const POLLS_OF_ABSENCE: u32 = 3;

/// A writer with so many heartbeats while this monitor leads belongs to another cluster. A former
/// leader of this cluster has at most one.
const BEATS_OF_A_RIVAL: u32 = 2;

/// A row of the table. Times are in ms since the Unix epoch.
#[derive(Clone, Debug, Default, Deserialize)]
pub(crate) struct ClusterRow {
    pub name: String,
    /// `None` until a monitor with an identity has written the row.
    pub identity: Option<String>,
    pub seen: u64,
    pub archived: Option<u64>,
    pub silent: bool,
    pub retired: bool,
}

/// This monitor's cluster.
#[derive(Debug)]
pub(crate) struct OwnCluster<'a> {
    /// As configured.
    pub name: &'a str,
    pub identity: String,
}

/// The name under which to write.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Claim {
    pub name: String,
    /// The rows to rename first, each with its old and its new name.
    pub renames: Vec<[String; 2]>,
}

impl Claim {
    fn of(name: &str) -> Self {
        Self { name: name.to_owned(), renames: Vec::new() }
    }
}

/// Returns the name for a cluster whose configured name belongs to another one.
fn spare_name(name: &str, identity: &str) -> String {
    format!("{name}-{identity:.6}")
}

impl OwnCluster<'_> {
    fn owns(&self, row: &ClusterRow) -> bool {
        row.identity.as_ref() == Some(&self.identity)
    }

    /// Returns the row with this identity, or else the row with this name.
    pub fn row<'r>(&self, rows: &'r [ClusterRow]) -> Option<&'r ClusterRow> {
        let fit = |row: &&ClusterRow| (self.owns(row), row.name == self.name);
        rows.iter().filter(|row| fit(row) != (false, false)).max_by_key(fit)
    }

    /// Returns the row with this name, if it belongs to another cluster that is not retired.
    pub fn namesake<'r>(&self, rows: &'r [ClusterRow]) -> Option<&'r ClusterRow> {
        rows.iter().find(|row| row.name == self.name && !row.retired && !self.owns(row))
    }
}

/// What the polls have shown of one row.
#[derive(Clone, Copy, Debug, Default)]
struct Activity {
    seen: u64,
    beats: u32,
    polls_since_beat: u32,
}

/// Follows the heartbeats of all rows, for as long as one monitor leads.
#[derive(Debug, Default)]
pub(crate) struct WriterWatch {
    polls: u32,
    rows: HashMap<String, Activity>,
}

impl WriterWatch {
    pub fn poll(&mut self, rows: &[ClusterRow]) {
        self.polls += 1;
        for row in rows {
            let first = Activity { seen: row.seen, ..Activity::default() };
            let follow = |known: &mut Activity| {
                if known.seen == row.seen {
                    known.polls_since_beat += 1;
                } else {
                    *known = Activity { beats: known.beats + 1, ..first };
                }
            };
            self.rows.entry(row.name.clone()).and_modify(follow).or_insert(first);
        }
    }

    fn is_absent(&self, row: &ClusterRow) -> bool {
        self.rows.get(&row.name).is_some_and(|row| row.polls_since_beat >= POLLS_OF_ABSENCE)
    }

    fn is_rival(&self, row: &ClusterRow) -> bool {
        self.rows.get(&row.name).is_some_and(|row| row.beats >= BEATS_OF_A_RIVAL)
    }

    /// Returns what the leader should claim; `None`: it must watch for longer.
    pub fn claim_of_leader(&self, own: &OwnCluster<'_>, rows: &[ClusterRow]) -> Option<Claim> {
        let mut claim = Claim::of(own.name);
        let Some(row) = own.row(rows).filter(|row| row.identity.is_some()) else {
            return Some(claim);
        };
        if !own.owns(row) {
            // A cluster that has lost its disks has a new identity, and continues its old row.
            return if self.is_rival(row) {
                Some(Claim::of(&spare_name(own.name, &own.identity)))
            } else {
                self.is_absent(row).then_some(claim)
            };
        }
        if own.namesake(rows).is_some() {
            return Some(Claim::of(&row.name));
        }
        // A rival with this identity runs on a copy of the storage folder, and keeps its row.
        if row.name != own.name && !self.is_rival(row) {
            if let Some(retired) = rows.iter().find(|row| row.name == own.name) {
                let aside = spare_name(own.name, retired.identity.as_deref().unwrap_or("old"));
                claim.renames.push([retired.name.clone(), aside]);
            }
            claim.renames.push([row.name.clone(), claim.name.clone()]);
        }
        Some(claim)
    }

    /// Returns what a follower should claim, because its leader does not write.
    pub fn claim_of_follower(&self, own: &OwnCluster<'_>, rows: &[ClusterRow]) -> Option<Claim> {
        match own.row(rows) {
            Some(row) => (own.owns(row) && self.is_absent(row)).then(|| Claim::of(&row.name)),
            None => (self.polls > POLLS_OF_ABSENCE).then(|| Claim::of(own.name)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the claims of the leader and of a follower of the cluster `fra` with the identity
    /// `own`. Each row is a name, an identity, and whether it `beats`, is `quiet` or is `retired`.
    fn claims(table: &[[&str; 3]], polls: u64) -> [String; 2] {
        let mut watch = WriterWatch::default();
        let mut rows = Vec::new();
        for poll in 0..polls {
            let row = |&[name, identity, state]: &[&str; 3]| ClusterRow {
                name: name.into(),
                identity: (!identity.is_empty()).then(|| identity.into()),
                seen: if state == "beats" { poll } else { 0 },
                retired: state == "retired",
                ..ClusterRow::default()
            };
            rows = table.iter().map(row).collect();
            watch.poll(&rows);
        }
        let own = OwnCluster { name: "fra", identity: "own".into() };
        let describe = |Claim { name, renames }| {
            let steps = renames.iter().map(|names| names.join(">"));
            steps.chain([name]).collect::<Vec<_>>().join(" ")
        };
        [watch.claim_of_leader(&own, &rows), watch.claim_of_follower(&own, &rows)]
            .map(|claim| claim.map_or_default(describe))
    }

    #[test]
    fn follower_writes_only_if_the_leader_does_not() {
        assert_eq!(claims(&[], 3), ["fra", ""]);
        assert_eq!(claims(&[], 4), ["fra", "fra"]);
        assert_eq!(claims(&[["fra", "own", "beats"]], 9), ["fra", ""]);
        assert_eq!(claims(&[["fra", "own", "quiet"]], 3), ["fra", ""]);
        assert_eq!(claims(&[["fra", "own", "quiet"]], 4), ["fra", "fra"]);
        assert_eq!(claims(&[["fra", "", "quiet"]], 9), ["fra", ""]);
    }

    #[test]
    fn second_cluster_with_a_name_never_takes_the_row_of_the_first() {
        assert_eq!(claims(&[["fra", "other", "beats"]], 2), ["", ""]);
        assert_eq!(claims(&[["fra", "other", "beats"]], 3), ["fra-own", ""]);
        let both = [["fra", "other", "quiet"], ["fra-own", "own", "quiet"]];
        assert_eq!(claims(&both, 99), ["fra-own", "fra-own"]);
    }

    #[test]
    fn replacement_gets_the_name_of_a_cluster_that_is_gone() {
        assert_eq!(claims(&[["fra", "other", "quiet"]], 3), ["", ""]);
        assert_eq!(claims(&[["fra", "other", "quiet"]], 4), ["fra", ""]);
        let both = [["fra", "other", "retired"], ["fra-own", "own", "quiet"]];
        assert_eq!(claims(&both, 1)[0], "fra>fra-other fra-own>fra fra");
    }

    #[test]
    fn renamed_cluster_takes_its_row_along_but_a_clone_does_not() {
        assert_eq!(claims(&[["ams", "own", "quiet"]], 1)[0], "ams>fra fra");
        assert_eq!(claims(&[["ams", "own", "beats"]], 3)[0], "fra");
        assert_eq!(claims(&[["fra", "own", "quiet"], ["ams", "own", "quiet"]], 9)[0], "fra");
    }
}
