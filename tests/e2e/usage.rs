//! The command line, and the manual as a new user follows it.

mod blackbox;
mod commands;
mod daily;
mod demo;
mod documents;
mod getting_started;
mod import;
mod kubernetes;
mod run_hosts;
mod simulate;
mod tarball;
