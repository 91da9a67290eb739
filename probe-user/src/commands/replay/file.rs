//! Reads a CSV file of outages, or of the events that `heartprobe events --csv` prints.

use std::{
    collections::{BTreeSet, HashMap},
    io,
    path::Path,
};

use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_history::PastEvent;
use heartprobe_import::table::{self, DELIMITERS, HEADER_WITHIN, Row};
use heartprobe_incidents::{IncidentKind, replay::Outage};
use heartprobe_os::files;
use heartprobe_verdicts::{cause::CauseFacts, verdict::State};

use super::{ALWAYS, Outages, error::OutageFileError, events, maintenance, times::TimeReader};

/// The largest file. The events of a full history of the default size take half of that.
const MAX_BYTES: u64 = 256 << 20;

/// A file of short lines has more. Each takes about 400 bytes of memory until the replay ends.
const MAX_LINES: usize = 3_000_000;

// The headings of each column as `table::key` returns them, the best first.
const TARGET: &[&str] = &["target", "host", "hostname", "node", "server", "device", "name"];
const GROUP: &[&str] = &["group", "groupname"];
const START: &[&str] = &["start", "started", "starttime", "startedat"];
const END: &[&str] = &["end", "ended", "endtime", "endedat"];

/// A row of headings. It holds until the next one, because exports are often joined.
struct Headings {
    keys: Vec<String>,
    content: Content,
}

/// What the rows below some headings are, with the positions of their times.
#[derive(Clone, Copy)]
enum Content {
    Outages { start: usize, end: usize },
    Events { time: usize },
}

fn position(keys: &[String], names: &[&str]) -> Option<usize> {
    names.iter().find_map(|name| keys.iter().position(|key| key == name))
}

impl Headings {
    fn of(row: &Row) -> Option<Self> {
        let keys: Vec<_> = row.cells.iter().map(|cell| table::key(cell)).collect();
        let find = |names: &[&str]| position(&keys, names);
        find(TARGET)?;
        let content = if let (Some(start), Some(end)) = (find(START), find(END)) {
            Content::Outages { start, end }
        } else {
            find(GROUP).and(find(&["from"])).and(find(&["to"]))?;
            Content::Events { time: find(&["time"])? }
        };
        Some(Self { keys, content })
    }

    /// Returns a needed heading that occurs twice.
    fn duplicate(&self) -> Option<&String> {
        let needed = [TARGET, GROUP, START, END].into_iter();
        let mut needed = needed.filter_map(|names| position(&self.keys, names));
        needed.find_map(|at| self.keys[at + 1..].iter().find(|&key| *key == self.keys[at]))
    }

    /// Returns the cell under one of these headings, which is empty if there is no such column.
    fn cell<'a>(&self, row: &'a Row, names: &[&str]) -> &'a str {
        position(&self.keys, names).map_or("", |column| row.cell(column))
    }
}

pub(super) fn read(path: &Path, fleet: &Fleet) -> Result<Outages, OutageFileError> {
    let bytes = files::read(path, MAX_BYTES).map_err(|error| match error.kind() {
        io::ErrorKind::FileTooLarge => OutageFileError::TooLarge(error),
        _ => OutageFileError::Read(error),
    })?;
    let text = table::decode(&bytes).map_err(OutageFileError::Encoding)?;
    drop(bytes);
    parse(&text, fleet)
}

/// Spreadsheets choose the delimiter by language.
fn find_delimiter(text: &str) -> Result<u8, OutageFileError> {
    let has_headings = |&delimiter: &u8| {
        let mut first = table::rows(text, delimiter).take(HEADER_WITHIN);
        first.any(|(row, _)| Headings::of(&row).is_some())
    };
    DELIMITERS.into_iter().find(has_headings).ok_or(OutageFileError::NoHeadings)
}

pub(super) fn parse(text: &str, fleet: &Fleet) -> Result<Outages, OutageFileError> {
    if text.lines().nth(MAX_LINES).is_some() {
        let error = io::Error::other(format!("it has more than {MAX_LINES} lines"));
        return Err(OutageFileError::TooLarge(error));
    }
    let mut reader = RowReader::default();
    let mut headings = None;
    for (row, open_quote) in table::rows(text, find_delimiter(text)?) {
        if let Some(quote) = open_quote {
            return Err(OutageFileError::Quote(quote));
        }
        if let Some(next) = Headings::of(&row) {
            if let Some(heading) = next.duplicate() {
                let what = format!("two columns have the heading {heading}; rename one");
                return Err(OutageFileError::in_row(&row, what));
            }
            headings = Some(next);
        } else if let Some(headings) = &headings {
            match headings.content {
                _ if row.is_comment() && row.filled().count() == 1 => {}
                Content::Outages { start, end } => {
                    reader.outage(&row, headings, [start, end], fleet)?;
                }
                Content::Events { time } => reader.event(&row, headings, time)?,
            }
        } else if row.filled().count() > 1 && row.filled().any(|cell| !fleet.named(cell).is_empty())
        {
            let what = "an outage stands above the headings; make them the first line";
            return Err(OutageFileError::in_row(&row, what));
        }
    }
    reader.finish(fleet)
}

