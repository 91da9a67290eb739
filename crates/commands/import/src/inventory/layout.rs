//! Finds the headings of a table, and its columns of addresses and names.

use std::{cmp::Reverse, collections::HashSet, net::IpAddr};

use heartprobe_values::address;

use super::Expected;
use crate::{
    fping,
    secrets::is_secret_heading,
    table::{HEADER_WITHIN, Row, key},
};

/// Headings of addresses as [`key`] returns them, the best first.
const ADDRESSES: [&str; 14] = [
    "ip",
    "ipaddress",
    "ipaddr",
    "ipadresse",
    "primaryip",
    "managementip",
    "mgmtip",
    "ansiblehost",
    "ipv4",
    "ipv4address",
    "ipv6",
    "ipv6address",
    "address",
    "addr",
];

/// Headings of names that DNS may know, the best address first.
const HOSTS: [&str; 4] = ["fqdn", "dnsname", "hostname", "host"];

/// Headings of the names of targets, the best first.
const NAMES: [&str; 8] =
    ["hostname", "name", "devicename", "host", "device", "server", "node", "fqdn"];

/// Parts of headings whose addresses are not those of the host.
const OTHER_ADDRESSES: [&str; 6] = ["gateway", "mask", "subnet", "dns", "router", "version"];

/// Beginnings of words in headings whose addresses are those of a management board, or of other equipment.
const OTHER_DEVICES: [&str; 15] = [
    "ilo", "idrac", "drac", "bmc", "ipmi", "imm", "irmc", "cimc", "xcc", "oob", "lom", "console",
    "kvm", "pdu", "vip",
];

/// What people write in place of an address, as [`key`] returns it.
const NO_ADDRESS: [&str; 7] = ["", "dhcp", "na", "none", "tbd", "unknown", "dynamic"];

/// Where a table has what.
pub struct Layout {
    /// The index of the row with the headings.
    pub header: Option<usize>,
    pub address: usize,
    pub name: Option<usize>,
    /// Whether most cells of the address column are IP addresses.
    pub has_ips: bool,
}

impl Layout {
    /// Returns `None` if these rows are no table of hosts.
    ///
    /// # Errors
    /// If several columns could have the addresses.
    pub fn find(
        rows: &[Row],
        delimiter: u8,
        expected: Expected<'_>,
    ) -> Result<Option<Self>, String> {
        let wanted = expected.column();
        let header = find_header(rows, wanted);
        let headings = header.map_or(&[][..], |header| &rows[header].cells);
        let keys: Vec<_> = headings.iter().map(|heading| key(heading)).collect();
        let body = rows[header.map_or(0, |header| header + 1)..].iter();
        let body: Vec<_> = body.filter(|row| !row.is_comment()).collect();
        let split_rows = body.iter().filter(|row| row.cells.len() > 1).count();
        let has_known_heading = header
            .is_some_and(|header| !rows[header].is_comment() && is_known(&rows[header], wanted));
        let is_table = (has_known_heading && split_rows > 0) || 2 * split_rows > body.len();
        let address = match wanted {
            Some(wanted) => {
                let width = body.iter().map(|row| row.cells.len()).max().unwrap_or(0);
                let number = || {
                    wanted.parse::<usize>().ok()?.checked_sub(1).filter(|&column| column < width)
                };
                keys.iter().position(|known| *known == key(wanted)).or_else(number)
            }
            None if is_table => find_address(headings, &keys, &body)?,
            None => None,
        };
        let Some(address) = address.filter(|_| is_table) else {
            return Ok(None);
        };
        // fping reads hosts that have a remark after a tab.
        let is_list = delimiter == b'\t'
            && address == 0
            && !keys
                .first()
                .is_some_and(|key| fping::is_heading(key) || ADDRESSES.contains(&&**key));
        if is_list && matches!(expected, Expected::ListOrTable) {
            return Ok(None);
        }
        Ok(Some(Self {
            header,
            address,
            name: columns(&keys, &NAMES).find(|&column| column != address),
            has_ips: has_ips(&body, address),
        }))
    }

    /// Returns a column with a different word in each row: one with a heading such as `Shop name`,
    /// or the first one of a table without headings.
    pub fn guess_names(&self, rows: &[Row]) -> Option<usize> {
        let column = match self.header {
            Some(header) => rows[header].cells.iter().position(|heading| {
                let key = key(heading);
                key.ends_with("name") && !key.contains("user") && !is_secret_heading(heading)
            })?,
            None => 0,
        };
        let mut seen = HashSet::new();
        let body = rows[self.header.map_or(0, |header| header + 1)..].iter();
        let mut cells = body.filter(|row| !row.is_comment()).map(|row| row.cell(column));
        let are_names = cells.all(|cell| cell.contains(char::is_alphabetic) && seen.insert(cell));
        (are_names && column != self.address).then_some(column)
    }

