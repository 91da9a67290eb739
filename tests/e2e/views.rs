//! What people and programs read: the API, the page, metrics, history and reports.

mod accessibility;
mod api;
mod archive;
mod calibration;
mod carrier;
pub mod dashboards;
mod events;
mod figures;
mod front;
mod graphs;
mod latency;
mod long_ranges;
mod outage_panels;
mod page;
mod past;
mod prometheus;
mod proxied;
mod reports;
mod selectors;
mod services;
mod shop;
mod sites;
pub mod top;
pub mod web_access;
