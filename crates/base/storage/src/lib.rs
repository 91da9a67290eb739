//! The files of the storage folder, which outlive a monitor. Every part of the monitor saves its state with these modules:
//!
//! | module | purpose |
//! | --- | --- |
//! | [`disk`] | accesses the disk on another thread, with or without a time limit |
//! | [`mod@file`] | replaces a file atomically, checks its format number, and sets it aside if it is unusable |
//! | [`supplement`] | overwrites in place what changes every few seconds |
//! | [`reading`] | reads the state of the last run, and lets its owner take it in late |
//! | [`unread`] | refuses to replace a file that has not been read |
//! | [`failure_log`] | logs once that writes fail, and once that they work again |
//! | [`damage`] | reports damage to a file whose other records remain usable |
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
pub mod failure_log;
pub mod file;
pub mod lock;
pub mod reading;
pub mod supplement;
pub mod unread;

/// Where the monitor keeps its state unless the command line names another folder.
pub const DEFAULT_FOLDER: &str = "/var/lib/heartprobe";
