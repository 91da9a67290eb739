//! The kinds of causes. To add a kind, add a row at the end: the history stores a row's position.
//!
//! A row begins with a variant of `Cause`. Each of its values names the type in `fields.rs` that
//! puts the value into the facts and into the bits of a verdict. The columns are:
//!
//! * `code`: the kind in a verdict, which is saved on disk. Take the next free one, up to 62. Rows
//!   that share a code are decoded as the first of them.
//! * `name`: the kind in the API, and for scripts.
//! * `sentence`: the cause for people. It may be reworded.
//! * `words`: the cause in the history and in the label `cause`. Silences and scripts match these
//!   words, so they never change.
//!
//! The last two may call the functions of `wording.rs`.

/// Passes all rows to the macro `$generate`.
macro_rules! with_rows {
    ($generate:ident) => { $generate! {
        /// There is no result yet: it is new, or the monitor has just started.
        NoResult {
            code: 0, name: "no_result",
            sentence: "no result yet",
            words: "no result yet",
        }
        /// It stays in its state under a new name.
        Renamed {
            code: 26, name: "renamed",
            sentence: "the host was renamed, and keeps its state",
            words: "it has a new name",
        }
        /// Its pongs arrive in time.
        Answers {
            code: 1, name: "answers",
            sentence: "answers in time",
            words: "answers in time",
        }
        /// Its pongs arrive late. Holds the last round-trip time in ms.
        Late(ms: u32 as Number) {
            code: 2, name: "late",
            sentence: format!("answers late, after {ms} ms"),
            words: format!("answers late, after {ms} ms"),
        }
        /// Its host reports a CPU load above `overload_cpu`, in hundredths of a percent.
        CpuLoad(load: u32 as Number) {
            code: 3, name: "cpu_load",
            sentence: format!("CPU load is {}", percent(load)),
            words: format!("its CPU load is {}", percent(load)),
        }
        /// Its host uses more memory than `overload_memory`, in hundredths of a percent.
        MemoryUsed(used: u32 as Number) {
            code: 4, name: "memory_used",
            sentence: format!("{} of memory is in use", percent(used)),
            words: format!("it uses {} of its memory", percent(used)),
        }
        /// This many pings were missed in a row.
        Missed(missed: u32 as Number) {
            code: 5, name: "missed",
            sentence: format!("no reply to {}", probes(missed)),
            words: format!("{missed} missed in a row"),
        }
        /// This many pings were missed in a row, and one caused an ICMP error. Holds the error's
        /// reason and sender.
        Rejected(
            missed: u32 as NumberWithError,
            error: RejectionReason as IcmpError,
            sender: Option<IpAddr> as Sender
        ) {
            code: 22, name: "rejected",
            sentence: format!(
                "no reply to {}; ICMP error{}: {}",
                probes(missed),
                sender.map(|sender| format!(" from {sender}")).unwrap_or_default(),
                error.words()
            ),
            words: format!(
                "{missed} missed in a row; {}{}",
                sender.map(|sender| format!("{sender} says ")).unwrap_or_default(),
                error.words()
            ),
        }
        /// This many pings were missed in a row, and ARP or neighbour discovery failed for the next hop.
        NoNeighbour(missed: u32 as Number) {
            code: 23, name: "no_neighbour",
            sentence: format!(
                "no reply to {}; the host or its gateway does not answer ARP or neighbour discovery",
                probes(missed)
            ),
            words: format!(
                "{missed} missed in a row; nobody answers at this address (or its gateway's) on the monitor's own network"
            ),
        }
        /// This many pings were missed in a row, but replies arrive after the timeout.
        RepliesOverdue(missed: u32 as Number) {
            code: 30, name: "replies_overdue",
            sentence: format!("the host replies too late: {} timed out", probes(missed)),
            words: format!("{missed} missed in a row; its replies come after timeout"),
        }
        /// Its pongs used to carry its name, and now carry that of another target at its address.
        AnotherHost {
            code: 29, name: "another_host",
            sentence: "another host answers at this address",
            words: "another host answers at its address",
        }
        /// The host itself says that nothing listens on the port that is pinged.
        PortClosed {
            code: 20, name: "port_closed",
            sentence: "the host is reachable, but nothing listens on the probed port",
            words: "the host lives, but nothing answers on its port",
        }
        /// The host lives, but fails probes that connect.
        Failed(probe: FailedProbe as Probe) {
            code: 28, name: "probe_failed",
            sentence: failed_probe(&probe),
            words: match probe.failure {
                Failure::NoSuchName => probe.to_string(),
                _ => format!("the host lives; {probe}"),
            },
        }
        /// This many pings were missed in a row, but beats of the named service arrive.
        PingsBlocked(missed: u32 as Number, service: Arc<str> as BeatingService) {
            code: 6, name: "pings_blocked",
            sentence: format!(
                "no reply to {}, but heartbeats from {service} arrive; a firewall or a broken path may be blocking the probes",
                probes(missed)
            ),
            words: format!(
                "{missed} missed in a row, but beats of {service} arrive: if this lasts, a firewall or the path blocks pings"
            ),
        }
        /// The host is alive, but the named service is dead.
        ServiceSilent(service: Arc<str> as SilentService) {
            code: 7, name: "service_silent",
            sentence: format!("the host is reachable, but {service} sends no heartbeats"),
            words: format!("the host lives, but no beats of {service} arrive"),
        }
        /// The host is alive, but several services are dead. The first to die comes first.
        ServicesDead(services: Arc<[DeadService]> as Services) {
            code: 7, name: "services_dead",
            sentence: dead_services(&services, |silent, verb| {
                format!("the host is reachable, but {silent} {verb} no heartbeats")
            }),
            words: dead_services(&services, |silent, _| {
                format!("the host lives, but no beats of {silent} arrive")
            }),
        }
        /// It is not pinged, and no beats of this service arrive.
        HostSilent(service: Arc<str> as SilentService) {
            code: 8, name: "host_silent",
            sentence: format!("{service} sends no heartbeats"),
            words: format!("no beats of {service} arrive"),
        }
        /// Its pings could not be sent, or their pongs could not be received.
        PingsUnsent {
            code: 9, name: "pings_unsent",
            sentence: "problem on the monitor: it cannot send probes to this host, or cannot receive the replies",
            words: "the monitor cannot send pings there or receive the pongs",
        }
        /// The DNS name that leads to it does not resolve.
        NameUnresolved {
            code: 10, name: "name_unresolved",
            sentence: "the host's DNS name does not resolve",
            words: "its name does not resolve",
        }
        /// Its beats arrive.
        Beats {
            code: 11, name: "beats",
            sentence: "heartbeats arrive",
            words: "its beats arrive",
        }
        /// Its beats are overdue.
        BeatsOverdue {
            code: 12, name: "beats_overdue",
            sentence: "heartbeats are overdue",
            words: "its beats are overdue",
        }
        /// No beat came for its session timeout.
        SessionEnded {
            code: 13, name: "session_ended",
            sentence: "no heartbeat for longer than session_timeout",
            words: "no beat for its session timeout",
        }
        /// Its beats could not be received.
        BeatsUnheard {
            code: 14, name: "beats_unheard",
            sentence: "the monitor cannot receive heartbeats",
            words: "the monitor cannot receive its beats",
        }
        /// The number of monitors that reach the host, and the number that can judge it.
        ReachableFrom(some: u8 as Monitors, all: u8 as Total) {
            code: 15, name: "reachable_from",
            sentence: format!("reachable from {some} of {all} monitors"),
            words: format!("reachable from {some} of {all} monitors"),
        }
        /// It may be dead, but the cluster lacks a quorum. Holds the number of monitors in contact,
        /// and the total.
        TooFewHeard(some: u8 as Monitors, all: u8 as Total) {
            code: 24, name: "too_few_heard",
            sentence: format!(
                "may be dead, but too few monitors are in contact to confirm that (only {some} of {all})"
            ),
            words: format!("too few monitors are heard to call it dead: {some} of {all}"),
        }
        /// It may be dead, but too few of its observers can judge it. Holds the number that can, and
        /// the total.
        TooFewJudge(some: u8 as Monitors, all: u8 as Total) {
            code: 25, name: "too_few_judge",
            sentence: format!(
                "may be dead, but too few monitors can check the host (only {some} of {all})"
            ),
            words: format!("too few monitors can tell whether it is dead: {some} of {all}"),
        }
        /// This service reported that it has failed.
        FailureReported(service: Arc<str> as SilentService) {
            code: 16, name: "failure_reported",
            sentence: format!("{service} reported failure"),
            words: format!("{service} reported failure"),
        }
        /// A restart was announced, by the service itself or on its behalf.
        RestartAnnounced {
            code: 19, name: "restart_announced",
            sentence: "a restart was announced",
            words: "a restart was announced",
        }
        /// Its pings were missed, but these hosts reach it.
        ReachedFrom(hosts: Arc<[Arc<str>]> as Names) {
            code: 17, name: "reached_from",
            sentence: format!("this monitor cannot reach the host, but {} can", witnesses(&hosts)),
            words: format!("reached from {}, not from here", witnesses(&hosts)),
        }
        /// No monitor of the cluster gets answers, but one of them knows that it is alive.
        KnownAlive {
            code: 18, name: "known_alive",
            sentence: "no monitor can reach the host, but other hosts or its heartbeats show that it is alive",
            words: "no monitor reaches it, but other hosts do, or its beats arrive",
        }
        /// It is reachable only through the named parent, which is dead, as are any other parents.
        Behind(parent: Arc<str> as Name) {
            code: 21, name: "behind",
            sentence: match &*parent {
                "" => "behind a dead parent".to_owned(),
                parent => format!("behind {parent}, which is dead"),
            },
            words: match &*parent {
                "" => "behind a dead parent".to_owned(),
                parent => format!("behind {parent}, which is dead"),
            },
        }
        /// It fell silent in a mass failure. Holds the description of that failure.
        MassFailure(failure: Arc<str> as Description) {
            code: 27, name: "mass_failure",
            sentence: match &*failure {
                "" => "stopped answering at the same time as many other hosts",
                failure => failure,
            },
            words: match &*failure {
                "" => "silent together with many others",
                failure => failure,
            },
        }
        /// It is no longer configured. This cause and the next four appear only in events.
        Removed {
            code: 0, name: "removed",
            sentence: "no longer configured",
            words: "no longer configured",
        }
        /// Discovery has added it.
        Discovered {
            code: 0, name: "discovered",
            sentence: "added by discovery",
            words: "added by discovery",
        }
        /// Maintenance begins. Holds its planned end in ms since the Unix epoch, unless it lasts
        /// until each host is up, and its description.
        MaintenanceBegins(window: Arc<(Option<u64>, String)> as Window) {
            code: 0, name: "maintenance_begins",
            sentence: format!("maintenance begins, {}", window.1),
            words: format!("maintenance begins, {}", window.1),
        }
        /// Maintenance ends. Holds its reason.
        MaintenanceEnds(reason: Arc<str> as Description) {
            code: 0, name: "maintenance_ends",
            sentence: format!("maintenance has ended: {reason}"),
            words: format!("maintenance has ended: {reason}"),
        }
        /// A reload or discovery has changed the fleet. Holds how many targets changed, in words.
        FleetChanged(counts: Arc<str> as Description) {
            code: 31, name: "fleet_changed",
            sentence: format!("the fleet has changed: {counts}"),
            words: format!("the fleet has changed: {counts}"),
        }
    } };
}
pub(super) use with_rows;
