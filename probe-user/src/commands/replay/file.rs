//! Reads outages from a CSV file with the columns `target`, `start` and `end`.

use std::{fs, io, path::Path, time::UNIX_EPOCH};

use csv::{ReaderBuilder, StringRecord, Trim};
use heartprobe_fleet::Fleet;
use heartprobe_incidents::{IncidentKind, replay::Outage};
use heartprobe_os::text;
use heartprobe_values::{moment, moment::with_local_offset};

use super::{ALWAYS, Outages};

const COLUMNS: [&str; 3] = ["target", "start", "end"];

/// The first second of the year 2200. Larger numbers are probably milliseconds.
const LAST_SECOND: f64 = 7_258_118_400.0;

#[derive(Debug, thiserror::Error)]
pub(super) enum OutageFileError {
    #[error("{0}")]
    Read(#[from] io::Error),
    #[error("{0}")]
    Encoding(String),
    #[error("no line has the headings target, start and end; add them as the first line")]
    NoHeadings,
    #[error("{0}")]
    Csv(#[from] csv::Error),
    #[error("line {line}: {what}")]
    Row { line: u64, what: String },
}

pub(super) fn read(path: &Path, fleet: &Fleet) -> Result<Outages, OutageFileError> {
    let text = text::decode(&fs::read(path)?)
        .map_err(|error| OutageFileError::Encoding(error.to_string()))?;
    parse(&text, fleet)
}

fn rows(text: &str, delimiter: u8) -> impl Iterator<Item = csv::Result<StringRecord>> {
    let mut reader = ReaderBuilder::new();
    reader
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .trim(Trim::All);
    reader.from_reader(text.as_bytes()).into_records()
}

/// Returns the positions of the columns, if this row has their headings.
fn positions(row: &StringRecord) -> Option<[usize; 3]> {
    let [target, start, end] =
        COLUMNS.map(|name| row.iter().position(|cell| cell.eq_ignore_ascii_case(name)));
    Some([target?, start?, end?])
}

fn parse(text: &str, fleet: &Fleet) -> Result<Outages, OutageFileError> {
    // Spreadsheets choose the delimiter by language, and may put a title above the headings.
    let layout = b",;\t|".iter().find_map(|&delimiter| {
        let mut rows = rows(text, delimiter);
        let columns = rows
            .by_ref()
            .take(20)
            .find_map(|row| positions(&row.ok()?))?;
        Some((rows, columns))
    });
    let (rows, columns) = layout.ok_or(OutageFileError::NoHeadings)?;
    let mut outages = Outages::default();
    for row in rows {
        let row = row?;
        let [name, start, end] = columns.map(|column| row.get(column).unwrap_or_default());
        if [name, start, end] == [""; 3] || positions(&row).is_some() {
            continue;
        }
        let line = row.position().map_or(0, csv::Position::line);
        let error = |what| OutageFileError::Row { line, what };
        let (start, end) = (time(start).map_err(error)?, time(end).map_err(error)?);
        if name.is_empty() {
            return Err(error("the target is missing".to_owned()));
        }
        if end.is_some() && end < start {
            return Err(error("the end is before the start".to_owned()));
        }
        let hosts = fleet.named(name);
        if hosts.is_empty() {
            outages.unknown.insert(name.to_owned());
        }
        outages.known.extend(hosts.into_iter().map(|host| Outage {
            host,
            kind: IncidentKind::Down,
            service: None,
            start: start.map_or(ALWAYS, |start| start.max(ALWAYS + 1)),
            end,
            is_judged: false,
        }));
    }
    Ok(outages)
}

/// Returns a time in ms since the Unix epoch; `None` for an empty cell.
fn time(cell: &str) -> Result<Option<u64>, String> {
    let invalid = || {
        format!("invalid time {cell:?}: expected a date as in 2026-01-31 03:00:00, or Unix seconds")
    };
    if cell.is_empty() {
        return Ok(None);
    }
    if let Ok(seconds) = cell.parse::<f64>() {
        // A small number with a fraction is a spreadsheet's count of days.
        let is_seconds =
            (0.0..LAST_SECOND).contains(&seconds) && (seconds > 1e6 || !cell.contains('.'));
        return is_seconds
            .then_some(Some((seconds * 1e3) as u64))
            .ok_or_else(invalid);
    }
    // Other commands also take an age, such as 2h, which means nothing in a file.
    if cell.as_bytes().get(4) != Some(&b'-') {
        return Err(invalid());
    }
    let time = moment::parse(&with_local_offset(cell)?, UNIX_EPOCH)?;
    let time = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    (time.as_secs_f64() < LAST_SECOND)
        .then_some(Some(time.as_millis() as u64))
        .ok_or_else(invalid)
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::{Name, Target};

    use super::*;

    fn read(text: &str) -> Result<Vec<(u64, Option<u64>)>, String> {
        let target = Target {
            name: Name::Given("web-1".into()),
            ..Target::default()
        };
        let outages = parse(text, &Fleet::of_group("web", vec![Some(target)]))
            .map_err(|error| error.to_string())?;
        Ok(outages
            .known
            .iter()
            .map(|outage| (outage.start, outage.end))
            .collect())
    }

    #[test]
    fn spreadsheets_and_scripts_give_the_same_outages() {
        for text in [
            "target,start,end\nweb-1,60,90\nweb-1,120,\nweb-1,,30\n",
            "Outages\n\nEnd;Cause;Target;Start\n1970-01-01T00:01:30Z;\"a;b\"; web/web-1 ;60\n;;;\n;;web-1;120\n30;;web-1;",
        ] {
            let expected = [
                (60_000, Some(90_000)),
                (120_000, None),
                (ALWAYS, Some(30_000)),
            ];
            assert_eq!(read(text).unwrap(), expected);
        }
    }

    #[test]
    fn errors_name_the_line_and_the_value() {
        for (row, expected) in [
            (
                "web-1,01/02/2026 10:00,",
                "line 2: invalid time \"01/02/2026 10:00\"",
            ),
            ("web-1,1798000000000,", "line 2: invalid time"),
            ("web-1,46023.5,", "line 2: invalid time"),
            ("web-1,2h,", "line 2: invalid time"),
            ("web-1,90,60", "line 2: the end is before the start"),
            (",60,90", "line 2: the target is missing"),
        ] {
            let error = read(&format!("target,start,end\n{row}\n")).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
        assert!(read("web-1,60,90\n").unwrap_err().contains("headings"));
    }
}
