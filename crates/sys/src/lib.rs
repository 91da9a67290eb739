//! Everything that talks to the operating system: sockets, netlink, DNS, clocks, files, processes and the log. It knows nothing about
//! fleets and verdicts.

pub mod clients;
pub mod clock;
pub mod command;
pub mod file_watch;
pub mod files;
pub mod log;
pub mod log_limit;
pub mod memory;
pub mod namespace;
pub mod network;
pub mod open_files;
pub mod privileges;
pub mod processes;
pub mod program;
pub mod random;
pub mod resolve;
pub mod stdout;
pub mod systemd;
pub mod tcp;
pub mod text;
pub mod threads;
pub mod udp;
pub mod xdp_socket;
