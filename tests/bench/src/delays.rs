//! A histogram of delays, which takes the same memory however many it has counted.

use std::time::Duration;

/// The ratio between two steps.
const STEP: f64 = 1.05;
const STEPS: usize = 512;

#[derive(Clone, Debug)]
pub(crate) struct Delays([u64; STEPS]);

impl Default for Delays {
    fn default() -> Delays {
        Delays([0; STEPS])
    }
}

impl Delays {
    pub(crate) fn add(&mut self, delay: Duration) {
        let step = (delay.as_micros().max(1) as f64).log(STEP).ceil() as usize;
        self.0[step.min(STEPS - 1)] += 1;
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.iter().sum()
    }

    /// The delay at the quantile `part`, in microseconds. It is at most 5 % too high.
    pub(crate) fn part(&self, part: f64) -> u64 {
        let mut left = (self.count().saturating_sub(1) as f64 * part) as u64;
        let step = self.0.iter().position(|count| {
            let here = left < *count;
            left = left.saturating_sub(*count);
            here
        });
        STEP.powi(step.unwrap_or_default() as i32) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_are_counted_within_five_percent() {
        let mut delays = Delays::default();
        (1..=1000).for_each(|micros| delays.add(Duration::from_micros(micros)));
        for (part, exact) in [(0.5, 500), (0.99, 990), (1.0, 1000)] {
            assert!((exact..=exact * 105 / 100).contains(&delays.part(part)), "{part}");
        }
    }
}
