//! The references of metrics. Rows come from the table in `telemetry` and from a running server.
//!
//! Some metrics appear only after a rare event, such as a failed webhook. Their rows are added to the page by hand, and
//! stay while the source has their name and help text. A name in the source without a row fails the test.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::Path,
    time::Duration,
};

use super::{Page, escaped, in_repository, table_row};
use crate::home::Home;

/// Rows of Markdown, by the name of their metric.
type Rows = BTreeMap<String, String>;

pub(crate) struct Reference {
    pub(crate) page: &'static str,
    /// The directories whose code declares the metrics.
    pub(crate) sources: &'static [&'static str],
    /// Headings with the prefixes of their metrics. The longest matching prefix decides.
    pub(crate) groups: &'static [(&'static str, &'static [&'static str])],
}

const MEMBER: Reference = Reference {
    page: "docs/metrics.md",
    sources: &["crates/base/telemetry/src", "crates/mainstay-server/src"],
    groups: &[
        ("Health and releases", &["mainstay_"]),
        ("Backups", &["mainstay_backup_"]),
        ("Encryption", &["mainstay_encryption_"]),
        ("Quotas", &["mainstay_quota_"]),
        ("Server and Raft", &["etcd_"]),
        ("Keys and watches", &["etcd_mvcc_", "etcd_debugging_mvcc_"]),
        ("Leases", &["etcd_debugging_lease_"]),
        ("Disk", &["etcd_disk_", "etcd_debugging_disk_", "etcd_snap_", "etcd_debugging_snap_"]),
        ("Network", &["etcd_network_", "etcd_http_", "grpc_"]),
        ("gRPC proxy", &["etcd_grpc_proxy_"]),
        ("Process", &["process_", "os_", "promhttp_"]),
    ],
};

#[test]
fn the_metrics_of_a_member() {
    const TIMEOUT: Duration = Duration::from_secs(60);
    let home = Home::new();
    let (_reserved, address) = starter::ports::reserve().unwrap();
    let line = format!(
        "exec mainstay server --socket-reuse-port --listen-peer-urls http://127.0.0.1:0 \
         --listen-client-urls http://{address} --advertise-client-urls http://{address}"
    );
    let member = starter::Process::start(&mut home.shell(&line)).unwrap();
    let limit = format!("mainstay quota set a/ --keys 10 --endpoints {address}");
    let is_limited = starter::poll(TIMEOUT, || (home.run(&limit).0 == Some(0)).then_some(())).is_some();
    assert!(is_limited, "{}", member.report());
    let scrape = starter::poll(TIMEOUT, || {
        let mut socket = TcpStream::connect(address).ok()?;
        socket.set_read_timeout(Some(TIMEOUT)).ok()?;
        socket.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").ok()?;
        let mut text = String::new();
        socket.read_to_string(&mut text).ok()?;
        text.contains("mainstay_quota_used{").then_some(text)
    });
    let mut rows = scraped(&scrape.expect("the metrics show the limit"));
    for metric in telemetry::metrics().described() {
        rows.extend([row(metric.name, metric.kind, metric.labels.iter().copied().collect(), metric.help)]);
    }
    MEMBER.assert_current(rows);
}

fn row(name: &str, kind: &str, labels: BTreeSet<&str>, help: &str) -> (String, String) {
    let labels: Vec<String> = labels.into_iter().map(|label| format!("`{label}`")).collect();
    (name.to_owned(), table_row(&[&format!("`{name}`"), kind, &labels.join(", "), &escaped(help)]))
}

/// The metrics that have a series in this text of Prometheus' format.
pub(crate) fn scraped(text: &str) -> Rows {
    let family = |text: &str| {
        let mut lines = text.lines();
        let (name, help) = lines.next()?.split_once(' ')?;
        let kind = lines.next()?.rsplit(' ').next()?;
        let before_values = lines.next()?.rsplit("=\"").skip(1);
        let labels = before_values.filter_map(|part| part.rsplit(['{', ',']).next());
        Some(row(name, kind, labels.filter(|label| *label != "le").collect(), help))
    };
    text.split("# HELP ").skip(1).filter_map(family).collect()
}

impl Reference {
    pub(crate) fn assert_current(&self, mut rows: Rows) {
        let page = Page::read(self.page);
        let source: String = self.sources.iter().map(|path| code_below(&in_repository(path))).collect();
        for line in page.generated.lines().filter(|line| line.starts_with("| `")) {
            let name = line.split('`').nth(1).unwrap();
            let help = line.trim_end_matches(" |").rsplit(" | ").next().unwrap();
            if source.contains(name) && source.contains(help) {
                rows.entry(name.to_owned()).or_insert_with(|| format!("{line}\n"));
            }
        }
        let mut text = String::new();
        for (heading, _) in self.groups {
            text += &format!("\n## {heading}\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n");
            text.extend(
                rows.iter()
                    .filter(|(name, _)| self.group(name) == Some(heading))
                    .map(|(_, row)| row.as_str()),
            );
        }
        page.assert_current(&text);

        let is_name = |text: &&str| {
            !text.ends_with('_') && text.bytes().all(|byte| byte == b'_' || byte.is_ascii_alphanumeric())
        };
        let in_source = source.split('"').filter(is_name).filter(|name| self.group(name).is_some());
        let whole = page.introduction + &text;
        let missing: BTreeSet<&str> = in_source
            .chain(rows.keys().map(String::as_str))
            .filter(|name| !whole.contains(&format!("`{name}`")))
            .collect();
        assert!(missing.is_empty(), "{} needs a row or a group for {missing:#?}", self.page);
    }

    fn group(&self, name: &str) -> Option<&'static str> {
        let prefixes = self
            .groups
            .iter()
            .flat_map(|(heading, prefixes)| prefixes.iter().map(move |prefix| (*prefix, *heading)));
        prefixes.filter(|(prefix, _)| name.starts_with(prefix)).max().map(|(_, heading)| heading)
    }
}

/// The Rust code of a file or a directory, without its tests.
fn code_below(path: &Path) -> String {
    if path.file_stem().is_some_and(|stem| stem == "tests") {
        String::new()
    } else if path.is_dir() {
        fs::read_dir(path).unwrap().map(|entry| code_below(&entry.unwrap().path())).collect()
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        fs::read_to_string(path).unwrap().split("\nmod tests {").take(1).collect()
    } else {
        String::new()
    }
}
