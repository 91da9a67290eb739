//! What the reports of agents add up to.
//!
//! Only failing pairs of hosts are stored. Healthy ones are counted by host and by pair of racks.

use std::time::Duration;

use heartprobe_fleet::Fleet;
use heartprobe_mesh_agent::{PERIOD, agent::TIMEOUT, wire::PeerReport};
use heartprobe_verdicts::baseline::SlowPolicy;

use crate::{
    MeshSettings, cells,
    cells::Cells,
    hosts::{AgentCounts, Host, HostId, Hosts, Participation, ZoneId},
    links::{Link, Links},
    zones::Zones,
};

/// A link is cut after so many lost pings in a row.
const CUT: u8 = 4;

/// A slow level is the usual one after so many times `slow_after`, as for the monitor's own pings.
pub(crate) const ADOPTION: u32 = 12;

/// Added to the time in which the monitor notices that a host is silent, for the votes of a cluster.
const VERDICT_SLACK: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct Evidence {
    pub settings: MeshSettings,
    pub slow: SlowPolicy,
    pub zones: Zones,
    pub hosts: Hosts,
    pub cells: Cells,
    pub links: Links,
    pub round: u32,
    /// When a link was last reported as cut.
    pub last_cut: u32,
    /// For how many rounds a dead host can still be `up`.
    grace: u32,
    /// For how many rounds after a host was disturbed reports can still have pings from that time.
    aftermath: u32,
}

impl Evidence {
    /// Creates it without hosts.
    pub fn new(settings: MeshSettings, round: u32) -> Self {
        let mut hosts = Hosts::default();
        Self {
            zones: Zones::new(&Fleet::default(), &settings, &[], &mut hosts),
            aftermath: 2 * PERIOD + settings.rounds(Duration::from_nanos(TIMEOUT)),
            settings,
            slow: SlowPolicy::default(),
            hosts,
            cells: Cells::default(),
            links: Links::default(),
            round,
            last_cut: 0,
            grace: 0,
        }
    }

    /// Follows a new fleet, and returns the new number of each zone.
    pub fn set_fleet(&mut self, fleet: &Fleet, topology: &[String]) -> Vec<Option<ZoneId>> {
        let zones = Zones::new(fleet, &self.settings, topology, &mut self.hosts);
        let numbers = self.zones.renumbering(&zones);
        self.cells.renumber(&numbers, &zones);
        self.zones = zones;
        let hosts = &self.hosts.0;
        // A new host with the number of an old one has had no link yet.
        let stays = |host: &HostId| {
            hosts
                .get(*host as usize)
                .is_some_and(|host| host.reported > 0 || host.inbound != [0; 2])
        };
        self.links.all.retain(|ends, _| ends.iter().all(stays));
        let members = fleet
            .iter()
            .filter(|(index, _)| hosts.get(index.get()).is_some_and(|host| host.hash != 0));
        let classes = members.map(|(_, target)| fleet.class_of(target));
        let noticed =
            classes.map(|class| class.time_to_miss(u32::from(class.policy.critical_after).max(2)));
        self.grace = self.settings.rounds(noticed.max().unwrap_or_default() + VERDICT_SLACK);
        numbers
    }

    fn is_evidence(&self, host: &Host) -> bool {
        host.disturbed + self.aftermath < self.round && host.participation != Participation::Refuser
    }

    /// Adds what a host reports of its peers in a round.
    pub fn add(&mut self, from: HostId, reports: &[PeerReport], round: u32) {
        let mut links = 0;
        for (at, report) in reports.iter().enumerate() {
            let is_repeated = reports[..at].iter().any(|other| other.peer == report.peer);
            let Some(to) = self.hosts.find(report.peer).filter(|&to| to != from && !is_repeated)
            else {
                continue;
            };
            let silence = Duration::from_millis(100 * u64::from(report.silence));
            let silent_since = round.saturating_sub(self.settings.rounds(silence));
            if report.has_answered {
                // The report has been under way, too.
                self.hosts[to].note_reach(from, silent_since.saturating_sub(1));
            }
            if self.is_evidence(&self.hosts[from]) && self.is_evidence(&self.hosts[to]) {
                links += u8::from(self.add_link([from, to], report, silent_since).is_some());
            }
        }
        self.hosts[from].outbound = links;
    }

    fn add_link(
        &mut self,
        ends: [HostId; 2],
        report: &PeerReport,
        silent_since: u32,
    ) -> Option<()> {
        let [from, to] = ends.map(|host| self.hosts[host].zone);
        let cell = self.cells.entry(&self.zones, from, to)?;
        cell.add(report.delay);
        let inbound = &mut self.hosts[ends[1]].inbound[1];
        *inbound = inbound.saturating_add(1);
        let mut is_slow = cells::is_slow(report.delay as f32, cell.usual, &self.slow);
        if report.delay > 0 && cell.usual > 0.0 {
            for host in ends {
                self.hosts[host].note_delay(is_slow);
            }
            is_slow &= ends.iter().all(|&host| self.hosts[host].has_usual_delay);
        }
        let round = self.round;
        if (report.lost > 0 || is_slow)
            && let Some(link) = self.links.entry(ends, round)
        {
            link.lost[0] = link.lost[0].saturating_add(report.lost);
            link.has_bad_port = report.has_bad_port;
            if is_slow {
                link.slow = round;
                link.delay = report.delay;
            }
            if report.streak >= CUT {
                if !link.is_cut(round) {
                    link.cut[0] = round;
                    link.needs_life = round.min(silent_since + u32::from(CUT) + 1);
                }
                link.cut[1] = round;
                link.silent_since = silent_since;
                self.last_cut = round;
            }
        }
        Some(())
    }

    /// Forgets the failures that a host's own trouble explains.
    pub fn drop_disturbed(&mut self) {
        let hosts = &self.hosts;
        self.links
            .all
            .retain(|ends, link| ends.iter().all(|&host| hosts[host].disturbed < link.first));
    }

    /// Returns the links in trouble whose peers are known to have lived meanwhile.
    pub fn troubled(&self) -> impl Iterator<Item = ([HostId; 2], &Link)> {
        let links = self.links.all.iter().map(|(&ends, link)| (ends, link));
        links.filter(|([_, to], link)| self.has_lived(*to, link))
    }

    /// Returns whether a link's peer is known to have lived while the link failed.
    pub fn has_lived(&self, peer: HostId, link: &Link) -> bool {
        self.hosts[peer].known_alive(self.round, self.grace) >= link.needs_life
    }

    /// Returns the rounds for which a path must be slow.
    pub fn slow_rounds(&self) -> u32 {
        self.settings.rounds(self.slow.after)
    }

    pub fn next_period(&mut self) -> AgentCounts {
        let adoption = ADOPTION * self.slow_rounds().div_ceil(PERIOD);
        self.cells.next_period(&self.zones, &self.slow, adoption);
        self.links.next_period(self.round);
        self.hosts.next_period(self.round)
    }
}
