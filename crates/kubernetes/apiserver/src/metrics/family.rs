//! A metric with labels, and its Prometheus text format.

use std::{
    collections::BTreeMap,
    fmt::Write,
    sync::{
        Arc, PoisonError, RwLock,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
};

/// Maximum number of label sets per metric. Further sets, such as from short-lived definitions, are counted as `other`.
const SERIES_MAX: usize = 5000;

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Counter,
    Gauge,
    /// The slice holds the inclusive upper bounds of the buckets.
    Histogram(&'static [f64]),
}

#[derive(Debug)]
pub(super) struct Family {
    name: &'static str,
    help: &'static str,
    kind: Kind,
    /// Sorted, as Kubernetes writes them.
    labels: &'static [&'static str],
    /// Keyed by the label values, each followed by a line break.
    series: RwLock<BTreeMap<String, Arc<Series>>>,
}

/// The values of the metric for one label set.
#[derive(Debug)]
pub(crate) struct Series {
    bounds: &'static [f64],
    /// One more bucket than there are bounds.
    buckets: Box<[AtomicU64]>,
    /// For a histogram, the sum of its observations in millionths.
    value: AtomicI64,
}

impl Series {
    pub(crate) fn add(&self, amount: i64) {
        self.value.fetch_add(amount, Ordering::Relaxed);
    }

    pub(crate) fn observe(&self, value: f64) {
        self.buckets[self.bounds.partition_point(|bound| *bound < value)].fetch_add(1, Ordering::Relaxed);
        self.add((value * 1e6).round() as i64);
    }
}

impl Family {
    pub(super) fn new(
        name: &'static str,
        kind: Kind,
        labels: &'static [&'static str],
        help: &'static str,
    ) -> Family {
        Family { name, help, kind, labels, series: RwLock::default() }
    }

    /// `values` are in the order of the labels.
    pub(super) fn with(&self, values: &[&str]) -> Arc<Series> {
        debug_assert_eq!(values.len(), self.labels.len(), "{}", self.name);
        let mut key = String::with_capacity(128);
        values.iter().for_each(|value| key.extend([value.lines().next().unwrap_or_default(), "\n"]));
        if let Some(series) = self.series.read().unwrap_or_else(PoisonError::into_inner).get(&key) {
            return Arc::clone(series);
        }
        let mut all = self.series.write().unwrap_or_else(PoisonError::into_inner);
        if all.len() >= SERIES_MAX {
            key = "other\n".repeat(values.len());
        }
        let bounds = if let Kind::Histogram(bounds) = self.kind { bounds } else { &[] };
        let buckets = || (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect();
        Arc::clone(
            all.entry(key)
                .or_insert_with(|| Arc::new(Series { bounds, buckets: buckets(), value: 0.into() })),
        )
    }

    /// Writes nothing if there is no label set yet.
    pub(super) fn write(&self, page: &mut String) {
        // Requests do not wait for the lock while the text is formatted.
        let all = self.series.read().unwrap_or_else(PoisonError::into_inner).clone();
        let name = self.name;
        let kind = match self.kind {
            _ if all.is_empty() => return,
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram(_) => "histogram",
        };
        // Writing to a string cannot fail.
        let _ = writeln!(page, "# HELP {name} {}\n# TYPE {name} {kind}", self.help);
        for (key, series) in all {
            let pair = |(label, value): (&&str, &str)| {
                format!("{label}=\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))
            };
            let labels = self.labels.iter().zip(key.split('\n')).map(pair).collect::<Vec<_>>().join(",");
            let value = series.value.load(Ordering::Relaxed);
            if !matches!(self.kind, Kind::Histogram(_)) {
                let _ = writeln!(page, "{name}{{{labels}}} {value}");
                continue;
            }
            let mut count = 0;
            for (bucket, bound) in
                series.buckets.iter().zip(series.bounds.iter().map(bound).chain(["+Inf".to_owned()]))
            {
                count += bucket.load(Ordering::Relaxed);
                let _ = writeln!(page, "{name}_bucket{{{labels},le=\"{bound}\"}} {count}");
            }
            let _ = writeln!(
                page,
                "{name}_sum{{{labels}}} {}\n{name}_count{{{labels}}} {count}",
                value as f64 / 1e6
            );
        }
    }
}

/// A bound as Go writes it. Queries name buckets by this text.
fn bound(value: &f64) -> String {
    if *value >= 1e6 { format!("{value:e}").replace('e', "e+0") } else { value.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histograms_are_cumulative() {
        let (family, mut page) =
            (Family::new("h", Kind::Histogram(&[0.5, 1e6]), &["a", "b"], "Help."), String::new());
        family.write(&mut page);
        [0.5, 2.0, 2e6].into_iter().for_each(|value| family.with(&["", "x\"y"]).observe(value));
        family.write(&mut page);
        let expected = "# HELP h Help.\n# TYPE h histogram\nh_bucket{L,le=\"0.5\"} 1\nh_bucket{L,le=\"1e+06\"} 2\n\
            h_bucket{L,le=\"+Inf\"} 3\nh_sum{L} 2000002.5\nh_count{L} 3\n";
        assert_eq!(page, expected.replace("{L", r#"{a="",b="x\"y""#));
    }

    #[test]
    fn label_sets_are_bounded() {
        let (family, mut page) = (Family::new("c", Kind::Counter, &["a"], ""), String::new());
        (0..SERIES_MAX + 7).for_each(|number| family.with(&[&number.to_string()]).add(1));
        family.write(&mut page);
        assert!(page.ends_with("c{a=\"other\"} 7\n") && page.lines().count() == SERIES_MAX + 3);
    }
}