#[derive(Default)]
struct RowReader {
    times: TimeReader,
    outages: Outages,
    events: Vec<PastEvent>,
    /// For the archive's view: how many outages began in maintenance, and the clusters.
    planned: usize,
    clusters: BTreeSet<String>,
}

impl RowReader {
    fn outage(
        &mut self,
        row: &Row,
        headings: &Headings,
        [start, end]: [usize; 2],
        fleet: &Fleet,
    ) -> Result<(), OutageFileError> {
        let error = |what: &str| Err(OutageFileError::in_row(row, what));
        if matches!(&*row.cells, [only] if only.bytes().filter(|byte| DELIMITERS.contains(byte)).count() > 1)
        {
            return error("the delimiter differs from that of the headings; use one for all rows");
        }
        let group = headings.cell(row, GROUP);
        let name = headings.cell(row, TARGET);
        let start = self.times.read(row, start)?;
        let end = self.times.read(row, end)?;
        match (name, start.or(end)) {
            ("", None) => return Ok(()),
            ("", Some(_)) => return error("the target is missing"),
            _ if end.is_some() && end < start => return error("the end is before the start"),
            _ => {}
        }
        if ["t", "true"].contains(&&*headings.cell(row, &["planned"]).to_lowercase()) {
            self.planned += 1;
            return Ok(());
        }
        let mut hosts = fleet.named(name);
        if !group.is_empty() {
            let id = |&host: &_| fleet.target(host).map(|target| fleet.id_of(target));
            hosts.retain(|host| id(host).is_some_and(|id: TargetId| *id.group == *group));
        }
        if hosts.is_empty() {
            let slash = if group.is_empty() { "" } else { "/" };
            self.outages.unknown.insert(format!("{group}{slash}{name}"));
        } else if !headings.cell(row, &["groupname"]).is_empty() {
            self.clusters.insert(headings.cell(row, &["cluster"]).to_owned());
        }
        self.outages.known.extend(hosts.into_iter().map(|host| Outage {
            host,
            kind: IncidentKind::Down,
            service: None,
            start: start.map_or(ALWAYS, |start| start.max(ALWAYS + 1)),
            end,
            is_judged: false,
        }));
        Ok(())
    }

    fn event(
        &mut self,
        row: &Row,
        headings: &Headings,
        time: usize,
    ) -> Result<(), OutageFileError> {
        let error = |what: String| OutageFileError::in_row(row, what);
        // An apostrophe keeps spreadsheets from running a cell as a formula.
        let text = |names: &[&str]| headings.cell(row, names).trim_start_matches('\'');
        let state = |heading: &str| match text(&[heading]) {
            "" => Ok(None),
            name => State::from_name(&name.to_lowercase()).map(Some).ok_or_else(|| {
                error(format!("unknown state {name:?}: expected one such as up or dead"))
            }),
        };
        let time = self.times.read(row, time)?;
        let mut event = PastEvent {
            id: row.line,
            time: time.ok_or_else(|| error("the time is missing".to_owned()))?,
            group: text(GROUP).into(),
            target: text(TARGET).into(),
            service: Some(text(&["service"])).filter(|name| !name.is_empty()).map(Into::into),
            from: state("from")?,
            to: state("to")?,
            cause: text(&["cause"]).into(),
            facts: CauseFacts::default(),
        };
        event.complete_facts();
        self.events.push(event);
        Ok(())
    }

    fn finish(self, fleet: &Fleet) -> Result<Outages, OutageFileError> {
        let Self { times, mut outages, mut events, planned, clusters } = self;
        times.finish()?;
        // The monitor lists the newest first, also among the events of one millisecond.
        if events.first().map(|event| event.time) >= events.last().map(|event| event.time) {
            events.reverse();
        }
        events.sort_by_key(|event| event.time);
        events::add_outages(&events, None, fleet, &mut outages);
        maintenance::add_recorded(&events, &HashMap::new(), fleet, &mut outages);
        if planned > 0 {
            outages.warnings.push(format!("planned outages are left out: {planned}"));
        }
        if clusters.len() > 1 {
            outages.warnings.push(format!(
                "the outages of {} clusters are mixed; export one cluster",
                clusters.len()
            ));
        }
        Ok(outages)
    }
}
