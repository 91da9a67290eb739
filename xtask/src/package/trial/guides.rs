//! Plays the guides for the agent and for services with the shipped units, under Debian's systemd.
//!
//! A stand-in for `systemctl` ends at once, and systemd wakes a process that `SIGSTOP` has frozen.
//! Only real units show how often a slow or hanging service is restarted. The guides' times are
//! minutes, so each play has its own monitor and host, and all plays run side by side.

mod machine;
mod plays;
mod set_up;

use std::{
    fs,
    panic::resume_unwind,
    path::Path,
    process::Command,
    sync::{Mutex, PoisonError},
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};

use self::{
    machine::{Machine, Sources},
    plays::{Event, Fault, PLAYS, Play},
};
use super::{printed, workplace};

/// How long a host stays off in a reboot. Without the announcement, that would be an outage.
const POWERED_OFF: Duration = Duration::from_secs(30);

/// How long to watch after a recovery, for a late page or restart. It exceeds a session.
const AFTERMATH: Duration = Duration::from_secs(25);

const DELETE_MACHINES: &str = "for state in target/package/trial/guides/*/*/state; do \
    [ -d $state ] && runc --root $state delete --force machine; done";

/// Plays all events with the programs beside `daemon`, and prints their restarts and pages.
pub fn run(root: &Path, daemon: &Path) -> Result<()> {
    // A run that was killed has left its machines running.
    let _ = printed(Command::new("sh").current_dir(root).args(["-c", DELETE_MACHINES]));
    let folder = workplace(root, "guides")?;
    let sources = Sources { root, daemon, debian: &machine::debian(root)? };
    // Machines that all boot at once would starve the checks of those that already run.
    let booting = Mutex::new(());
    let perform = |number: usize, play: &Play| {
        let folder = folder.join(number.to_string());
        let mut fleet = {
            let _turn = booting.lock().unwrap_or_else(PoisonError::into_inner);
            Fleet::start(&sources, &folder, play)?
        };
        let played = play.events.iter().try_for_each(|event| {
            let context = || format!("{}, {}", play.set_up.name(), event.name);
            fleet.play(play, event).with_context(context)
        });
        fleet.save_journals(&folder)?;
        played.with_context(|| format!("see the journals in {}", folder.display()))
    };
    let results: Vec<_> = thread::scope(|scope| {
        let plays = PLAYS.iter().enumerate();
        let plays = plays.map(|(number, play)| scope.spawn(move || perform(number, play)));
        let running: Vec<_> = plays.collect();
        let ended = running.into_iter().map(thread::ScopedJoinHandle::join);
        ended.map(|result| result.unwrap_or_else(|panic| resume_unwind(panic))).collect()
    });
    let errors = results.into_iter().filter_map(Result::err);
    let errors: Vec<_> = errors.map(|error| format!("{error:#}")).collect();
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}

/// A monitor and one host.
struct Fleet {
    monitor: Machine,
    host: Machine,
}

impl Fleet {
    fn start(sources: &Sources<'_>, folder: &Path, play: &Play) -> Result<Self> {
        let files = play.set_up.files(sources.root)?;
        let machine = |role, name| Machine::new(sources, &folder.join(role), name, &files);
        let mut monitor = machine("monitor", "mon-1.example.org")?;
        let mut host = machine("host", play.set_up.host())?;
        monitor.connect(&host)?;
        host.boot()?;
        host.run(play.set_up.host_script())?;
        monitor.boot()?;
        monitor.run("start_monitor; until_up")?;
        Ok(Self { monitor, host })
    }

    fn play(&mut self, play: &Play, event: &Event) -> Result<()> {
        let before = self.counts()?;
        let begun = Instant::now();
        match event.fault {
            Fault::Script(script) => drop(self.host.run(script)?),
            Fault::UntilPaged { cause, repair } => {
                self.host.run(cause)?;
                self.monitor.run(&format!("until_pages {}", before[1] + 1))?;
                self.host.run(repair)?;
            }
            Fault::Reboot => {
                self.host.run("delay_start 15")?;
                self.host.shut_down()?;
                thread::sleep(POWERED_OFF);
                self.host.boot()?;
            }
        }
        self.host.run("until_serving; delay_start 0")?;
        let seconds = begun.elapsed().as_secs();
        self.monitor.run("until_up")?;
        thread::sleep(AFTERMATH);
        let after = self.counts()?;
        let [restarts, pages] = [0, 1].map(|count| after[count] - before[count]);
        let set_up = play.set_up.name();
        let name = event.name;
        println!("{set_up:<26} {name:<24} {restarts} restarts  {pages} pages  over in {seconds} s");
        ensure!(
            restarts == event.restarts && event.pages.contains(&pages),
            "expected {} restarts and {:?} pages",
            event.restarts,
            event.pages
        );
        Ok(())
    }

    /// Returns the restarts and the pages so far.
    fn counts(&self) -> Result<[u32; 2]> {
        let restarts = self.host.run("restarts")?.trim().parse()?;
        Ok([restarts, self.monitor.run("pages")?.trim().parse()?])
    }

    fn save_journals(&self, folder: &Path) -> Result<()> {
        for (name, machine) in [("monitor.log", &self.monitor), ("host.log", &self.host)] {
            // A machine that is off has none to show.
            if let Ok(journal) = machine.run("journalctl --no-pager") {
                fs::write(folder.join(name), journal)?;
            }
        }
        Ok(())
    }
}
