//! Runs `heartprobe simulate`, and reads its report.

use heartprobe_tests::daemon::heartprobe;

/// The arguments for a fleet without faults.
pub const HEALTHY: &str = "--dead=0 --flapping=0 --lossy=0 --late=0";

/// Returns the report of a simulation. Spaces separate the `arguments`, and `settings` are lines of the monitor's configuration.
pub fn simulate(arguments: &str, settings: &[&str]) -> Result<String, String> {
    let output = heartprobe()
        .args(["simulate", "--timeout=900ms"])
        .args(arguments.split_whitespace())
        .args(settings.iter().map(|line| format!("--with={line}")))
        .output();
    let output = output.map_err(|error| error.to_string())?;
    let [printed, errors] =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    let Some((_, report)) = printed.split_once("\n\n") else {
        let error = errors.lines().find(|line| line.starts_with("error"));
        return Err(error.unwrap_or("no report").into());
    };
    Ok(report.to_owned())
}

/// The figures of a report.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Summary {
    /// Pings a second.
    pub rate: f64,
    pub lost: f64,
    /// The scheduled pings that were sent, in percent.
    pub pace: f64,
    /// CPU time of the monitor, and of the whole machine, µs a ping.
    pub own: f64,
    pub machine: f64,
    pub false_verdicts: f64,
    pub late_verdicts: f64,
    /// How long the monitor took to stop, s; `None`: it did not stop.
    pub stop: Option<f64>,
}

impl Summary {
    pub fn read(report: &str) -> Option<Self> {
        let line = |name: &str| report.lines().find_map(|line| line.strip_prefix(name));
        let number = |text: &str| {
            text.split_whitespace()
                .next()?
                .trim_end_matches('%')
                .parse()
                .ok()
        };
        let last = |text: &str| number(text.rsplit_once(", ")?.1);
        let (own, machine) = line("CPU ")?.split_once("; ")?;
        let stop = line("stop ")?.split_once(" took ").and_then(|(_, rest)| {
            heartprobe_values::duration::parse(rest.split_once(" to stop")?.0).ok()
        });
        Some(Self {
            rate: number(line("pings ")?.split_once(", ")?.1)?,
            lost: number(line("lost ")?)?,
            pace: number(line("pace ")?)?,
            own: last(own)?,
            machine: last(machine)?,
            false_verdicts: number(line("verdicts ")?)?,
            late_verdicts: last(line("verdicts ")?)?,
            stop: stop.map(|time| time.as_secs_f64()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_read_from_the_report() {
        let report = "pings      20999708, 1048592 a second; 10 unanswered as simulated\n\
                      lost       3 that hosts answered\n\
                      pace       94% of the pings that the interval asks for\n\
                      CPU        monitor 158.2% of a core, 1.51 us a ping; machine 181.0%, 1.73 us a ping\n\
                      stop       the monitor took 250ms to stop (limit: 5s)\n\
                      verdicts   1 false, 0 missing, 34 late\n";
        let expected = Summary {
            rate: 1_048_592.0,
            lost: 3.0,
            pace: 94.0,
            own: 1.51,
            machine: 1.73,
            false_verdicts: 1.0,
            late_verdicts: 34.0,
            stop: Some(0.25),
        };
        assert_eq!(Summary::read(report), Some(expected));
        assert_eq!(Summary::read("error"), None);
    }
}
