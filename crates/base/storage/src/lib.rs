//! The files of the storage folder, which outlive a monitor. Each piece of saved state has a
//! [`Saver`], and an [`Owner`] that writes it with these modules:
//!
//! | module | purpose |
//! | --- | --- |
//! | [`mod@file`] | reads a file, sets it aside if it is unusable, and replaces it atomically |
//! | [`supplement`] | overwrites in place what changes every few seconds |
//! | [`patches`] | appends the changes of a large file, and replaces it once a minute |
//! | [`append`] | appends records |
//! | [`faults`] | collects what cannot be saved and what is lost, for the warning `storage` |
//! | [`damage`] | reports damage to a file whose other records remain usable |
//! | [`disk`] | accesses the disk on another thread, with a time limit |
//! | [`lock`] | keeps a second monitor out of the folder |
//!
//! A backup of a running monitor can be restored, because the monitor either appends to a file or
//! replaces it as a whole. A record that the backup cuts off is skipped, and so is a supplement
//! that it tears. Files that end in `.new` are unfinished replacements. The modification time of an
//! event file says until when the monitor was recording.

#![forbid(unsafe_code)]

pub mod append;
pub mod damage;
pub mod disk;
pub mod faults;
pub mod file;
pub mod lock;
pub mod patches;
mod saver;
pub mod supplement;
mod unusable;

pub use self::saver::{Owner, PATIENCE, Reading, Saver};

/// Where the monitor keeps its state unless the command line names another folder.
pub const DEFAULT_FOLDER: &str = "/var/lib/heartprobe";
