//! A monitor that gets beats, and its answers.
//!
//! The agent resolves the monitors' names every five minutes. It also resolves a name after each
//! heartbeat that gets no ack, at most once a second, and sends a heartbeat to a new address within
//! a second. After three intervals without an ack, the agent tries the name's other addresses, each
//! for ten seconds.

use std::{
    collections::{HashMap, HashSet},
    net::SocketAddr,
    time::Duration,
};

use heartprobe_time::BootTime;
use heartprobe_verdicts::{
    beat_sequence::{BeatAnswer, REPEATS},
    session::USUAL_TIMEOUT,
};
use probe_common::{beat::BeatFate, wire::Message};
use tokio::time::Instant;

use super::votes::SessionVote;
use crate::beats::{
    endpoint::{EndpointName, MonitorEndpoint},
    socket::BeatSocket,
    spelling::HostSpelling,
};

/// After this many beat intervals without an ack, the log says that a monitor is silent.
const SILENT_AFTER: u32 = 3;

/// After this many refusals in a row, the log says so. A monitor that has just started may not know all services yet.
const REFUSALS: u32 = 3;

/// A monitor.
#[derive(Debug)]
pub struct MonitorLink {
    endpoint: MonitorEndpoint,
    spelling: HostSpelling,
    acks: bool,
    /// When it last sent an ack, or was sent its first beat.
    last_answer: Option<Instant>,
    /// Where its last beat was sent.
    sent_to: Option<SocketAddr>,
    silent: bool,
    unreachable: bool,
    /// By name of the service.
    services: HashMap<String, ServiceAnswers>,
    /// The last beat of each service, while it may have to be repeated.
    unanswered: HashMap<String, OpenBeat>,
}

/// A beat that the monitor has not recorded yet.
#[derive(Debug)]
struct OpenBeat {
    beat: Message,
    /// How often it is still repeated.
    left: u8,
    /// Whether the monitor has answered that it leaves the service to others.
    has_abstained: bool,
}

/// What a monitor has answered about a service.
#[derive(Clone, Copy, Debug, Default)]
struct ServiceAnswers {
    /// The time between two beats that it expects.
    interval: Option<Duration>,
    /// How many beats it has refused since its last ack.
    refusals: u32,
    /// Its newest ack.
    vote: Option<SessionVote>,
}

impl MonitorLink {
    /// Creates the link to a monitor. `acks` says whether beats ask for acks.
    pub fn new(name: EndpointName, host: &str, acks: bool) -> Self {
        Self {
            endpoint: MonitorEndpoint::follow(name),
            spelling: HostSpelling::new(host),
            acks,
            last_answer: None,
            sent_to: None,
            silent: false,
            unreachable: false,
            services: HashMap::new(),
            unanswered: HashMap::new(),
        }
    }

    /// Changes whether beats ask for acks.
    pub fn with_acks(mut self, acks: bool) -> Self {
        if self.acks != acks {
            self.services.clear();
            self.acks = acks;
            self.silent = false;
            self.last_answer = None;
            self.sent_to = None;
        }
        self
    }

    /// Changes the name of this host. The same name keeps the spelling that the monitor accepts.
    pub fn with_host(mut self, host: &str) -> Self {
        if !self.spelling.is_of(host) {
            self.spelling = HostSpelling::new(host);
            self.unanswered.clear();
        }
        self
    }

    /// Returns the spelling of this host's name that it gets.
    pub const fn spelling(&mut self) -> &mut HostSpelling {
        &mut self.spelling
    }

    /// Returns its configured name.
    pub fn name(&self) -> &str {
        &self.endpoint.name
    }

    /// Returns whether it is asked for acks.
    pub fn is_asked(&self) -> bool {
        self.acks
    }

    /// Returns its address, if that is known.
    pub fn address(&self) -> Option<SocketAddr> {
        self.endpoint.address()
    }

    /// Waits until its name was looked up once.
    pub async fn first_lookup(&mut self) {
        // The lookup has logged the reason.
        let _ = self.endpoint.first_lookup().await;
    }

    /// Returns whether a message from this address is from this monitor.
    pub fn is_at(&self, from: SocketAddr) -> bool {
        self.endpoint.is_at(from)
    }

    /// Returns whether it has an address to which no beat has been sent yet.
    pub fn has_new_address(&self) -> bool {
        self.address() != self.sent_to
    }

