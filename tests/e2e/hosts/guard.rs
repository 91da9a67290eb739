//! `heartprobe guard`, with a real agent and a real monitor: which jobs run, and which are ended.

use std::{path::Path, process::Command};

use heartprobe_tests::{
    agent::{Agent, HOST, RUN, Work, monitor, monitor_with, until_up},
    config::after,
    daemon::{State, folder, heartprobe},
    net::Net,
    process::{Process, poll},
    require_root,
    service::Service,
};
use rustix::process::Signal;

/// The exit code if the job was not run, or was ended.
const NOT_NOW: i32 = 75;

/// Returns a job under guard, in this folder.
fn guard(folder: &Path, socket: &Path, arguments: &[&str]) -> Command {
    let mut command = heartprobe();
    command.arg("guard").arg("--socket").arg(socket);
    command.args(arguments).current_dir(folder);
    command
}

#[test]
fn job_of_a_zombie_does_not_run() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let mut work = Work::start(&net, files.path());
    let daemon = monitor(&net, "agent, work");
    let mut agent = Agent::start(&net, &work.check());
    until_up(&daemon, &["agent", "work"], &agent);

    let ran = files.path().join("ran");
    let run = |service: &[&str]| {
        let _ = std::fs::remove_file(&ran);
        let job = ["--", "sh", "-c", "touch ran; exit 3"];
        let mut command = guard(files.path(), &agent.socket(), &[service, &job].concat());
        let output = command.output().unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        (output.status.code(), ran.exists(), said)
    };
    let not_run = |service: &[&str], why: &str| {
        let (code, ran, said) = run(service);
        assert_eq!((code, ran), (Some(NOT_NOW), false), "{said}");
        assert!(said.contains(why), "{said}");
    };
    let of_work = ["--service", "work"];
    let acked = || (run(&of_work).0 == Some(3)).then_some(());
    assert!(poll(after(4), acked).is_some(), "{:?}", run(&of_work));
    assert_eq!(run(&of_work), (Some(3), true, String::new()));
    assert_eq!(run(&[]), (Some(3), true, String::new()));
    not_run(&["--service", "wrok"], "the agent has no service named wrok");

    work.process.signal(Signal::KILL);
    work.process.exit(RUN);
    agent.until_logged("work does not work");
    not_run(&of_work, "not run: work does not work: ");
    not_run(&[], "not run: work does not work: ");
    assert_eq!(run(&["--service", "agent"]).0, Some(3));

    agent.process.signal(Signal::KILL);
    agent.process.exit(RUN);
    let socket = agent.socket();
    let output = guard(files.path(), &socket, &["--", "touch", "ran"]).output();
    let output = output.unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(NOT_NOW), "{said}");
    assert!(said.contains("no heartprobe agent at"), "{said}");
}

#[test]
fn job_of_an_isolated_host_does_not_run_and_is_stopped() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let daemon = monitor(&net, "agent");
    let agent = Agent::start(&net, "");
    until_up(&daemon, &["agent"], &agent);
    let lives = || {
        let mut command = guard(files.path(), &agent.socket(), &[]);
        command.output().unwrap().status.success()
    };
    assert!(poll(after(4), || lives().then_some(())).is_some());

    // The signal comes to all of the job's processes, and they have time to end well.
    let script = "trap 'touch ended; exit' TERM; touch began; (trap 'sleep 0.2; touch child; exit' TERM; sleep 1000 & wait) & wait";
    let job = ["--kill", "--grace", "1m", "--", "sh", "-c", script];
    let mut job = Process::start_here(&mut guard(files.path(), &agent.socket(), &job));
    let exists = |name: &str| files.path().join(name).exists().then_some(());
    assert!(poll(RUN, || exists("began")).is_some(), "{}", job.stderr());

    net.unplug();
    assert_eq!(job.exit(RUN).code(), Some(NOT_NOW));
    let said = job.stderr();
    let why = "ending the job: 0 of 1 monitors have acknowledged a beat of agent within its session timeout";
    assert!(said.contains(why), "{said}");
    assert!(exists("ended").and(exists("child")).is_some());
    assert!(!lives());

    net.plug();
    assert!(poll(after(8), || lives().then_some(())).is_some());
}

#[test]
fn job_survives_a_restart_of_the_agent_but_not_of_its_service() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let mut work = Work::start(&net, files.path());
    let daemon = monitor_with(&net, "agent, work", "20s");
    let agent = Agent::start(&net, &work.check());
    until_up(&daemon, &["agent", "work"], &agent);
    let start = |script: &str| {
        let job = ["--service", "work", "--kill", "--", "sh", "-c", script];
        Process::start_here(&mut guard(files.path(), &agent.socket(), &job))
    };
    let begins = || {
        let mut job = start("exit 7");
        (job.exit(RUN).code() == Some(7)).then_some(())
    };
    assert!(poll(after(4), begins).is_some());
    let mut job = start("touch began; exec sleep 1000");
    let began = || files.path().join("began").exists().then_some(());
    assert!(poll(RUN, began).is_some(), "{}", job.stderr());

    let agent = agent.restart(&net, &work.check());
    until_up(&daemon, &["agent", "work"], &agent);
    agent.until_logged("work works");
    assert!(job.ended().is_none(), "{}", job.stderr());

    work.process.signal(Signal::KILL);
    work.process.exit(RUN);
    assert_eq!(job.exit(RUN).code(), Some(NOT_NOW));
    assert!(job.stderr().contains("work does not work"), "{}", job.stderr());
}

#[test]
fn job_follows_a_service_that_sends_its_own_heartbeats() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let daemon = monitor_with(&net, "agent, app", "2s");
    let agent = Agent::start(&net, "");
    let app = Service::of(HOST, "app").start(&net.fleet);
    let expect = |options: &[&str], code, reason: &str| {
        let arguments = [&["--service", "app"], options, &["--", "sh", "-c", "exit 3"]].concat();
        let output = guard(files.path(), &agent.socket(), &arguments).output().unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(code), "{said}");
        assert!(said.contains(reason), "{said}");
    };
    until_up(&daemon, &["agent", "app"], &agent);
    expect(&[], 3, "");
    expect(&["--kill"], NOT_NOW, "remove --kill");

    app.stop();
    daemon.until("a zombie", RUN, |scrape| scrape.state(HOST) == Some(State::Zombie));
    expect(&[], NOT_NOW, "says dead");
    app.resume();
    until_up(&daemon, &["agent", "app"], &agent);
    expect(&[], 3, "");

    net.unplug();
    expect(&[], NOT_NOW, "does not answer");
}
