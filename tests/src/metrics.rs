//! The Prometheus text format, as far as the daemon writes it, read into samples.

use crate::http::Response;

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
        self.all("heartprobe_engine_info", of_wire)
            .next()?
            .label(label)
    }

    /// Reads the answer to a scrape; `None` if the monitor is still starting.
    pub fn of(page: &Response) -> Option<Self> {
        (page.status == 200).then(|| Self::parse(&page.body))
    }

    /// Reads the text; panics at a line that is not of the format.
    pub fn parse(text: &str) -> Self {
        let lines = text
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with('#'));
        Self(
            lines
                .map(|line| sample(line).unwrap_or_else(|| panic!("not a sample: {line}")))
                .collect(),
        )
    }

    /// Returns the samples of a metric that carry all these labels, whatever others they have.
    pub fn all<'a>(
        &'a self,
        name: &'a str,
        labels: &'a [(&'a str, &'a str)],
    ) -> impl Iterator<Item = &'a Sample> {
        self.0.iter().filter(move |sample| {
            sample.name == name
                && labels
                    .iter()
                    .all(|&(label, value)| sample.label(label) == Some(value))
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
        assert!(
            found.next().is_none(),
            "{name}{labels:?} is more than one sample"
        );
        Some(value)
    }

    /// Returns the same of a metric that counts.
    pub fn count(&self, name: &str, labels: &[(&str, &str)]) -> Option<u64> {
        self.metric(name, labels).map(|value| value as u64)
    }

    /// Returns the sum of all samples of a metric that counts.
    pub fn sum(&self, name: &str, labels: &[(&str, &str)]) -> u64 {
        self.all(name, labels)
            .map(|sample| sample.value as u64)
            .sum()
    }
}

impl Sample {
    /// Returns the value of a label.
    pub fn label(&self, name: &str) -> Option<&str> {
        self.labels
            .iter()
            .find(|(label, _)| label == name)
            .map(|(_, value)| value.as_str())
    }
}

fn sample(line: &str) -> Option<Sample> {
    let sample = heartprobe_values::sample::Sample::parse(line)?;
    let labels = sample.labels.into_iter();
    Some(Sample {
        name: sample.name.into(),
        labels: labels
            .map(|(name, value)| (name.into(), value.into()))
            .collect(),
        value: sample.value,
    })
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
