//! Inventories: tables with a row for each host, as spreadsheets and databases export them.

mod layout;

use std::collections::HashSet;

use heartprobe_fleet::relabel::Labels;
use ipnet::IpNet;

use self::layout::{Layout, tables};
use crate::{
    output::ImportedGroup,
    secrets::{is_secret_heading, is_unreadable_heading},
    table::{DELIMITERS, Row, split},
};

/// What is known of a file before it is read.
#[derive(Clone, Copy)]
pub enum Expected<'a> {
    /// It may be a list of hosts with remarks, so it is a table only if it clearly looks like one.
    ListOrTable,
    /// It is a table. The user may have named its address column.
    Table(Option<&'a str>),
}

impl<'a> Expected<'a> {
    /// Returns the address column that the user has named.
    const fn column(self) -> Option<&'a str> {
        match self {
            Self::Table(column) => column,
            Self::ListOrTable => None,
        }
    }
}

/// Returns the columns that may have passwords and the like.
fn secret_columns(header: Option<&Row>) -> Vec<usize> {
    let headings = header.into_iter().flat_map(|row| &row.cells).enumerate();
    let secrets = headings
        .filter(|(_, heading)| is_secret_heading(heading) || is_unreadable_heading(heading));
    secrets.map(|(column, _)| column).collect()
}

/// Notes that a row is not imported. The cells of such a row may have shifted, so the note ends
/// before the first column of `secrets`.
fn skip(row: &Row, why: &str, secrets: &[usize], group: &mut ImportedGroup) {
    let shown = 0..secrets.first().copied().unwrap_or(row.cells.len());
    let cells = shown.map(|column| row.cell(column));
    let cells: Vec<_> = cells.filter(|cell| !cell.is_empty()).collect();
    let colon = if cells.is_empty() { "" } else { ": " };
    group.note(format!("not imported: line {}: {}{colon}{why}", row.line, cells.join(", ")));
}

/// Adds the hosts of a table to the group. Returns `false`, and adds nothing, if the text has only one column.
///
/// # Errors
/// If the table cannot be read without guessing.
pub fn read(text: &str, expected: Expected<'_>, group: &mut ImportedGroup) -> Result<bool, String> {
    let mut has_columns = false;
    let mut has_headings = false;
    for delimiter in DELIMITERS {
        if !text.contains(char::from(delimiter)) {
            continue;
        }
        let (mut rows, open_quote) = split(text, delimiter);
        if delimiter == b'\t' && layout::is_aligned(&rows) {
            for row in &mut rows {
                row.cells.retain(|cell| !cell.is_empty());
            }
        }
        let cells = rows.iter_mut().flat_map(|row| &mut row.cells);
        cells.filter(|cell| is_formula_error(cell)).for_each(String::clear);
        rows.retain(|row| row.filled().next().is_some());
        let tables = tables(&rows, expected);
        let layouts = tables.iter().map(|rows| Layout::find(rows, delimiter, expected));
        let layouts = layouts.collect::<Result<Vec<_>, _>>()?;
        if layouts.iter().all(Option::is_none) {
            if let [only] = &*rows
                && layout::heads_addresses(only)
            {
                return Err("the table has headings, but no rows".to_owned());
            }
            has_headings |= layout::is_headed_table(text, &rows, delimiter);
            has_columns |= rows.iter().any(|row| !row.is_comment() && row.cells.len() > 1);
            continue;
        }
        if let Some(quote) = open_quote {
            return Err(quote.to_string());
        }
        for (rows, layout) in tables.into_iter().zip(layouts) {
            if let Some(mut layout) = layout {
                // A configuration keeps such a column as a label, but the one-liner shows none.
                if group.is_verbatim {
                    layout.name = layout.name.or_else(|| layout.guess_names(rows));
                }
                add_rows(rows, &layout, group);
                continue;
            }
            let secrets = secret_columns(rows.iter().find(|row| row.filled().count() > 1));
            for row in rows {
                if !row.is_comment() {
                    group.count_skipped("", row.filled());
                }
                skip(row, "its table has no column of addresses", &secrets, group);
            }
        }
        return Ok(true);
    }
    match expected {
        Expected::Table(Some(column)) => Err(format!(
            "there is no column {column:?}; --address-column takes a heading, or a number from 1"
        )),
        Expected::Table(None) if has_columns => Err(
            "cannot tell which column has the addresses; name it: heartprobe import csv --address-column HEADING FILE".to_owned(),
        ),
        Expected::ListOrTable if has_headings => Err(
            "this table has no column of addresses; add one, or give a column of DNS names the heading Hostname".to_owned(),
        ),
        _ => Ok(false),
    }
}

