//! Parses a page of metrics in the text format of Prometheus.

use std::collections::BTreeMap;

/// The samples of a page.
#[derive(Debug, Default)]
pub struct Metrics {
    /// The name, the text between the braces, and the value.
    samples: Vec<(String, String, f64)>,
}

impl Metrics {
    /// Parses a page, and ignores invalid lines.
    pub fn read(text: &str) -> Metrics {
        let sample = |line: &str| {
            let (series, value) = line.rsplit_once(' ')?;
            let (name, labels) = series.split_once('{').unwrap_or((series, ""));
            Some((name.to_owned(), labels.trim_end_matches('}').to_owned(), value.parse().ok()?))
        };
        Metrics { samples: text.lines().filter(|line| !line.starts_with('#')).filter_map(sample).collect() }
    }

    /// The value of a series without labels.
    pub fn value(&self, name: &str) -> Option<f64> {
        self.samples.iter().find(|(other, ..)| other == name).map(|(_, _, value)| *value)
    }

    /// The value of a series with one label.
    pub fn labelled(&self, name: &str, label: &str, value: &str) -> Option<f64> {
        let labels = format!("{label}=\"{value}\"");
        self.samples.iter().find(|sample| sample.0 == name && sample.1 == labels).map(|sample| sample.2)
    }

    /// The text of the only label of a series.
    pub(crate) fn label(&self, name: &str, label: &str) -> Option<&str> {
        let (_, labels, _) = self.samples.iter().find(|(other, ..)| other == name)?;
        labels.strip_prefix(label)?.strip_prefix("=\"")?.strip_suffix('"')
    }

    /// The upper bounds of a histogram with their cumulative counts, and the count of all observations.
    pub fn histogram(&self, name: &str) -> (Vec<(f64, u64)>, u64) {
        let wanted = format!("{name}_bucket");
        let bucket = |(_, labels, count): &(String, String, f64)| {
            let (_, behind) = labels.split_once("le=\"")?;
            Some((behind.split('"').next()?.parse::<f64>().ok()?, *count as u64))
        };
        let mut buckets: Vec<_> =
            self.samples.iter().filter(|(other, ..)| *other == wanted).filter_map(bucket).collect();
        buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
        let all = buckets.pop().map_or(0, |(_, count)| count);
        (buckets, all)
    }

    /// The sums of a metric's series, by their values of this label.
    pub fn sums(&self, name: &str, label: &str) -> BTreeMap<String, f64> {
        let start = format!("{label}=\"");
        let mut sums = BTreeMap::new();
        for (_, labels, number) in self.samples.iter().filter(|(other, ..)| other == name) {
            if let Some(value) = labels.split(',').find_map(|one| one.strip_prefix(&start)?.strip_suffix('"'))
            {
                *sums.entry(value.to_owned()).or_default() += number;
            }
        }
        sums
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages() {
        let page = Metrics::read(
            "# HELP x y\nx 3\nh_bucket{le=\"0.001\"} 5\nh_bucket{le=\"0.01\"} 98\nh_bucket{le=\"+Inf\"} 100\nh_sum 1\nnonsense\n",
        );
        assert_eq!(page.value("x"), Some(3.0));
        assert_eq!(page.value("y"), None);
        assert_eq!(page.histogram("h"), (vec![(0.001, 5), (0.01, 98)], 100));
        assert_eq!(page.histogram("g"), (Vec::new(), 0));
    }
}
