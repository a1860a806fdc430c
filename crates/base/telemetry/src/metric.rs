//! The types of metrics, based on atomic numbers.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, RwLock,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
};

use os::IgnorePoison;

/// A number that only increases.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds one.
    pub fn inc(&self) {
        self.add(1);
    }

    /// Adds `n`.
    pub fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }

    /// Increases the count to a total that is computed elsewhere.
    pub fn raise_to(&self, total: u64) {
        self.0.fetch_max(total, Ordering::Relaxed);
    }

    /// The count.
    pub fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A number that can increase and decrease. Always an integer, because none of etcd's gauges has a fraction.
#[derive(Debug, Default)]
pub struct Gauge(AtomicI64);

impl Gauge {
    /// Sets the value.
    pub fn set(&self, value: i64) {
        self.0.store(value, Ordering::Relaxed);
    }

    /// Adds `n`, which may be negative.
    pub fn add(&self, n: i64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }

    /// The value.
    pub fn value(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Observations, counted in buckets.
#[derive(Debug)]
pub struct Histogram {
    /// The upper bounds, inclusive and ascending. There is another bucket without a bound.
    bounds: &'static [f64],
    counts: Box<[AtomicU64]>,
    /// The sum of all observations, as the bits of an `f64`. A fixed-point sum of bytes would overflow within months.
    sum: AtomicU64,
}

impl Histogram {
    pub(crate) fn new(bounds: &'static [f64]) -> Histogram {
        let counts = (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect();
        Histogram { bounds, counts, sum: AtomicU64::new(0_f64.to_bits()) }
    }

    /// Counts an observation. A negative one counts as 0.
    pub fn observe(&self, value: f64) {
        self.observe_many(value, 1);
    }

    /// Counts `n` observations with the same value.
    pub fn observe_many(&self, value: f64, n: u64) {
        let bucket = self.bounds.partition_point(|bound| *bound < value);
        self.counts[bucket].fetch_add(n, Ordering::Relaxed);
        let amount = value.max(0.0) * n as f64;
        let add = |sum| Some((f64::from_bits(sum) + amount).to_bits());
        // `add` never declines.
        let _ = self.sum.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
    }

    /// Replaces the counts with externally collected values: one count per bucket (including the unbounded last
    /// bucket), and the sum of all observations.
    pub fn take_over(&self, counts: impl IntoIterator<Item = u64>, sum: f64) {
        for (bucket, count) in self.counts.iter().zip(counts) {
            bucket.store(count, Ordering::Relaxed);
        }
        self.sum.store(sum.max(0.0).to_bits(), Ordering::Relaxed);
    }

    /// The number of observations up to each bound, and the total number.
    pub fn cumulative(&self) -> (Vec<(f64, u64)>, u64) {
        let mut total = 0;
        let mut rows = Vec::with_capacity(self.bounds.len());
        for (bound, count) in self.bounds.iter().zip(&self.counts) {
            total += count.load(Ordering::Relaxed);
            rows.push((*bound, total));
        }
        total += self.counts[self.bounds.len()].load(Ordering::Relaxed);
        (rows, total)
    }

    pub(crate) fn sum(&self) -> f64 {
        f64::from_bits(self.sum.load(Ordering::Relaxed))
    }
}

/// Metrics with the same name and different label values. Hot code should cache the child, because looking it
/// up takes a lock.
#[derive(Debug)]
pub struct Family<M> {
    make: fn(&'static [f64]) -> M,
    bounds: &'static [f64],
    /// Keyed by the label values, each followed by [`END`].
    children: RwLock<BTreeMap<String, Arc<M>>>,
}

/// Maximum number of children of a family, so that untrusted label values cannot exhaust the memory. All later label
/// values are counted as [`OTHER`].
const CHILDREN_MAX: usize = 10_000;
/// Replaces a label value in a family that is full.
pub const OTHER: &str = "other";
/// Sorts before all other characters, so keys sort like their lists of values.
const END: char = '\0';

fn key_of<'a>(values: impl Iterator<Item = &'a str>) -> String {
    let mut key = String::with_capacity(128);
    for value in values {
        // Splitting is slow, and hardly ever needed.
        if value.bytes().any(|byte| char::from(byte) == END) {
            key.extend(value.split(END));
        } else {
            key.push_str(value);
        }
        key.push(END);
    }
    key
}

fn values_of(key: &str) -> Vec<&str> {
    key.split_terminator(END).collect()
}

impl<M> Family<M> {
    pub(crate) fn new(make: fn(&'static [f64]) -> M, bounds: &'static [f64]) -> Family<M> {
        Family { make, bounds, children: RwLock::default() }
    }

    /// The child with these label values, in the order of the family's labels. A missing child is created with the
    /// value 0.
    pub fn with(&self, values: &[&str]) -> Arc<M> {
        self.within(CHILDREN_MAX, values, |_| true)
    }

    /// Like [`Family::with`]. If there are `max` children, a new one gets [`OTHER`] for the labels whose index
    /// `is_open` accepts.
    pub(crate) fn within(&self, max: usize, values: &[&str], is_open: impl Fn(usize) -> bool) -> Arc<M> {
        let mut key = key_of(values.iter().copied());
        if let Some(child) = self.children.read().ignore_poison().get(&key) {
            return Arc::clone(child);
        }
        let mut children = self.children.write().ignore_poison();
        if children.len() >= max && !children.contains_key(&key) {
            key = key_of(
                values.iter().enumerate().map(|(index, value)| if is_open(index) { OTHER } else { *value }),
            );
        }
        Arc::clone(children.entry(key).or_insert_with(|| Arc::new((self.make)(self.bounds))))
    }

    /// Removes the children whose label values `keeps` refuses, unless a caller still holds them.
    pub(crate) fn retain(&self, keeps: impl Fn(&[&str]) -> bool) {
        let mut children = self.children.write().ignore_poison();
        children.retain(|key, child| Arc::strong_count(child) > 1 || keeps(&values_of(key)));
    }

    /// Calls `visit` for each child, sorted by label values.
    pub(crate) fn each(&self, mut visit: impl FnMut(&[&str], &M)) {
        // A copy, so that requests do not wait for the lock while a page is written.
        let children = self.children.read().ignore_poison().clone();
        for (key, metric) in children {
            visit(&values_of(&key), &metric);
        }
    }
}

impl Family<Gauge> {
    /// Sets all children to a value.
    pub fn set_all(&self, value: i64) {
        self.each(|_, gauge| gauge.set(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histogram_counts_at_and_below_each_bound() {
        let histogram = Histogram::new(&[1.0, 2.0]);
        for value in [0.5, 1.0, 1.5, 2.0, 9.0] {
            histogram.observe(value);
        }
        assert_eq!(histogram.cumulative(), (vec![(1.0, 2), (2.0, 4)], 5));
        assert!((histogram.sum() - 14.0).abs() < 1e-9);
    }

    #[test]
    fn a_sum_of_petabytes_does_not_overflow() {
        let histogram = Histogram::new(&[]);
        histogram.observe_many(1e9, 1_000_000);
        histogram.observe(1.0);
        assert_eq!(histogram.sum(), 1e15 + 1.0);
    }

    #[test]
    fn family_stays_bounded() {
        let family: Family<Counter> = Family::new(|_| Counter::default(), &[]);
        for n in 0..CHILDREN_MAX + 10 {
            family.with(&[&n.to_string()]).inc();
        }
        let mut children = 0;
        family.each(|_, _| children += 1);
        assert_eq!(children, CHILDREN_MAX + 1);
    }
}
