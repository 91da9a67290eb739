//! The senders of the services' beats, and replays of recorded beats.

use std::{cmp::Reverse, collections::BinaryHeap, time::Duration};

use heartprobe_time::Moment;
use heartprobe_verdicts::beat_sequence::{BeatSequence, HostHealth};
use probe_common::{siphash::identity, wire::Message};

use super::{
    hosts::SimulatedHost,
    network::SimulatedNetwork,
    scenario::{MILLISECOND, SECOND, Scenario, is_named},
};

/// So many beats report a failure or a restart.
pub const REPORTS: u64 = 3;

/// The sender of one service.
pub struct BeatSender {
    pub host: u32,
    pub service: usize,
    /// How many causes keep it from running.
    pub off: u16,
    /// How many causes keep its service from working.
    failing: u16,
    /// How many causes restart its service, and how long that takes as it announces, ms.
    restarting: u16,
    announced: u32,
    /// Until when the last beat that came to the monitor announced a restart, ns; 0: it did not.
    quiet_until: u64,
    /// Beats that are still to report a failure or a restart.
    reports: u64,
    sequence: BeatSequence,
    /// When its next beat is due, ns.
    next: u64,
    /// Its newest beat that came to the monitor, and when it was sent, ns. One that somebody withholds is believed when it comes
    /// (docs/reference/wire.md).
    last: Option<(Message, u64)>,
    /// The beat that somebody else has recorded.
    recorded: Option<(Message, u64)>,
}

#[derive(Default)]
pub struct BeatSenders {
    all: Vec<BeatSender>,
    /// When a beat of which sender is due, ns. What is not its next one is out of date.
    due: BinaryHeap<Reverse<(u64, usize)>>,
}

impl BeatSenders {
    pub fn new(scenario: &Scenario, hosts: &mut [SimulatedHost]) -> Self {
        let mut senders = Self::default();
        for host in &scenario.hosts {
            let classes = &scenario.groups[usize::from(host.group)];
            let services = classes.iter().map(|class| class.services.len()).max();
            for service in 0..services.unwrap_or(0) {
                let SimulatedHost { draws, .. } = &mut hosts[host.number as usize];
                let next = SECOND + draws.below(SECOND / 3);
                senders.due.push(Reverse((next, senders.all.len())));
                senders.all.push(BeatSender {
                    host: host.number,
                    service,
                    off: 0,
                    failing: 0,
                    restarting: 0,
                    announced: 0,
                    quiet_until: 0,
                    reports: 0,
                    sequence: sequence(host.number, service, draws.next()),
                    next,
                    last: None,
                    recorded: None,
                });
            }
        }
        senders
    }

    /// Returns when the next beat is due, ns.
    pub fn next(&self) -> Option<u64> {
        self.due.peek().map(|&Reverse((at, _))| at)
    }

    /// Those of a host.
    pub fn of(&self, host: u32) -> impl Iterator<Item = &BeatSender> {
        self.all.iter().filter(move |sender| sender.host == host)
    }

    /// Those of a host, or that of one service.
    pub fn of_mut(
        &mut self,
        host: u32,
        service: Option<usize>,
    ) -> impl Iterator<Item = &mut BeatSender> {
        let is_meant = move |sender: &&mut BeatSender| {
            sender.host == host && service.is_none_or(|service| service == sender.service)
        };
        self.all.iter_mut().filter(is_meant)
    }

    /// The monitor knows a host as if it were new: it has no memory by which it could tell recorded beats from others.
    pub fn forget_records(&mut self, host: u32) {
        for sender in self.of_mut(host, None) {
            sender.last = None;
            sender.recorded = None;
        }
    }

    /// All ask the monitor how often they are to beat, and beat at once.
    pub fn ask(&mut self, now: u64) {
        for (number, sender) in self.all.iter_mut().enumerate() {
            if sender.next != now {
                sender.next = now;
                self.due.push(Reverse((now, number)));
            }
        }
    }

