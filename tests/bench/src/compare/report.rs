//! Reports the figures of all rounds as a table, as JSON and as a plot.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::{
    Plan, plot,
    works::{Figure, LEVELS, Work},
};

/// The server that a figure belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Mainstay,
    Etcd,
    /// See [`crate::floor`].
    Floor,
}

impl Side {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Side::Mainstay => "mainstay",
            Side::Etcd => "etcd",
            Side::Floor => "floor",
        }
    }
}

/// Maximum CPU usage of the load generator, in percent. Above this, the generator is the bottleneck, not the server.
const OWN_SHARE_MAX: f64 = 80.0;

/// One figure in all rounds.
struct Row {
    work: &'static Work,
    name: String,
    /// Values by server.
    values: [Vec<f64>; 3],
}

impl Row {
    fn spread(&self, side: Side) -> Spread {
        Spread::of(self.values[side as usize].clone())
    }

    fn floor(&self) -> Option<Spread> {
        Some(self.spread(Side::Floor)).filter(|floor| !floor.median.is_nan())
    }

    fn ratio(&self) -> f64 {
        self.spread(Side::Mainstay).median / self.spread(Side::Etcd).median
    }
}

/// The median and the extremes of a figure.
struct Spread {
    median: f64,
    min: f64,
    max: f64,
}

impl Spread {
    fn of(mut values: Vec<f64>) -> Spread {
        values.sort_by(f64::total_cmp);
        let at = |index: usize| values.get(index).copied().unwrap_or(f64::NAN);
        Spread { median: at(values.len() / 2), min: at(0), max: at(values.len().saturating_sub(1)) }
    }

    fn text(&self) -> String {
        format!("{} ({}–{})", short(self.median), short(self.min), short(self.max))
    }

    fn json(&self) -> Value {
        json!({ "median": self.median, "min": self.min, "max": self.max })
    }
}

/// The results of a comparison.
pub(crate) struct Report {
    /// Describes the comparison.
    heading: String,
    rows: Vec<Row>,
}

impl Report {
    pub(crate) fn new(plan: &Plan) -> Report {
        let tls = if plan.tls { "mutual TLS" } else { "no TLS" };
        let pinned =
            if plan.pinned { "members on one processor, the generator on another" } else { "not pinned" };
        let heading = format!("{} member(s) each, {tls}, {pinned}, {} rounds", plan.members, plan.rounds);
        Report { heading, rows: Vec::new() }
    }

    pub(crate) fn add(&mut self, work: &'static Work, side: Side, figures: Vec<Figure>) {
        for Figure { name, value } in figures {
            let known = |row: &&mut Row| row.work.name == work.name && row.name == name;
            match self.rows.iter_mut().find(known) {
                Some(row) => row.values[side as usize].push(value),
                None => {
                    let mut values = <[Vec<f64>; 3]>::default();
                    values[side as usize].push(value);
                    self.rows.push(Row { work, name, values });
                }
            }
        }
    }

    pub(crate) fn table(&self) -> String {
        let mut text = format!("{}; median (least–most)\n\n", self.heading);
        text += "| work | figure | mainstay | etcd | ratio | floor |\n|---|---|---|---|---|---|\n";
        for row in &self.rows {
            let ours = row.spread(Side::Mainstay).text();
            let theirs = row.spread(Side::Etcd).text();
            let floor = row.floor().map(|floor| floor.text()).unwrap_or_default();
            let _ = writeln!(
                text,
                "| {} | {} | {ours} | {theirs} | {:.2} | {floor} |",
                row.work.what,
                row.name,
                row.ratio()
            );
        }
        for void in self.void() {
            let _ = write!(text, "\nVoid: {void}");
        }
        text
    }

    /// Figures that depend more on the load generator than on a server.
    fn void(&self) -> Vec<String> {
        let void =
            self.rows.iter().filter(|row| row.name.starts_with("generator's processor")).filter_map(|row| {
                let max = row.spread(Side::Mainstay).median.max(row.spread(Side::Etcd).median);
                (max > OWN_SHARE_MAX).then(|| format!("{}, {}: {max:.0}", row.work.what, row.name))
            });
        void.collect()
    }

    pub(crate) fn json(&self) -> String {
        let rows: Vec<Value> = self.rows.iter().map(Report::row_json).collect();
        let all = json!({ "what": self.heading, "rows": rows, "void": self.void() });
        format!("{all:#}\n")
    }

    fn row_json(row: &Row) -> Value {
        json!({
            "work": row.work.name,
            "figure": row.name,
            "mainstay": row.spread(Side::Mainstay).json(),
            "etcd": row.spread(Side::Etcd).json(),
            "floor": row.floor().map(|floor| floor.json()),
            "ratio": row.ratio(),
        })
    }

    /// Plots latency by load; `None` if it was not measured.
    pub(crate) fn plot(&self) -> Option<String> {
        let mut lines = Vec::new();
        for side in [Side::Mainstay, Side::Etcd] {
            for percentile in ["p50", "p99", "p99.9"] {
                let point = |level: u32| {
                    let name = format!("put {percentile} at {level} % of etcd's rate, ms");
                    let row = self.rows.iter().find(|row| row.name == name)?;
                    Some((f64::from(level), row.spread(side).median))
                };
                let points: Option<Vec<(f64, f64)>> = LEVELS.into_iter().map(point).collect();
                lines.push(plot::Line { side, label: percentile, points: points? });
            }
        }
        Some(plot::svg(&lines))
    }
}

fn short(value: f64) -> String {
    if value >= 100.0 { format!("{value:.0}") } else { format!("{value:.2}") }
}

#[cfg(test)]
mod tests {
    use super::{super::works::WORKS, *};

    fn figures(pairs: &[(&str, f64)]) -> Vec<Figure> {
        pairs.iter().map(|(name, value)| Figure { name: (*name).into(), value: *value }).collect()
    }

    fn report(ours: &[&[(&str, f64)]], theirs: &[&[(&str, f64)]]) -> Report {
        let mut report = Report::new(&Plan::new("ours", "theirs"));
        for (ours, theirs) in ours.iter().zip(theirs) {
            report.add(&WORKS[0], Side::Etcd, figures(theirs));
            report.add(&WORKS[0], Side::Mainstay, figures(ours));
        }
        report
    }

    #[test]
    fn medians_are_compared() {
        let ours: [&[_]; 3] = [&[("puts/s", 99.0)], &[("puts/s", 10.0)], &[("puts/s", 98.0)]];
        let theirs: [&[_]; 3] = [&[("puts/s", 9.8)], &[("puts/s", 9.0)], &[("puts/s", 11.0)]];
        let table = report(&ours, &theirs).table();
        assert!(table.contains("| 98.00 (10.00–99.00) | 9.80 (9.00–11.00) | 10.00 |"), "{table}");
        let json = report(&theirs, &ours).json();
        assert!(json.contains("\"ratio\": 0.1"), "{json}");
    }

    #[test]
    fn a_busy_load_generator_makes_a_comparison_void() {
        let void = |share| {
            let busy = [("generator's processor, puts, %", share)];
            report(&[&busy], &[&[("generator's processor, puts, %", 5.0)]]).void().len()
        };
        assert_eq!([void(79.0), void(81.0)], [0, 1]);
    }
}
