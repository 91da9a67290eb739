//! What a process holds: memory, BPF maps, descriptors.

use std::{collections::BTreeMap, fs};

/// Memory of a process, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Memory {
    /// Resident and its own: heap and stacks.
    pub own: f64,
    /// Resident pages of the table, where that is a BPF map which it has mapped.
    pub table: f64,
    /// All BPF maps that it holds, the table among them: the kernel's memory, in no process's resident set.
    pub maps: f64,
}

impl Memory {
    /// As of now; `None` if it is gone.
    pub fn of(pid: u32) -> Option<Self> {
        let (own, table) = resident(&fs::read_to_string(format!("/proc/{pid}/smaps")).ok()?);
        let maps = maps(pid)?;
        Some(Self { own, table, maps })
    }
}

/// Returns how many descriptors a process has open; 0 if it is gone.
pub fn descriptors(pid: u32) -> usize {
    fs::read_dir(format!("/proc/{pid}/fd")).map_or(0, Iterator::count)
}

/// Resident bytes that are the process's own, and those of mapped BPF maps.
fn resident(smaps: &str) -> (f64, f64) {
    let mut own = 0.0;
    let mut table = 0.0;
    let mut in_map = false;
    let bytes = |kibibytes: &str| kibibytes.parse::<f64>().unwrap_or_default() * 1024.0;
    for line in smaps.lines() {
        let mut words = line.split_whitespace();
        match (words.next(), words.next()) {
            (Some("Rss:"), Some(size)) if in_map => table += bytes(size),
            (Some("Anonymous:"), Some(size)) if !in_map => own += bytes(size),
            // The head of a mapping: a range of addresses first, its name last.
            (Some(range), _) if !range.ends_with(':') => in_map = line.contains("bpf-map"),
            _ => {}
        }
    }
    (own, table)
}

fn maps(pid: u32) -> Option<f64> {
    let mut maps = BTreeMap::new();
    for file in fs::read_dir(format!("/proc/{pid}/fdinfo")).ok()?.flatten() {
        // A descriptor may be closed meanwhile.
        let info = fs::read_to_string(file.path()).unwrap_or_default();
        let field = |name| {
            let line = info.lines().find_map(|line| line.strip_prefix(name))?;
            line.trim().parse::<u64>().ok()
        };
        if let (Some(id), Some(size)) = (field("map_id:"), field("memlock:")) {
            maps.insert(id, size);
        }
    }
    Some(maps.values().sum::<u64>() as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_and_heap_are_counted_separately() {
        let smaps = "7f00-7f10 rw-s 00000000 00:0e 10 anon_inode:bpf-map\n\
            Size: 64 kB\nRss: 64 kB\nAnonymous: 0 kB\n\
            7f20-7f30 rw-p 00000000 00:00 0 [heap]\nRss: 12 kB\nAnonymous: 8 kB\nVmFlags: rd wr\n";
        let (own, table) = resident(smaps);
        assert_eq!((own as u64, table as u64), (8 << 10, 64 << 10));
    }
}
