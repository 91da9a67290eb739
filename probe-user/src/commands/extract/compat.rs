//! The paths that pages of the reference had up to 0.9.0.

/// The pages that are named by units, messages and configuration files which outlive an upgrade.
pub const MOVED_PAGES: [&str; 11] = [
    "actions.md",
    "agent.md",
    "alerting.md",
    "archive.md",
    "configuration.md",
    "incidents.md",
    "jobs.md",
    "kubernetes.md",
    "routine.md",
    "verdicts.md",
    "wire.md",
];

/// Returns the page for the old path. A symbolic link would break the page's relative links.
pub fn forwarding_page(name: &str) -> Vec<u8> {
    format!("This page is [reference/{name}](reference/{name}).\n").into_bytes()
}
