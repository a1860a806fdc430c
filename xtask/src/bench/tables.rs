//! The tables of `docs/performance.md` and of the benchmarks' README, made from `figures.json`.

use std::collections::BTreeSet;

use serde_json::Value;

pub(super) const END: &str = "<!-- end of bench -->";

/// The table for users. The others are in the benchmarks' README.
pub(super) const COMPARISON: &str = "comparison";

pub(super) fn begin(table: &str) -> String {
    format!("<!-- {table}: written by cargo xtask bench -->")
}

/// A label, followed by the part, workload and name that locate the figure.
pub(super) type Row = (&'static str, &'static str, &'static str, &'static str);

const ROWS: [Row; 16] = [
    (
        "**Everyday**, 300 updates/s: CPU of all members, % of a processor",
        "everyday",
        "everyday-300",
        "CPU of all members, %",
    ),
    ("… resident memory of all members, MiB", "everyday", "everyday-300", "resident, MiB"),
    ("… p99 of an update, ms", "everyday", "everyday-300", "update p99, ms"),
    ("50 updates/s: CPU, %", "light", "everyday-50", "CPU of all members, %"),
    ("… p50 of an update, ms", "light", "everyday-50", "update p50, ms"),
    ("… p50 of a get, ms", "light", "everyday-50", "get p50, ms"),
    ("idle: CPU, %", "light", "everyday-0", "CPU of all members, %"),
    ("**Full load**: 256 B puts per second", "one-member", "put", "puts/s"),
    ("4 KiB puts per second", "full-load", "put-4k", "puts/s"),
    ("1 KiB updates per second, as kube-apiserver makes them", "one-member", "update", "updates/s"),
    ("linearizable gets per second", "full-load", "get", "gets/s"),
    ("lists per second (10,000 keys of 1 KiB each)", "one-member", "list", "lists/s"),
    ("**Quiet**, two writes of 500 B a second: syncs for each", "quiet", "quiet", "syncs per write"),
    ("… KiB written to the disk for each", "quiet", "quiet", "KiB per write"),
    (
        "**API server** and store: CPU for a request, µs",
        "apiserver",
        "apiserver",
        "CPU for a request of the mix, µs",
    ),
    (
        "… with a validating webhook and a policy",
        "apiserver",
        "apiserver",
        "the same with a validating webhook and a policy, µs",
    ),
];

/// All tables with their names.
pub(super) fn all(figures: &Value) -> [(&'static str, String); 3] {
    [
        (COMPARISON, comparison(figures)),
        ("threads", threads(&figures["threads"])),
        ("soak", soak(&figures["soak"])),
    ]
}

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or(f64::NAN)
}

/// Formats a number with about three significant digits, with commas between thousands.
pub(super) fn short(value: f64) -> String {
    match value {
        1e6.. => format!("{:.1} million", value / 1e6),
        1e5.. => format!("{:.0},000", value / 1e3),
        1e3.. => {
            let hundreds = (value / 100.0).round() as u64;
            format!("{},{}00", hundreds / 10, hundreds % 10)
        }
        1e2.. => format!("{value:.0}"),
        1e1.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

fn spread(values: &Value) -> String {
    let [median, min, max] = ["median", "min", "max"].map(|name| short(number(&values[name])));
    format!("{median} ({min}–{max})")
}

pub(super) fn find<'a>(part: &'a Value, work: &str, name: &str) -> &'a Value {
    items(&part["rows"])
        .iter()
        .find(|row| row["work"] == work && row["figure"] == name)
        .unwrap_or(&Value::Null)
}

/// The version and the commit that were measured.
pub(super) fn build(record: &Value) -> &str {
    record["build"].as_str().unwrap_or("unknown")
}

/// Names each build once. `.ci/long --may-release` reads this sentence in the README.
pub(super) fn measured_with(builds: impl IntoIterator<Item = String>) -> String {
    format!("Measured with {}.", Vec::from_iter(BTreeSet::from_iter(builds)).join("; "))
}

fn comparison(figures: &Value) -> String {
    let mut lines = vec!["| | Mainstay | etcd 3.7 | ratio |\n|---|---|---|---|".to_owned()];
    for (label, part, work, name) in ROWS {
        let row = find(&figures[part], work, name);
        let [ours, theirs] = ["mainstay", "etcd"].map(|server| spread(&row[server]));
        lines.push(format!("| {label} | {ours} | {theirs} | {} |", short(number(&row["ratio"]))));
    }
    let parts: BTreeSet<&str> = ROWS.iter().map(|(_, part, ..)| *part).collect();
    lines.push(format!("\n{}", measured_with(parts.iter().map(|part| build(&figures[part]).to_owned()))));
    let void = parts.into_iter().flat_map(|part| items(&figures[part]["void"]));
    lines.extend(void.map(|row| format!("\nVoid, because the generator was too busy: {row}")));
    lines.join("\n")
}

fn threads(requests: &Value) -> String {
    let mut lines = vec![
        "| request | core, µs | network, µs | log, µs | backend, µs | estimated ceiling a second |\n|---|---|---|---|---|---|".to_owned(),
    ];
    for request in items(requests) {
        let times = ["core", "net-0", "log", "backend"]
            .map(|name| request["microseconds"][name].as_f64().unwrap_or(0.0));
        let [core, network, log, backend] = times;
        let name = request["request"].as_str().unwrap_or_default();
        let ceiling = short(1e6 / core.max(log).max(backend));
        lines.push(format!("| {name} | {core:.1} | {network:.1} | {log:.1} | {backend:.1} | {ceiling} |"));
    }
    lines.join("\n")
}

fn soak(figures: &Value) -> String {
    let columns = ["p50_ms", "p99_ms", "worst_ms", "watch_p99_ms", "disk_p99_ms", "resident_mib"];
    let [nodes, rate] = ["nodes", "writes_per_second"].map(|name| short(number(&figures[name])));
    let mut lines = vec![
        format!(
            "| {nodes} nodes, {rate} writes a second | write: p50, ms | p99 | worst | p99 of watch delay | p99 of the disk's syncs | peak memory of all members, MiB |"
        ),
        "|---|---|---|---|---|---|---|".to_owned(),
    ];
    for minutes in items(&figures["minutes"]).chunk_by(|one, next| one["label"] == next["label"]) {
        let label = minutes[0]["label"].as_str().unwrap_or_default();
        let worst = |name| short(minutes.iter().map(|minute| number(&minute[name])).fold(0.0, f64::max));
        let what = match figures["faults"][label]["seconds"].as_f64() {
            Some(seconds) => format!("{label}, which took {} s", short(seconds)),
            None => format!("the worst of {} minutes without faults", minutes.len()),
        };
        lines.push(format!("| {what} | {} |", columns.map(worst).join(" | ")));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_about_three_digits() {
        let numbers = [0.456, 12.34, 123.4, 1_234.0, 110_162.0, 2_640_000.0];
        assert_eq!(numbers.map(short), ["0.46", "12.3", "123", "1,200", "110,000", "2.6 million"]);
    }
}
