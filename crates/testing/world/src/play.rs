//! Plays a scenario, in a process of its own.
//!
//! A fresh process has fresh statics, such as the counter from which tokio seeds `select!`. It also
//! frees what killed monitors have left behind, and turns any panic into a result.

use std::{
    env, fs, panic,
    path::Path,
    process::{self, Command, Stdio},
    thread,
    time::Duration,
};

use rand::{RngExt as _, seq::SliceRandom as _};
use serde::{Deserialize, Serialize};

use crate::{
    fleet::{Set, describe},
    machine::{Agents, Machine, SharedWorld, clock, log},
    messages::{Commands, Message, Restart, Silence, unended},
    scenario::{Fault, Scenario, Seconds, clock_time},
    state::State,
};

/// With fewer turns, a prober would be behind its schedule.
const TICKS_PER_SECOND: u32 = 5;
/// After the last fault, the play goes on until all alerts and actions have ended, within these limits.
const MIN_AFTERMATH: Seconds = 90;
/// A host that has flapped takes up to 20 minutes to settle, and then `resolve_after`.
const MAX_AFTERMATH: Seconds = 30 * 60;

/// Holds the scenario in the environment of its process.
const SCENARIO: &str = "HEARTPROBE_WORLD_SCENARIO";
const RECORD: &str = "record.json";

/// What the receivers got.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub messages: Vec<Message>,
    pub commands: Commands,
    /// By second, the hosts that are in the load balancer of any monitor.
    pub backends: Vec<Set>,
    /// By second, the hosts that the rule `drain` of any monitor has taken out.
    pub drained: Vec<Set>,
    pub agent_restarts: Vec<Restart>,
    pub silences: Vec<Silence>,
    pub length: Seconds,
    pub panic: Option<String>,
}

impl Record {
    /// Describes each message and command.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        self.messages
            .iter()
            .map(ToString::to_string)
            .chain(self.commands.lines())
            .chain(self.agent_restarts.iter().map(ToString::to_string))
            .chain(self.silences.iter().map(ToString::to_string))
            .chain(changes(&self.backends, "the balancer drops", "the balancer adds"))
            .chain(changes(&self.drained, "the drain returns", "the drain takes"))
    }
}

/// Describes when hosts leave and join a set that was sampled each second.
fn changes(sets: &[Set], leave: &'static str, join: &'static str) -> impl Iterator<Item = String> {
    let changes = (1..).zip(sets.windows(2)).flat_map(move |(now, pair)| {
        [(now, leave, pair[0] & !pair[1]), (now, join, pair[1] & !pair[0])]
    });
    changes
        .filter(|&(.., hosts)| hosts != 0)
        .map(|(now, words, hosts)| format!("{} {words} {}", clock_time(now), describe(hosts)))
}

pub fn play(scenario: &Scenario) -> Record {
    // A memory file system is several times faster.
    let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let status = Command::new(env::current_exe().unwrap())
        .args(["--exact", "play::calm_world_sends_nothing", "--nocapture"])
        .env(SCENARIO, scenario.to_string())
        .current_dir(&folder)
        .stdout(Stdio::null())
        .status()
        .unwrap();
    assert!(status.success(), "{status} while playing\n{scenario}");
    serde_json::from_slice(&fs::read(folder.path().join(RECORD)).unwrap()).unwrap()
}

/// Also the entry point of a scenario's process, since a test program has no other.
#[test]
fn calm_world_sends_nothing() {
    let Ok(scenario) = env::var(SCENARIO) else {
        for settings in ["monitors=1", "monitors=3 observers=2"] {
            let calm = Record { length: MIN_AFTERMATH, ..Record::default() };
            assert_eq!(play(&settings.parse().unwrap()), calm, "{settings}");
        }
        return;
    };
    if env::var_os("HEARTPROBE_LOG").is_some() {
        tracing::subscriber::set_global_default(log::Printer).unwrap();
    }
    let print_panic = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        print_panic(panic);
        let length = clock::seconds();
        let panic = Some(panic.to_string());
        exit_with(&Record { length, panic, ..Record::default() });
    }));
    let scenario: Scenario = scenario.parse().unwrap();
    // A new thread draws the keys of its hash maps from the seed.
    let player = thread::Builder::new().stack_size(16 << 20).spawn(move || {
        clock::start(scenario.seed);
        let mut play = Play::new(&scenario);
        exit_with(&play.run());
    });
    player.unwrap().join().unwrap();
}

