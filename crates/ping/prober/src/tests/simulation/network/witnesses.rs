//! Hosts that ping each other for the monitor.

use std::net::{IpAddr, SocketAddr};

use heartprobe_os::clock::Clock;
use heartprobe_rows::engine::WitnessReport;
use probe_common::witness::{WitnessRequest, WitnessResult};

use super::{EPOCH, SimulatedNetwork};
use crate::tests::simulation::scenario::{MILLISECOND, host_at};

/// What a witness reports.
pub(super) struct SimulatedReports {
    /// When it comes, ns.
    at: u64,
    report: WitnessReport,
    /// The host that was asked about, when, and until when that may tell something new (ns).
    host: u32,
    asked: u64,
    end: u64,
}

impl SimulatedNetwork {
    /// A host is asked to ping another one. One in seven is too old for that.
    pub(super) fn ask(&mut self, to: SocketAddr, request: WitnessRequest) {
        let now = self.clock.now();
        let [witness, number] = [to.ip(), request.address.ip()].map(|ip| match ip {
            IpAddr::V4(ip) => host_at(ip),
            IpAddr::V6(_) => unreachable!("all hosts have IPv4 addresses"),
        });
        let time = self.clock.boot_time().0 + EPOCH;
        let host = &mut self.hosts[witness as usize];
        let is_served = witness % 7 != 6 && host.blocked == 0 && request.is_valid(host.boot, time);
        let Some(trip) = host.round_trip().filter(|_| is_served) else {
            return;
        };
        let timeout = u64::from(request.timeout) * MILLISECOND;
        let host = &mut self.hosts[number as usize];
        let beyond = host.round_trip_of_others().filter(|_| host.blocked == 0);
        let (result, took) = match beyond {
            Some(beyond) if beyond <= timeout => (WitnessResult::Reached, beyond),
            _ => (WitnessResult::Silent, timeout),
        };
        let at = now + trip + took;
        if self.is_lost_here(Self::links(witness), u16::MAX, now, at) {
            return;
        }
        self.testimonies.push(SimulatedReports {
            at,
            report: WitnessReport { witness: to, number: request.number, result },
            host: number,
            asked: now,
            // The prober's round ends a moment sooner.
            end: now + 2 * timeout - MILLISECOND,
        });
    }

    /// Returns the reports that have come.
    pub(super) fn take_reports(&mut self) -> Vec<WitnessReport> {
        let now = self.clock.now();
        let here = self.testimonies.extract_if(.., |testimony| testimony.at <= now);
        let report = |testimony: SimulatedReports| {
            let host = &mut self.hosts[testimony.host as usize];
            let counts = testimony.asked > host.forgotten && now < testimony.end;
            if counts && testimony.report.result == WitnessResult::Reached {
                host.reached = [host.reached[0].max(testimony.asked), now];
            }
            testimony.report
        };
        here.map(report).collect()
    }
}
