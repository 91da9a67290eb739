//! Who leads the cluster: the one monitor that acts on behalf of all. Pings and verdicts do not need a leader.

use std::{sync::Arc, time::Duration};

use heartprobe_live::leadership::{Leadership, Term};
use heartprobe_metrics::Unfit;
use heartprobe_os::{
    clock,
    supervisor::{self, Duty},
};
use probe_common::siphash::identity;
use tokio::{
    sync::{oneshot, watch},
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{
    SILENCE,
    etcd::{
        Election, LeaseId,
        gateway::{EtcdOptions, Gateway},
    },
    members::{MemberSet, Members},
};

/// How the leader is elected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LeaderChoice {
    /// By what the monitors know of each other. While they do not agree about that, there may be two leaders for a moment.
    #[default]
    Gossip,
    /// By etcd: there are never two.
    Etcd(Box<EtcdOptions>),
}

/// This monitor's part in the election of the leader.
pub struct Candidacy {
    leadership: watch::Receiver<Leadership>,
    task: JoinHandle<()>,
    resign: oneshot::Sender<()>,
}

/// How long a resignation may take.
const RESIGN_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a monitor looks who leads, and a leader whether it still does.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Candidacy {
    /// Takes part from now on, as number `own` of monitors with these names.
    ///
    /// # Errors
    /// When certificates for etcd cannot be read.
    pub fn start(
        choice: LeaderChoice,
        names: Vec<Arc<str>>,
        own: usize,
        members: watch::Receiver<Members>,
    ) -> anyhow::Result<Self> {
        let (sender, leadership) = watch::channel(Leadership::default());
        let (resign, resigned) = oneshot::channel();
        let task = match choice {
            LeaderChoice::Gossip => {
                let elect = elect_by_gossip(names, own, members, sender, resigned);
                tokio::spawn(supervisor::periodic("election", Duty::Vital, elect))
            }
            LeaderChoice::Etcd(options) => {
                let gateway = Gateway::new(*options, &names[own]);
                let election = Election::new(names[own].clone());
                let elect = elect_by_etcd(gateway, election, names, own, members, sender, resigned);
                tokio::spawn(supervisor::periodic("election", Duty::Vital, elect))
            }
        };
        Ok(Self { leadership, task, resign })
    }

    /// Returns who leads, and follows it.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// Ends this monitor's part. If it leads, another one can follow at once.
    pub async fn resign(self) {
        drop(self.resign);
        let _ = timeout(RESIGN_TIMEOUT, self.task).await;
    }
}

/// Returns the monitors that may lead: none if this one does not hear most of them.
fn able(members: &Members) -> MemberSet {
    let heard = members.iter().filter(|member| member.is_heard()).count();
    if heard > members.len() / 2 { MemberSet::able(members) } else { MemberSet::default() }
}

/// Returns the number of the monitor that leads by gossip: all that know the same of each other elect the same.
pub fn elect(members: &Members, names: &[Arc<str>]) -> Option<usize> {
    let score = |member: &usize| identity(&format!("leader\0{}", names[*member]));
    able(members).iter().max_by_key(score)
}

/// Returns the monitor that reports incidents while none leads: the first of the least impaired.
fn stand_in(members: &Members) -> Option<usize> {
    let heard = (0..members.len()).filter(|&member| members[member].is_heard());
    heard.min_by_key(|&member| {
        [Unfit::Stalled, Unfit::LinkDown].map(|reason| members[member].reasons.contains(&reason))
    })
}

async fn elect_by_gossip(
    names: Vec<Arc<str>>,
    own: usize,
    mut members: watch::Receiver<Members>,
    sender: watch::Sender<Leadership>,
    mut resigned: oneshot::Receiver<()>,
) {
    let mut able_since = None;
    loop {
        supervisor::progress();
        let members_now = members.borrow_and_update().clone();
        let now = clock::boot_time();
        let leader = elect(&members_now, &names);
        able_since = able(&members_now).contains(own).then(|| able_since.unwrap_or(now));
        // Monitors that recover together would each lead until they hear of the others.
        let must_wait = able_since.is_some_and(|since| now < since + CHECK_INTERVAL);
        let name = leader.map(|leader| names[leader].clone());
        let leadership = match name {
            Some(name) if leader == Some(own) => {
                let until = now + SILENCE;
                Leadership::own(name, Term { token: None, until })
            }
            name => Leadership::of(name),
        };
        if !(must_wait && leader == Some(own)) {
            set(&sender, leadership, &members_now, &names, own);
        }
        tokio::select! {
            _ = &mut resigned => break,
            () = sleep(CHECK_INTERVAL) => {}
            changed = members.changed() => if changed.is_err() { break },
        }
    }
    sender.send_replace(Leadership::default());
}

async fn elect_by_etcd(
    mut gateway: Gateway,
    mut election: Election,
    names: Vec<Arc<str>>,
    own: usize,
    members: watch::Receiver<Members>,
    sender: watch::Sender<Leadership>,
    mut resigned: oneshot::Receiver<()>,
) {
    let mut reported = String::new();
    loop {
        supervisor::progress();
        // If the cluster's thread hangs, the members are out of date.
        let is_able =
            able(&members.borrow()).contains(own) && supervisor::vital_failure().is_none();
        if let Some(lease) = election.set_able(is_able) {
            sender.send_replace(Leadership::default());
            revoke(&mut gateway, lease).await;
        }
        let asked = clock::boot_time();
        let answer = tokio::select! {
            answer = gateway.ask(election.question()) => answer,
            _ = &mut resigned => break,
        };
        match answer {
            Ok(answer) => {
                election.answered(answer, asked);
                reported.clear();
            }
            Err(error) => {
                election.failed();
                let reason = format!("{error:#}");
                if reason != reported {
                    tracing::warn!("cannot elect a leader by etcd: {reason}");
                    reported = reason;
                }
            }
        }
        if election.is_candidate() {
            continue;
        }
        set(
            &sender,
            election.leadership(clock::boot_time()),
            &members.borrow().clone(),
            &names,
            own,
        );
        tokio::select! {
            () = sleep(CHECK_INTERVAL) => {}
            _ = &mut resigned => break,
        }
    }
    sender.send_replace(Leadership::default());
    if let Some(lease) = election.resign() {
        revoke(&mut gateway, lease).await;
    }
}

async fn revoke(gateway: &mut Gateway, lease: LeaseId) {
    if let Err(error) = gateway.revoke(lease).await {
        tracing::warn!("cannot resign, so the next leader follows after some seconds: {error:#}");
    }
}

/// Tells who leads, and logs it if it is another one.
fn set(
    sender: &watch::Sender<Leadership>,
    mut leadership: Leadership,
    members: &Members,
    names: &[Arc<str>],
    own: usize,
) {
    let is_follower = |&member: &usize| {
        members[member].is_heard() && leadership.leader.as_ref() != Some(&names[member])
    };
    leadership.backup_place = (0..own).filter(is_follower).count() as u32;
    leadership.stands_in = stand_in(members) == Some(own) && leadership.leader.is_none();
    let leader = leadership.leader.clone();
    let before = sender.send_replace(leadership);
    if before.leader == leader {
        return;
    }
    if let Some(leader) = leader {
        tracing::info!("monitor {leader} leads the cluster");
    } else {
        tracing::warn!("no monitor leads the cluster");
    }
}
