//! The true figures, from the delay line's log alone. Times are in seconds.
//!
//! The log cannot tell at which ping exactly a reader's window began, so each figure is a range: its
//! lowest and its highest value over all windows that are possible.

use std::{collections::BTreeMap, net::Ipv4Addr, time::Duration};

use heartprobe_tests::delay_line::{Arrival, LoggedPing};

use super::links::{self, INTERVAL, LATE_AFTER, TIMEOUT};

/// The lowest and the highest value that is possible.
pub type Bounds = [f64; 2];

/// When a reader took each of its samples.
pub type Readings = [Bounds];

/// So many missed pings in a row are an outage.
const DEAD_AFTER: usize = 3;

/// How long a ping may take to be judged.
const JUDGED_WITHIN: f64 = TIMEOUT + 1.0;

/// A monitor that has not run for longer forgets the missed pings that it has not counted yet.
const PAUSE: f64 = 1.0;

#[derive(Clone, Copy)]
struct Ping {
    time: f64,
    rtt: Option<Bounds>,
    is_in_outage: bool,
}

/// Which missed pings a loss counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Misses {
    All,
    /// Only those outside of outages. They are counted at the next reply.
    WhileAlive,
}

impl Misses {
    fn counted_within(self) -> f64 {
        JUDGED_WITHIN + if self == Self::All { 0.0 } else { 2.0 }
    }
}

#[derive(Default)]
struct HostLog {
    scheduled: Vec<Ping>,
    /// When each timely reply left, and its round-trip time. Retries are among them.
    replies: Vec<(f64, Bounds)>,
}

type HostLogs = BTreeMap<Ipv4Addr, HostLog>;

pub struct Truth {
    hosts: HostLogs,
    /// The same without the missed pings that a pause excuses; `None` if there was no pause.
    excused: Option<HostLogs>,
    pauses: Vec<Bounds>,
}

/// Returns the round-trip time on the wire, and from the monitor's stamp to the reply's delivery.
/// They differ much only if the monitor or the line lost its CPU in between.
pub fn rtt(ping: &LoggedPing) -> Option<Bounds> {
    let wire = ping.rtt?;
    let whole = ping.send_delay + wire.max(ping.delivered_within);
    Some([wire, whole].map(|rtt| rtt.as_secs_f64()))
}

pub fn union(all: impl Iterator<Item = Bounds>) -> Option<Bounds> {
    all.reduce(|one, other| [one[0].min(other[0]), one[1].max(other[1])])
}

/// Returns the times up to which a reading may have covered the pings.
fn edges([earliest, latest]: Bounds, lag: f64) -> impl Iterator<Item = f64> {
    let steps = ((latest - earliest + lag) * 10.0) as u32;
    (0..=steps).map(move |step| latest - f64::from(step) / 10.0)
}

fn loss<'a>(pings: impl Iterator<Item = &'a Ping>) -> Option<Bounds> {
    let (lost, all) =
        pings.fold((0, 0), |(lost, all), ping| (lost + u32::from(ping.rtt.is_none()), all + 1));
    (all > 0).then(|| [f64::from(lost) / f64::from(all); 2])
}

/// Returns when the scheduled ping of a round arrived. It need not be the first one: a retry of the
/// last round's ping may come before it.
fn scheduled_time(round: &[&LoggedPing], due: f64) -> f64 {
    let times = round.iter().map(|ping| ping.time.as_secs_f64());
    let distance = |time: &f64| (time - due).abs();
    times.min_by(|one, other| distance(one).total_cmp(&distance(other))).unwrap()
}