    /// Returns whether a row that begins with `#` would otherwise be a host.
    pub fn has_host(&self, row: &Row) -> bool {
        let bare = |column| row.cell(column).trim_start_matches(['#', ' ']);
        let may_be_name = !self.has_ips && row.cells.len() > 1;
        (0..row.cells.len()).map(bare).any(is_host)
            || may_be_name && address::parse(bare(self.address)).is_ok()
    }
}

/// Returns whether runs of tabs align the columns, as in a typed list. In a spreadsheet's export they
/// stand for empty cells: all rows have the same length, or each column has a heading.
pub fn is_aligned(rows: &[Row]) -> bool {
    let headings = find_header(rows, None).map_or(0, |header| rows[header].filled().count());
    if rows.iter().all(|row| row.cells.len() <= headings) {
        return false;
    }
    let varies = |measure: fn(&Row) -> Option<usize>| {
        let rows = rows.iter().filter(|row| !row.is_comment() && row.filled().count() > 1);
        let mut values = rows.filter_map(measure);
        values.next().is_some_and(|first| values.any(|other| other != first))
    };
    let addresses_line_up = || {
        varies(|row| row.cells.iter().position(|cell| is_ip(cell)))
            && !varies(|row| row.filled().position(is_ip))
    };
    varies(|row| Some(row.cells.len()))
        && (!varies(|row| Some(row.filled().count())) || addresses_line_up())
}

/// Returns whether these rows are a table with headings, and no list of hosts with remarks.
pub fn is_headed_table(text: &str, rows: &[Row], delimiter: u8) -> bool {
    let rows = || rows.iter().filter(|row| !row.is_comment());
    let split = || rows().filter(|row| row.filled().count() > 1);
    let Some((line, first)) = split().next().map(|row| (row.line, row.cell(0))) else {
        return false;
    };
    let is_known = NAMES.contains(&&*key(first));
    let word = (1_u64..)
        .zip(text.lines())
        .find(|&(number, _)| number == line)
        .and_then(|(_, text)| text.split_whitespace().next());
    let has_headings = if word.is_none_or(|word| !word.contains(char::from(delimiter))) {
        // As a list, a first column of single words is read correctly.
        is_known && split().any(|row| row.cell(0).contains(' '))
    } else {
        is_known || !first.contains([' ', '.', ':'])
    };
    has_headings && 2 * split().count() > rows().count()
}

/// Splits the rows before each further row of headings: sheets and exports are often joined, and their columns may differ.
pub fn tables<'a>(rows: &'a [Row], expected: Expected<'_>) -> Vec<&'a [Row]> {
    let first = find_header(rows, expected.column());
    let is_header = |row: &Row| {
        heads_addresses(row) || first.is_some_and(|first| rows[first].cells == row.cells)
    };
    let body = first.map_or(1, |first| first + 1);
    let mut starts = vec![0];
    starts.extend((body..rows.len()).filter(|&index| is_header(&rows[index])));
    starts.push(rows.len());
    starts.windows(2).map(|ends| &rows[ends[0]..ends[1]]).collect()
}

/// Returns whether a row certainly has headings. Words such as `server` and `host` are values too.
pub fn heads_addresses(row: &Row) -> bool {
    let is_heading = |found: String| {
        let mut known = ADDRESSES.iter().chain(&HOSTS);
        found != "host" && known.any(|known| *known == found)
    };
    row.filled().count() > 1
        && row.filled().map(key).any(is_heading)
        && !row.is_comment()
        && !row.filled().any(is_host)
}

/// Returns the columns that have one of these headings, in the order of `known`.
fn columns<'a>(keys: &'a [String], known: &'a [&str]) -> impl Iterator<Item = usize> + 'a {
    known.iter().filter_map(|known| keys.iter().position(|key| key == known))
}

fn is_known(row: &Row, wanted: Option<&str>) -> bool {
    let is_known = |found: String| {
        let mut known = ADDRESSES.iter().chain(&HOSTS).chain(&NAMES);
        known.any(|known| *known == found) || wanted.is_some_and(|wanted| key(wanted) == found)
    };
    row.filled().map(key).any(is_known)
}

