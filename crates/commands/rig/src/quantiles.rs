//! Quantiles of measured values, and of Prometheus' histograms.

use heartprobe_values::sample::Sample;

/// Returns the least of these sorted values that a `fraction` (0 to 1) of them does not exceed; `None` without values.
pub fn quantile<T: Copy>(sorted: &[T], fraction: f64) -> Option<T> {
    let rank = (fraction * sorted.len() as f64).ceil() as usize;
    sorted.get(rank.saturating_sub(1)).copied()
}

/// The sum of all series of a histogram.
#[derive(Clone, Debug, Default)]
pub struct Histogram {
    /// Upper bounds in ascending order, each with the number of observations up to it.
    pub buckets: Vec<(f64, u64)>,
    sum: f64,
}

impl Histogram {
    /// Adds a sample if it belongs to the histogram `name`. Returns `None` for a bucket without a valid bound.
    pub fn add(&mut self, name: &str, sample: &Sample<'_>) -> Option<()> {
        match sample.name.strip_prefix(name) {
            Some("_bucket") => {
                let bound = sample.label("le")?.parse().ok()?;
                let mut buckets = self.buckets.iter_mut();
                match buckets.find(|(known, _)| known.total_cmp(&bound).is_eq()) {
                    Some((_, count)) => *count += sample.value as u64,
                    None => self.buckets.push((bound, sample.value as u64)),
                }
            }
            Some("_sum") => self.sum += sample.value,
            _ => {}
        }
        Some(())
    }

    /// Returns what was observed since `before`.
    pub fn since(&self, before: &Self) -> Self {
        let mut since = self.clone();
        for ((_, now), (_, then)) in since.buckets.iter_mut().zip(&before.buckets) {
            *now = now.saturating_sub(*then);
        }
        since.sum -= before.sum;
        since
    }

    /// Returns the number of observations.
    pub fn count(&self) -> f64 {
        self.buckets.last().map_or(0.0, |&(_, count)| count as f64)
    }

    /// Returns the mean of the observations.
    pub fn mean(&self) -> f64 {
        self.sum / self.count()
    }

    /// Returns the fraction (0 to 1) of the observations in buckets with a higher bound than `bound`.
    pub fn fraction_above(&self, bound: f64) -> f64 {
        let below = self.buckets.iter().rfind(|bucket| bucket.0 <= bound);
        (self.count() - below.map_or(0.0, |&(_, count)| count as f64)) / self.count().max(1.0)
    }

    /// Returns the least bound that a `fraction` (0 to 1) of the observations kept, without interpolation; `None` without
    /// observations.
    pub fn quantile(&self, fraction: f64) -> Option<f64> {
        let wanted = (fraction * self.count()).max(1.0);
        let reached = self.buckets.iter().find(|&&(_, count)| count as f64 >= wanted);
        reached.map(|&(bound, _)| bound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::read;

    #[test]
    fn quantiles_are_bounds_of_filled_buckets() {
        let text = "h_bucket{le=\"0.1\"} 2\nh_bucket{le=\"1\"} 2\nh_bucket{le=\"+Inf\"} 5\nh_sum 10\nh_count 5\n";
        let mut histogram = Histogram::default();
        read(text.as_bytes(), |sample| histogram.add("h", sample)).unwrap();
        assert_eq!((histogram.count() as u64, histogram.mean() as u64), (5, 2));
        assert_eq!(histogram.quantile(0.4), Some(0.1));
        assert_eq!(histogram.quantile(0.5), Some(f64::INFINITY));
        assert_eq!((histogram.fraction_above(1.0) * 10.0) as u64, 6);
        assert_eq!(histogram.since(&histogram).quantile(0.5), None);
    }

    #[test]
    fn quantile_is_the_nearest_rank() {
        let found = [0.0, 0.5, 0.51, 1.0].map(|fraction| quantile(&[1, 2, 3, 4], fraction));
        assert_eq!(found, [1, 2, 3, 4].map(Some));
        assert_eq!(quantile::<u8>(&[], 0.5), None);
    }
}
