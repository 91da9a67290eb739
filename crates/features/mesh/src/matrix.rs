//! Zones against zones, as the API, the page and the metrics show them.

use std::collections::BTreeMap;

use heartprobe_fleet::ShownTarget;
use heartprobe_incident_types::MeshScope;
use heartprobe_mesh_agent::PERIOD;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use crate::{
    AgentCounts, Mesh,
    cells::{Cell, MeanDelay},
    evidence::Evidence,
    hosts::{HostId, ZoneId},
    links::Link,
    zones::ROOT,
};

/// The loss of a matrix is that of so many periods.
const PERIODS: usize = 3;

/// How many pairs of hosts are listed.
const MAX_PAIRS: usize = 100;

/// The paths from the parts of one zone to the parts of another.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Matrix {
    /// The zone of the rows, as its labels; empty for the whole mesh.
    pub from: String,
    /// The zone of the columns.
    pub to: String,
    /// The zones whose hosts ping.
    pub rows: Vec<MatrixZone>,
    /// The zones whose hosts answer.
    pub columns: Vec<MatrixZone>,
    /// Only the paths that are measured now.
    pub cells: Vec<MatrixCell>,
    /// The worst 100 pairs of hosts that lose pings or are slow.
    pub pairs: Vec<HostPair>,
    /// The hosts of the whole mesh.
    pub agents: AgentCounts,
    /// The fraction of lost pings above which a path has an incident.
    pub loss_threshold: f32,
}

/// A row or a column.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MatrixZone {
    /// Its labels from coarse to fine, as `from` and `to` take them.
    pub zone: String,
    /// The value of its finest label.
    pub name: String,
    /// Its hosts in the mesh.
    pub hosts: u32,
}

/// The round trips from one zone to another, in the last three reports.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MatrixCell {
    /// Index into `rows`.
    pub row: u32,
    /// Index into `columns`.
    pub column: u32,
    /// The pairs of hosts that are measured.
    pub pairs: u32,
    /// The fraction of lost pings.
    pub loss: f32,
    /// The geometric mean of the pairs' round-trip times.
    pub delay_seconds: Option<f32>,
    /// The baseline of that round-trip time.
    pub usual_delay_seconds: Option<f32>,
}

/// A host and a peer that loses its pings or is slow.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HostPair {
    /// The host that pings.
    pub from: ShownTarget,
    /// Its peer.
    pub to: ShownTarget,
    /// The fraction of lost pings.
    pub loss: f32,
    /// Whether no ping is answered now.
    pub cut: bool,
    /// Whether some source ports lose every ping while others get answers.
    pub bad_port: bool,
    /// The round-trip time, if it is much longer than usual.
    pub slow_seconds: Option<f32>,
}

/// No zone has these labels.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the mesh has no zone {zone:?}; {advice}")]
pub struct UnknownZone {
    zone: String,
    advice: String,
}

#[derive(Clone, Copy, Default)]
struct Sum {
    links: f32,
    lossy_links: f32,
    /// The links whose peers may have died. Their pings count as neither lost nor answered.
    doubtful_links: f32,
    delay: MeanDelay,
    usual: MeanDelay,
}

/// Returns whether a cell still has most of its links. After peers rotate, the few remaining links would carry the losses of all.
fn is_current(cell: &Cell) -> bool {
    let most = cell.history()[..PERIODS].iter().copied().fold(1.0, f32::max);
    2.0 * cell.links() >= most
}

fn seconds(micros: f32) -> f32 {
    micros.round() / 1e6
}

impl Mesh {
    /// Returns the matrix between two zones, each given by its labels. An empty text is the whole mesh.
    ///
    /// # Errors
    /// If there is no such zone.
    pub fn matrix(&self, from: &str, to: &str) -> Result<Matrix, UnknownZone> {
        let zones = &self.evidence.zones;
        let [from, to] = [self.find_zone(from)?, self.find_zone(to)?].map(|mut zone| {
            while zones[zone].children.len() == 1 {
                zone = zones[zone].children.start;
            }
            zone
        });
        Ok(self.between(from, to, true))
    }

