//! The result of a run, and whether this program was the bottleneck.

use std::time::{Duration, Instant};

use serde_json::json;

use super::{Kind, Load, Times};
use crate::{context::Context, fail::Done, output, table::Row};

/// If this program's CPU usage exceeds this percentage, it was the bottleneck, rather than the cluster.
const OWN_SHARE_MAX: f64 = 80.0;
/// Shorter runs are not checked for this bottleneck, because the system counts CPU time in ticks.
const JUDGED_FROM: Duration = Duration::from_millis(200);

/// Measures a run.
pub(super) struct Stopwatch {
    begun: Instant,
    cpu_secs: Option<f64>,
}

/// The resources that a run has used.
pub(super) struct Spent {
    elapsed: Duration,
    /// The share of one CPU that this program has used, in percent.
    own_share: Option<f64>,
}

fn cpu_secs() -> Option<f64> {
    os::usage::totals().map(|totals| totals.cpu_seconds)
}

impl Stopwatch {
    pub(super) fn start() -> Stopwatch {
        Stopwatch { begun: Instant::now(), cpu_secs: cpu_secs() }
    }

    pub(super) fn stop(self) -> Spent {
        let elapsed = self.begun.elapsed();
        let used = cpu_secs().zip(self.cpu_secs).filter(|_| elapsed >= JUDGED_FROM);
        Spent {
            elapsed,
            own_share: used.map(|(now, before)| (100.0 * (now - before) / elapsed.as_secs_f64()).round()),
        }
    }
}

impl Spent {
    fn warning(&self) -> Option<String> {
        let share = self.own_share.filter(|share| *share > OWN_SHARE_MAX)?;
        Some(format!(
            "Warning: this program was the bottleneck, not the cluster: it used {share} % of one CPU. Run several at once, each with its own --prefix, and add up their rates.\n"
        ))
    }

    fn row(&self, name: &str, times: &mut Times) -> Row {
        let requests = times.len();
        let seconds = self.elapsed.as_secs_f64();
        let rate = (requests as f64 / seconds).round();
        let [p50, p90, p99, longest] = [0.5, 0.9, 0.99, 1.0].map(|share| Times::ms(times.at(share)));
        let numbers = [requests as f64, rate, p50, p90, p99, longest].map(|number| number.to_string());
        Row::new(
            [
                ("kind", json!(name)),
                ("requests", json!(requests)),
                ("seconds", json!((seconds * 1e3).round() / 1e3)),
                ("per_second", json!(rate)),
                ("p50_ms", json!(p50)),
                ("p90_ms", json!(p90)),
                ("p99_ms", json!(p99)),
                ("max_ms", json!(longest)),
                ("own_cpu_percent", json!(self.own_share)),
            ],
            std::iter::once(name.to_owned()).chain(numbers).collect(),
        )
    }
}

pub(super) fn print(context: &Context, load: &Load, spent: Spent) -> Done {
    let times = &mut load.times.borrow_mut();
    let get_times = &mut load.get_times.borrow_mut();
    let rows = match load.kind {
        Kind::Everyday => vec![spent.row("update", times), spent.row("get", get_times)],
        kind => vec![spent.row(&format!("{kind:?}").to_lowercase(), times)],
    };
    output::rows(
        context.format,
        &["KIND", "REQUESTS", "PER SECOND", "P50 ms", "P90 ms", "P99 ms", "MAX ms"],
        rows,
    )?;
    spent.warning().iter().for_each(|warning| output::eprint_text(warning));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_busy_program_is_called_the_limit() {
        let warns = |own_share| Spent { elapsed: Duration::from_secs(1), own_share }.warning().is_some();
        assert_eq!([None, Some(80.0), Some(81.0)].map(warns), [false, false, true]);
    }
}
