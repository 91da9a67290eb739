//! What the view asks the monitor, once a second.

use std::time::{Duration, Instant, SystemTime};

use heartprobe_fleet::TargetId;
use heartprobe_history::PastEvent;
use heartprobe_web::api::{
    events::EventPage, states::FleetStates, summary::FleetSummary, target::TargetDetail,
    targets::TargetPage,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::{
    sync::{mpsc, watch},
    time::sleep,
};

use crate::commands::{
    api::{ApiClient, LastAnswer, query},
    too_old::TooOld,
};

/// Time between an answer and the next question. A slow monitor gets more: as long as it needed.
const PAUSE: Duration = Duration::from_secs(1);

/// How many targets and events are asked for: more than any terminal has lines.
const LISTED: usize = 200;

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
    /// The last events, newest first.
    pub events: Vec<PastEvent>,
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
    events: Vec<PastEvent>,
}

/// Sends an answer each second, and at once when the user looks at something else.
pub async fn ask_repeatedly(
    api: ApiClient,
    mut queries: watch::Receiver<TopQuery>,
    answers: mpsc::Sender<anyhow::Result<TopAnswer>>,
) {
    let mut last = LastAnswers::default();
    loop {
        let query = queries.borrow_and_update().clone();
        let asked = async {
            let begin = Instant::now();
            let answer = Box::pin(ask(&api, &query, &mut last)).await;
            // If nobody waits for it any more, there are no more queries either.
            let _ = answers.send(answer).await;
            sleep(PAUSE.max(begin.elapsed())).await;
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
    let targets = async {
        match api.get(&targets(wanted, TROUBLE)).await {
            Err(error) if TooOld::lacks(&error, "lossy") => {
                api.get(&targets(wanted, TROUBLE.trim_end_matches(",lossy")))
                    .await
            }
            page => page,
        }
    };
    let opened = async {
        let Some(id) = opened else { return Ok(None) };
        let [group, target] =
            [&id.group, &id.target].map(|name| utf8_percent_encode(name, NON_ALPHANUMERIC));
        let target = api.get(&format!("targets/{group}/{target}")).await;
        target.map(Some)
    };
    let (summary, states, targets, opened, events) = tokio::try_join!(
        api.get_again("summary", &mut last.summary),
        api.get_again("states?behind=true&paging=true", &mut last.states),
        targets,
        opened,
        last.events.read(api, filters)
    )?;
    Ok(TopAnswer {
        query: wanted.clone(),
        at,
        summary,
        states,
        targets,
        events,
        opened,
    })
}

/// Returns where the list of targets is.
fn targets(wanted: &TopQuery, trouble: &str) -> String {
    // Who searches for a host wants to see it in any state.
    let in_trouble = !wanted.all && wanted.text.is_empty();
    let text = Some(&wanted.text).filter(|text| !text.is_empty());
    let order = match wanted.order {
        TopOrder::Worst => Some("worst"),
        TopOrder::Newest => Some("newest"),
        TopOrder::Configured => None,
    };
    let filters = query([
        ("limit", Some(LISTED.to_string())),
        ("group", wanted.group.clone()),
        ("text", text.cloned()),
        ("state", in_trouble.then(|| trouble.to_owned())),
        ("order", order.map(str::to_owned)),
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
    async fn read(&mut self, api: &ApiClient, filters: String) -> anyhow::Result<Vec<PastEvent>> {
        if self.filters != filters {
            *self = Self {
                filters,
                ..Self::default()
            };
        }
        let begin = Instant::now();
        let since = self.asked.map(|asked| asked.elapsed() + OVERLAP);
        let limits = query([
            ("limit", Some(LISTED.to_string())),
            ("since", since.map(|age| format!("{}s", age.as_secs()))),
        ]);
        let page: EventPage = api
            .get(&format!("events?{limits}&{}", self.filters))
            .await?;
        let newest = self.events.first().map_or(0, |event| event.id);
        let new = page.events.into_iter().filter(|event| event.id > newest);
        self.events.splice(..0, new);
        self.events.truncate(LISTED);
        self.asked = Some(begin);
        Ok(self.events.clone())
    }
}
