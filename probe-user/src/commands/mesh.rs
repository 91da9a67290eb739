//! `heartprobe mesh`.

use std::{
    fmt::{self, Write as _},
    process::ExitCode,
};

use heartprobe_mesh::matrix::{HostPair, Matrix, MatrixCell};
use heartprobe_values::table::{Alignment, write_table};

use super::api::{ApiArgs, query};

/// With more columns, the worst paths are listed in place of a grid.
const MAX_COLUMNS: usize = 12;

/// How many paths and pairs of hosts are listed.
const LISTED: usize = 20;

/// Show loss and delay between zones, as the hosts of the mesh measure them
///
/// Hosts in the rows ping hosts in the columns. Exits with 1 if a cell loses more than mesh.loss_threshold.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe mesh                       sites against sites
  heartprobe mesh site=fra              the racks of a site
  heartprobe mesh site=fra site=lon     the racks of one site against those of another
  heartprobe mesh rack=r5 '*'           a rack against all sites
  heartprobe mesh rack=r5 rack=r9       the pairs of hosts that fail")]
pub struct MeshArgs {
    /// The zone of the rows, by labels of topology [default: the whole mesh]
    from: Option<String>,

    /// The zone of the columns, or '*' for the whole mesh [default: the same as FROM]
    to: Option<String>,

    #[command(flatten)]
    api: ApiArgs,
}

impl MeshArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        // The scope of an incident can be pasted.
        let scope = self.from.as_deref().and_then(|from| from.split_once("<>"));
        let zones = match scope.filter(|_| self.to.is_none()) {
            Some((from, to)) => [Some(from), Some(to)],
            None => [self.from.as_deref(), self.to.as_deref().or(self.from.as_deref())],
        };
        let [from, to] =
            zones.map(|zone| zone.filter(|zone| !zone.ends_with('*')).map(str::to_owned));
        self.api.get(&format!("mesh?{}", query([("from", from), ("to", to)])), show)
    }
}

fn percent(loss: f32) -> String {
    match 100.0 * loss {
        percent if percent >= 95.0 => "cut".to_owned(),
        percent if percent >= 9.95 => format!("{percent:.0} %"),
        percent if percent >= 0.05 => format!("{percent:.1} %"),
        _ => "0".to_owned(),
    }
}

fn delay(seconds: Option<f32>) -> String {
    match seconds.map(|seconds| 1e3 * seconds) {
        Some(millis) if millis >= 9.95 => format!("{millis:.0} ms"),
        Some(millis) if millis >= 0.995 => format!("{millis:.1} ms"),
        Some(millis) => format!("{millis:.2} ms"),
        None => "-".to_owned(),
    }
}

fn show(matrix: &Matrix) -> (String, bool) {
    let agents = matrix.agents;
    let mut text = format!("{} agents report", agents.reporting);
    for (count, what) in [
        (agents.silent, "have stopped"),
        (agents.passive, "only answer"),
        (agents.refusing, "refuse"),
    ] {
        if count > 0 {
            let _ = write!(text, ", {count} {what}");
        }
    }
    text += "\n\n";
    if matrix.rows.iter().all(|zone| zone.hosts == 0) {
        text += "the mesh has no hosts: it needs targets with probe: heartprobe that match mesh.hosts\n";
    } else if matrix.cells.is_empty() {
        text += "nothing is measured between these zones now: the first results take a minute, and pairs of racks are measured in turn\n";
    } else if matrix.columns.len() <= MAX_COLUMNS {
        text += &grid(matrix, "loss", |cell| percent(cell.loss));
        text += "\n";
        text += &grid(matrix, "delay", |cell| delay(cell.delay_seconds));
        text += "\nround trips from rows to columns, so a one-way fault shows on both sides; . not measured now, - no reply\n";
    } else {
        text += &worst_paths(matrix);
    }
    let is_lossy = |cell: &MatrixCell| cell.loss > matrix.loss_threshold;
    let is_well = !matrix.cells.iter().any(is_lossy);
    if !matrix.pairs.is_empty() && (!is_well || matrix.cells.len() == 1) {
        text += "\n";
        text += &worst_pairs(&matrix.pairs);
    }
    if let [zone] = &matrix.rows[..]
        && !zone.zone.is_empty()
        && matrix.from == matrix.to
    {
        let zone = &zone.zone;
        let _ = writeln!(
            text,
            "\nthese are the paths inside {zone}; for its uplink: heartprobe mesh '{zone}' '*'"
        );
    } else if !is_well {
        text += "\nfor the cause: heartprobe incidents; for the parts of a zone: heartprobe mesh LABEL=VALUE\n";
    }
    (text, is_well)
}

fn grid(matrix: &Matrix, title: &str, value: impl Fn(&MatrixCell) -> String) -> String {
    let mut rows = vec![<[String; MAX_COLUMNS + 1]>::default(); matrix.rows.len() + 1];
    title.clone_into(&mut rows[0][0]);
    for (head, column) in rows[0][1..].iter_mut().zip(&matrix.columns) {
        head.clone_from(&column.name);
    }
    for (row, zone) in rows[1..].iter_mut().zip(&matrix.rows) {
        row[0].clone_from(&zone.name);
        row[1..=matrix.columns.len()].fill(".".to_owned());
    }
    for cell in &matrix.cells {
        if let Some(place) = rows
            .get_mut(cell.row as usize + 1)
            .and_then(|row| row.get_mut(cell.column as usize + 1))
        {
            *place = value(cell);
        }
    }
    fmt::from_fn(|f| write_table(f, &rows, Alignment::Right)).to_string()
}

fn worst_paths(matrix: &Matrix) -> String {
    let mut cells: Vec<_> = matrix.cells.iter().collect();
    let slowness = |cell: &MatrixCell| {
        cell.delay_seconds.zip(cell.usual_delay_seconds).map_or(0.0, |(now, usual)| now - usual)
    };
    cells.sort_by(|a, b| b.loss.total_cmp(&a.loss).then(slowness(b).total_cmp(&slowness(a))));
    let mut rows =
        vec![["from", "to", "loss", "delay", "usually", "pairs of hosts"].map(str::to_owned)];
    rows.extend(cells.iter().take(LISTED).filter_map(|cell| {
        Some([
            matrix.rows.get(cell.row as usize)?.zone.clone(),
            matrix.columns.get(cell.column as usize)?.zone.clone(),
            percent(cell.loss),
            delay(cell.delay_seconds),
            delay(cell.usual_delay_seconds),
            cell.pairs.to_string(),
        ])
    }));
    let table = fmt::from_fn(|f| write_table(f, &rows, Alignment::Left));
    format!("the worst {} of {} measured paths:\n{table}", rows.len() - 1, cells.len())
}

fn worst_pairs(pairs: &[HostPair]) -> String {
    let mut rows = vec![["from", "to", "loss", ""].map(str::to_owned)];
    rows.extend(pairs.iter().take(LISTED).map(|pair| {
        let note = match pair.slow_seconds {
            Some(seconds) => format!("slow: {}", delay(Some(seconds))),
            None if pair.bad_port => "only from some source ports".to_owned(),
            None => String::new(),
        };
        let [from, to] =
            [&pair.from, &pair.to].map(|host| format!("{}/{}", host.id.group, host.id.target));
        [from, to, percent(pair.loss), note]
    }));
    format!(
        "the worst {} pairs of hosts:\n{}",
        rows.len() - 1,
        fmt::from_fn(|f| write_table(f, &rows, Alignment::Left))
    )
}
