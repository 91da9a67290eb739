//! Sends the beats of one service to some monitors, and receives their acks.

use std::{net::SocketAddr, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use heartprobe_os::clock;
use heartprobe_values::duration::show as show_duration;
use heartprobe_verdicts::beat_sequence::{BeatAnswer, BeatSequence, HostHealth, repeat_after};
use probe_common::{beat::BeatFate, wire::Message};
use tokio::time::{Instant, sleep_until, timeout};

use super::textfile::{BeatCounts, Textfile};
use crate::{
    beats::{
        endpoint::{EndpointName, MonitorEndpoint},
        socket::{BeatSocket, beats_every},
        spelling::HostSpelling,
    },
    status,
    status::Health,
};

/// How long regular beats wait for the first lookups.
const FIRST_LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// How long regular beats wait for the remaining lookups once one monitor is resolved.
pub const LOOKUP_GRACE: Duration = Duration::from_millis(250);

/// A monitor that has acknowledged none of this many latest beats gets no repeats.
const RECENT_ACK: u32 = 3;

/// How often the host's health is read at most.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);

/// The beats of one service, and the monitors that get them.
pub struct Sender {
    sequence: BeatSequence,
    socket: BeatSocket,
    monitors: Vec<MonitorBeats>,
    health: Health,
    host_health: HostHealth,
    health_read: Option<Instant>,
    /// The shortest time between two beats that a monitor expects, if there is one.
    expected: Option<Duration>,
    /// What beats report; `None`: only that the service lives.
    report: Option<BeatReport>,
    textfile: Option<Textfile>,
}

/// What a beat reports, which must arrive.
#[derive(Clone, Copy, Debug)]
pub enum BeatReport {
    /// The service works.
    Works,
    /// It has failed.
    Failed,
    /// It is restarted, and may be silent for this time.
    Restarts(Duration),
}

/// A monitor, and its beats.
pub struct MonitorBeats {
    endpoint: MonitorEndpoint,
    spelling: HostSpelling,
    /// Result of the last beat.
    outcome: Result<(), String>,
    /// Number of the last beat that was sent; 0: none.
    sent: u32,
    /// Number of the last beat with an ack; 0: none.
    acked: u32,
    /// Beats up to this number preceded the current report and no longer count; 0: all count.
    before: u32,
    /// Why the last beat was refused, if it was.
    refused: Option<BeatFate>,
    counts: BeatCounts,
}

impl MonitorBeats {
    /// Returns whether a beat that counts was sent.
    pub fn was_sent_one(&self) -> bool {
        self.sent > self.before
    }

    /// Returns whether a beat that counts has an ack.
    pub fn has_acked(&self) -> bool {
        self.acked > self.before
    }
}

impl Sender {
    /// Starts to look up the names of the monitors.
    pub fn new(
        sequence: BeatSequence,
        host: &str,
        socket: BeatSocket,
        names: Vec<EndpointName>,
        textfile: Option<Textfile>,
    ) -> Self {
        let monitors = names.into_iter().map(|name| MonitorBeats {
            endpoint: MonitorEndpoint::follow(name),
            spelling: HostSpelling::new(host),
            outcome: Ok(()),
            sent: 0,
            acked: 0,
            before: 0,
            refused: None,
            counts: BeatCounts::default(),
        });
        let mut health = Health::default();
        Self {
            sequence,
            socket,
            monitors: monitors.collect(),
            host_health: HostHealth { health: health.read(), boot: status::boot() },
            health_read: None,
            expected: None,
            report: None,
            health,
            textfile,
        }
    }

    /// Waits until the name of each monitor was looked up once. When one is found, it waits at most `grace` longer: a slow name
    /// must not delay the beats to others. Returns whether all were looked up.
    pub async fn first_lookups(&mut self, grace: Duration) -> bool {
        let lookups = self.monitors.iter_mut().map(async |to| {
            to.outcome = to.endpoint.first_lookup().await.map(drop);
            to.outcome.is_ok()
        });
        let mut lookups: FuturesUnordered<_> = lookups.collect();
        while let Some(is_found) = lookups.next().await {
            if is_found {
                let others = async { while lookups.next().await.is_some() {} };
                return timeout(grace, others).await.is_ok();
            }
        }
        true
    }

    /// Sends a beat now and after each interval, or as often as a monitor expects, until there were `most` beats or `end` is
    /// ready. Returns the value of `end`. Receives acks meanwhile.
    pub async fn beat_until<T>(
        &mut self,
        interval: Duration,
        most: Option<u64>,
        end: impl Future<Output = T>,
    ) -> Option<T> {
        let mut end = std::pin::pin!(end);
        tokio::select! {
            value = &mut end => return Some(value),
            _ = timeout(FIRST_LOOKUP_TIMEOUT, self.first_lookups(LOOKUP_GRACE)) => {}
        }
        let mut tick = beats_every(interval);
        let mut beats = 0;
        // The last beat if it asked for an ack, and when it is sent again.
        let mut last = None;
        let mut repeat = Instant::now();
        loop {
            tokio::select! {
                // No beat is sent when the end is known.
                biased;
                value = &mut end => return Some(value),
                _ = tick.tick() => {
                    last = Some(self.beat(|_| true)).filter(Message::wants_ack);
                    repeat = Instant::now() + repeat_after(tick.period());
                    beats += 1;
                    if most.is_some_and(|most| beats >= most) {
                        return None;
                    }
                }
                (message, from) = self.socket.receive() => {
                    self.record_answer(&message, from);
                    if let Some(expected) = self.expected.filter(|&expected| expected < tick.period()) {
                        let shown = show_duration(expected);
                        tracing::info!(interval = %shown, "sending beats every {shown}, as a monitor expects");
                        tick = beats_every(expected);
                    }
                }
                () = sleep_until(repeat), if last.is_some() => {
                    last = last.filter(|beat| self.repeat(beat));
                    repeat = Instant::now() + repeat_after(tick.period());
                }
            }
        }
    }

    /// Sends a beat again to the monitors that have acknowledged a recent one, but not this one. Returns whether there were any.
    fn repeat(&self, beat: &Message) -> bool {
        let lacks = |to: &&MonitorBeats| {
            to.refused.is_none() && (1..=RECENT_ACK).contains(&beat.seq.saturating_sub(to.acked))
        };
        let send = |to: &MonitorBeats| {
            self.socket.send(&to.spelling.apply(beat), to.endpoint.address()?).ok()
        };
        self.monitors.iter().filter(lacks).filter_map(send).count() > 0
    }

    /// Makes all further beats carry this report and ask for acks. Earlier beats and their acks no longer count.
    pub fn report(&mut self, report: BeatReport) {
        self.report = Some(report);
        for to in &mut self.monitors {
            to.before = to.sent;
        }
    }

    /// Sends the next beat to these monitors, and returns it.
    pub fn beat(&mut self, to_which: impl Fn(&MonitorBeats) -> bool) -> Message {
        if self.health_read.is_none_or(|health_read| health_read.elapsed() >= HEALTH_INTERVAL) {
            // The first lookup has just ended.
            if self.health_read.is_some() {
                self.host_health.health = self.health.read();
            }
            self.health_read = Some(Instant::now());
        }
        let beat = self.sequence.next(clock::monotonic(), self.host_health);
        let beat = match self.report {
            None => beat,
            Some(BeatReport::Works) => beat.with_details(),
            Some(BeatReport::Failed) => beat.with_details().with_failure(),
            Some(BeatReport::Restarts(silence)) => {
                beat.with_details().with_restart(silence.as_millis() as u32)
            }
        };
        for to in self.monitors.iter_mut().filter(|to| to_which(to)) {
            let Some(address) = to.endpoint.address() else {
                // The lookup has logged the reason, unless the first one failed.
                if to.outcome.is_ok() {
                    to.outcome = Err(format!("{} is not resolved", to.endpoint.name));
                }
                continue;
            };
            if beat.wants_ack() && to.refused.is_none() {
                match to.sent.saturating_sub(to.acked) {
                    0 => {}
                    1..RECENT_ACK => to.endpoint.may_have_moved(),
                    _ => to.endpoint.fails(),
                }
            }
            let before = to.outcome.is_ok();
            to.outcome = self
                .socket
                .send(&to.spelling.apply(&beat), address)
                .map_err(|error| format!("cannot send to {address}: {error}"));
            match &to.outcome {
                Ok(()) => {
                    to.sent = beat.seq;
                    to.counts.sent += 1;
                }
                Err(error) => {
                    to.endpoint.fails();
                    if before {
                        tracing::warn!("{error}");
                    }
                }
            }
        }
        self.write_textfile();
        beat
    }

    /// Receives acks until `enough` is true or the time is over, and returns whether it became true.
    pub async fn listen(&mut self, within: Duration, enough: impl Fn(&Self) -> bool) -> bool {
        let deadline = Instant::now() + within;
        while !enough(self) {
            let next = tokio::time::timeout_at(deadline, self.socket.receive());
            let Ok((message, from)) = next.await else {
                return false;
            };
            self.record_answer(&message, from);
        }
        true
    }

    fn record_answer(&mut self, message: &Message, from: SocketAddr) {
        let Some(first) = self.monitors.iter().find(|to| to.endpoint.is_at(from)) else {
            return;
        };
        let written = first.spelling.as_written(message);
        let Some(answer) = self.sequence.answer(&written, clock::monotonic()) else {
            return;
        };
        if answer == BeatAnswer::Refused(BeatFate::Stale) {
            // Numbers start again.
            for to in &mut self.monitors {
                to.sent = 0;
                to.acked = 0;
                to.before = 0;
            }
        }
        let monitors = self.monitors.iter_mut();
        for to in monitors.filter(|to| to.endpoint.is_at(from)) {
            to.spelling.record(message);
            match answer {
                BeatAnswer::Refused(why) => to.refused = Some(why),
                // Each beat has at most one ack.
                BeatAnswer::Acked(_) if to.acked >= message.seq => {}
                BeatAnswer::Acked(ack) => {
                    to.acked = message.seq;
                    to.refused = None;
                    to.counts.acked += 1;
                    to.counts.last_ack = Some(clock::realtime());
                    self.expected = self.expected.into_iter().chain(ack.interval).min();
                }
            }
        }
        self.write_textfile();
    }

    /// Returns whether each monitor has sent an ack.
    pub fn all_have_acked(&self) -> bool {
        self.monitors.iter().all(MonitorBeats::has_acked)
    }

    /// Returns whether each monitor has sent an ack for its last beat.
    pub fn last_is_acked(&self) -> bool {
        let mut monitors = self.monitors.iter();
        monitors.all(|to| to.sent != 0 && to.acked == to.sent)
    }

    /// Returns whether the last beat was sent to each monitor.
    pub fn last_is_sent(&self) -> bool {
        let mut monitors = self.monitors.iter();
        monitors.all(|to| to.outcome.is_ok() && to.was_sent_one())
    }

    /// Returns whether there was no reason to send anything yet.
    pub fn has_sent_nothing(&self) -> bool {
        let mut monitors = self.monitors.iter();
        monitors.all(|to| to.counts.sent == 0 && to.outcome.is_ok())
    }

    /// Logs which monitors were not reached with beats of this host, and why.
    pub fn log_failures(&self, wants_ack: bool, host: &str) {
        let unknown = format!(
            "it does not know this service of host {host}; if the host has another name there, use --host"
        );
        for to in &self.monitors {
            let name = &to.endpoint.name;
            match &to.outcome {
                Err(error) => tracing::error!("no beat sent: {error}"),
                Ok(()) if wants_ack && to.refused.is_some() => {
                    let why = match to.refused {
                        Some(BeatFate::Stranger) => &*unknown,
                        Some(BeatFate::Rival) => "another sender uses the same names",
                        _ => "it has received later ones from this host",
                    };
                    tracing::error!(monitor = %name, "{name} refused the beat: {why}");
                }
                Ok(()) if to.sent == 0 => {
                    tracing::error!(monitor = %name, "no beat sent to {name}");
                }
                Ok(()) if wants_ack && to.acked != to.sent => tracing::error!(
                    monitor = %name,
                    "no ack from {name}: it is down, does not know this service of this host, or has another key"
                ),
                Ok(()) => {}
            }
        }
    }

    fn write_textfile(&mut self) {
        if let Some(textfile) = &mut self.textfile {
            textfile.write(self.monitors.iter().map(|to| &to.counts));
        }
    }
}