/// Returns whether a spreadsheet shows this in place of a value: `#N/A`, `#REF!` or `#NAME?`, also in other languages.
fn is_formula_error(cell: &str) -> bool {
    cell.strip_prefix('#').is_some_and(|rest| {
        let is_word = !rest.contains(|c: char| c.is_lowercase() || c.is_whitespace());
        ["N/A", "NV", "N/D", "N/B"].contains(&rest) || is_word && rest.ends_with(['!', '?'])
    })
}

fn add_rows(rows: &[Row], layout: &Layout, group: &mut ImportedGroup) {
    let header = layout.header.map(|header| &rows[header]);
    let width = rows.iter().map(|row| row.cells.len()).max().unwrap_or(0);
    let mut secrets = secret_columns(header);
    secrets.retain(|&column| column != layout.address);
    if let Some(header) = header {
        group.note(format!("addresses are from the column {:?}", header.cell(layout.address)));
    }
    let names = label_names(rows, layout, header.map_or(width, |row| row.cells.len()), group);
    for (index, row) in rows.iter().enumerate() {
        if Some(index) == layout.header || row.is_comment() && !layout.has_host(row) {
            continue;
        }
        let is_title = header.is_some_and(|header| row.line < header.line);
        let mut extra = row.cells.iter().skip(header.map_or(width, |header| header.cells.len()));
        let is_too_wide = extra.any(|cell| !cell.is_empty());
        let added = match () {
            () if row.is_comment() => Err("it begins with #".to_owned()),
            () if is_title => Err("it is above the headings".to_owned()),
            () if is_too_wide => Err("it has more cells than there are headings".to_owned()),
            () => add_row(row, layout, &names, group),
        };
        if let Err(what) = added {
            let address = row.cell(layout.address);
            if !row.is_comment() && !address.starts_with('#') {
                match (is_title || layout::is_no_address(address), is_title || is_too_wide) {
                    // The other addresses of a spare row are those of its gateway or console.
                    (true, false) => {
                        let name = layout.name.map(|column| row.cell(column));
                        group.count_skipped("", name.into_iter());
                    }
                    (true, true) => group.count_skipped("", row.filled()),
                    (false, _) => group.count_skipped(address, row.filled()),
                }
            }
            skip(row, &what, &secrets, group);
        }
    }
}

fn add_row(
    row: &Row,
    layout: &Layout,
    names: &[Option<String>],
    group: &mut ImportedGroup,
) -> Result<(), String> {
    let address = row.cell(layout.address);
    // Among IP addresses, a single word is a remark such as DHCP or Total.
    if layout::is_no_address(address) || (layout.has_ips && !address.contains(['.', ':'])) {
        return Err("it has no address".to_owned());
    }
    // NetBox and others write the address of an interface with the length of its prefix. A link of two addresses has none for the network.
    let address = match address.parse::<IpNet>() {
        Ok(net) if net.addr() != net.network() || net.prefix_len() + 1 >= net.max_prefix_len() => {
            net.addr().to_string()
        }
        _ => address.to_owned(),
    };
    let cells = names.iter().zip(&row.cells).filter(|(_, cell)| !cell.is_empty());
    let labels: Labels =
        cells.filter_map(|(name, cell)| Some((name.clone()?, cell.clone()))).collect();
    group.try_add(&address, layout.name.map(|column| row.cell(column)), &labels)
}

/// Returns a different label name for each column that becomes a label: `rack_unit` for
/// `Rack unit`. Labels are public, so it leaves out and notes the columns of unknown content.
fn label_names(
    rows: &[Row],
    layout: &Layout,
    width: usize,
    group: &mut ImportedGroup,
) -> Vec<Option<String>> {
    let mut taken = HashSet::new();
    let name = |column: usize| {
        let heading = layout.header.map_or("", |header| rows[header].cell(column));
        let lower = heading.to_ascii_lowercase();
        let words = lower.split(|c: char| !c.is_ascii_alphanumeric());
        let mut name = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("_");
        let is_unknown = name.is_empty() || is_unreadable_heading(heading);
        if name.starts_with(|c: char| c.is_ascii_digit()) {
            name.insert(0, '_');
        }
        while !is_unknown && !taken.insert(name.clone()) {
            name = format!("{name}_{}", column + 1);
        }
        if column == layout.address || Some(column) == layout.name {
            return None;
        }
        if is_secret_heading(heading) {
            group.note(format!("not imported: the column {heading:?}, because labels are public"));
            return None;
        }
        // `heartprobe run --file` shows no labels, so it misses nothing.
        if is_unknown && !group.is_verbatim && rows.iter().any(|row| !row.cell(column).is_empty()) {
            let column = match heading {
                "" => format!("column {}", column + 1),
                heading => format!("the column {heading:?}"),
            };
            group.note(format!(
                "not imported: {column}, because it may have secrets; give it a heading in Latin letters"
            ));
        }
        (!is_unknown).then_some(name)
    };
    (0..width).map(name).collect()
}

#[cfg(test)]
mod tests;
