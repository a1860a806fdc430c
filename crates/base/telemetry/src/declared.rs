//! Metrics that a program declares and writes itself, because they are not in the table of a member.

use std::sync::Arc;

use crate::{
    metric::{Counter, Family, Gauge, Histogram},
    render::render,
};

/// Number of label sets from which [`Declared::with_open`] merges new ones.
const SERIES_MAX: usize = 5000;

/// A [`Family`] with its name, labels and help text.
#[derive(Debug)]
pub struct Declared<M> {
    name: &'static str,
    labels: &'static [&'static str],
    help: &'static str,
    family: Family<M>,
}

impl<M> Declared<M> {
    /// The series with these values, in the order of the labels. There is no limit, so the values must come from
    /// fixed lists.
    pub fn with(&self, values: &[&str]) -> Arc<M> {
        self.with_open(values, &[])
    }

    /// Like [`Declared::with`], where users choose the values of the labels in `open`. If the metric has too many
    /// series, a new one gets [`crate::OTHER`] for these labels, and keeps the others.
    pub fn with_open(&self, values: &[&str], open: &[&str]) -> Arc<M> {
        debug_assert_eq!(values.len(), self.labels.len(), "{}", self.name);
        self.family.within(SERIES_MAX, values, |index| open.contains(&self.labels[index]))
    }

    /// Removes the series for whose values of `labels` `keeps` returns false, unless a caller still holds them.
    pub fn retain<const N: usize>(&self, labels: [&str; N], keeps: impl Fn([&str; N]) -> bool) {
        let indexes = labels.map(|label| self.labels.iter().position(|own| *own == label));
        debug_assert!(indexes.iter().all(Option::is_some), "{} lacks one of {labels:?}", self.name);
        self.family.retain(|values| keeps(indexes.map(|index| index.map_or("", |index| values[index]))));
    }
}

impl Declared<Counter> {
    /// Declares a counter.
    pub fn counter(name: &'static str, labels: &'static [&'static str], help: &'static str) -> Self {
        Declared { name, labels, help, family: Family::new(|_| Counter::default(), &[]) }
    }

    /// Appends the metric in the text format of Prometheus, unless it has no series.
    pub fn write(&self, page: &mut String) {
        render(&self.family, self.name, self.help, self.labels, page);
    }
}

impl Declared<Gauge> {
    /// Declares a gauge.
    pub fn gauge(name: &'static str, labels: &'static [&'static str], help: &'static str) -> Self {
        Declared { name, labels, help, family: Family::new(|_| Gauge::default(), &[]) }
    }

    /// Appends the metric in the text format of Prometheus, unless it has no series.
    pub fn write(&self, page: &mut String) {
        render(&self.family, self.name, self.help, self.labels, page);
    }
}

impl Declared<Histogram> {
    /// Declares a histogram. `bounds` are the inclusive upper bounds of its buckets.
    pub fn histogram(
        name: &'static str,
        bounds: &'static [f64],
        labels: &'static [&'static str],
        help: &'static str,
    ) -> Self {
        Declared { name, labels, help, family: Family::new(Histogram::new, bounds) }
    }

    /// Appends the metric in the text format of Prometheus, unless it has no series.
    pub fn write(&self, page: &mut String) {
        render(&self.family, self.name, self.help, self.labels, page);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(metric: &Declared<Counter>) -> String {
        let mut page = String::new();
        metric.write(&mut page);
        page
    }

    #[test]
    fn a_full_metric_merges_only_open_labels() {
        let metric = Declared::counter("c", &["code", "name"], "");
        (0..SERIES_MAX + 7)
            .for_each(|number| metric.with_open(&["200", &number.to_string()], &["name"]).inc());
        metric.with_open(&["500", "new"], &["name"]).inc();
        metric.with(&["404", "fixed"]).inc();
        let page = page(&metric);
        for line in [
            r#"c{code="200",name="other"} 7"#,
            r#"c{code="500",name="other"} 1"#,
            r#"c{code="404",name="fixed"} 1"#,
        ] {
            assert!(page.lines().any(|own| own == line), "{line}");
        }
        assert_eq!(page.lines().count(), 2 + SERIES_MAX + 3);
    }

    #[test]
    fn a_series_stays_while_it_is_held() {
        let metric = Declared::counter("c", &["a", "b"], "");
        let held = metric.with(&["", "held"]);
        metric.with(&["", "gone"]).inc();
        metric.with(&["kept", ""]).inc();
        metric.retain(["b"], |[value]| value.is_empty());
        held.inc();
        assert!(page(&metric).ends_with("counter\nc{a=\"\",b=\"held\"} 1\nc{a=\"kept\",b=\"\"} 1\n"));
    }
}