/// Returns whether a cell is empty, or says that there is no address.
pub fn is_no_address(cell: &str) -> bool {
    NO_ADDRESS.contains(&&*key(cell))
}

fn is_ip(cell: &str) -> bool {
    let address = cell.split('/').next().unwrap_or(cell);
    address.parse::<IpAddr>().is_ok()
}

/// Returns whether a cell is an address or a qualified name.
fn is_host(cell: &str) -> bool {
    is_ip(cell) || (cell.contains('.') && address::parse(cell).is_ok())
}

fn has_ips(body: &[&Row], column: usize) -> bool {
    let cells = body.iter().map(|row| row.cell(column)).filter(|cell| !is_no_address(cell));
    let ips = cells.clone().filter(|cell| is_ip(cell)).count();
    ips > 0 && 2 * ips >= cells.count()
}

/// Returns the widest row above the first IP address, preferring one with a known heading.
fn find_header(rows: &[Row], wanted: Option<&str>) -> Option<usize> {
    let above = rows.iter().take(HEADER_WITHIN).enumerate();
    let above = above.take_while(|(_, row)| row.is_comment() || !row.filled().any(is_ip));
    let candidates = above.filter(|&(index, row)| {
        let is_data =
            row.is_comment() || row.filled().any(is_host) || resembles(row, &rows[index + 1..]);
        // Words such as `server` and `node` are values too.
        let is_known = is_known(row, wanted) && !lacks_address(row, &rows[index + 1..]);
        row.filled().count() > 1 && !row.filled().any(is_ip) && (is_known || !is_data)
    });
    let best =
        candidates.min_by_key(|(_, row)| Reverse((is_known(row, wanted), row.filled().count())));
    best.map(|(index, _)| index)
}

/// Returns whether a row is like the first ones below it: it lacks their address, or has their cells apart from numbers.
fn resembles(row: &Row, below: &[Row]) -> bool {
    let shape = |cell: &str| cell.replace(|c: char| c.is_ascii_digit(), "");
    let is_like = |other: &Row| {
        let mut cells = row.cells.iter().zip(&other.cells);
        let is_numbered = |cell: &str| cell.contains(|c: char| c.is_ascii_digit());
        other.filled().any(is_ip)
            && cells.any(|(cell, other)| is_numbered(cell) && shape(cell) == shape(other))
    };
    lacks_address(row, below) || below.iter().take(HEADER_WITHIN).any(is_like)
}

/// Returns whether a row has nothing, or a remark, wherever the next row with IP addresses has them.
fn lacks_address(row: &Row, below: &[Row]) -> bool {
    let mut below = below.iter().take(HEADER_WITHIN);
    below.find(|other| other.filled().any(is_ip)).is_some_and(|other| {
        let mut columns = (0..other.cells.len()).filter(|&column| is_ip(other.cell(column)));
        columns.all(|column| is_no_address(row.cell(column)))
    })
}

/// Returns the column of addresses: by its heading, else by its content, else that of the host names.
fn find_address(
    headings: &[String],
    keys: &[String],
    body: &[&Row],
) -> Result<Option<usize>, String> {
    // The column `Address` may have streets.
    let has_hosts = |&column: &usize| body.iter().any(|row| is_host(row.cell(column)));
    if let Some(column) = columns(keys, &ADDRESSES).find(has_hosts) {
        return Ok(Some(column));
    }
    let is_other = |column: usize| {
        let key = keys.get(column).map_or("", String::as_str);
        let heading = headings.get(column).map_or("", String::as_str).to_lowercase();
        let mut words = heading.split(|c: char| !c.is_alphanumeric());
        OTHER_ADDRESSES.iter().any(|part| key.contains(part))
            || words.any(|word| OTHER_DEVICES.iter().any(|device| word.starts_with(device)))
    };
    let first_rows = body.iter().take(HEADER_WITHIN);
    let width = first_rows.map(|row| row.cells.len()).max().unwrap_or(0);
    let mut with_ips = (0..width).filter(|&column| !is_other(column) && has_ips(body, column));
    let is_filled = |&column: &usize| body.iter().any(|row| !row.cell(column).is_empty());
    match (with_ips.next(), with_ips.next()) {
        (Some(first), Some(second)) => Err(format!(
            "columns {} and {} both have addresses; choose one: heartprobe import csv --address-column {0} FILE",
            first + 1,
            second + 1
        )),
        (Some(column), None) => Ok(Some(column)),
        (None, _) => Ok(columns(keys, &HOSTS).find(is_filled)),
    }
}
