//! One monitor in operation: its configuration, discovery, logs and privileges.

mod bad_disk;
mod config_warnings;
mod denied;
mod discovery;
mod file_sd;
mod log;
mod lost_state;
mod names;
mod operations;
mod privileges;
mod reload;
mod same_targets;
mod slow_disk;
mod stored_site;
mod unread_lists;
