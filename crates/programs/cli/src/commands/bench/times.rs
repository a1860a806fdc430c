//! Latencies and their quantiles.

use std::time::Duration;

/// Latencies of calls.
#[derive(Debug, Default)]
pub(crate) struct Times {
    micros: Vec<u32>,
    sorted: bool,
}

impl Times {
    pub(crate) fn add(&mut self, time: Duration) {
        self.sorted = false;
        self.micros.push(u32::try_from(time.as_micros()).unwrap_or(u32::MAX));
    }

    pub(crate) fn len(&self) -> usize {
        self.micros.len()
    }

    /// A quantile: `share` is from 0 to 1. Zero if there are no calls.
    pub(crate) fn at(&mut self, share: f64) -> Duration {
        if !self.sorted {
            self.micros.sort_unstable();
            self.sorted = true;
        }
        let index = ((self.micros.len() as f64 * share) as usize).min(self.micros.len().saturating_sub(1));
        Duration::from_micros(self.micros.get(index).copied().unwrap_or(0).into())
    }

    /// Milliseconds, rounded to two decimal places.
    pub(crate) fn ms(time: Duration) -> f64 {
        (time.as_secs_f64() * 1e5).round() / 100.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_of_times() {
        let mut times = Times::default();
        assert_eq!(times.at(0.5), Duration::ZERO);
        for ms in (1..=100).rev() {
            times.add(Duration::from_millis(ms));
        }
        assert_eq!(Times::ms(times.at(0.5)), 51.0);
        assert_eq!(Times::ms(times.at(0.99)), 100.0);
        assert_eq!(Times::ms(times.at(1.0)), 100.0);
    }
}
