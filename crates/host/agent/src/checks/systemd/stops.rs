//! Tells a unit that somebody has stopped from one that has ended by itself, or that systemd has
//! stopped together with a dependency.
//!
//! `Result` is `success` in all three cases, so the order of systemd's timestamps decides. They are
//! microseconds of the monotonic clock, and 0 if systemd has unloaded the unit since.
//!
//! Two cases cannot be told apart. A unit that somebody stops within a second of its dependency is
//! started again. A unit that is not enabled stays down, because systemd forgets how its program
//! has ended.
//!
//! An inactive unit is also started if the last restart by the agent has failed, or if the unit is
//! enabled and has never run.

use std::ops::RangeInclusive;

use heartprobe_time::Moment;

use super::{property, show};

const PROPERTIES: &str = "LoadState,ActiveState,Result,Job,Type,Restart,RemainAfterExit,WantedBy,\
                          Requires,Requisite,BindsTo,PartOf,ExecMainExitTimestampMonotonic,\
                          InactiveExitTimestampMonotonic,ActiveEnterTimestampMonotonic,\
                          ActiveExitTimestampMonotonic,InactiveEnterTimestampMonotonic";

/// Units that go down within this time of each other go down together, in microseconds.
const TOGETHER: u64 = 1_000_000;

/// Follows the unit of one service from check to check.
#[derive(Debug, Default)]
pub struct StopWatch {
    /// When the last check began that has passed, in microseconds.
    last_pass: Option<u64>,
    stop: Option<Stop>,
}

/// A stop by systemd. Its dependencies are noted at once, because later events replace their times.
#[derive(Debug)]
struct Stop {
    /// When the unit left the state `active`.
    began: u64,
    /// The dependencies that went down with it.
    causes: Vec<String>,
}

impl StopWatch {
    /// Notes that a check has passed, which `began` then.
    pub fn note_pass(&mut self, began: Moment) {
        self.last_pass = Some(micros(began));
        self.stop = None;
    }

    /// Returns whether a unit must stay down: somebody has stopped it, or a dependency that is not
    /// back yet. `None` if systemd cannot be asked.
    pub async fn is_stopped(&mut self, name: &str, now: Moment) -> Option<bool> {
        self.judge(name, now, Unit::read).await
    }

    async fn judge<F: Future<Output = Option<Unit>>>(
        &mut self,
        name: &str,
        now: Moment,
        read: impl Fn(String) -> F,
    ) -> Option<bool> {
        let unit = read(name.to_owned()).await?;
        let is_stopped = unit.shows_stop();
        if !is_stopped || unit.get("ActiveState") == "deactivating" {
            self.stop = None;
            return Some(is_stopped);
        }
        let began = unit.time("ActiveExit");
        if self.stop.as_ref().is_none_or(|stop| stop.began != began) {
            let mut causes = Vec::new();
            if let Some(period) = self.period_of_stop(&unit, now) {
                for dependency in unit.dependencies() {
                    if read(dependency.clone()).await?.went_down_in(&period) {
                        causes.push(dependency);
                    }
                }
            }
            self.stop = Some(Stop { began, causes });
        }
        let causes = &self.stop.as_ref()?.causes;
        // A start would also start the dependency, which somebody may have stopped.
        for cause in causes {
            let cause = read(cause.clone()).await?;
            if cause.get("ActiveState") != "active" || cause.has_job() {
                return Some(true);
            }
        }
        Some(causes.is_empty())
    }

    /// Returns when an inactive unit went down, if that is known.
    fn period_of_stop(&self, unit: &Unit, now: Moment) -> Option<RangeInclusive<u64>> {
        match unit.time("ActiveExit") {
            0 => Some(self.last_pass?..=micros(now) + TOGETHER),
            began => Some(began.saturating_sub(TOGETHER)..=unit.time("InactiveEnter") + TOGETHER),
        }
    }
}

const fn micros(time: Moment) -> u64 {
    time.0 / 1_000
}

/// The properties of a unit, as `systemctl show` prints them.
struct Unit(String);

impl Unit {
    async fn read(name: String) -> Option<Self> {
        let properties = show(&name, PROPERTIES).await?;
        property(&properties, "ActiveState")?;
        Some(Self(properties))
    }

    fn get(&self, name: &str) -> &str {
        property(&self.0, name).unwrap_or_default()
    }

    fn time(&self, event: &str) -> u64 {
        self.get(&format!("{event}TimestampMonotonic")).parse().unwrap_or(0)
    }

    fn has_job(&self) -> bool {
        !matches!(self.get("Job"), "" | "0")
    }

