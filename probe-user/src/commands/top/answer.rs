//! What the view asks the monitor, once a second.

use std::{
    collections::HashSet,
    time::{Duration, Instant, SystemTime},
};

use heartprobe_fleet::TargetId;
use heartprobe_web::api::{
    delays::DelayReport,
    events::{EventPage, ListedEvent},
    states::FleetStates,
    summary::FleetSummary,
    target::TargetDetail,
    targets::{TargetPage, TargetSummary},
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::{
    sync::{mpsc, watch},
    time::sleep,
};

use crate::commands::api::{ApiClient, LastAnswer, query};

/// Time between an answer and the next question. A slow monitor gets more: as long as it needed.
const PAUSE: Duration = Duration::from_secs(1);

/// How many targets and events are asked for: all of a /24.
const LISTED: usize = 256;

/// The first answers follow each other faster, to show a new monitor's first replies at once.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const WARM_UP: Duration = Duration::from_secs(2);

/// How many of each host's last pings are asked for: all that the monitor keeps.
const PINGS: usize = 90;

/// How many of a healthy fleet's lossiest hosts precede the slowest.
const LOSSIEST: usize = 3;

/// The states of targets that are worth a line.
const TROUBLE: &str = "dead,zombie,critical,unknown,overloaded,lossy";

/// New events are asked for from this long before the last question on, so that none is left out.
const OVERLAP: Duration = Duration::from_secs(2);

/// What the user looks at.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopQuery {
    /// The only group that is listed; `None`: all of them.
    pub group: Option<String>,
    /// A part of the names or addresses of the targets that are listed.
    pub text: String,
    /// Whether targets that are up are listed, too.
    pub all: bool,
    /// Which of them come first.
    pub order: TopOrder,
    /// The target whose details are shown.
    pub opened: Option<TargetId>,
}

/// In which order targets are listed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TopOrder {
    /// By state.
    #[default]
    Worst,
    /// By the time of the last change.
    Newest,
    /// As in the configuration.
    Configured,
    /// Hosts that have ever answered first.
    Answered,
    /// By the last round-trip time.
    Rtt,
    Jitter,
    Loss,
}

impl TopOrder {
    const fn is_measured(self) -> bool {
        matches!(self, Self::Rtt | Self::Jitter | Self::Loss)
    }
}

impl TopQuery {
    /// Returns whether only hosts in trouble are listed. A search or a ranking covers all states.
    pub fn is_for_trouble(&self) -> bool {
        !self.all && self.text.is_empty() && !self.order.is_measured()
    }
}

/// What the monitor has answered.
#[derive(Debug)]
pub struct TopAnswer {
    /// What it was asked.
    pub query: TopQuery,
    /// When it was asked, by the clock of this machine.
    pub at: SystemTime,
    /// How many targets are in which state, and the state of the monitor.
    pub summary: FleetSummary,
    /// The state of each target.
    pub states: FleetStates,
    /// The targets in the list.
    pub targets: TargetPage,
    /// Whether these are the lossiest and slowest targets, because none is in trouble.
    pub lists_outliers: bool,
    /// The groups' round-trip times and loss; `None` if the monitor gave none in time.
    pub delays: Option<DelayReport>,
    /// The last events and steps of actions, newest first.
    pub events: Vec<ListedEvent>,
    /// The target whose details are shown.
    pub opened: Option<TargetDetail>,
}

/// What is known from the answers before.
#[derive(Default)]
struct LastAnswers {
    summary: LastAnswer,
    states: LastAnswer,
    events: LastEvents,
}

/// The last events of a group or a target. Once they are known, only new ones are asked for.
#[derive(Default)]
struct LastEvents {
    filters: String,
    asked: Option<Instant>,
    events: Vec<ListedEvent>,
}

/// Sends an answer each second, and at once when the user looks at something else.
pub async fn ask_repeatedly(
    api: ApiClient,
    mut queries: watch::Receiver<TopQuery>,
    answers: mpsc::Sender<anyhow::Result<TopAnswer>>,
) {
    let mut last = LastAnswers::default();
    let start = Instant::now();
    loop {
        let query = queries.borrow_and_update().clone();
        let asked = async {
            let begin = Instant::now();
            let answer = Box::pin(ask(&api, &query, &mut last)).await;
            // If nobody waits for it any more, there are no more queries either.
            let _ = answers.send(answer).await;
            let pause = if start.elapsed() < WARM_UP { FIRST_PAUSE } else { PAUSE };
            // A ranking reads the whole fleet, so it gets at most a fifth of a core.
            let factor = if query.order.is_measured() { 4 } else { 1 };
            sleep(pause.max(begin.elapsed() * factor)).await;
        };
        tokio::select! {
            changed = queries.changed() => if changed.is_err() { return },
            () = asked => {}
        }
    }
}

