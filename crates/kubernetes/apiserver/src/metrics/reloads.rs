//! The series about files that are read again. Distributions wait for them during a rotation of keys.

use std::{collections::BTreeMap, fmt::Write, sync::Mutex};

use kube_model::clock::Moment;
use os::IgnorePoison;

/// A file that is read again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Config {
    Authentication,
    Authorization,
    Encryption,
    Manifests,
}

/// For each outcome: how often it has occurred, and when last.
type Outcomes = BTreeMap<&'static str, (u64, i64)>;

#[derive(Debug, Default)]
pub(crate) struct Reloads(Mutex<BTreeMap<Config, Outcomes>>);

impl Reloads {
    pub(crate) fn count(&self, config: Config, has_succeeded: bool) {
        let mut all = self.0.lock().ignore_poison();
        let status = if has_succeeded { "success" } else { "failure" };
        let (count, time) = all.entry(config).or_default().entry(status).or_default();
        *count += 1;
        *time = Moment::now().seconds;
    }

    pub(super) fn write(&self, page: &mut String) {
        for (config, outcomes) in self.0.lock().ignore_poison().iter() {
            let subject = match config {
                Config::Authentication => "authentication",
                Config::Authorization => "authorization",
                Config::Encryption => "encryption",
                Config::Manifests => "manifest_admission",
            };
            let prefix = format!("apiserver_{subject}_config_controller_automatic_reload");
            // Writing to a string cannot fail.
            let _ =
                writeln!(page, "# HELP {prefix}s_total Reloads of the file.\n# TYPE {prefix}s_total counter");
            for (status, (count, _)) in outcomes {
                let _ = writeln!(page, "{prefix}s_total{{status=\"{status}\"}} {count}");
            }
            let name = format!("{prefix}_last_timestamp_seconds");
            let _ = writeln!(page, "# HELP {name} When the file was last reloaded.\n# TYPE {name} gauge");
            for (status, (_, time)) in outcomes {
                let _ = writeln!(page, "{name}{{status=\"{status}\"}} {time}");
            }
        }
    }
}
