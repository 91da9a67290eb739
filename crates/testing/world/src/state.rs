//! The world in one second of a scenario.

use std::net::Ipv4Addr;

use crate::{
    fleet::{
        ALL, Addresses, CACHES, SERVICES, Set, filter, has, heirs, host_at, members,
        namesake_address, with_children,
    },
    scenario::{Event, Fault, Scenario, Seconds},
};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// The hosts that are off, or behind a switch that is.
    pub offline: Set,
    /// The hosts that answer no probe.
    pub silent: Set,
    /// The hosts whose agent has announced a restart.
    pub restarting: Set,
    /// By service, the hosts on which it is stopped.
    pub stopped: [Set; SERVICES.len()],
    /// The hosts on which postgres hangs. It counts as stopped there.
    pub hung: Set,
    pub renamed: Set,
    pub addresses: Addresses,
    pub without_dns: Set,
    pub with_partial_dns: Set,
    pub in_maintenance: Set,
    pub monitors: Vec<MonitorState>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MonitorState {
    /// A bit for each active [`Fault`].
    faults: Set,
    pub unrouted: Set,
    pub blackholed: Set,
    /// `None`: the files do not exist.
    pub lists: Option<Lists>,
    pub groups: GroupSettings,
}

/// What discovery says about the hosts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lists {
    pub listed: Set,
    pub renamed: Set,
    pub addresses: Addresses,
    pub moved: Set,
    pub by_name: Set,
    pub namesakes: Set,
}

/// What the configuration says about the groups of these hosts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupSettings {
    pub renamed: Set,
    pub by_tcp: Set,
}

fn hosts(scenario: &Scenario, now: Seconds, monitor: usize, fault: Fault) -> Set {
    let events = events_of(scenario, monitor).filter(|e| e.fault == fault && e.is_active(now));
    events.fold(0, |hosts, event| hosts | event.hosts)
}

fn addresses(with: impl Fn(Fault) -> Set) -> Addresses {
    Addresses { second: with(Fault::Readdress), inherited: heirs(with(Fault::ReuseAddress)) }
}

pub fn events_of(scenario: &Scenario, monitor: usize) -> impl Iterator<Item = &Event> {
    scenario.events.iter().filter(move |event| has(event.monitors, monitor))
}

impl State {
    pub fn at(scenario: &Scenario, now: Seconds) -> Self {
        let with = |fault| hosts(scenario, now, 0, fault);
        let offline = with_children(
            with(Fault::PowerOff) | with(Fault::Shutdown) | with(Fault::ReuseAddress),
        );
        let stopped = |service| {
            let events = scenario.events.iter();
            let active = events.filter(|e| has(e.fault.services(), service) && e.is_active(now));
            active.fold(0, |hosts, event| hosts | event.hosts)
        };
        let monitors = 0..scenario.settings.monitors;
        Self {
            offline,
            silent: offline | with(Fault::IgnorePings),
            restarting: with(Fault::Shutdown) & scenario.settings.agents(),
            stopped: std::array::from_fn(stopped),
            hung: with(Fault::HangPostgres),
            renamed: with(Fault::Rename),
            addresses: addresses(with),
            without_dns: with(Fault::NoDnsName),
            with_partial_dns: with(Fault::PartialDns),
            in_maintenance: with(Fault::Maintenance),
            monitors: monitors.map(|number| MonitorState::at(scenario, now, number)).collect(),
        }
    }

    /// Returns the host that answers a monitor's probes of an address.
    pub fn responder(&self, monitor: usize, address: Ipv4Addr) -> Option<usize> {
        if address == namesake_address(host_at(address)) {
            return Some(host_at(address));
        }
        let owner = 1 << host_at(address);
        let reached = (owner | heirs(owner)) & !self.silent & !self.monitors[monitor].cut_off();
        members(reached).find(|&host| self.addresses.of(host) == address)
    }

    /// Returns the hosts that a monitor lists at another address than they have.
    pub fn misaddressed(&self, monitor: &MonitorState) -> Set {
        let lists = monitor.lists.unwrap_or_default();
        lists.listed & lists.addresses.differences(self.addresses)
    }

    pub fn monitors_where(&self, test: impl Fn(&MonitorState) -> bool) -> Set {
        filter((1 << self.monitors.len()) - 1, |number| test(&self.monitors[number]))
    }

    /// Returns whether datagrams pass between two monitors.
    pub fn are_connected(&self, one: usize, other: usize) -> bool {
        let is_alike = |fault| self.monitors[one].has(fault) == self.monitors[other].has(fault);
        is_alike(Fault::LoseUplink) && is_alike(Fault::Split)
    }

    pub fn votes_pass(&self, from: usize, to: usize) -> bool {
        self.are_connected(from, to) && !self.monitors[to].has(Fault::BlockVotes)
    }
}

impl MonitorState {
    fn at(scenario: &Scenario, now: Seconds, number: usize) -> Self {
        let with = |fault| hosts(scenario, now, number, fault);
        let events = || events_of(scenario, number);
        let stale = events().filter(|event| event.fault == Fault::StaleLists);
        let written = stale.filter_map(|event| event.began(now, 0)).min().unwrap_or(now);
        let listed_with = |fault| hosts(scenario, written, number, fault);
        let late = scenario.settings.lists_late;
        let are_late = events().any(|event| {
            event.fault.ends_process() && event.began(now, late).is_some() && !event.is_active(now)
        });
        let active = events().filter(|event| event.is_active(now));
        Self {
            faults: active.fold(0, |faults, event| faults | 1 << event.fault as usize),
            unrouted: with(Fault::NoRoute) | with(Fault::TunnelDown),
            blackholed: with(Fault::Blackhole),
            lists: (!are_late).then(|| Lists {
                listed: ALL & !listed_with(Fault::Unlist),
                renamed: listed_with(Fault::Rename),
                addresses: addresses(listed_with),
                moved: listed_with(Fault::MoveToGroup),
                namesakes: listed_with(Fault::Namesake),
                by_name: *CACHES | listed_with(Fault::ListByName),
            }),
            groups: GroupSettings {
                renamed: with(Fault::RenameGroup),
                by_tcp: with(Fault::ProbeByTcp),
            },
        }
    }

    pub const fn has(&self, fault: Fault) -> bool {
        has(self.faults, fault as usize)
    }

    pub const fn has_process(&self) -> bool {
        !self.has(Fault::Stop) && !self.has(Fault::Kill) && !self.has(Fault::LoseDisk)
    }

    pub const fn is_running(&self) -> bool {
        self.has_process() && !self.has(Fault::Pause)
    }

    /// Returns the hosts to which this monitor has no path.
    pub const fn cut_off(&self) -> Set {
        if self.has(Fault::LoseUplink) { ALL } else { self.unrouted | self.blackholed }
    }

    pub const fn reaches_pager(&self) -> bool {
        !self.has(Fault::LoseUplink) && !self.has(Fault::NoPager)
    }
}