async fn ask(
    api: &ApiClient,
    wanted: &TopQuery,
    last: &mut LastAnswers,
) -> anyhow::Result<TopAnswer> {
    let at = SystemTime::now();
    let opened = wanted.opened.as_ref();
    let filters = event_filters(wanted);
    // This pass over all targets may fail on a busy monitor, which must not hide the verdicts.
    let delays = async { Ok(api.get::<DelayReport>("delays").await.ok()) };
    let opened = async {
        let Some(id) = opened else { return Ok(None) };
        let [group, target] =
            [&id.group, &id.target].map(|name| utf8_percent_encode(name, NON_ALPHANUMERIC));
        let target = api.get(&format!("targets/{group}/{target}")).await;
        target.map(Some)
    };
    let list = targets(wanted);
    let (summary, states, mut targets, mut delays, opened, events) = tokio::try_join!(
        api.get_again("summary", &mut last.summary),
        api.get_again("states?behind=true&paging=true", &mut last.states),
        api.get::<TargetPage>(&list),
        delays,
        opened,
        last.events.read(api, filters)
    )?;
    let mut lists_outliers = false;
    if wanted.is_for_trouble()
        && targets.targets.is_empty()
        && let Some(delays) = &mut delays
    {
        targets.targets = if wanted.group.is_some() {
            let filter = query([("group", wanted.group.clone())]);
            take_outliers(&mut api.get(&format!("delays?{filter}")).await?)
        } else {
            take_outliers(delays)
        };
        lists_outliers = !targets.targets.is_empty();
    }
    Ok(TopAnswer {
        query: wanted.clone(),
        at,
        summary,
        states,
        targets,
        lists_outliers,
        delays,
        events,
        opened,
    })
}

/// Returns the lossiest hosts and then the slowest, each once.
fn take_outliers(delays: &mut DelayReport) -> Vec<TargetSummary> {
    let mut hosts: Vec<_> = delays.lossiest.drain(..).take(LOSSIEST).collect();
    delays.slowest.retain(|slow| hosts.iter().all(|lossy| lossy.id != slow.id));
    hosts.append(&mut delays.slowest);
    hosts
}

/// Returns where the list of targets is.
fn targets(wanted: &TopQuery) -> String {
    let text = Some(&wanted.text).filter(|text| !text.is_empty());
    let order = match wanted.order {
        TopOrder::Worst => Some("worst"),
        TopOrder::Newest => Some("newest"),
        TopOrder::Configured => None,
        TopOrder::Answered => Some("answered"),
        TopOrder::Rtt => Some("rtt"),
        TopOrder::Jitter => Some("jitter"),
        TopOrder::Loss => Some("loss"),
    };
    let filters = query([
        ("limit", Some(LISTED.to_string())),
        ("group", wanted.group.clone()),
        ("text", text.cloned()),
        ("state", wanted.is_for_trouble().then(|| TROUBLE.to_owned())),
        ("order", order.map(str::to_owned)),
        ("sparkline", Some(PINGS.to_string())),
    ]);
    format!("targets?{filters}")
}

/// Returns which events are shown: those of the opened target, or of the group.
fn event_filters(wanted: &TopQuery) -> String {
    let opened = wanted.opened.as_ref();
    let group = opened.map(|id| id.group.to_string());
    query([
        ("group", group.or_else(|| wanted.group.clone())),
        ("target", opened.map(|id| id.target.to_string())),
    ])
}

impl LastEvents {
    async fn read(&mut self, api: &ApiClient, filters: String) -> anyhow::Result<Vec<ListedEvent>> {
        if self.filters != filters {
            *self = Self { filters, ..Self::default() };
        }
        let begin = Instant::now();
        let since = self.asked.map(|asked| asked.elapsed() + OVERLAP);
        let limits = query([
            ("limit", Some(LISTED.to_string())),
            ("since", since.map(|age| format!("{}s", age.as_secs()))),
        ]);
        let path = format!("events?actions=true&{limits}&{}", self.filters);
        let page: EventPage<ListedEvent> = api.get(&path).await?;
        self.add(page.events);
        self.asked = Some(begin);
        Ok(self.events.clone())
    }

    /// Adds those of the newest events that are not known yet. Steps of actions have no rising ids.
    fn add(&mut self, mut page: Vec<ListedEvent>) {
        let newest = self.events.iter().map(|listed| listed.event.id).max();
        let steps = self.events.iter().filter_map(|known| known.action.as_ref());
        let steps: HashSet<_> = steps.map(|step| &step.id).collect();
        page.retain(|listed| match &listed.action {
            Some(step) => !steps.contains(&step.id),
            None => listed.event.id > newest.unwrap_or(0),
        });
        self.events.splice(..0, page);
        self.events.truncate(LISTED);
    }
}