impl HostLog {
    fn new(log: &[&LoggedPing]) -> Self {
        let timely = |ping: &&LoggedPing| rtt(ping).filter(|rtt| rtt[1] <= TIMEOUT);
        let rounds = log.chunk_by(|one, next| one.arrival.round == next.arrival.round);
        let mut scheduled = Vec::<Ping>::new();
        for round in rounds {
            let due = scheduled.last().map_or(0.0, |last| last.time + INTERVAL);
            scheduled.push(Ping {
                time: scheduled_time(round, due),
                rtt: union(round.iter().filter_map(timely)),
                is_in_outage: false,
            });
        }
        let runs = scheduled.chunk_by_mut(|one, next| one.rtt.is_none() && next.rtt.is_none());
        for ping in runs.filter(|run| run.len() >= DEAD_AFTER).flatten() {
            ping.is_in_outage = true;
        }
        let replies = log
            .iter()
            .filter_map(|ping| timely(ping).map(|rtt| (ping.time.as_secs_f64() + rtt[0], rtt)))
            .collect();
        Self { scheduled, replies }
    }

    /// Returns the scheduled pings before a time, the newest first.
    fn before(&self, end: f64, misses: Misses) -> impl Iterator<Item = &Ping> {
        let pings = self.scheduled.iter().rev();
        pings.filter(move |ping| ping.time < end && (misses == Misses::All || !ping.is_in_outage))
    }
}

/// Returns the round-trip time of the newest reply at a reading.
fn newest(replies: &[(f64, Bounds)], [earliest, latest]: Bounds, max_age: f64) -> Option<Bounds> {
    let before = replies.iter().rfind(|(time, _)| *time < earliest - 0.2);
    let since = before.map_or(0.0, |(time, _)| *time).max(earliest - max_age);
    let possible = replies.iter().filter(|(time, _)| (since..latest).contains(time));
    union(possible.map(|(_, rtt)| *rtt))
}

fn ranks_beside(rtts: &[Bounds], quantile: f64) -> Option<Bounds> {
    let last = rtts.len().checked_sub(1)?;
    let rank = quantile * last as f64;
    let ranks = [(rank as usize).saturating_sub(1), (rank.ceil() as usize + 1).min(last)];
    Some([0, 1].map(|side| {
        let mut times: Vec<_> = rtts.iter().map(|rtt| rtt[side]).collect();
        times.sort_by(f64::total_cmp);
        times[ranks[side]]
    }))
}

fn host_logs(log: &[LoggedPing], counts: impl Fn(&LoggedPing) -> bool) -> HostLogs {
    let of_host = |address| {
        let pings = log.iter().filter(|ping| ping.arrival.host == address);
        let pings: Vec<_> = pings.filter(|ping| counts(ping)).collect();
        (address, HostLog::new(&pings))
    };
    links::all_hosts().map(|host| of_host(host.address)).collect()
}

fn in_scope<'a>(logs: &'a HostLogs, scope: &str) -> Vec<&'a HostLog> {
    let hosts = links::hosts_of(scope);
    hosts.map(|host| &logs[&host.address]).collect()
}

impl Truth {
    pub fn new(log: &[LoggedPing]) -> Self {
        // The monitor sends some ping every 40 ms, so a pause shows as a gap in the log.
        let times = log.array_windows();
        let times = times.map(|pair| pair.map(|ping| ping.time.as_secs_f64()));
        let pauses: Vec<Bounds> = times.filter(|[last, next]| next - last > PAUSE).collect();
        let is_excused = |ping: &LoggedPing| {
            let sent = ping.time.as_secs_f64();
            let lag = Misses::WhileAlive.counted_within();
            let was_uncounted = |[start, _]: &Bounds| (start - lag..=*start).contains(&sent);
            rtt(ping).is_none_or(|rtt| rtt[1] > TIMEOUT) && pauses.iter().any(was_uncounted)
        };
        Self {
            hosts: host_logs(log, |_| true),
            excused: (!pauses.is_empty()).then(|| host_logs(log, |ping| !is_excused(ping))),
            pauses,
        }
    }