    /// Sends it a beat, and returns whether it left.
    pub fn send(&mut self, socket: &BeatSocket, beat: &Message, now: Instant) -> bool {
        let Some(address) = self.address() else {
            return false;
        };
        let name = self.endpoint.name.clone();
        self.last_answer.get_or_insert(now);
        self.sent_to = Some(address);
        match socket.send(&self.spelling.apply(beat), address) {
            Ok(()) => {
                if std::mem::take(&mut self.unreachable) {
                    tracing::info!(monitor = %name, "sending beats to {name} again");
                }
                true
            }
            Err(error) => {
                if !std::mem::replace(&mut self.unreachable, true) {
                    tracing::warn!(monitor = %name, %address, "cannot send beats to {name} at {address}: {error}");
                }
                self.endpoint.fails();
                false
            }
        }
    }

    /// Sends it a note. A note may be lost, and the beats report why nothing can be sent.
    pub fn send_note(&self, socket: &BeatSocket, note: &Message) {
        if let Some(address) = self.address() {
            let _ = socket.send(&self.spelling.apply(note), address);
        }
    }

    /// Notes a beat that is to be repeated until it is answered. A monitor that has stopped answering gets each beat once.
    pub fn expect_answer(&mut self, service: &str, beat: Message) {
        if self.acks && !self.silent {
            let open = OpenBeat { beat, left: REPEATS, has_abstained: false };
            self.unanswered.insert(service.to_owned(), open);
        }
    }

    /// Returns whether a beat waits for its answer.
    pub fn has_unanswered(&self) -> bool {
        !self.unanswered.is_empty()
    }

    /// Returns the services that this monitor observes, and whose last beat it has not answered.
    pub fn overdue(&self) -> impl Iterator<Item = &str> {
        let services = self.unanswered.keys().map(String::as_str);
        services.filter(|service| self.session_timeout(service).is_some())
    }

    /// Repeats the unanswered beats for which `still_holds` is true. They keep their numbers, so no
    /// monitor counts one as lost or twice.
    ///
    /// A beat that is `overdue` at an observer is also repeated after an abstention. This monitor
    /// may be taking over, and `guard` must learn of that before the observer's last ack expires.
    pub fn repeat(
        &mut self,
        socket: &BeatSocket,
        overdue: &HashSet<String>,
        still_holds: impl Fn(&str, &Message) -> bool,
    ) {
        let address = self.address();
        self.unanswered.retain(|service, open| {
            if open.has_abstained && !overdue.contains(service) {
                return false;
            }
            if open.left == REPEATS && !open.has_abstained {
                self.endpoint.may_have_moved();
            }
            open.left -= 1;
            let address = address.filter(|_| still_holds(service, &open.beat));
            let beat = self.spelling.apply(&open.beat);
            address.is_some_and(|address| socket.send(&beat, address).is_ok()) && open.left > 0
        });
    }

    /// Forgets the answers about all services for which `service` is false.
    pub fn keep(&mut self, service: impl Fn(&str) -> bool) {
        self.services.retain(|name, _| service(name));
    }

    /// Returns the shortest beat interval that the monitor has asked for, over all services.
    pub fn expected_interval(&self) -> Option<Duration> {
        self.services.values().filter_map(|known| known.interval).min()
    }

    /// Returns its newest ack for this service.
    pub fn vote(&self, service: &str) -> Option<SessionVote> {
        self.services.get(service)?.vote
    }

    /// Returns its session timeout for this service, if it observes the service.
    pub fn session_timeout(&self, service: &str) -> Option<Duration> {
        self.vote(service)?.timeout
    }

