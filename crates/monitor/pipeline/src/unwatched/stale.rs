//! Tickets for hosts that answer at their last address, although DNS has withdrawn their names.

use std::{collections::BTreeMap, sync::Arc};

use heartprobe_cluster::faults::UNWATCHED_AFTER;
use heartprobe_fleet::{Fleet, label_texts};
use heartprobe_incidents::{Finding, IncidentKind, Severity, text};
use heartprobe_live::{maintenance::window_of_host, overview::Overview, snapshot::Live};
use heartprobe_net::resolve::VanishedNames;
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

const CAUSE: &str = "stale-address";

#[derive(Debug, Default)]
pub struct StaleAddresses {
    /// The targets of vanished names and since when, and the inputs from which they were found.
    hosts: Vec<(TargetIndex, Moment)>,
    inputs: (Arc<Fleet>, Arc<VanishedNames>),
}

impl StaleAddresses {
    /// A host joins the first ticket whose labels it has. The others share a new one.
    pub fn findings(
        &mut self,
        live: &Live,
        overview: &Overview<'_>,
        now: Moment,
        time: u64,
    ) -> Vec<Finding> {
        let fleet = &overview.fleet;
        let incidents = live.incidents.current();
        let settings = live.incidents.settings.load();
        self.follow_names(live, fleet, now);
        let open = incidents
            .open
            .iter()
            .map(|incident| &incident.headline)
            .filter(|headline| headline.kind == IncidentKind::Unwatched);
        let open = open.filter_map(|headline| {
            Some((headline.scope.finding().filter(|id| id.starts_with(CAUSE))?, &headline.labels))
        });
        let open: BTreeMap<_, _> = open.collect();
        let mut ids = std::iter::once(CAUSE.to_owned())
            .chain((2..u32::MAX).map(|number| format!("{CAUSE}/{number}")));
        let free = ids.find(|id| !open.contains_key(&**id)).unwrap_or_default();
        let mut findings = BTreeMap::new();
        for &(host, since) in &self.hosts {
            let Some(target) = fleet
                .target(host)
                .filter(|_| window_of_host(&overview.maintenance, host).is_none())
            else {
                continue;
            };
            let has = |name: &str, value: &str| fleet.label_of(target, name) == Some(value);
            let known =
                open.iter().find(|(_, labels)| labels.iter().all(|(name, value)| has(name, value)));
            let id = known.map_or(&*free, |entry| entry.0);
            let verdict = overview.verdict(host);
            let finding = findings.entry(id).or_insert_with(|| {
                let group = [("group".into(), fleet.group_of(target).name.clone())];
                let name = format!("{}/{}", group[0].1, target.label());
                Finding {
                    labels: label_texts(fleet.all_labels_of(target).chain(&group)),
                    is_explained: true,
                    ..Finding::unwatched(
                        id,
                        Severity::Info,
                        name,
                        super::began(time, UNWATCHED_AFTER),
                    )
                }
            });
            finding.targets.push(host);
            finding.labels.retain(|name, value| has(name, value));
            let severity = settings.severity(fleet, host, IncidentKind::Down, Severity::Warning);
            finding.severity = finding.severity.max(severity.min(Severity::Warning));
            // A host that has rebooted needs a moment to register its name again.
            let answers = verdict.state().is_up() || verdict.state() == State::Zombie;
            finding.is_explained &= !answers || now < since.max(verdict.since()) + UNWATCHED_AFTER;
        }
        let describe = |finding: Finding| Finding {
            summary: format!(
                "DNS no longer knows {}, such as {}; pings go to the last address",
                text::hosts(finding.targets.len() as u32),
                finding.summary
            ),
            ..finding
        };
        findings.into_values().map(describe).collect()
    }

    fn follow_names(&mut self, live: &Live, fleet: &Arc<Fleet>, now: Moment) {
        let names = live.observed.vanished_names.load_full();
        if Arc::ptr_eq(&self.inputs.0, fleet) && Arc::ptr_eq(&self.inputs.1, &names) {
            return;
        }
        let targets = fleet.iter().take_while(|_| !names.is_empty());
        let stale = targets.filter_map(|(index, target)| {
            let class = fleet.class_of(target);
            let is_watched = class.pinged
                && !class.checks_names()
                && target.address.is_some()
                && fleet.group_of(target).min_up.is_none();
            let since =
                names.get(&*target.host_name().filter(|_| is_watched)?.to_ascii_lowercase())?;
            Some((index, now.saturating_sub(nanos(since.elapsed()))))
        });
        self.hosts = stale.collect();
        self.inputs = (fleet.clone(), names);
    }
}
