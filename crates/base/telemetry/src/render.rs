//! Writes the text format 0.0.4 of Prometheus.

use std::fmt::Write;

use crate::metric::{Counter, Family, Gauge, Histogram};

/// A metric or a family that can be written.
pub(crate) trait Render {
    fn kind(&self) -> &'static str;
    fn samples(&self, name: &str, labels: &[&str], out: &mut String);
}

/// Writes the help text, the type and the samples. Like upstream's registry, writes nothing without samples.
pub(crate) fn render(metric: &dyn Render, name: &str, help: &str, labels: &[&str], out: &mut String) {
    let mut samples = String::new();
    metric.samples(name, labels, &mut samples);
    if !samples.is_empty() {
        head(name, metric.kind(), help, out);
        out.push_str(&samples);
    }
}

pub(crate) fn head(name: &str, kind: &str, help: &str, out: &mut String) {
    push(out, format_args!("# HELP {name} {help}\n# TYPE {name} {kind}\n"));
}

pub(crate) fn push(out: &mut String, arguments: std::fmt::Arguments<'_>) {
    out.write_fmt(arguments).expect("writing to a String cannot fail");
}

/// Writes a line. Prometheus' clients store all values as floating-point numbers, including counts, and write
/// them in that format.
fn sample(name: &str, set: &str, value: f64, out: &mut String) {
    push(out, format_args!("{name}{set} {}\n", number(value)));
}

/// Writes labels as `{a="x",b="y"}`, sorted by name as in Go's library, followed by `extra`; empty without labels.
fn label_set(labels: &[&str], values: &[&str], extra: Option<(&str, &str)>) -> String {
    let mut pairs: Vec<_> = labels.iter().copied().zip(values.iter().copied()).collect();
    pairs.sort_unstable();
    let text: Vec<String> = pairs
        .into_iter()
        .chain(extra)
        .map(|(label, value)| format!("{label}=\"{}\"", escape(value)))
        .collect();
    if text.is_empty() { String::new() } else { format!("{{{}}}", text.join(",")) }
}

fn escape(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

fn histogram_samples(h: &Histogram, name: &str, labels: &[&str], values: &[&str], out: &mut String) {
    let (rows, total) = h.cumulative();
    let bucket = format!("{name}_bucket");
    for (bound, count) in rows {
        let set = label_set(labels, values, Some(("le", &number(bound))));
        sample(&bucket, &set, count as f64, out);
    }
    let set = label_set(labels, values, Some(("le", "+Inf")));
    sample(&bucket, &set, total as f64, out);
    let set = label_set(labels, values, None);
    sample(&format!("{name}_sum"), &set, h.sum(), out);
    sample(&format!("{name}_count"), &set, total as f64, out);
}

/// Formats a number in Go's shortest form. Magnitudes below 1e-4 or at least 1e6 use scientific notation, even for
/// integers. Labels such as `le` are compared as text, so they need exactly this format.
pub(crate) fn number(value: f64) -> String {
    if value == 0.0 || (1e-4..1e6).contains(&value.abs()) {
        return value.to_string();
    }
    let text = format!("{value:e}");
    let (mantissa, exponent) = text.split_once('e').expect("scientific notation always has an exponent");
    let (sign, digits) = exponent.strip_prefix('-').map_or(("+", exponent), |digits| ("-", digits));
    format!("{mantissa}e{sign}{digits:0>2}")
}

impl Render for Counter {
    fn kind(&self) -> &'static str {
        "counter"
    }

    fn samples(&self, name: &str, _labels: &[&str], out: &mut String) {
        sample(name, "", self.value() as f64, out);
    }
}

impl Render for Gauge {
    fn kind(&self) -> &'static str {
        "gauge"
    }

    fn samples(&self, name: &str, _labels: &[&str], out: &mut String) {
        sample(name, "", self.value() as f64, out);
    }
}

impl Render for Histogram {
    fn kind(&self) -> &'static str {
        "histogram"
    }

    fn samples(&self, name: &str, _labels: &[&str], out: &mut String) {
        histogram_samples(self, name, &[], &[], out);
    }
}

impl Render for Family<Counter> {
    fn kind(&self) -> &'static str {
        "counter"
    }

    fn samples(&self, name: &str, labels: &[&str], out: &mut String) {
        self.each(|values, counter| {
            sample(name, &label_set(labels, values, None), counter.value() as f64, out);
        });
    }
}

impl Render for Family<Gauge> {
    fn kind(&self) -> &'static str {
        "gauge"
    }

    fn samples(&self, name: &str, labels: &[&str], out: &mut String) {
        self.each(|values, gauge| {
            sample(name, &label_set(labels, values, None), gauge.value() as f64, out);
        });
    }
}

impl Render for Family<Histogram> {
    fn kind(&self) -> &'static str {
        "histogram"
    }

    fn samples(&self, name: &str, labels: &[&str], out: &mut String) {
        self.each(|values, histogram| histogram_samples(histogram, name, labels, values, out));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prints_as_prometheus_reads() {
        let family: Family<Counter> = Family::new(|_| Counter::default(), &[]);
        let mut out = String::new();
        render(&family, "a_total", "Says a.", &["x"], &mut out);
        assert_eq!(out, "", "a family without children prints nothing");
        family.with(&["q\"\n\\"]).add(3);
        render(&family, "a_total", "Says a.", &["x"], &mut out);
        assert_eq!(out, "# HELP a_total Says a.\n# TYPE a_total counter\na_total{x=\"q\\\"\\n\\\\\"} 3\n");

        let family: Family<Histogram> = Family::new(Histogram::new, &[0.5]);
        family.with(&["1", "2", "3"]).observe(0.5);
        let mut out = String::new();
        render(&family, "a", "Says a.", &["type", "Name", "code"], &mut out);
        assert!(out.contains("\na_bucket{Name=\"2\",code=\"3\",type=\"1\",le=\"0.5\"} 1\n"), "{out}");

        let histogram = Histogram::new(&[0.5, 1.0]);
        histogram.observe(0.75);
        let mut out = String::new();
        render(&histogram, "h", "H.", &[], &mut out);
        let body =
            "h_bucket{le=\"0.5\"} 0\nh_bucket{le=\"1\"} 1\nh_bucket{le=\"+Inf\"} 1\nh_sum 0.75\nh_count 1\n";
        assert_eq!(out, format!("# HELP h H.\n# TYPE h histogram\n{body}"));

        let gauge = Gauge::default();
        gauge.set(20_971_520);
        let mut out = String::new();
        render(&gauge, "g", "G.", &[], &mut out);
        assert_eq!(out, "# HELP g G.\n# TYPE g gauge\ng 2.097152e+07\n");
    }

    #[test]
    fn numbers_look_like_gos() {
        for (value, text) in [
            (0.0, "0"),
            (1.0, "1"),
            (0.0001, "0.0001"),
            (0.00001, "1e-05"),
            (524288.0, "524288"),
            (999999.5, "999999.5"),
            (1e6, "1e+06"),
            (8388608.0, "8.388608e+06"),
            (-2097152.0, "-2.097152e+06"),
            (u64::MAX as f64, "1.8446744073709552e+19"),
        ] {
            assert_eq!(number(value), text);
        }
    }
}