    /// Returns the matrix of the coarsest level of the topology, if there is one with at most so many zones. It lists no pairs of hosts.
    pub fn sites(&self, most: usize) -> Option<Matrix> {
        (1..=most)
            .contains(&self.evidence.zones[ROOT].children.len())
            .then(|| self.between(ROOT, ROOT, false))
    }

    fn between(&self, from: ZoneId, to: ZoneId, has_pairs: bool) -> Matrix {
        let zones = &self.evidence.zones;
        let [rows, columns] = [from, to].map(|zone| {
            let mut parts: Vec<_> = zones[zone].children.clone().collect();
            parts.sort_by_cached_key(|&part| natural_order(&zones[part].value));
            if parts.is_empty() { vec![zone] } else { parts }
        });
        let [row_of, column_of] = [&rows, &columns].map(|parts| {
            let mut places = vec![None; zones.len()];
            for (place, &part) in (0..).zip(parts) {
                zones[part].leaves.clone().for_each(|leaf| places[leaf as usize] = Some(place));
            }
            places
        });
        let place =
            |[from, to]: [ZoneId; 2]| Some([row_of[from as usize]?, column_of[to as usize]?]);
        let describe = |parts: &[ZoneId]| parts.iter().map(|&part| self.describe(part)).collect();
        Matrix {
            from: self.describe(from).zone,
            to: self.describe(to).zone,
            rows: describe(&rows),
            columns: describe(&columns),
            cells: self.cells(place),
            pairs: if has_pairs {
                self.pairs(|leaves| place(leaves).is_some())
            } else {
                Vec::new()
            },
            agents: self.agents,
            loss_threshold: self.settings().loss_threshold,
        }
    }

    fn find_zone(&self, text: &str) -> Result<ZoneId, UnknownZone> {
        let zones = &self.evidence.zones;
        let mut labels: Vec<(String, String)> = Vec::new();
        for part in text.split(',').filter(|_| !text.is_empty()) {
            match (part.split_once('='), labels.last_mut()) {
                (Some((name, value)), _)
                    if zones.topology.iter().any(|level| level == name.trim()) =>
                {
                    labels.push((name.trim().to_owned(), value.to_owned()));
                }
                // A value can have commas.
                (_, Some((_, value))) => *value = format!("{value},{part}"),
                (_, None) => labels.push((part.to_owned(), String::new())),
            }
        }
        zones.find(&labels).ok_or_else(|| UnknownZone {
            zone: text.to_owned(),
            advice: match zones[ROOT].leaves.clone().next().filter(|&leaf| leaf != ROOT) {
                Some(leaf) => {
                    format!("write labels of topology, such as {}", self.describe(leaf).zone)
                }
                None => {
                    "zones need topology in the configuration, and hosts with its labels".to_owned()
                }
            },
        })
    }

    fn describe(&self, zone: ZoneId) -> MatrixZone {
        let zones = &self.evidence.zones;
        let labels = zones.labels(zone);
        MatrixZone {
            zone: if labels.is_empty() { String::new() } else { MeshScope::zone_text(&labels) },
            name: match &*zones[zone].value {
                "" if zone == ROOT => "all".to_owned(),
                "" => "unlabelled".to_owned(),
                value => value.to_owned(),
            },
            hosts: zones.members(zone).len() as u32,
        }
    }

    /// Outside a partition, heavy loss makes some links look cut by chance.
    fn is_cut(&self, ends: [HostId; 2], link: &Link) -> bool {
        link.is_cut(self.evidence.round) && self.judge.is_partitioned(&self.evidence, ends)
    }

    /// Returns the fraction of pings that a link loses; `None` if its cell is not measured any more.
    fn loss_of(&self, ends: [HostId; 2], link: &Link) -> Option<f32> {
        let Evidence { hosts, cells, .. } = &self.evidence;
        let cell =
            cells.get(hosts[ends[0]].zone, hosts[ends[1]].zone).filter(|cell| is_current(cell))?;
        let oldest = cell.history().iter().rposition(|&links| links > 0.0);
        let pings = (oldest.unwrap_or(0) + 1).min(PERIODS) as f32 * PERIOD as f32;
        Some(if self.is_cut(ends, link) { 1.0 } else { (link.lost_in(PERIODS) / pings).min(1.0) })
    }