    /// Returns the truths of the way to the hosts and of the way back, each as if it were the whole
    /// round trip.
    pub fn one_way(log: &[LoggedPing]) -> [Self; 2] {
        let split = |ping: &LoggedPing| {
            let forward = ping.forward_delay?;
            let whole = ping.rtt.filter(|rtt| rtt.as_secs_f64() <= TIMEOUT)?;
            let there =
                LoggedPing { rtt: Some(forward), delivered_within: Duration::ZERO, ..*ping };
            let back = LoggedPing {
                send_delay: Duration::ZERO,
                rtt: Some(whole.saturating_sub(forward)),
                delivered_within: ping.delivered_within.saturating_sub(forward),
                ..*ping
            };
            Some((there, back))
        };
        let (there, back): (Vec<_>, Vec<_>) = log.iter().filter_map(split).unzip();
        [Self::new(&there), Self::new(&back)]
    }

    /// Returns the gaps between pings that it excuses.
    pub fn pauses(&self) -> &[Bounds] {
        &self.pauses
    }

    fn hosts(&self, scope: &str) -> Vec<&HostLog> {
        in_scope(&self.hosts, scope)
    }

    /// Returns the range of a loss, whether or not the monitor has noticed the pauses.
    fn either_loss(
        &self,
        scope: &str,
        loss: impl Fn(&[&HostLog]) -> Option<Bounds>,
    ) -> Option<Bounds> {
        let both = [&self.hosts].into_iter().chain(&self.excused);
        union(both.filter_map(|logs| loss(&in_scope(logs, scope))))
    }

    /// Returns the ranks beside a quantile of the newest replies at these readings. Replies older than
    /// `max_age` are left out.
    pub fn quantile(
        &self,
        scope: &str,
        readings: &Readings,
        max_age: f64,
        quantile: f64,
    ) -> Option<Bounds> {
        let hosts = self.hosts(scope).into_iter();
        let rtts = hosts.flat_map(|host| {
            readings.iter().filter_map(move |&at| newest(&host.replies, at, max_age))
        });
        ranks_beside(&rtts.collect::<Vec<_>>(), quantile)
    }

    /// Returns the same of the last answered pings whose timeout has ended.
    pub fn judged_quantile(
        &self,
        scope: &str,
        readings: &Readings,
        max_age: f64,
        quantile: f64,
    ) -> Option<Bounds> {
        let rtts = self.hosts(scope).into_iter().flat_map(|host| {
            let judged = |ping: &Ping| Some((ping.time + TIMEOUT, ping.rtt?));
            let replies: Vec<_> = host.scheduled.iter().filter_map(judged).collect();
            readings.iter().filter_map(move |&at| newest(&replies, at, max_age))
        });
        ranks_beside(&rtts.collect::<Vec<_>>(), quantile)
    }

    /// Returns the loss between two readings.
    pub fn loss(&self, scope: &str, [first, last]: [Bounds; 2], misses: Misses) -> Option<Bounds> {
        let lag = misses.counted_within();
        self.either_loss(scope, |hosts| {
            let windows =
                edges(first, lag).flat_map(|start| edges(last, lag).map(move |end| (start, end)));
            union(windows.filter_map(|(start, end)| {
                let pings = hosts.iter().flat_map(|host| host.before(end, misses));
                loss(pings.filter(|ping| ping.time >= start))
            }))
        })
    }

    /// Returns the loss of a host's last 60 pings.
    pub fn recent_loss(&self, host: &str, at: Bounds) -> Option<Bounds> {
        let misses = Misses::WhileAlive;
        self.either_loss(host, |hosts| {
            let ends = edges(at, misses.counted_within());
            union(ends.filter_map(|end| loss(hosts[0].before(end, misses).take(60))))
        })
    }

    /// Returns the jitter of a host's last 90 pings.
    pub fn jitter(&self, host: &str, at: Bounds) -> Option<Bounds> {
        let host = self.hosts(host)[0];
        union(edges(at, JUDGED_WITHIN).filter_map(|end| {
            let rtts: Vec<_> =
                host.before(end, Misses::All).take(90).filter_map(|ping| ping.rtt).collect();
            let sums = rtts.array_windows().fold([0.0; 2], |[low, high], [one, next]| {
                let gap = (one[0] - next[1]).max(next[0] - one[1]).max(0.0);
                [low + gap, high + (one[1] - next[0]).max(next[1] - one[0])]
            });
            (rtts.len() > 1).then(|| sums.map(|sum| sum / (rtts.len() - 1) as f64))
        }))
    }

