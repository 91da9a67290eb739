//! The file of steps: a line of JSON for each, in the order of arrival. New steps are appended, and
//! the file is rewritten only after the log has dropped many of its lines.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, BufWriter, Read as _, Write},
    path::Path,
    sync::Arc,
};

use heartprobe_os::files;
use heartprobe_storage::{
    append::append_durably,
    damage::Damage,
    file::{self, StateFile},
};

use crate::board::{
    log::{ActionLog, MAX_RECORDS},
    record::ActionRecord,
};

pub const FILE: StateFile = StateFile {
    name: "action-steps.jsonl",
    content: "steps of actions",
    loss: "hosts and incidents may no longer show their earlier actions",
};

/// How many lines the file may have beyond the records of the log.
pub const MAX_DROPPED: usize = MAX_RECORDS / 2;

/// How much of the file is read.
const MAX_BYTES: u64 = 256 << 20;

/// What the file holds.
#[derive(Debug, Default)]
pub struct StepFile {
    /// `None` if nothing can be appended, because the file is missing, unknown or torn.
    lines: Option<usize>,
    /// The number of its newest record.
    newest: u64,
}

impl StepFile {
    /// Adds the readable records of the file to an empty log.
    pub fn read(folder: &Path, log: &ActionLog) -> Self {
        let path = folder.join(FILE.name);
        files::remove_unfinished(&path);
        match read_lines(&path, log) {
            Ok(lines) => Self { lines, newest: log.newest() },
            Err(error) if error.kind() == io::ErrorKind::NotFound => Self::default(),
            Err(error) => {
                FILE.reject(&path, &error);
                Self::default()
            }
        }
    }

    pub const fn newest(&self) -> u64 {
        self.newest
    }

    /// Brings the file up to date with all `records` of the log, which are in the order of their
    /// numbers.
    pub fn save(&mut self, folder: &Path, records: &[(u64, Arc<ActionRecord>)]) -> io::Result<()> {
        let new = &records[records.partition_point(|(number, _)| *number <= self.newest)..];
        let Some(&(newest, _)) = new.last() else {
            return Ok(());
        };
        let path = folder.join(FILE.name);
        let lines = self.lines.map(|lines| lines + new.len());
        let lines = lines.filter(|&lines| lines <= records.len() + MAX_DROPPED && path.exists());
        if lines.is_some() {
            // After an error, the file may end with any part of these records.
            self.lines = None;
            append(&path, new)?;
        } else {
            file::replace_with(&path, &mut |file| {
                write_lines(BufWriter::with_capacity(1 << 16, file), records)
            })?;
        }
        self.lines = lines.or(Some(records.len()));
        self.newest = newest;
        Ok(())
    }
}

/// Returns the number of lines; `None` if one is torn or damaged.
fn read_lines(path: &Path, log: &ActionLog) -> io::Result<Option<usize>> {
    let mut file = BufReader::with_capacity(1 << 16, File::open(path)?.take(MAX_BYTES));
    let mut line = Vec::new();
    let mut lines = 0;
    let mut is_whole = true;
    while file.read_until(b'\n', &mut line)? > 0 {
        // A kill or a power cut can truncate the last line, so no damage is reported.
        let is_complete = line.ends_with(b"\n");
        is_whole &= is_complete;
        match serde_json::from_slice(&line) {
            Ok(record) => log.add(record),
            Err(_) if is_complete => {
                Damage::found(path.to_owned(), FILE.content);
                is_whole = false;
            }
            Err(_) => {}
        }
        lines += 1;
        line.clear();
    }
    Ok(is_whole.then_some(lines))
}

/// Appends records, and waits until they would survive a power cut.
fn append(path: &Path, records: &[(u64, Arc<ActionRecord>)]) -> io::Result<()> {
    let mut bytes = Vec::new();
    write_lines(&mut bytes, records)?;
    append_durably(path, &bytes)
}

fn write_lines(mut out: impl Write, records: &[(u64, Arc<ActionRecord>)]) -> io::Result<()> {
    for (_, record) in records {
        serde_json::to_writer(&mut out, &**record)?;
        out.write_all(b"\n")?;
    }
    out.flush()
}
