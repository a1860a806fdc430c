//! Parses a page of metrics in the text format of Prometheus.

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

    /// Only the histograms of disks.
    #[must_use]
    pub fn of_disks(&self) -> Metrics {
        Metrics { samples: self.samples.iter().filter(|(name, ..)| is_of_disk(name)).cloned().collect() }
    }

    /// Leaves in the histograms of disks only what was observed after `earlier`.
    #[must_use]
    pub fn since(mut self, earlier: &Metrics) -> Metrics {
        for (name, labels, value) in self.samples.iter_mut().filter(|(name, ..)| is_of_disk(name)) {
            let before = earlier.samples.iter().find(|other| other.0 == *name && other.1 == *labels);
            *value -= before.map_or(0.0, |before| before.2);
        }
        self
    }

    /// The number of observations in a histogram.
    pub(crate) fn count(&self, name: &str) -> f64 {
        self.value(&format!("{name}_count")).unwrap_or(0.0)
    }

    /// The lower bound of the bucket that contains a quantile of a histogram. `None` if the histogram is empty.
    pub(crate) fn quantile(&self, name: &str, share: f64) -> Option<f64> {
        let wanted = format!("{name}_bucket");
        let mut buckets: Vec<(f64, f64)> = self
            .samples
            .iter()
            .filter(|(other, ..)| *other == wanted)
            .filter_map(|(_, labels, count)| {
                let (_, behind) = labels.split_once("le=\"")?;
                let bound = behind.split('"').next()?;
                Some((if bound == "+Inf" { f64::INFINITY } else { bound.parse().ok()? }, *count))
            })
            .collect();
        buckets.sort_by(|a, b| a.0.total_cmp(&b.0));
        let total = buckets.last()?.1;
        let at = buckets.iter().position(|(_, count)| *count >= total * share)?;
        (total > 0.0).then(|| at.checked_sub(1).map_or(0.0, |below| buckets[below].0))
    }
}

fn is_of_disk(name: &str) -> bool {
    ["etcd_disk_wal_fsync_duration_seconds", "etcd_disk_backend_commit_duration_seconds"]
        .iter()
        .any(|histogram| name.starts_with(histogram))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_has_recovered_is_fast() {
        let name = "etcd_disk_wal_fsync_duration_seconds";
        let page = |fast: u32| {
            let all = fast + 500;
            Metrics::read(&format!(
                "{name}_bucket{{le=\"0.032\"}} {fast}\n{name}_bucket{{le=\"+Inf\"}} {all}\nup 1\n"
            ))
        };
        assert_eq!(page(2000).quantile(name, 0.99), Some(0.032));
        let recent = page(2000).since(&page(0).of_disks());
        assert_eq!((recent.quantile(name, 0.99), recent.value("up")), (Some(0.0), Some(1.0)));
    }

    #[test]
    fn pages() {
        let page = Metrics::read(
            "# HELP x y\nx 3\nh_bucket{le=\"0.001\"} 5\nh_bucket{le=\"0.01\"} 98\nh_bucket{le=\"+Inf\"} 100\nh_sum 1\nnonsense\n",
        );
        assert_eq!(page.value("x"), Some(3.0));
        assert_eq!(page.value("y"), None);
        assert_eq!(page.quantile("h", 0.5), Some(0.001));
        assert_eq!(page.quantile("h", 0.99), Some(0.01));
        assert_eq!(page.quantile("g", 0.99), None);
    }
}
