//! The files of the storage folder, which outlive a monitor: how they are locked, read, replaced, and set aside when they are
//! damaged.

#![forbid(unsafe_code)]

pub mod damage;
pub mod file;
pub mod lock;

/// Where the monitor keeps its state unless the command line names another folder.
pub const DEFAULT_FOLDER: &str = "/var/lib/heartprobe";
