//! The kinds of actions. [`kind`] says what each must provide.

pub mod agent_check;
pub mod command;
pub mod dns;
pub mod file;
pub mod format;
pub mod haproxy;
pub mod kind;
pub mod listen;
pub mod rule_targets;
pub mod template;
pub mod webhook;
