//! Divides the orders of a rule between its two files, so that a change rewrites few of them.
//!
//! `RULE.json` has the unfinished orders and the latest finished ones. These move in batches to
//! `RULE.later.json`. Releases up to 0.10.0 have also left unfinished orders there.

use std::{borrow::Cow, collections::HashSet};

use heartprobe_incidents::Evidence;
use heartprobe_live::events::Subject;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::orders::shared_orders::TargetOrders;

/// How many finished orders stay in `RULE.json`, which an outage rewrites about three times. With a
/// full `RULE.later.json`, this number writes least.
pub(super) const MAX_RECENT: usize = 25;

/// What `RULE.later.json` holds.
#[derive(Debug, Default)]
pub(super) struct LaterFile {
    /// The ids of its finished orders.
    finished: HashSet<String>,
    /// The subjects of its unfinished orders. Copies in `RULE.json` hide these while they last.
    unfinished: Vec<Subject>,
    /// Whether its content is known.
    is_known: bool,
}

/// An object, because a bare list would be taken for the orders of a removed rule.
#[derive(Serialize, Deserialize)]
struct LaterContent<O> {
    orders: Vec<O>,
}

impl LaterFile {
    /// Returns the content of `RULE.json`, and that of this file if it must change. Empty content
    /// stands for no file.
    pub fn divide(&mut self, orders: &[TargetOrders]) -> (Vec<u8>, Option<Vec<u8>>) {
        let (finished, mut main): (Vec<_>, Vec<_>) =
            orders.iter().partition(|orders| orders.is_done());
        let recent = finished.iter().copied();
        let recent: Vec<_> =
            recent.filter(|orders| !self.finished.contains(&orders.newest.id)).collect();
        let lasts = |subject: &Subject| main.iter().any(|one| one.newest.subject() == *subject);
        let is_obsolete =
            !self.unfinished.iter().all(lasts) || finished.is_empty() && !self.finished.is_empty();
        if self.is_known && !is_obsolete && recent.len() <= MAX_RECENT {
            main.extend(recent);
            return (encode_main(&main), None);
        }
        self.finished = finished.iter().map(|orders| orders.newest.id.clone()).collect();
        self.unfinished.clear();
        self.is_known = true;
        let orders: Vec<_> = finished.into_iter().map(to_stored).collect();
        let content = (!orders.is_empty()).then(|| encode(&LaterContent { orders }));
        (encode_main(&main), Some(content.unwrap_or_default()))
    }
}

fn encode(content: &impl Serialize) -> Vec<u8> {
    // Texts and numbers alone always have a JSON form.
    serde_json::to_vec(content).unwrap_or_default()
}

fn encode_main(orders: &[&TargetOrders]) -> Vec<u8> {
    let orders: Vec<_> = orders.iter().copied().map(to_stored).collect();
    if orders.is_empty() { Vec::new() } else { encode(&orders) }
}

/// Drops the details of a finished order's incident. The rest must stay: a monitor whose start is
/// still under way sends this end after it, and the receiver must recognize the alert.
fn to_stored(orders: &TargetOrders) -> Cow<'_, TargetOrders> {
    let mut orders = Cow::Borrowed(orders);
    if orders.is_done()
        && let Some(notice) = &mut orders.to_mut().newest.incident
    {
        let report = &mut notice.report;
        notice.output = None;
        report.lasting_summary = None;
        report.check = None;
        report.tried = None;
        report.follows = Vec::new();
        report.successors = Vec::new();
        report.times = Vec::new();
        report.reason = String::new();
        report.evidence = Evidence::default();
    }
    orders
}

/// The content of a rule's two files.
pub(super) struct StoredOrders {
    /// The long finished ones first, because those are the first to be evicted.
    pub orders: Vec<TargetOrders>,
    pub later: LaterFile,
}

impl StoredOrders {
    pub fn parse(main: Option<&[u8]>, later: Option<&[u8]>) -> Self {
        let mut orders = parse_file(later, &mut None);
        let (finished, unfinished): (Vec<_>, Vec<_>) =
            orders.iter().partition(|orders| orders.is_done());
        let later = LaterFile {
            finished: finished.iter().map(|orders| orders.newest.id.clone()).collect(),
            unfinished: unfinished.iter().map(|orders| orders.newest.subject()).collect(),
            is_known: true,
        };
        let main = parse_file(main, &mut None);
        // A host keeps its old end in the second file while it fails again.
        let current: HashSet<_> = main.iter().map(|orders| orders.newest.subject()).collect();
        orders.retain(|orders| !current.contains(&orders.newest.subject()));
        orders.extend(main);
        Self { orders, later }
    }
}

/// If the file with this name is damaged, returns why, and the content with its readable orders.
/// The monitor never writes an empty file, so that is damage too.
pub(super) fn salvage(name: &str, text: &[u8]) -> Option<(serde_json::Error, Vec<u8>)> {
    let mut failure = None;
    let orders = parse_file(Some(text), &mut failure);
    let failure = failure?;
    let content = if orders.is_empty() {
        Vec::new()
    } else if name.strip_suffix(".later").is_some() {
        encode(&LaterContent { orders })
    } else {
        encode(&orders)
    };
    Some((failure, content))
}

/// Returns the readable orders of a file.
fn parse_file(text: Option<&[u8]>, failure: &mut Option<serde_json::Error>) -> Vec<TargetOrders> {
    let Some(text) = text else {
        return Vec::new();
    };
    // Untyped JSON takes far more memory, so it is only the last resort.
    let whole = serde_json::from_slice(text)
        .or_else(|_| serde_json::from_slice(text).map(|LaterContent { orders }| orders));
    if let Ok(orders) = whole {
        return orders;
    }
    let items = serde_json::from_slice(text).and_then(|mut content: Value| {
        let list = content.get_mut("orders").map(Value::take);
        Vec::<Value>::deserialize(list.unwrap_or(content))
    });
    let items = items.map_err(|error| *failure = Some(error));
    let orders = items.unwrap_or_default().into_iter().filter_map(|item| {
        let orders = TargetOrders::deserialize(item);
        orders.map_err(|error| *failure = Some(error)).ok()
    });
    orders.collect()
}