    /// Sends the beat that is due first.
    pub fn beat(&mut self, scenario: &Scenario, network: &mut SimulatedNetwork) {
        let Some(Reverse((at, number))) = self.due.pop() else {
            return;
        };
        let sender = &mut self.all[number];
        if sender.next != at {
            return;
        }
        // The monitor may have stood still since then.
        let class = scenario.class_at(scenario.group_of(sender.host), at);
        let service = class.services.first();
        let interval = service.map_or(SECOND, |service| service.policy.limits(0).interval);
        sender.next = at + scenario.beat_interval.unwrap_or(interval);
        self.due.push(Reverse((sender.next, number)));

        let host = &network.hosts[sender.host as usize];
        let health = HostHealth { health: host.health(), boot: host.boot };
        // It may have booted while the monitor stood still.
        let runs = host.off == 0 && sender.off == 0 && at >= host.booted;
        let beat = runs.then(|| sender.next_beat(at - host.booted, health));
        let address = scenario.address_at(sender.host, at);
        if let Some(beat) = beat.flatten()
            && network.beat(sender.host, address, (beat, at), at)
        {
            sender.last = Some((beat, at));
            sender.quiet_until = if beat.announces_restart() { at + sender.announced() } else { 0 };
        }
        if let Some(recorded) = sender.recorded {
            network.beat(sender.host, address, recorded, at);
        }
    }
}

impl BeatSender {
    fn next_beat(&mut self, now: u64, health: HostHealth) -> Option<Message> {
        if self.failing + self.restarting == 0 {
            return Some(self.sequence.next(Moment(now), health));
        }
        self.reports = self.reports.checked_sub(1)?;
        let beat = self.sequence.next(Moment(now), health);
        Some(if self.failing > 0 { beat.with_failure() } else { beat.with_restart(self.announced) })
    }

    /// Its service is restarted, which takes so many ms as it announces, or works again.
    pub fn restart_service(&mut self, announced: u32, begins: bool) {
        if begins {
            self.restarting += 1;
            self.reports = REPORTS;
            self.announced = self.announced.max(announced);
        } else {
            self.restarting -= 1;
            if self.restarting == 0 {
                self.announced = 0;
            }
        }
    }

    /// For how long its next beats may announce silence, ns.
    pub fn announced(&self) -> u64 {
        u64::from(self.announced) * MILLISECOND
    }

    /// Returns until when the last beat that came to the monitor announced silence, ns; 0: it did not.
    pub fn quiet_until(&self) -> u64 {
        self.quiet_until
    }

    /// Its service no longer works, or does again.
    pub fn fail(&mut self, begins: bool) {
        if begins {
            self.failing += 1;
            self.reports = REPORTS;
        } else {
            self.failing -= 1;
        }
    }

    /// Returns whether it beats because its service works.
    pub fn works(&self) -> bool {
        self.off == 0 && self.failing + self.restarting == 0
    }

    /// Returns whether a beat is still to report a failure.
    pub fn has_to_report(&self) -> bool {
        self.off == 0 && self.failing > 0 && self.reports > 0
    }

    /// Restarts it; `random` chooses its epoch.
    pub fn restart(&mut self, random: u64) {
        self.sequence = sequence(self.host, self.service, random);
    }

    /// Somebody records its last beat, and sends it as often as the service beats, until `begins` is false.
    pub fn record(&mut self, begins: bool) {
        self.recorded = self.last.filter(|_| begins);
    }

    /// Returns what its beats tell of whom they are.
    pub fn identity(&self) -> [u64; 2] {
        [identity(&host_name(self.host)), identity(&service_name(self.service))]
    }
}

pub fn service_name(service: usize) -> String {
    format!("s{service}")
}

/// Returns what a host calls itself: those that are not configured by name are found by their addresses.
fn host_name(host: u32) -> String {
    format!("{}{host}", if is_named(host) { "h" } else { "node" })
}

fn sequence(host: u32, service: usize, random: u64) -> BeatSequence {
    // XDP leaves beats that want an ack to the sockets.
    let wants_ack = host % 4 == 1;
    let [host, service] = [host_name(host), service_name(service)];
    BeatSequence::new(&host, &service, Duration::ZERO, wants_ack, random as u32 | 1)
}
