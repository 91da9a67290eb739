//! The memory available to this process: the minimum of the machine's available memory (proc(5)), the headroom of its control groups,
//! and the headroom of its address space limit.

use std::{fs, path::Path};

/// The control groups (version 2, or version 1 in hybrid mode).
const GROUPS: &str = "/sys/fs/cgroup";

/// Address space that a daemon needs in addition to its fleet, bytes: mainly for the stacks of its threads.
const THREADS: u64 = 24 << 20;

/// Allocations of at least this many bytes use mmap, so freeing them returns the memory to the system.
#[cfg(target_env = "gnu")]
const MMAP_THRESHOLD: i32 = 1 << 20;

/// Sets up the allocator for a daemon. To be called first.
///
/// By default glibc raises its mmap threshold whenever a large block is freed. The large arrays of a fleet would then come from the
/// heap that parsing the configuration left behind, and never be returned. If the address space is limited (`ulimit -v`, systemd's
/// `LimitAS=`), all threads share one arena, because glibc reserves 64 MB for each further one.
pub fn set_up() {
    #[cfg(target_env = "gnu")]
    // SAFETY: the call takes only numbers.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, MMAP_THRESHOLD)
    };
    #[cfg(target_env = "gnu")]
    if address_space().is_some() {
        // SAFETY: the call takes only numbers.
        unsafe { libc::mallopt(libc::M_ARENA_MAX, 1) };
    }
}

/// Returns free memory to the system. glibc keeps what a thread has freed, also after the thread's end.
pub fn trim() {
    if crate::simulation::os().is_some() {
        return;
    }
    #[cfg(target_env = "gnu")]
    // SAFETY: the call takes a number, and moves no memory that is in use.
    unsafe {
        libc::malloc_trim(0)
    };
}

/// Returns the available memory, bytes; `None` if the system does not report it.
pub fn available() -> Option<u64> {
    let machine = fs::read_to_string("/proc/meminfo")
        .ok()
        .and_then(|text| field(&text, "MemAvailable:"))
        .map(|kib| kib << 10);
    let left = [machine, cgroup_headroom(), address_space_headroom()];
    left.into_iter().flatten().min()
}

/// Returns how much address space this process can still reserve, bytes; `None` if there is no limit.
pub fn reservable() -> Option<u64> {
    address_space_headroom().into_iter().chain(commit_headroom()).min()
}

/// With `vm.overcommit_memory=2`, reserved address space counts as memory.
fn commit_headroom() -> Option<u64> {
    let mode = fs::read_to_string("/proc/sys/vm/overcommit_memory").ok();
    mode.filter(|mode| mode.trim() == "2")?;
    let memory = fs::read_to_string("/proc/meminfo").ok()?;
    let limit = field(&memory, "CommitLimit:")?;
    let used = field(&memory, "Committed_AS:")?;
    Some(limit.saturating_sub(used) << 10)
}

fn address_space_headroom() -> Option<u64> {
    let used = field(&fs::read_to_string("/proc/self/status").ok()?, "VmSize:")?;
    Some(address_space()?.saturating_sub((used << 10) + THREADS))
}

/// Returns the limit of this process's address space, bytes; `None` if there is none.
fn address_space() -> Option<u64> {
    let limits = fs::read_to_string("/proc/self/limits").ok()?;
    field(&limits, "Max address space")
}

/// Returns the smallest headroom among this process's control group and its ancestors, in bytes.
fn cgroup_headroom() -> Option<u64> {
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    let own = groups.lines().find_map(|line| line.strip_prefix("0::/"))?;
    let path = Path::new(GROUPS).join(own);
    let ancestors = path.ancestors().take_while(|path| path.starts_with(GROUPS));
    ancestors.filter_map(group_headroom).min()
}

/// Returns the headroom of one control group in bytes; `None` if the group has no limit.
fn group_headroom(group: &Path) -> Option<u64> {
    let read = |name: &str| fs::read_to_string(group.join(name)).ok();
    let limit: u64 = read("memory.max")?.trim().parse().ok()?;
    let used: u64 = read("memory.current")?.trim().parse().ok()?;
    // The cache of files is freed when memory is needed.
    let cache = read("memory.stat").and_then(|text| field(&text, "inactive_file "));
    Some(limit.saturating_sub(used.saturating_sub(cache.unwrap_or(0))))
}

/// Returns the number that follows a name.
fn field(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_ascii_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cgroup_leaves_the_rest_of_its_limit() {
        let group = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(group.path().join(name), text).unwrap();
        let left = || group_headroom(group.path());
        assert_eq!(left(), None);
        write("memory.current", "700\n");
        write("memory.max", "max\n");
        assert_eq!(left(), None);
        write("memory.max", "1000\n");
        assert_eq!(left(), Some(300));
        write("memory.stat", "anon 500\ninactive_file 200\n");
        assert_eq!(left(), Some(500));
        write("memory.max", "100\n");
        assert_eq!(left(), Some(0));
    }

    #[test]
    fn available_memory_of_this_machine_is_known() {
        assert!(available().is_some_and(|bytes| bytes > 1 << 20));
    }
}