fn exit_with(record: &Record) {
    fs::write(Path::new(RECORD), serde_json::to_vec(record).unwrap()).unwrap();
    process::exit(0);
}

struct Play<'a> {
    scenario: &'a Scenario,
    world: SharedWorld,
    machines: Vec<Machine<'a>>,
    agents: Agents,
    silences: Vec<Silence>,
    /// By monitor, when the fault `kill-after-page` strikes or has struck.
    kills: [Option<Duration>; 5],
}

impl<'a> Play<'a> {
    fn new(scenario: &'a Scenario) -> Self {
        let world = SharedWorld::default();
        let machine = |number| Machine::new(number, scenario, world.clone());
        Self {
            scenario,
            machines: (0..scenario.settings.monitors).map(machine).collect(),
            world,
            agents: Agents::new(scenario.settings),
            silences: Vec::new(),
            kills: Default::default(),
        }
    }

    fn run(&mut self) -> Record {
        let tick = Duration::from_secs(1) / TICKS_PER_SECOND;
        let mut order: Vec<_> = (0..self.machines.len()).collect();
        let mut backends = Vec::new();
        let mut drained = Vec::new();
        while !self.is_over() {
            if self.scenario.settings.balancer {
                backends.push(self.on_any_machine(Machine::backends));
            }
            if self.scenario.settings.service_rules {
                drained.push(self.on_any_machine(Machine::drained));
            }
            self.change_world(clock::seconds());
            for _ in 0..TICKS_PER_SECOND {
                clock::random(|random| order.shuffle(random));
                for &number in &order {
                    self.run_machine(number, tick);
                }
                clock::advance(tick);
            }
        }
        let world = self.world.lock();
        Record {
            messages: world.messages.clone(),
            commands: world.commands.clone(),
            backends,
            drained,
            agent_restarts: world.agent_restarts.clone(),
            silences: self.silences.clone(),
            length: clock::seconds(),
            panic: None,
        }
    }

    fn on_any_machine(&self, hosts: impl Fn(&Machine<'a>) -> Set) -> Set {
        self.machines.iter().fold(0, |all, one| all | hosts(one))
    }

    fn is_over(&self) -> bool {
        let aftermath = clock::seconds().saturating_sub(self.scenario.healed());
        let world = self.world.lock();
        aftermath >= MAX_AFTERMATH
            || aftermath >= MIN_AFTERMATH
                && unended(&world.messages).is_empty()
                && world.commands.unended().is_empty()
    }

    fn change_world(&mut self, now: Seconds) {
        let state = State::at(self.scenario, now);
        if state != self.world.lock().state {
            for (machine, &monitor) in self.machines.iter_mut().zip(&state.monitors) {
                machine.apply(monitor);
            }
        }
        for event in &self.scenario.events {
            if event.fault == Fault::Maintenance && event.began(now, 0) == Some(now) {
                let mut machines = self.machines.iter();
                // If no monitor answers, the operator goes ahead anyway.
                let _ =
                    machines.any(|machine| machine.begin_maintenance(event.hosts, event.length));
            }
        }
        self.change_silences(now);
        let mut world = self.world.lock();
        world.state = state;
        world.gossip();
        self.agents.run(&mut world);
    }

    fn change_silences(&mut self, now: Seconds) {
        for silence in self.silences.iter_mut().filter(|silence| silence.planned_end == now) {
            silence.has_ended = self.machines.iter().any(|one| one.end_silence(&silence.incident));
        }
        for event in &self.scenario.events {
            if event.fault == Fault::Silence && event.began(now, 0) == Some(now) {
                let incidents = self.machines.iter().find_map(|one| one.silence(event.hosts));
                self.silences.extend(incidents.into_iter().flatten().map(|incident| Silence {
                    incident,
                    since: now,
                    planned_end: now + event.length,
                    has_ended: false,
                }));
            }
        }
    }

    fn run_machine(&mut self, number: usize, tick: Duration) {
        let before = self.world.lock().messages.len();
        self.machines[number].run();
        let world = self.world.lock();
        let kill = &mut self.kills[number];
        if !world.state.monitors[number].has(Fault::KillAfterPage) {
            *kill = None;
        } else if kill.is_none() && world.messages[before..].iter().any(Message::is_page) {
            *kill =
                Some(clock::elapsed() + tick * clock::random(|random| random.random_range(0..3)));
        }
        drop(world);
        if *kill == Some(clock::elapsed()) {
            self.machines[number].kill();
        }
    }
}
