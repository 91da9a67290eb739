//! The Prometheus text format, as far as the daemon writes it, read into samples.

use heartprobe_rig::metrics;

use crate::http::Response;

/// A target's state, by the number that `heartprobe_target_state` carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "docs/reference/metrics.md describes them")]
pub enum State {
    Pending = 0,
    Up = 1,
    Overloaded = 2,
    Critical = 3,
    Dead = 4,
    Zombie = 5,
    Unknown = 6,
}

impl State {
    /// Returns the one with this number.
    pub fn of(number: u64) -> Option<Self> {
        use State::{Critical, Dead, Overloaded, Pending, Unknown, Up, Zombie};
        let states = [Pending, Up, Overloaded, Critical, Dead, Zombie, Unknown];
        states.into_iter().find(|&state| u64::from(state as u8) == number)
    }
}

/// One scrape of `/metrics`.
#[derive(Clone, Debug, Default)]
pub struct Scrape(Vec<Sample>);

/// One line.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// Of the metric; of a histogram with its suffix.
    pub name: String,
    /// In the order of the line.
    pub labels: Vec<(String, String)>,
    /// Its value.
    pub value: f64,
}

impl Scrape {
    /// Returns a label of `heartprobe_engine_info` for the wire.
    pub fn engine(&self, label: &str) -> Option<&str> {
        let of_wire = &[("interface", crate::net::WIRE)];
        self.all("heartprobe_engine_info", of_wire).next()?.label(label)
    }

    /// Reads the answer to a scrape; `None` if the monitor is still starting.
    pub fn of(page: &Response) -> Option<Self> {
        (page.status == 200).then(|| Self::parse(&page.body))
    }

    /// Reads the text; panics at a line that is not of the format.
    pub fn parse(text: &str) -> Self {
        let mut samples = Vec::new();
        let read = metrics::read(text.as_bytes(), |sample| {
            let labels = sample.labels.iter();
            samples.push(Sample {
                name: sample.name.into(),
                labels: labels.map(|(name, value)| ((*name).into(), value.to_string())).collect(),
                value: sample.value,
            });
            Some(())
        });
        read.unwrap_or_else(|error| panic!("{error}"));
        Self(samples)
    }

    /// Returns the samples of a metric that carry all these labels, whatever others they have.
    pub fn all<'a>(
        &'a self,
        name: &'a str,
        labels: &'a [(&'a str, &'a str)],
    ) -> impl Iterator<Item = &'a Sample> {
        self.0.iter().filter(move |sample| {
            sample.name == name
                && labels.iter().all(|&(label, value)| sample.label(label) == Some(value))
        })
    }

    /// Returns the samples that only grow: those of counters and histograms.
    pub fn counts(&self) -> impl Iterator<Item = &Sample> {
        let endings = ["_total", "_bucket", "_count", "_sum"];
        let samples = self.0.iter();
        samples.filter(move |sample| endings.iter().any(|ending| sample.name.ends_with(ending)))
    }

    /// Returns the value of the one sample with these labels; `None` if there is none; panics if there are several.
    pub fn metric(&self, name: &str, labels: &[(&str, &str)]) -> Option<f64> {
        let mut found = self.all(name, labels);
        let value = found.next()?.value;
        assert!(found.next().is_none(), "{name}{labels:?} is more than one sample");
        Some(value)
    }

    /// Returns the same of a metric that counts.
    pub fn count(&self, name: &str, labels: &[(&str, &str)]) -> Option<u64> {
        self.metric(name, labels).map(|value| value as u64)
    }

    /// Returns the sum of all samples of a metric that counts.
    pub fn sum(&self, name: &str, labels: &[(&str, &str)]) -> u64 {
        self.all(name, labels).map(|sample| sample.value as u64).sum()
    }
}

impl Scrape {
    /// Returns the state of a target; `None` if it is not among the targets.
    pub fn state(&self, target: &str) -> Option<State> {
        State::of(self.count("heartprobe_target_state", &[("target", target)])?)
    }

    /// Returns how many targets are in this state.
    pub fn targets(&self, state: &str) -> u64 {
        self.sum("heartprobe_targets", &[("state", state)])
    }

    /// Missed pings in a row of a target.
    pub fn missed(&self, target: &str) -> Option<u64> {
        self.count("heartprobe_target_missed", &[("target", target)])
    }

    /// Pings sent to a target.
    pub fn pings(&self, target: &str) -> Option<u64> {
        self.count("heartprobe_target_pings_total", &[("target", target)])
    }

    /// Pongs of a target that counted.
    pub fn pongs(&self, target: &str) -> Option<u64> {
        self.count("heartprobe_target_pongs_total", &[("target", target)])
    }

    /// Returns how many pongs met this fate.
    pub fn fate(&self, fate: &str) -> u64 {
        let labels = [("fate", fate)];
        let count = self.count("heartprobe_pongs_total", &labels);
        count.unwrap_or_else(|| panic!("no heartprobe_pongs_total of {fate}"))
    }

    /// Returns how often a target changed to this state.
    pub fn changes_to(&self, state: &str) -> u64 {
        self.sum("heartprobe_state_changes_total", &[("state", state)])
    }

    /// Returns how often a target changed its state.
    pub fn changes(&self) -> u64 {
        self.sum("heartprobe_state_changes_total", &[])
    }
}

impl Sample {
    /// Returns the value of a label.
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|(label, _)| label == name).map(|(_, value)| value.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_parsed_as_samples() {
        let scrape = Scrape::parse(
            "# HELP a text\n# TYPE a counter\na_total 3\na{x=\"1\",y=\"q\\\"u,o}te\"} 2.5e-3\na{x=\"2\"} +Inf\n",
        );
        assert_eq!(scrape.metric("a_total", &[]), Some(3.0));
        assert_eq!(scrape.metric("a", &[("y", "q\"u,o}te")]), Some(0.0025));
        assert_eq!(scrape.metric("a", &[("x", "2")]), Some(f64::INFINITY));
        assert_eq!(scrape.metric("a", &[("x", "3")]), None);
        assert_eq!(scrape.all("a", &[]).count(), 2);
    }

    #[test]
    #[should_panic(expected = "not a sample")]
    fn invalid_lines_are_not_skipped() {
        Scrape::parse("a{x=\"1} 2\n");
    }
}