    /// Takes its answer to a beat of this service, which was sent at `sent`.
    pub fn record_answer(
        &mut self,
        service: &str,
        answer: BeatAnswer,
        sent: BootTime,
        now: Instant,
    ) {
        self.last_answer = Some(now);
        let abstains = matches!(answer, BeatAnswer::Acked(ack) if ack.elsewhere);
        match self.unanswered.get_mut(service) {
            Some(open) if abstains => open.has_abstained = true,
            _ => drop(self.unanswered.remove(service)),
        }
        let known = self.services.entry(service.to_owned()).or_default();
        let why = match answer {
            BeatAnswer::Acked(ack) => {
                *known = ServiceAnswers {
                    interval: ack.interval,
                    refusals: 0,
                    vote: Some(SessionVote {
                        // Acks can overtake each other.
                        sent: known.vote.map_or(sent, |vote| vote.sent.max(sent)),
                        timeout: (!abstains).then(|| ack.session.unwrap_or(USUAL_TIMEOUT)),
                    }),
                };
                if std::mem::take(&mut self.silent) {
                    tracing::info!(monitor = self.name(), "{} acks beats again", self.name());
                }
                return;
            }
            BeatAnswer::Refused(why) => why,
        };
        known.refusals = known.refusals.saturating_add(1);
        if known.refusals != REFUSALS {
            return;
        }
        let name = self.name();
        match why {
            BeatFate::Stranger => tracing::warn!(
                monitor = %name, %service,
                "{name} does not know the service {service} of this host: add it to the monitor's configuration, or correct host: \
                 in the configuration of this agent"
            ),
            BeatFate::Rival => tracing::warn!(
                monitor = %name, %service,
                "{name} receives beats of {service} from another sender with this host's name: if one is a clone, give each its \
                 own name with host:"
            ),
            why => {
                tracing::warn!(monitor = %name, %service, "{name} refuses the beats of {service}: {}", why.name());
            }
        }
    }

    /// Logs if it has sent no ack for too long, and has its name looked up again.
    pub fn log_if_silent(&mut self, now: Instant, beat_interval: Duration) {
        let last_answer = self.last_answer.filter(|_| self.acks);
        let limit = beat_interval * SILENT_AFTER;
        if last_answer.is_none_or(|last_answer| now.duration_since(last_answer) < limit) {
            return;
        }
        self.endpoint.fails();
        if !std::mem::replace(&mut self.silent, true) {
            tracing::warn!(
                monitor = self.name(),
                "no ack from {} for {} s: it is down, does not know this host or service, or has another key",
                self.name(),
                limit.as_secs_f64()
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_verdicts::beat_sequence::AckDetails;

    use super::*;

    #[tokio::test]
    async fn monitor_is_silent_after_three_intervals_without_acks() {
        let name = EndpointName::parse("127.0.0.1:9").unwrap();
        let mut monitor = MonitorLink::new(name, "web-1", true);
        let beat_interval = Duration::from_secs(5);
        let now = Instant::now();
        let later = |seconds| now + Duration::from_secs(seconds);
        monitor.log_if_silent(later(100), beat_interval);
        assert!(!monitor.silent, "nothing was sent yet");
        monitor.last_answer = Some(now);
        monitor.log_if_silent(later(14), beat_interval);
        assert!(!monitor.silent);
        monitor.log_if_silent(later(15), beat_interval);
        assert!(monitor.silent);
        let acked = BeatAnswer::Acked(AckDetails::default());
        monitor.record_answer("a", acked, BootTime(0), later(16));
        assert!(!monitor.silent);
        monitor.log_if_silent(later(20), beat_interval);
        assert!(!monitor.silent);

        let refused = BeatAnswer::Refused(BeatFate::Stranger);
        monitor.record_answer("a", refused, BootTime(0), later(30));
        monitor.log_if_silent(later(40), beat_interval);
        assert!(!monitor.silent, "it answers");

        let mut quiet = monitor.with_acks(false);
        quiet.last_answer = Some(now);
        quiet.log_if_silent(later(1000), beat_interval);
        assert!(!quiet.silent, "it was not asked");
    }

    #[tokio::test]
    async fn strictest_service_decides_the_interval() {
        let mut monitor =
            MonitorLink::new(EndpointName::parse("127.0.0.1:9").unwrap(), "web-1", true);
        assert_eq!(monitor.expected_interval(), None);
        let mut acked = |service, seconds| {
            let ack = AckDetails {
                interval: Some(Duration::from_secs(seconds)),
                ..AckDetails::default()
            };
            monitor.record_answer(service, BeatAnswer::Acked(ack), BootTime(0), Instant::now());
            monitor.expected_interval().unwrap().as_secs()
        };
        assert_eq!(acked("a", 5), 5);
        assert_eq!(acked("b", 2), 2);
        assert_eq!(acked("c", 7), 2);
        assert_eq!(acked("b", 9), 5, "it was configured again");
    }
}
