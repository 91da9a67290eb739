//! Probes that are not one datagram each way, such as a connection. Each has an [`Engine`] of its own.

use heartprobe_core::{fleet::Probe, in_flight::Departure};
use heartprobe_state::{
    engine::{BeatHandler, Engine, EngineError, EngineProgress},
    table::Table,
};
use probe_common::{index::TargetIndex, maps::ProbePolicy};

/// Returns a new engine for a probe; `None` for the datagrams that the common engines send.
fn engine_for(probe: Probe) -> Option<Box<dyn Engine + Send>> {
    match probe {
        Probe::Heartprobe | Probe::Icmp | Probe::Stamp => None,
    }
}

/// The engines of the probes that a fleet has used.
#[derive(Default)]
pub struct ProbeEngines {
    /// The probe of each class.
    classes: Vec<Probe>,
    /// An engine outlives its last class, since its probes may still be in flight.
    engines: Vec<(Probe, Box<dyn Engine + Send>)>,
}

impl ProbeEngines {
    /// Sets the probe of each class, and starts the engines that are missing.
    pub fn set_classes(&mut self, probes: impl Iterator<Item = Probe>) {
        self.classes = probes.collect();
        for &probe in &self.classes {
            if self.engines.iter().all(|(known, _)| *known != probe) {
                self.engines
                    .extend(engine_for(probe).map(|engine| (probe, engine)));
            }
        }
    }

    /// Takes the targets of its probes out of `targets`, and sends to them. Returns those that it could not reach.
    pub(super) fn send(
        &mut self,
        table: &Table,
        classes: &[ProbePolicy],
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) -> Result<Vec<TargetIndex>, EngineError> {
        let mut unreached = Vec::new();
        for (probe, engine) in &mut self.engines {
            let is_own = |target: &mut TargetIndex| {
                self.classes.get(table.rows()[*target].class().get()) == Some(probe)
            };
            let mut own = targets.extract_if(.., is_own).collect();
            engine.send(table, classes, &mut own, departures)?;
            unreached.append(&mut own);
        }
        Ok(unreached)
    }

    /// Records their replies. No ping is judged beyond what the slowest engine has read.
    pub(super) fn receive(
        &mut self,
        table: &Table,
        classes: &[ProbePolicy],
        on_beat: &mut BeatHandler<'_>,
        progress: &mut EngineProgress,
    ) -> Result<(), EngineError> {
        for (_, engine) in &mut self.engines {
            let own = engine.receive(table, classes, on_beat)?;
            progress.pongs_until = progress.pongs_until.min(own.pongs_until);
            progress.overflows.extend(own.overflows);
            progress.rejected.extend(own.rejected);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_core::time::Moment;
    use probe_common::index::ClassIndex;

    use super::*;

    fn progress(until: u64) -> EngineProgress {
        EngineProgress {
            pongs_until: Moment(until),
            beats_until: Moment(until),
            overflows: Vec::new(),
            rejected: Vec::new(),
        }
    }

    /// Reaches only the first of its targets, and has read until the moment 5.
    struct Lagging;

    impl Engine for Lagging {
        fn send(
            &mut self,
            _: &Table,
            _: &[ProbePolicy],
            targets: &mut Vec<TargetIndex>,
            departures: &mut Vec<Departure>,
        ) -> Result<(), EngineError> {
            departures.push(Departure {
                target: targets.remove(0),
                seq: 1,
                at: Moment(0),
                left: true,
            });
            Ok(())
        }

        fn receive(
            &mut self,
            _: &Table,
            _: &[ProbePolicy],
            _: &mut BeatHandler<'_>,
        ) -> Result<EngineProgress, EngineError> {
            Ok(progress(5))
        }
    }

    #[test]
    fn engine_of_a_probe_gets_its_targets_and_limits_the_judging() {
        let table = Table::in_memory(4).unwrap();
        for (row, class) in table.rows().iter().zip([0, 1, 0, 1]) {
            row.assign(None, ClassIndex(class));
        }
        let mut probes = ProbeEngines::default();
        probes.engines.push((Probe::Stamp, Box::new(Lagging)));
        probes.set_classes([Probe::Icmp, Probe::Stamp].into_iter());

        let (mut targets, mut departures) = ((0..4).map(TargetIndex).collect(), Vec::new());
        let unreached = probes
            .send(&table, &[], &mut targets, &mut departures)
            .unwrap();
        assert_eq!(targets, [TargetIndex(0), TargetIndex(2)]);
        assert_eq!(departures[0].target, TargetIndex(1));
        assert_eq!(unreached, [TargetIndex(3)]);

        let mut read = progress(9);
        probes
            .receive(&table, &[], &mut |_, _| unreachable!(), &mut read)
            .unwrap();
        assert_eq!((read.pongs_until, read.beats_until), (Moment(5), Moment(9)));
    }
}