    /// Sums the cells by the row and column that `place` gives their leaves.
    fn cells(&self, place: impl Fn([ZoneId; 2]) -> Option<[u32; 2]>) -> Vec<MatrixCell> {
        let Evidence { hosts, cells, links, .. } = &self.evidence;
        let mut sums: BTreeMap<[u32; 2], Sum> = BTreeMap::new();
        for (from, cell) in cells.iter().filter(|(_, cell)| is_current(cell)) {
            if let Some(place) = place([from, cell.to]) {
                let sum = sums.entry(place).or_default();
                sum.links += cell.links();
                sum.delay.add(cell.delay, cell.links());
                sum.usual.add(cell.usual, cell.links());
            }
        }
        for (&ends, link) in &links.all {
            let [from, to] = ends.map(|host| hosts[host].zone);
            let Some(sum) = place([from, to]).and_then(|place| sums.get_mut(&place)) else {
                continue;
            };
            let Some(cell) = cells.get(from, to).filter(|cell| is_current(cell)) else {
                continue;
            };
            // The cell may have had more or fewer links in earlier periods.
            let reports: f32 = cell.history()[..PERIODS].iter().sum();
            let report_weight = links.weight() * cell.links() / reports.max(1.0);
            if !self.evidence.has_lived(ends[1], link) {
                let doubtful = link.lost[1..=PERIODS].iter().filter(|&&lost| lost > 0);
                sum.doubtful_links += report_weight * doubtful.count() as f32;
            } else if self.is_cut(ends, link) {
                sum.lossy_links += links.weight();
            } else {
                sum.lossy_links += report_weight * link.lost_in(PERIODS) / PERIOD as f32;
            }
        }
        let cells = sums.into_iter().map(|([row, column], sum)| MatrixCell {
            row,
            column,
            pairs: sum.links as u32,
            loss: (sum.lossy_links / (sum.links - sum.doubtful_links).max(1.0)).min(1.0),
            delay_seconds: sum.delay.get().map(seconds),
            usual_delay_seconds: sum.usual.get().map(seconds),
        });
        cells.collect()
    }

    fn pairs(&self, is_shown: impl Fn([ZoneId; 2]) -> bool) -> Vec<HostPair> {
        let Evidence { hosts, round, .. } = &self.evidence;
        let links = self
            .evidence
            .troubled()
            .filter(|(ends, _)| is_shown(ends.map(|host| hosts[host].zone)));
        let mut links: Vec<_> = links
            .filter_map(|(ends, link)| Some((self.loss_of(ends, link)?, ends, link)))
            .filter(|(loss, _, link)| *loss > 0.0 || link.is_slow(*round))
            .collect();
        links.sort_unstable_by(|a, b| b.0.total_cmp(&a.0).then(a.1.cmp(&b.1)));
        let id = |host| {
            let target = self.fleet.target(TargetIndex(host))?;
            Some(self.fleet.shown(self.fleet.id_of(target)))
        };
        let pairs = links.into_iter().filter_map(|(loss, [from, to], link)| {
            Some(HostPair {
                from: id(from)?,
                to: id(to)?,
                loss,
                cut: link.is_cut(*round),
                bad_port: link.has_bad_port,
                slow_seconds: link.is_slow(*round).then(|| seconds(link.delay as f32)),
            })
        });
        pairs.take(MAX_PAIRS).collect()
    }
}

/// Returns a key by which `r2` comes before `r10`.
fn natural_order(name: &str) -> Vec<(usize, Vec<u8>)> {
    let runs = name.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    runs.map(|run| (if run[0].is_ascii_digit() { run.len() } else { usize::MAX }, run.to_vec()))
        .collect()
}
