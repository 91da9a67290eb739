//! What hosts in trouble have in common: a label or a network that few others have.

use std::{cmp::Reverse, collections::HashMap, net::IpAddr, sync::Arc};

use axum::{
    extract::{Query, State as Shared},
    response::Response,
};
use heartprobe_state::overview::Overview;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::{answer, parameters::StateList};
use crate::WebState;

/// The most properties in an answer.
const LISTED: usize = 5;

/// The label under which networks are listed: /24 for IPv4, /64 for IPv6.
const NETWORK: &str = "network";

/// Which targets are asked for.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct CommonFilter {
    /// In one of these states
    #[param(inline, style = Form, explode = false)]
    state: StateList,
}

/// What they have in common.
#[derive(Debug, Serialize, ToSchema)]
struct CommonReport {
    /// How many targets are in these states.
    targets: u32,
    /// The labels that stand out, the one of most targets first.
    common: Vec<CommonLabel>,
}

/// A label that many of them have.
#[derive(Debug, Serialize, ToSchema)]
struct CommonLabel {
    /// The name of the label, or `network`.
    label: String,
    /// Its value.
    value: String,
    /// How many of them have it.
    targets: u32,
    /// How many of all targets have it.
    of: u32,
}

/// How many targets have a property.
#[derive(Clone, Copy, Debug, Default)]
struct Share {
    wanted: u32,
    all: u32,
}

impl Share {
    fn add(&mut self, other: Self) {
        self.wanted += other.wanted;
        self.all += other.all;
    }

    fn of(self, whole: u32) -> f64 {
        f64::from(self.wanted) / f64::from(whole)
    }

    /// Returns whether it stands out: most of the wanted targets have it, or it has mostly wanted ones. And these are at least
    /// twice as many as chance would have it, or the others less than half as many.
    fn stands_out(self, fleet: Self) -> bool {
        let (inside, covered) = (self.of(self.all), self.of(fleet.wanted));
        let usual = fleet.of(fleet.all);
        let is_unusual = inside >= 2.0 * usual || 1.0 - inside < (1.0 - usual) / 2.0;
        self.wanted >= 2 && (inside > 0.5 || covered > 0.5) && is_unusual
    }
}

pub(super) fn router() -> OpenApiRouter<Arc<WebState>> {
    OpenApiRouter::new().routes(routes!(get_common))
}

/// Returns what targets in these states have in common, apart from those in maintenance
#[utoipa::path(get, path = "/common", params(CommonFilter), responses((status = 200, body = CommonReport)))]
async fn get_common(
    Shared(shared): Shared<Arc<WebState>>,
    Query(filter): Query<CommonFilter>,
) -> Response {
    let overview = shared.web.exporter.live.overview();
    answer(&read(&overview, &filter.state))
}

fn read(overview: &Overview<'_>, states: &StateList) -> CommonReport {
    let fleet = &overview.fleet;
    let mut whole = Share::default();
    // Targets share their labels: a million of them have a few thousand sets.
    let (mut sets, mut networks) = (HashMap::<_, Share>::new(), HashMap::<_, Share>::new());
    for (index, target) in fleet.iter() {
        // Why those in maintenance are down is known.
        let is_wanted = states.contains(overview.verdict(index).state())
            && !overview.maintenance.contains_key(&index);
        let one = Share {
            wanted: is_wanted.into(),
            all: 1,
        };
        whole.add(one);
        let group = fleet.class_of(target).group;
        sets.entry((group, target.labels)).or_default().add(one);
        if let Some(at) = target.address {
            networks.entry(network(at.ip())).or_default().add(one);
        }
    }
    let mut labels = HashMap::<(&str, &str), Share>::new();
    for (&(group, set), &share) in &sets {
        let group = &fleet.groups[group as usize];
        let own = (set as usize).checked_sub(1).map(|set| &fleet.labels[set]);
        let own = own.into_iter().flat_map(|set| set.iter());
        labels.entry(("group", &group.name)).or_default().add(share);
        for (name, value) in group.labels.iter().chain(own) {
            labels.entry((name, value)).or_default().add(share);
        }
    }
    let networks = networks
        .into_iter()
        .map(|(network, share)| (NETWORK.to_owned(), network.to_string(), share));
    let labels = labels
        .into_iter()
        .map(|((name, value), share)| (name.to_owned(), value.to_owned(), share));
    let mut common: Vec<_> = labels
        .chain(networks)
        .filter(|(.., share)| share.stands_out(whole))
        .map(|(label, value, share)| CommonLabel {
            label,
            value,
            targets: share.wanted,
            of: share.all,
        })
        .collect();
    common.sort_by_cached_key(|found| {
        let name = (found.label.clone(), found.value.clone());
        (Reverse(found.targets), found.of, name)
    });
    common.truncate(LISTED);
    CommonReport {
        targets: whole.wanted,
        common,
    }
}

fn network(ip: IpAddr) -> IpNet {
    let length = if ip.is_ipv4() { 24 } else { 64 };
    IpNet::new(ip, length).map_or(ip.into(), |network| network.trunc())
}
