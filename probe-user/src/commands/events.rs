//! `heartprobe events`.

mod table;

use std::{collections::HashSet, process::ExitCode, time::Duration};

use heartprobe_os::{
    program::{refuse, runtime},
    stdout,
};
use heartprobe_web::api::events::{EventPage, ListedEvent};
use tokio::time::sleep;

use self::table::Rows;
use super::{
    api::{ApiArgs, ApiClient, query},
    period,
};

/// How often new events are asked for.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// The most events that one answer has.
const PAGE: usize = 1_000;

/// How many answers are read to fill the table, whose rows can each stand for many events.
const MAX_PAGES: usize = 50;

/// Show the state changes of targets and services, and the changes of the fleet
///
/// In the table, hosts that change together share a row, such as those behind a dead parent. Each
/// death has its own row. --csv and --output json list each state change by itself.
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

    /// Show at most this many rows: the newest [default: 100; with --csv all]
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
        let is_table = !self.csv && !self.api.is_json();
        let path = |since: Option<String>| {
            let filters = [
                ("maintenance", self.maintenance.then(|| "true".to_owned())),
                ("actions", self.actions.then(|| "true".to_owned())),
                ("fleet", is_table.then(|| "true".to_owned())),
                ("since", since),
                ("until", until.clone()),
                ("group", self.group.clone()),
                ("target", self.target.clone()),
                ("state", self.state.clone()),
            ];
            format!("events?{}", query(filters))
        };
        let first = path(since);
        let limit = self.limit.map_or(100, usize::from);
        if self.csv {
            let limit = query([("limit", self.limit.map(|limit| limit.to_string()))]);
            return self.api.print_csv(&format!("{first}&{limit}"));
        }
        if !is_table && !self.follow {
            let path = format!("{first}&limit={limit}");
            return self.api.get(&path, |_: &EventPage<ListedEvent>| (String::new(), true));
        }
        let client = self.api.client()?;
        let runtime = runtime()?;
        let page = if is_table {
            runtime.block_on(read_rows(&client, &first, limit))
        } else {
            runtime.block_on(client.get(&format!("{first}&limit={limit}")))
        };
        let page = match page {
            Ok(page) => page,
            Err(error) => return Ok(refuse(&error)),
        };
        if self.follow {
            // The monitor need not search its whole history each time.
            let next = format!("{}&limit={PAGE}", path(Some("1h".to_owned())));
            return runtime.block_on(follow(&client, page.events, &next, is_table, limit));
        }
        stdout::print(list(&page, limit))?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns the newest events as one page, enough of them for more than `limit` rows.
async fn read_rows(
    client: &ApiClient,
    path: &str,
    limit: usize,
) -> anyhow::Result<EventPage<ListedEvent>> {
    let size = PAGE.min(limit + 1);
    let mut all: EventPage<ListedEvent> = client.get(&format!("{path}&limit={size}")).await?;
    for _ in 1..MAX_PAGES {
        if all.next.is_none() || Rows::of(&all.events).count() > limit {
            break;
        }
        let after = query([("after", all.next)]);
        let page: EventPage<_> = client.get(&format!("{path}&limit={PAGE}&{after}")).await?;
        all.events.extend(page.events);
        all = EventPage { events: all.events, ..page };
    }
    Ok(all)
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

/// Prints up to `limit` rows of the `first` events, and then new ones until it is interrupted.
async fn follow(
    client: &ApiClient,
    first: Vec<ListedEvent>,
    path: &str,
    is_table: bool,
    mut limit: usize,
) -> anyhow::Result<ExitCode> {
    let mut printed = PrintedEvents::default();
    let mut events = printed.add(first);
    loop {
        if is_table {
            stdout::print(Rows::of(&events).text(limit))?;
        } else {
            for event in events.iter().rev() {
                stdout::line(serde_json::to_string(event)?)?;
            }
        }
        limit = PAGE;
        sleep(FOLLOW_INTERVAL).await;
        events = match client.get::<EventPage<ListedEvent>>(path).await {
            Ok(page) => printed.add(page.events),
            Err(error) => return Ok(refuse(&error)),
        };
    }
}

fn list(page: &EventPage<ListedEvent>, limit: usize) -> String {
    let missing = page.missing.as_ref();
    let missing = missing.map_or_else(String::new, |missing| format!("{missing}\n"));
    if page.events.is_empty() {
        return format!("no such events\n{missing}");
    }
    let rows = Rows::of(&page.events);
    let more = if page.next.is_some() || rows.count() > limit {
        "there are earlier ones; --limit shows up to 1000, --csv all\n"
    } else {
        ""
    };
    format!("{missing}{more}{}", rows.text(limit))
}
