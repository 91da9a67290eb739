//! What this monitor knows of its cluster.

use std::{
    collections::BTreeMap,
    sync::{Arc, mpsc},
};

use heartprobe_cluster::{
    Membership,
    faults::FaultSubject,
    leader::Candidacy,
    list_differences,
    members::Members,
    page_urls::{PageUrls, VERSION},
};
use heartprobe_fleet::TargetId;
use heartprobe_incidents::Role;
use heartprobe_live::{leadership::Leadership, snapshot::Live};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::clock;
use heartprobe_web::api::cluster::{
    ClusterReader, ClusterReport, MemberReport, VoteAnswer, VoteReport,
};
use tokio::sync::{oneshot, watch};

use super::publisher::PublisherMessage;

/// A cluster as this monitor sees it.
pub struct ClusterView {
    membership: Membership,
    pub members: watch::Receiver<Members>,
    leadership: watch::Receiver<Leadership>,
    live: Arc<Live>,
    publisher: mpsc::Sender<PublisherMessage>,
}

impl ClusterView {
    /// Takes part in the election of the leader, and follows the cluster.
    ///
    /// # Errors
    /// When certificates for etcd cannot be read.
    pub fn start(
        membership: &Membership,
        members: watch::Receiver<Members>,
        metrics: &MonitorMetrics,
        live: Arc<Live>,
        publisher: mpsc::Sender<PublisherMessage>,
    ) -> anyhow::Result<(Self, Candidacy)> {
        let names = membership.members.iter().map(|member| member.name.clone());
        let choice = membership.leader.clone();
        let candidacy = Candidacy::start(choice, names.collect(), membership.own, members.clone())?;
        let leadership = candidacy.leadership();
        heartprobe_cluster::metrics::show_leadership(metrics, move || {
            leadership.borrow().term(clock::boot_time()).is_some()
        });
        let peers = members.clone();
        live.observed.sessions.relays.set_peers(Box::new(move |source| {
            let peers = peers.borrow();
            let mut addresses = peers.iter().filter_map(|peer| peer.address);
            addresses.any(|address| address.ip().to_canonical() == source)
        }));
        let view = Self {
            membership: membership.clone(),
            members,
            leadership: candidacy.leadership(),
            live,
            publisher,
        };
        Ok((view, candidacy))
    }

    /// Describes the groups that at least half of the heard monitors list differently from this one.
    pub fn differing_lists(&self) -> BTreeMap<FaultSubject, String> {
        let members = self.members.borrow().clone();
        let own = self.membership.own;
        let heard = members.iter().filter(|member| member.is_heard()).count();
        let groups = list_differences::by_group(&members, own).into_iter();
        let outvoted = groups.filter(|(_, peers)| 2 * peers.len() >= heard);
        outvoted
            .map(|(group, peers)| {
                let [here, there] = [own, peers[0]].map(|member| {
                    members[member].fleet.as_ref().map_or(0, |fleet| fleet.targets(&group))
                });
                let peer = &self.membership.members[peers[0]].name;
                let details = if here == there {
                    format!("its targets have other names on {peer}")
                } else {
                    format!("it has {here} targets, but {there} on {peer}")
                };
                let title = format!("group {group} differs from other monitors");
                (FaultSubject { id: group.to_string(), title }, details)
            })
            .collect()
    }

    /// Returns this monitor's part in naming incidents.
    pub fn role(&self) -> Role {
        if !self.membership.rules.has_quorum(&self.members.borrow()) {
            Role::Unable
        } else if self.leadership.borrow().term(clock::boot_time()).is_some() {
            Role::Leader
        } else {
            Role::Follower
        }
    }
}

impl ClusterReader for ClusterView {
    fn report(&self) -> ClusterReport {
        let members = self.members.borrow().clone();
        let leadership = self.leadership.borrow().clone();
        let term = leadership.term(clock::boot_time());
        let Membership { members: configured, own, rules, .. } = &self.membership;
        let peers = self.live.extensions.board::<PageUrls>();
        let reports = configured.iter().zip(&*members).enumerate();
        let reports = reports.map(|(number, (configured, member))| MemberReport {
            version: if number == *own {
                Some(VERSION.to_owned())
            } else if member.is_heard() {
                peers.version_of(&configured.name)
            } else {
                None
            },
            name: configured.name.to_string(),
            address: format!("{}:{}", configured.host, configured.port),
            live: member.is_live,
            heard: member.is_heard(),
            indirect: member.is_live && !member.is_heard() && !member.is_direct,
            clock_offset_seconds: member.clock_offset.filter(|_| member.is_heard()),
            fit: member.is_fit,
            unfit_reasons: member.reasons.iter().map(|reason| reason.name().to_owned()).collect(),
        });
        ClusterReport {
            monitor: configured[*own].name.to_string(),
            quorum: rules.has_quorum(&members),
            unheard: self.membership.describe_unheard(&members),
            leader: leadership.leader.map(|leader| leader.to_string()),
            leads: term.is_some(),
            fencing_token: term.and_then(|term| term.token),
            targets: self.live.fleet.load().len(),
            members: reports.collect(),
        }
    }

    fn votes(&self, target: &TargetId) -> VoteAnswer {
        let (answer, votes) = oneshot::channel();
        // If the publisher has ended, so does the answer.
        let _ = self.publisher.send(PublisherMessage::Votes(target.clone(), answer));
        let members = self.membership.members.iter();
        let names = members.map(|member| member.name.to_string());
        let names: Vec<_> = names.collect();
        Box::pin(async move {
            let votes = votes.await.ok()?;
            let state = |monitor| {
                let vote = votes.iter().find(|(voter, _)| *voter == monitor);
                vote.map(|(_, state)| state.name().to_owned())
            };
            let votes = names.into_iter().enumerate();
            let votes = votes.map(|(number, monitor)| VoteReport { monitor, state: state(number) });
            Some(votes.collect())
        })
    }
}
