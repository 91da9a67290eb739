//! `guard --kill` ends its job before a monitor calls the service dead, and ends no job of a
//! healthy host.

use std::{path::Path, time::Duration};

use heartprobe_tests::{
    agent::{Agent, HOST, RUN, Work, monitor_with},
    cluster::{Cluster, configure, until_heard, until_live},
    daemon::{Daemon, folder, heartprobe},
    net::Net,
    process::{Process, eventually, poll},
    require_root,
};
use rustix::process::Signal;
use tempfile::TempDir;

/// Starts a job as soon as `guard` lets it run.
fn start_job(socket: &Path) -> Process {
    let running = poll(RUN, || {
        let mut guard = heartprobe();
        guard.args(["guard", "--kill", "--socket"]).arg(socket);
        guard.args(["--", "sh", "-c", "echo began; exec sleep 100"]);
        let mut job = Process::start_here(&mut guard).with_children();
        poll(RUN, || job.ended().map(drop).or(has_begun(&job)));
        has_begun(&job).map(|()| job)
    });
    running.expect("guard lets a job run")
}

fn has_begun(job: &Process) -> Option<()> {
    job.stdout().contains("began").then_some(())
}

/// Shows that the job is being ended by the time that a `fault` makes the service dead.
fn ends_before_death(job: &Process, monitor: &Daemon<'_>, service: &str, fault: impl FnOnce()) {
    let death = format!(" {service}: ");
    let deaths = || {
        let lines = monitor.lines_with(&death).into_iter();
        lines.filter(|line| line.contains("-> dead")).count()
    };
    let before = deaths();
    fault();
    assert!(eventually(RUN, || deaths() > before), "{}", monitor.log());
    let said = job.stderr();
    assert!(said.contains("ending the job"), "{said}");
}

#[test]
fn job_ends_before_a_failure_is_reported() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let work = Work::start(&net, files.path());
    let monitor = monitor_with(&net, "agent, work", "1m");
    let agent = Agent::start(&net, &format!("report: at-once\n{}", work.check()));
    let job = start_job(&agent.socket());
    ends_before_death(&job, &monitor, "work", || drop(work));
}

#[test]
fn job_ends_before_the_session_of_a_hanging_agent() {
    require_root!();
    let net = Net::new();
    // The session ends while guard waits for an answer.
    let monitor = monitor_with(&net, "agent", "6500ms");
    let agent = Agent::start(&net, "");
    let job = start_job(&agent.socket());
    let hang = || agent.process.signal(Signal::STOP);
    ends_before_death(&job, &monitor, "agent", hang);
}

/// Three monitors in standby mode, and a host's agent.
struct Standby<'net> {
    monitors: Vec<Daemon<'net>>,
    /// The number of the monitor that observes the host.
    leader: usize,
    files: TempDir,
    _agent: Process,
}

impl<'net> Standby<'net> {
    fn start(cluster: &'net Cluster, session: Duration) -> Self {
        let addresses = cluster.addresses();
        let files = folder();
        let rest = format!(
            "  mode: standby\ngroups: [{{name: db, pings: off, session_timeout: {session:?}, \
             services: [agent], targets: [{HOST}]}}]\n"
        );
        let start =
            |number| cluster.start_by(heartprobe(), number, &configure(number, &addresses, &rest));
        let monitors: Vec<_> = (0..3).map(start).collect();
        let config = format!(
            "{{host: {HOST}, monitors: {addresses:?}, beat_interval: 500ms, socket: agent.sock}}"
        );
        let file = files.path().join("agent.yml");
        std::fs::write(&file, config).unwrap();
        let mut agent = heartprobe();
        agent.args(["agent", "--config.file"]).arg(file);
        let agent = Process::start(&cluster.net.fleet, &mut agent);
        for monitor in &monitors {
            until_live(monitor, 3);
            until_heard(monitor, 2);
            monitor.until("the service is up", RUN, |scrape| {
                scrape.sum("heartprobe_services", &[("state", "up")]) == 1
            });
        }
        let leader = poll(RUN, || {
            let shard =
                |number: &usize| monitors[*number].scrape().sum("heartprobe_share_targets", &[]);
            let observers: Vec<_> = (0..3).filter(|number| shard(number) > 0).collect();
            (observers.len() == 1).then(|| observers[0])
        });
        Self { leader: leader.expect("only one monitor observes"), monitors, files, _agent: agent }
    }

    fn start_job(&self) -> Process {
        start_job(&self.files.path().join("agent.sock"))
    }
}

#[test]
fn job_survives_the_loss_of_a_standby_leader() {
    require_root!();
    let cluster = Cluster::new(3);
    // This leaves time for the takeover.
    let session = Duration::from_secs(8);
    let standby = Standby::start(&cluster, session);
    let mut job = standby.start_job();
    standby.monitors[standby.leader].signal(Signal::KILL);
    let has_ended = eventually(session, || job.ended().is_some());
    assert!(!has_ended, "{}", job.stderr());
    standby.start_job();
}

#[test]
fn job_ends_before_the_failover_when_host_and_observer_are_cut_off() {
    require_root!("nft");
    let cluster = Cluster::new(3);
    // An abstention names no timeout, and the default would outlast this one.
    let standby = Standby::start(&cluster, Duration::from_secs(4));
    let job = standby.start_job();
    let [one, other] = [1, 2].map(|step| (standby.leader + step) % 3);
    let cut = |monitor, peer| {
        let rules = format!(
            "add table ip cut; add chain ip cut in {{ type filter hook input priority 0; }}; \
             add rule ip cut in iif != lo ip saddr != 198.18.{peer}.1 drop"
        );
        cluster.namespace(monitor).run("nft", &[&rules]);
    };
    ends_before_death(&job, &standby.monitors[one], "agent", || {
        cut(one, other);
        cut(other, one);
    });
}
