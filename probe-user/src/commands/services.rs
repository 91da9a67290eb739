//! `heartprobe services`.

use std::{fmt, process::ExitCode, time::Duration};

use heartprobe_incidents::text::number;
use heartprobe_values::table::{Alignment, write_table};
use heartprobe_web::api::services::{ServicePage, names::ServiceNamePage};

use super::{
    api::{ApiArgs, query},
    words,
};

/// Show on how many hosts each service is up, or the hosts of one service
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe services
  heartprobe services api --group web")]
pub struct ServicesArgs {
    /// List the hosts of the service with exactly this name, first those on which it is not up
    name: Option<String>,

    /// Only targets of this group
    #[arg(long)]
    group: Option<String>,

    /// Show at most this many rows
    #[arg(long, value_name = "COUNT", default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,

    #[command(flatten)]
    api: ApiArgs,
}

impl ServicesArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let is_of_one = self.name.is_some();
        let filters = query([
            ("name", self.name),
            ("group", self.group),
            ("limit", Some(self.limit.to_string())),
        ]);
        if is_of_one {
            self.api.get(&format!("services?{filters}"), |page| (hosts(page), true))
        } else {
            self.api.get(&format!("services/names?{filters}"), |page| (names(page), true))
        }
    }
}

fn names(page: &ServiceNamePage) -> String {
    let rows = page.services.iter().map(|summary| {
        let [up, hosts] = [summary.up, summary.hosts].map(|count| number(count as u32));
        let reasons = summary.reasons.iter().map(|reason| {
            let hosts = number(reason.hosts as u32);
            let cause = without_name(&summary.service, &reason.cause);
            format!("{hosts} {}: {cause}", reason.state)
        });
        [
            summary.service.clone(),
            format!("{up} of {hosts} up"),
            reasons.collect::<Vec<_>>().join("; "),
        ]
    });
    table(["service", "hosts", "why"], rows, page.next.is_some())
}

fn hosts(page: &ServicePage) -> String {
    let rows = page.services.iter().map(|service| {
        let verdict = &service.report.verdict;
        let age = Duration::from_secs(verdict.age_seconds as u64);
        let flapping = if service.report.flapping { "flapping; " } else { "" };
        let effects = words::effects(&service.actions);
        let cause = without_name(&service.report.service, &verdict.cause);
        let why: Vec<_> = [cause.to_owned()].into_iter().chain(effects).collect();
        [
            service.id.group.to_string(),
            service.id.target.to_string(),
            verdict.state.clone(),
            humantime::format_duration(age).to_string(),
            format!("{flapping}{}", why.join("; ")),
        ]
    });
    table(["group", "target", "state", "for", "why"], rows, page.next.is_some())
}

/// Returns a cause without the name of the service before a failed check.
fn without_name<'a>(service: &str, cause: &'a str) -> &'a str {
    let rest = cause.strip_prefix(service);
    rest.and_then(|rest| rest.strip_prefix(": ")).unwrap_or(cause)
}

fn table<const N: usize>(
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    has_more: bool,
) -> String {
    let rows: Vec<_> = std::iter::once(head.map(str::to_owned)).chain(rows).collect();
    if rows.len() == 1 {
        return "no such services\n".to_owned();
    }
    let more = if has_more { "and more; --limit shows up to 1000\n" } else { "" };
    format!("{}{more}", fmt::from_fn(|f| write_table(f, &rows, Alignment::Left)))
}

#[test]
fn reason_does_not_repeat_the_name_of_its_service() {
    let reason =
        |cause| serde_json::json!({"hosts": 1, "state": "dead", "cause": cause, "facts": {}});
    let reasons = ["shop: HTTP 503", "shop reported failure"].map(reason);
    let shop = serde_json::json!({"service": "shop", "hosts": 6, "up": 4, "reasons": reasons});
    let page = serde_json::json!({"services": [shop], "states": {}});
    let text = names(&serde_json::from_value(page).unwrap());
    assert!(text.ends_with("1 dead: HTTP 503; 1 dead: shop reported failure\n"), "{text}");
}
