//! The kernel, the engines, and faults of the monitor's own network.

mod af_xdp;
mod choice;
mod devices;
mod engines;
mod flat_lan;
mod hooks;
mod hops;
mod kernel_tables;
mod kernels;
mod links;
mod offloads;
mod outages;
mod receive_outages;
mod simulation;
