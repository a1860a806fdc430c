//! The `process_*` metrics, which the operating system provides, and the number of panics. They are read on each scrape.

use rustix::process::{Resource, getrlimit};

use crate::{
    panics,
    render::{head, number, push},
};

/// All available metrics in the text format. Most are missing on systems without `/proc`.
pub(crate) fn rendered() -> Vec<(&'static str, String)> {
    let mut parts = Vec::new();
    let mut add = |name: &'static str, kind: &str, help: &str, value: Option<f64>| {
        if let Some(value) = value {
            let mut text = String::new();
            head(name, kind, help, &mut text);
            push(&mut text, format_args!("{name} {}\n", number(value)));
            parts.push((name, text));
        }
    };
    let totals = os::usage::totals();
    let network = os::usage::network_bytes();
    add("process_cpu_seconds_total", "counter", "CPU time.", totals.map(|t| t.cpu_seconds));
    add("process_max_fds", "gauge", "Limit of open file descriptors.", Some(limit(Resource::Nofile)));
    add("process_network_receive_bytes_total", "counter", "Network bytes received.", network.map(|n| n.0));
    add("process_network_transmit_bytes_total", "counter", "Network bytes sent.", network.map(|n| n.1));
    add("process_open_fds", "gauge", "Open file descriptors.", open_fds().map(|n| n as f64));
    add(
        "process_resident_memory_bytes",
        "gauge",
        "Resident memory.",
        totals.map(|t| t.resident_bytes as f64),
    );
    add("process_start_time_seconds", "gauge", "Start time.", totals.and_then(|t| t.started));
    add("process_virtual_memory_bytes", "gauge", "Virtual memory.", totals.map(|t| t.virtual_bytes as f64));
    add("process_virtual_memory_max_bytes", "gauge", "Address space limit.", Some(limit(Resource::As)));
    add(panics::METRIC, "counter", "Panics. Each one is a bug.", panics::count().map(|n| n as f64));
    parts
}

/// Number of open file descriptors of this process.
pub fn open_fds() -> Option<u64> {
    os::usage::open_files()
}

/// The soft limit of open file descriptors.
pub fn fd_limit() -> u64 {
    limit(Resource::Nofile) as u64
}

/// A soft limit. If unlimited, this is the largest unsigned number, as Prometheus clients print it.
fn limit(resource: Resource) -> f64 {
    getrlimit(resource).current.unwrap_or(u64::MAX) as f64
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    #[test]
    fn reads_this_process() {
        let parts = super::rendered();
        let names: Vec<&str> = parts.iter().map(|(name, _)| *name).collect();
        assert_eq!(names.len(), 9, "{names:?}");
        let rss = &parts.iter().find(|(name, _)| *name == "process_resident_memory_bytes").unwrap().1;
        let value: f64 = rss.lines().last().unwrap().split(' ').nth(1).unwrap().parse().unwrap();
        assert!(value > 100_000.0, "{rss}");
    }
}
