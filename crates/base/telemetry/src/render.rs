//! Writes the text format 0.0.4 of Prometheus.

use std::fmt::{self, Display, Write};

use crate::metric::{Counter, Family, Gauge, Histogram};

/// A metric or a family that can be written.
pub(crate) trait Render {
    fn kind(&self) -> &'static str;
    fn samples(&self, name: &str, labels: &[&str], out: &mut String);
}

/// Writes the help text, the type and the samples. Like upstream's registry, writes nothing without samples.
pub(crate) fn render(metric: &dyn Render, name: &str, help: &str, labels: &[&str], out: &mut String) {
    let start = out.len();
    head(name, metric.kind(), help, out);
    let end_of_head = out.len();
    metric.samples(name, labels, out);
    if out.len() == end_of_head {
        out.truncate(start);
    }
}

pub(crate) fn head(name: &str, kind: &str, help: &str, out: &mut String) {
    push(out, format_args!("# HELP {name} {help}\n# TYPE {name} {kind}\n"));
}

pub(crate) fn push(out: &mut String, arguments: fmt::Arguments<'_>) {
    out.write_fmt(arguments).expect("writing to a String cannot fail");
}

/// Writes the lines of a metric. The text that lines share is made once.
struct Lines<'a> {
    name: &'a str,
    /// The labels with their positions, sorted by name as in Go's library.
    labels: Vec<(&'a str, usize)>,
    /// The labels of the current series, each as `a="x",`.
    pairs: String,
    /// The label of each bucket, as `le="1",`. The histograms of a family have the same bounds.
    buckets: Vec<String>,
    out: &'a mut String,
}

impl<'a> Lines<'a> {
    fn new(name: &'a str, labels: &[&'a str], out: &'a mut String) -> Lines<'a> {
        let mut labels: Vec<_> = labels.iter().copied().zip(0..).collect();
        labels.sort_unstable();
        Lines { name, labels, pairs: String::new(), buckets: Vec::new(), out }
    }

    /// Begins the series with these label values.
    fn series(&mut self, values: &[&str]) -> &mut Lines<'a> {
        self.pairs.clear();
        for (label, position) in &self.labels {
            let Some(mut rest) = values.get(*position).copied() else { continue };
            self.pairs.extend([label, "=\""]);
            while let Some(at) = rest.bytes().position(|byte| matches!(byte, b'\\' | b'"' | b'\n')) {
                let (plain, special) = (&rest[..at], &rest[at..=at]);
                self.pairs.extend([plain, "\\", if special == "\n" { "n" } else { special }]);
                rest = &rest[at + 1..];
            }
            self.pairs.extend([rest, "\","]);
        }
        self
    }

    /// Writes a line. Prometheus' clients store all values as floating-point numbers, including counts, and write
    /// them in that format.
    fn sample(&mut self, suffix: &str, bucket: Option<usize>, value: f64) {
        let bucket = bucket.map_or("", |bucket| &self.buckets[bucket]);
        self.out.extend([self.name, suffix, "{", &self.pairs, bucket]);
        // Without labels, this removes the brace.
        if self.out.pop() == Some(',') {
            self.out.push('}');
        }
        push(self.out, format_args!(" {}\n", number(value)));
    }

    fn value(&mut self, value: f64) {
        self.sample("", None, value);
    }

    fn histogram(&mut self, histogram: &Histogram) {
        let (rows, total) = histogram.cumulative();
        if self.buckets.is_empty() {
            self.buckets.extend(rows.iter().map(|(bound, _)| format!("le=\"{}\",", number(*bound))));
            self.buckets.push("le=\"+Inf\",".to_owned());
        }
        for (bucket, count) in rows.iter().map(|(_, count)| *count).chain([total]).enumerate() {
            self.sample("_bucket", Some(bucket), count as f64);
        }
        self.sample("_sum", None, histogram.sum());
        self.sample("_count", None, total as f64);
    }
}

/// Formats a number in Go's shortest form. Magnitudes below 1e-4 or at least 1e6 use scientific notation, even for
/// integers. Labels such as `le` are compared as text, so they need exactly this format.
pub(crate) fn number(value: f64) -> impl Display {
    fmt::from_fn(move |out| {
        if value == 0.0 || (1e-4..1e6).contains(&value.abs()) {
            return value.fmt(out);
        }
        let text = format!("{value:e}");
        let (mantissa, exponent) = text.split_once('e').expect("scientific notation always has an exponent");
        let (sign, digits) = exponent.strip_prefix('-').map_or(("+", exponent), |digits| ("-", digits));
        write!(out, "{mantissa}e{sign}{digits:0>2}")
    })
}

impl Render for Counter {
    fn kind(&self) -> &'static str {
        "counter"
    }

    fn samples(&self, name: &str, _labels: &[&str], out: &mut String) {
        Lines::new(name, &[], out).value(self.value() as f64);
    }
}

impl Render for Gauge {
    fn kind(&self) -> &'static str {
        "gauge"
    }

    fn samples(&self, name: &str, _labels: &[&str], out: &mut String) {
        Lines::new(name, &[], out).value(self.value() as f64);
    }
}

impl Render for Histogram {
    fn kind(&self) -> &'static str {
        "histogram"
    }

    fn samples(&self, name: &str, _labels: &[&str], out: &mut String) {
        Lines::new(name, &[], out).histogram(self);
    }
}

impl Render for Family<Counter> {
    fn kind(&self) -> &'static str {
        "counter"
    }

    fn samples(&self, name: &str, labels: &[&str], out: &mut String) {
        let mut lines = Lines::new(name, labels, out);
        self.each(|values, counter| lines.series(values).value(counter.value() as f64));
    }
}

impl Render for Family<Gauge> {
    fn kind(&self) -> &'static str {
        "gauge"
    }

    fn samples(&self, name: &str, labels: &[&str], out: &mut String) {
        let mut lines = Lines::new(name, labels, out);
        self.each(|values, gauge| lines.series(values).value(gauge.value() as f64));
    }
}

impl Render for Family<Histogram> {
    fn kind(&self) -> &'static str {
        "histogram"
    }

    fn samples(&self, name: &str, labels: &[&str], out: &mut String) {
        let mut lines = Lines::new(name, labels, out);
        self.each(|values, histogram| lines.series(values).histogram(histogram));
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
    fn each_series_has_its_own_labels_in_all_its_lines() {
        let family: Family<Histogram> = Family::new(Histogram::new, &[1e6]);
        family.with(&["é\"é", ""]).observe(2e6);
        family.with(&["a,", "{"]).observe(1.0);
        let mut out = "before\n".to_owned();
        render(&Family::new(Histogram::new, &[]), "empty", "", &[], &mut out);
        render(&family, "h", "H.", &["z", "m"], &mut out);
        let expected = r#"before
# HELP h H.
# TYPE h histogram
h_bucket{m="{",z="a,",le="1e+06"} 1
h_bucket{m="{",z="a,",le="+Inf"} 1
h_sum{m="{",z="a,"} 1
h_count{m="{",z="a,"} 1
h_bucket{m="",z="é\"é",le="1e+06"} 0
h_bucket{m="",z="é\"é",le="+Inf"} 1
h_sum{m="",z="é\"é"} 2e+06
h_count{m="",z="é\"é"} 1
"#;
        assert_eq!(out, expected);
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
            assert_eq!(number(value).to_string(), text);
        }
    }
}
