//! The end-to-end tests: the real program, in network namespaces, beside its real peers. They are one binary, so that they are
//! linked once.

mod cluster;
mod hosts;
mod monitor;
mod network;
mod paging;
mod probing;
mod releases;
mod usage;
mod views;