    /// Returns the units whose stop systemd passes on to this one.
    fn dependencies(&self) -> Vec<String> {
        let lists = ["Requires", "Requisite", "BindsTo", "PartOf"].map(|name| self.get(name));
        let names = lists.into_iter().flat_map(str::split_whitespace);
        // systemctl quotes a name with a backslash.
        names.map(|name| name.trim_matches('"').replace(r"\\", r"\")).collect()
    }

    /// Returns whether systemd has stopped it, or is stopping it.
    fn shows_stop(&self) -> bool {
        // Units such as targets have no result.
        let has_succeeded = matches!(self.get("Result"), "success" | "");
        let is_down = match self.get("ActiveState") {
            // This includes a stop between two automatic restarts, which keeps the crash's result.
            "inactive" => true,
            // systemd also cleans up after a crash in this state.
            "deactivating" => has_succeeded,
            _ => false,
        };
        // Its start at boot has failed with a dependency. Only a wanted unit keeps its times.
        let has_never_run =
            self.get("InactiveExitTimestampMonotonic") == "0" && !self.get("WantedBy").is_empty();
        is_down
            && self.get("LoadState") == "loaded"
            && !has_never_run
            && !(has_succeeded && self.has_ended_by_itself())
    }

    /// Returns whether its processes ended while it was active. A stop leaves that state first.
    fn has_ended_by_itself(&self) -> bool {
        // With these settings, only a stop leaves it inactive after a clean end.
        if self.get("RemainAfterExit") != "no"
            || matches!(self.get("Restart"), "always" | "on-success")
        {
            return false;
        }
        let left = self.time("ActiveExit");
        match self.time("ExecMainExit") {
            // It has no main process, and nothing was left to stop.
            0 => left != 0 && left == self.time("InactiveEnter"),
            ended => ended <= left,
        }
    }

    /// Returns whether a dependency went down in this period.
    fn went_down_in(&self, period: &RangeInclusive<u64>) -> bool {
        // Such a unit is never active, so waiting for its return would leave the service down.
        if self.get("Type") == "oneshot" && self.get("RemainAfterExit") == "no" {
            return false;
        }
        // Its stop waits for other units that depend on it.
        if self.has_job() {
            return true;
        }
        if self.time("ActiveExit") == 0 {
            // systemd has unloaded it, or it has never gone down.
            return self.get("ActiveState") != "active"
                || period.contains(&self.time("ActiveEnter"));
        }
        period.contains(&self.time("ActiveExit")) || period.contains(&self.time("InactiveEnter"))
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    /// Stopped at 10 s, in the order of systemd 252. `@` stands for `TimestampMonotonic=`.
    const STOPPED: &str = "ActiveState=inactive Result=success LoadState=loaded WantedBy=a \
        Restart=no RemainAfterExit=no Requires=db InactiveExit@7 ActiveEnter@7 \
        ActiveExit@10000000 ExecMainExit@10000300 InactiveEnter@10000500";

    const UNLOADED: &str = "WantedBy= InactiveExit@0 ActiveEnter@0 ActiveExit@0 ExecMainExit@0 \
        InactiveEnter@0";

    #[test]
    fn finished_oneshot_is_no_cause_of_a_stop() {
        assert!(unit(UNLOADED).went_down_in(&(0..=1)));
        assert!(!unit(&format!("Type=oneshot {UNLOADED}")).went_down_in(&(0..=1)));
    }

    /// Returns a stopped unit with these changes.
    fn unit(changes: &str) -> Unit {
        let properties = format!("{changes} {STOPPED}").replace('@', "TimestampMonotonic=");
        Unit(properties.replace(' ', "\n"))
    }

    #[test]
    fn stop_is_told_from_an_end_of_the_program() {
        for (changes, is_stopped) in [
            ("", true),
            (UNLOADED, true),
            ("ExecMainExit@0", true),
            ("ActiveState=deactivating ExecMainExit@0 InactiveEnter@0", true),
            ("ExecMainExit@9999800 Result=signal", true),
            ("ExecMainExit@9999800 Restart=always", true),
            ("ExecMainExit@8 RemainAfterExit=yes", true),
            ("ExecMainExit@9999800", false),
            ("ExecMainExit@0 InactiveEnter@10000000", false),
            ("ActiveState=deactivating Result=watchdog", false),
            ("ActiveState=failed Result=signal", false),
            ("ActiveState=active", false),
            ("ActiveState=activating Result=exit-code", false),
            ("InactiveExit@0", false),
            ("LoadState=not-found", false),
        ] {
            assert_eq!(unit(changes).shows_stop(), is_stopped, "{changes}");
        }
    }

    #[tokio::test]
    async fn unit_that_went_down_with_its_dependency_starts_after_it() {
        let back = "ActiveState=active ActiveEnter@90000000 ActiveExit@80000000";
        let untouched = "ActiveState=active ActiveExit@0";
        let restarted = "ActiveState=active ActiveExit@0 ActiveEnter@11000000";
        let later = "ActiveExit@12000000 InactiveEnter@12000000";
        for (app, states_of_db, expected) in [
            ("", ["", back], [true, false]),
            ("", ["ActiveState=active ActiveExit@0 Job=7", back], [true, false]),
            ("", [untouched, back], [true, true]),
            ("", [later, back], [true, true]),
            (UNLOADED, [UNLOADED, back], [true, false]),
            (UNLOADED, [restarted, restarted], [false, false]),
            (UNLOADED, [untouched, back], [true, true]),
        ] {
            let mut watch = StopWatch::default();
            watch.note_pass(Moment(8_000_000_000));
            for (db, expected) in states_of_db.into_iter().zip(expected) {
                let read = |name: String| ready(Some(unit(if name == "db" { db } else { app })));
                let is_stopped = watch.judge("app", Moment(13_000_000_000), read).await;
                assert_eq!(is_stopped, Some(expected), "{app}: {states_of_db:?}");
            }
        }
    }
}
