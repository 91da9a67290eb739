//! One monitor in operation: its configuration, discovery, logs and privileges.

mod config_warnings;
mod denied;
mod discovery;
mod file_sd;
mod log;
mod names;
mod operations;
mod privileges;
mod reload;
mod same_targets;
mod slow_disk;
mod unread_lists;
