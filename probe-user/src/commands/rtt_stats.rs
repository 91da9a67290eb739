//! The figures with which `ping` and `run HOST...` end.

/// Round-trip times in constant memory, by Welford's method.
#[derive(Clone, Copy, Debug, Default)]
pub struct RttStats {
    count: u64,
    min: f64,
    max: f64,
    mean: f64,
    /// The sum of the squared differences from the mean.
    squares: f64,
}

impl RttStats {
    pub fn add(&mut self, nanos: u64) {
        let millis = nanos as f64 / 1e6;
        self.min = if self.count == 0 { millis } else { self.min.min(millis) };
        self.max = self.max.max(millis);
        self.count += 1;
        let difference = millis - self.mean;
        self.mean += difference / self.count as f64;
        self.squares += difference * (millis - self.mean);
    }

    pub const fn count(&self) -> u64 {
        self.count
    }

    /// Returns minimum, mean, maximum and standard deviation, in milliseconds.
    pub fn figures(&self) -> Option<[f64; 4]> {
        let deviation = (self.squares / self.count as f64).sqrt();
        (self.count > 0).then_some([self.min, self.mean, self.max, deviation])
    }
}

impl FromIterator<u64> for RttStats {
    fn from_iter<T: IntoIterator<Item = u64>>(times: T) -> Self {
        let mut stats = Self::default();
        for nanos in times {
            stats.add(nanos);
        }
        stats
    }
}
