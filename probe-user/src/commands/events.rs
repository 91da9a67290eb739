//! `heartprobe events`.

use std::{collections::HashSet, fmt, process::ExitCode, time::Duration};

use heartprobe_os::{
    program::{refuse, runtime},
    stdout,
};
use heartprobe_values::table::{Alignment, write_table};
use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::events::{EventPage, ListedEvent};
use hyper::{Method, body::Bytes};
use tokio::time::sleep;

use super::{
    api::{ApiArgs, query, read},
    period,
};

/// How often new events are asked for.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// Show the state changes of targets and services
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe events --since 2h --group web
  heartprobe events --since 2026-01-31T03:00:00Z --until 2026-01-31T04:00:00Z --state dead,zombie
  heartprobe events --target web-5 --actions
  heartprobe events --follow")]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct EventsArgs {
    /// Begin at this time: 2h for two hours ago, 03:12, 2026-01-31 or '2026-01-31 03:00' in local time, or as in RFC 3339
    #[arg(long, value_name = "TIME")]
    since: Option<String>,

    /// End at this time, in the same format [default: now]
    #[arg(long, value_name = "TIME")]
    until: Option<String>,

    /// Only targets of this group
    #[arg(long)]
    group: Option<String>,

    /// Only this target, or GROUP/TARGET, with its services
    #[arg(long)]
    target: Option<String>,

    /// Only changes to these states, comma-separated
    #[arg(long, value_name = "STATES")]
    state: Option<String>,

    /// Also show the beginning and the end of maintenance. These rows have no group and no states
    #[arg(long, conflicts_with = "state")]
    maintenance: bool,

    /// Also show what rules and agents have done, such as drains and restarts. These rows have no states
    #[arg(long)]
    actions: bool,

    /// Show at most this many: the newest [default: 100; with --csv all]
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: Option<u16>,

    /// Also show new events as they happen. With `--output json` each is a line
    #[arg(long, conflicts_with = "until")]
    follow: bool,

    /// Print comma-separated values (RFC 4180), newest first
    #[arg(long, conflicts_with_all = ["output", "follow"])]
    csv: bool,

    #[command(flatten)]
    api: ApiArgs,
}

impl EventsArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let [since, until] = match period::read(self.since.as_deref(), self.until.as_deref(), None)
        {
            Ok(period) => period,
            Err(error) => return Ok(refuse(&error)),
        };
        let path = |limit: Option<u16>, since: Option<&str>| {
            let filters = [
                ("limit", limit.map(|limit| limit.to_string())),
                ("maintenance", self.maintenance.then(|| "true".to_owned())),
                ("actions", self.actions.then(|| "true".to_owned())),
                ("since", since.map(str::to_owned)),
                ("until", until.clone()),
                ("group", self.group.clone()),
                ("target", self.target.clone()),
                ("state", self.state.clone()),
            ];
            format!("events?{}", query(filters))
        };
        let first = path(self.limit, since.as_deref());
        if self.follow {
            // The monitor need not search its whole history each time.
            let next = path(Some(1_000), Some("1h"));
            return runtime()?.block_on(follow(&self.api, &first, &next));
        }
        if self.csv { self.api.print_csv(&first) } else { self.api.get(&first, list) }
    }
}

/// Tells the new events of a page from those of earlier pages.
#[derive(Default)]
pub struct PrintedEvents {
    last_id: u64,
    /// Steps of actions have no rising ids, and can arrive late from another monitor.
    actions: HashSet<String>,
    /// The time of the oldest event on the first page. Earlier steps were not wanted.
    start: Option<u64>,
}

impl PrintedEvents {
    /// Returns the events of a page that no earlier page had.
    pub fn add(&mut self, mut page: Vec<ListedEvent>) -> Vec<ListedEvent> {
        let oldest = page.last().map_or(0, |listed| listed.event.time);
        let start = *self.start.get_or_insert(oldest);
        let steps = page.iter().filter_map(|listed| listed.action.as_ref());
        let known =
            std::mem::replace(&mut self.actions, steps.map(|step| step.id.clone()).collect());
        page.retain(|listed| match &listed.action {
            Some(step) => listed.event.time >= start && !known.contains(&step.id),
            None => listed.event.id > self.last_id,
        });
        let ids = page.iter().map(|listed| listed.event.id);
        self.last_id = ids.fold(self.last_id, u64::max);
        page
    }
}

/// Prints events until it is interrupted.
async fn follow(api: &ApiArgs, first: &str, next: &str) -> anyhow::Result<ExitCode> {
    let mut path = first;
    let mut printed = PrintedEvents::default();
    loop {
        let page: EventPage<ListedEvent> = match api.ask(Method::GET, path, Bytes::new()).await? {
            Ok(answer) => read(&answer)?,
            Err(code) => return Ok(code),
        };
        let events = printed.add(page.events);
        if api.is_json() {
            for event in events.iter().rev() {
                stdout::line(serde_json::to_string(event)?)?;
            }
        } else {
            stdout::print(text(&events))?;
        }
        path = next;
        sleep(FOLLOW_INTERVAL).await;
    }
}

fn list(page: &EventPage<ListedEvent>) -> (String, bool) {
    let missing = page.missing.as_ref();
    let missing = missing.map_or_else(String::new, |missing| format!("{missing}\n"));
    if page.events.is_empty() {
        return (format!("no such events\n{missing}"), true);
    }
    let more = if page.next.is_some() {
        "there are earlier ones; --limit shows up to 1000, --csv all\n"
    } else {
        ""
    };
    (format!("{missing}{more}{}", text(&page.events)), true)
}

/// Returns them as people read them: the newest last.
fn text(events: &[ListedEvent]) -> String {
    let name = |state: Option<State>| state.map_or("-", State::name);
    let rows = events.iter().rev().map(|ListedEvent { event, action, .. }| {
        let service = event.service.iter().map(|service| format!(" {service}"));
        [
            humantime::format_rfc3339_seconds(event.happened()).to_string(),
            event.group.to_string(),
            format!("{}{}", event.target, service.collect::<String>()),
            // The same state again is a trace, not another death.
            if action.is_some() {
                "action".to_owned()
            } else if event.is_maintenance() {
                "maintenance".to_owned()
            } else if event.from == event.to {
                format!("still {}", name(event.to))
            } else {
                format!("{} -> {}", name(event.from), name(event.to))
            },
            event.explanation(),
        ]
    });
    let rows: Vec<_> = rows.collect();
    fmt::from_fn(|f| write_table(f, &rows, Alignment::Left)).to_string()
}
