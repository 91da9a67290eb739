//! What runs on hosts: agents, heartbeats of services, jobs and the mesh.

mod acks;
mod agent;
mod agent_monitor;
pub mod agent_program;
mod beat;
mod blind_checks;
mod examples;
mod fencing;
mod guard;
mod hearing;
mod job_scripts;
pub mod jobs;
mod key_rotation;
mod mesh;
mod old_systemd;
mod reasons;
mod restarts;
mod services;