    /// Returns whether a host has just missed a ping, so that it may have no current figures.
    pub fn is_silent(&self, host: &str, [earliest, latest]: Bounds) -> bool {
        let pings = self.hosts(host)[0].before(latest, Misses::All);
        pings.take_while(|ping| ping.time > earliest - 5.0).any(|ping| ping.rtt.is_none())
    }

    /// Returns the times of a host's pings during outages.
    pub fn outage_times(&self, host: &str) -> Vec<f64> {
        let pings = self.hosts(host)[0].scheduled.iter();
        pings.filter(|ping| ping.is_in_outage).map(|ping| ping.time).collect()
    }

    /// Returns for how long a host was in outages during a period. A pause may hide its own length,
    /// and the misses that have to be counted again.
    pub fn downtime(&self, host: &str, [start, end]: Bounds) -> Bounds {
        let pauses = self.pauses.iter();
        let pauses = pauses.filter(|[from, to]| *from < end && start < to + DEAD_AFTER as f64);
        let hidden: f64 = pauses.map(|[from, to]| to - from + DEAD_AFTER as f64).sum();
        let pairs =
            self.hosts(host)[0].scheduled.array_windows().filter(|[ping, _]| ping.is_in_outage);
        let seconds: f64 = pairs
            .map(|[ping, next]| next.time.clamp(start, end) - ping.time.clamp(start, end))
            .sum();
        [seconds - hidden, seconds]
    }

    /// Counts the replies between two readings whose round-trip time lies in a range. Replies to
    /// retries count only for the upper bound: a measurement need not have them.
    pub fn replies(&self, scope: &str, [first, last]: [Bounds; 2], [min, max]: Bounds) -> Bounds {
        let hosts = self.hosts(scope);
        let margin = super::DELAY.absolute;
        let sure = hosts.iter().flat_map(|host| &host.scheduled).filter(|ping| {
            (first[1]..last[0] - JUDGED_WITHIN).contains(&ping.time)
                && ping.rtt.is_some_and(|[low, high]| low > min && high + margin <= max)
        });
        let possible =
            hosts.iter().flat_map(|host| &host.replies).filter(|&&(time, [low, high])| {
                (first[0] - JUDGED_WITHIN..last[1]).contains(&time)
                    && high + margin > min
                    && low <= max
            });
        [sure.count() as f64, possible.count() as f64]
    }

    /// Returns the fraction of late replies between two readings.
    pub fn late(&self, scope: &str, window: [Bounds; 2]) -> Option<Bounds> {
        let [late, all] = [LATE_AFTER, 0.0].map(|min| self.replies(scope, window, [min, TIMEOUT]));
        (all[0] > 0.0).then(|| [late[0] / all[1], (late[1] / all[0]).min(1.0)])
    }
}

#[test]
fn early_retry_does_not_count_as_the_scheduled_ping() {
    let host = links::hosts_of("site=bursts").next().unwrap();
    let ping = |(round, millis, rtt): (u32, u64, Option<u64>)| LoggedPing {
        arrival: Arrival { host: host.address, elapsed: Duration::ZERO, round },
        source: Ipv4Addr::UNSPECIFIED,
        time: Duration::from_millis(millis),
        send_delay: Duration::ZERO,
        forward_delay: None,
        rtt: rtt.map(Duration::from_millis),
        delivered_within: Duration::ZERO,
    };
    let log = [
        (17, 17_500, Some(39)),
        (18, 18_500, None),
        (19, 19_450, None),
        (19, 19_500, None),
        (20, 20_050, Some(30)),
        (20, 20_500, Some(30)),
    ];
    let truth = Truth::new(&log.map(ping));
    let shown = |time| truth.judged_quantile(&host.scope(), &[[time; 2]], 5.0, 0.95);
    assert_eq!(shown(21.3), Some([0.039; 2]));
    assert_eq!(shown(22.0), Some([0.030; 2]));
}
