//! Reports the interfaces on which outages of the monitor keep excusing missed pings. Such excuses
//! make loss read too low, and a counter may be wrong.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use heartprobe_net::network::Network;
use heartprobe_rows::outages::{Excuse, ExcuseCounts};
use heartprobe_time::{Moment, nanos};
use probe_common::index::InterfaceIndex;

/// Excuses are reported if they have recurred for this long, and hide more than this fraction.
const PERIOD: Duration = Duration::from_mins(5);
const MAX_FRACTION: f64 = 0.01;

/// The recent excuses, by the interface that the pings left by.
#[derive(Debug, Default)]
pub(super) struct ExcuseWatch(BTreeMap<InterfaceIndex, Episode>);

/// Excuses that have followed each other within [`PERIOD`].
#[derive(Debug, Default)]
struct Episode {
    began: Moment,
    /// The counts of the last period, the oldest first.
    recent: VecDeque<(Moment, Excuse, u64)>,
    is_logged: bool,
}

impl Episode {
    /// Returns the excused fraction of `rate` pings a second and its main excuse, if too large.
    fn excess(&self, rate: f64) -> Option<(f64, &Excuse)> {
        let mut counts = BTreeMap::new();
        for (_, excuse, count) in &self.recent {
            *counts.entry(excuse).or_insert(0) += count;
        }
        let fraction = counts.values().sum::<u64>() as f64 / (rate * PERIOD.as_secs_f64());
        let (excuse, _) = counts.into_iter().max_by_key(|&(_, count)| count)?;
        let &(last, ..) = self.recent.back()?;
        (last.since(self.began) >= nanos(PERIOD) && fraction > MAX_FRACTION)
            .then_some((fraction.min(1.0), excuse))
    }
}

impl ExcuseWatch {
    /// Adds the pings that were excused since the last call.
    pub(super) fn add(&mut self, counts: ExcuseCounts, now: Moment) {
        self.0.retain(|_, episode| {
            episode.recent.retain(|&(at, ..)| now.since(at) < nanos(PERIOD));
            !episode.recent.is_empty()
        });
        for ((interface, excuse), count) in counts {
            let episode = self
                .0
                .entry(interface)
                .or_insert_with(|| Episode { began: now, ..Episode::default() });
            episode.recent.push_back((now, excuse, count));
        }
    }

    /// Returns a sentence for each interface with too many excuses, and logs the new ones. `rates`
    /// has the pings a second, and `counter` names the drop counter of a NIC.
    pub(super) fn report(
        &mut self,
        rates: &BTreeMap<InterfaceIndex, f64>,
        network: &Network,
        counter: impl Fn(InterfaceIndex) -> Option<&'static str>,
    ) -> Vec<String> {
        let notes = self.0.iter_mut().filter_map(|(&index, episode)| {
            let interface = &network.link(index)?.name;
            let (fraction, excuse) = episode.excess(*rates.get(&index)?)?;
            let reason = match excuse {
                Excuse::Link(name) | Excuse::Settling(name) => {
                    format!("{name} was down (carrier_changes)")
                }
                &Excuse::Frames(nic) => format!(
                    "{} dropped frames ({})",
                    network.link(nic).map_or(interface, |nic| &nic.name),
                    counter(nic).unwrap_or("see ip -s link")
                ),
                Excuse::Socket => "a socket overflowed (heartprobe_receive_overflows_total)".into(),
                Excuse::Pause => "the monitor was paused".into(),
            };
            let note = format!(
                "{interface}: {:.0} % of the pings in the last 5 minutes got no reply and were not \
                 counted as lost, because {reason}",
                100.0 * fraction
            );
            if !std::mem::replace(&mut episode.is_logged, true) {
                tracing::warn!(%interface, "{note}");
            }
            Some(note)
        });
        notes.collect()
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_net::network::testing::network;

    use super::*;

    /// Excuses some of 100 pings in each second, and returns the first and the last second with a
    /// note, and the first note.
    fn reported(excused: impl Fn(u64) -> u64) -> Option<([u64; 2], String)> {
        let vlan = InterfaceIndex(5);
        let nic = InterfaceIndex(2);
        let mut watch = ExcuseWatch::default();
        let network = network(&[]);
        let notes = (0..2_000).filter_map(|second| {
            let counts = Some(excused(second)).filter(|&count| count > 0);
            let counts = counts.map(|count| ((vlan, Excuse::Frames(nic)), count));
            watch.add(counts.into_iter().collect(), Moment(second * 1_000_000_000));
            let mut notes = watch.report(&[(vlan, 100.0)].into(), &network, |_| Some("rx_dropped"));
            Some((second, notes.pop()?))
        });
        let notes: Vec<_> = notes.collect();
        Some(([notes.first()?.0, notes.last()?.0], notes[0].1.clone()))
    }

    #[test]
    fn lasting_excuses_name_the_interface_and_the_counter() {
        let (seconds, note) = reported(|second| if second < 1_000 { 2 } else { 0 }).unwrap();
        assert_eq!(seconds, [300, 1_148]);
        assert!(note.starts_with("if5: 2 % of the pings"), "{note}");
        assert!(note.ends_with("because if2 dropped frames (rx_dropped)"), "{note}");
    }

    #[test]
    fn recurring_bursts_are_reported_but_not_one_outage_or_a_trickle() {
        let bursts = reported(|second| if second % 120 < 5 { 100 } else { 0 });
        assert_eq!(bursts.unwrap().0, [360, 1_999]);
        assert_eq!(reported(|second| if second < 200 { 100 } else { 0 }), None);
        assert_eq!(reported(|_| 1), None);
    }
}
