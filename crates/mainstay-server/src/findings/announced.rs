//! Follows findings from check to check, for the log and the metrics.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    time::{Duration, Instant},
};

use doctor::{Finding, Kind, Urgency, Weight};
use telemetry::log;

/// A finding that stays is logged again after this time.
const REMINDER: Duration = Duration::from_secs(24 * 3600);

/// Identifies a finding. Its text changes with figures and times.
type Key = (Kind, Weight, Vec<String>);

#[derive(Default)]
pub(crate) struct Announced {
    /// All kinds that the last check has found.
    kinds: BTreeSet<Kind>,
    /// The findings that alert, with the time of their last line in the log.
    alerting: BTreeMap<Key, Instant>,
}

fn announce(finding: &Finding) {
    log!(Warn, "found a problem", "finding" => finding.kind.id(), "severity" => finding.weight.name(),
        "what" => finding.title(), "advice" => finding.next.encode());
}

impl Announced {
    /// Leaves out the findings that must last to count, unless the last check has found them too.
    pub(super) fn confirmed(&self, mut found: Vec<Finding>) -> Vec<Finding> {
        found.retain(|finding| self.is_confirmed(finding));
        found
    }

    fn is_confirmed(&self, finding: &Finding) -> bool {
        finding.kind.urgency() != Urgency::AlertsIfLasting || self.kinds.contains(&finding.kind)
    }

    /// Takes the result of a check, and logs what has changed.
    pub(crate) fn update(&mut self, found: Vec<Finding>, now: Instant) {
        let found = doctor::ranked(found);
        let mut alerting = BTreeMap::new();
        for finding in found.iter().filter(|finding| finding.alerts() && self.is_confirmed(finding)) {
            let key = (finding.kind, finding.weight, finding.at.clone());
            let logged = self.alerting.get(&key).copied().filter(|logged| now - *logged < REMINDER);
            if logged.is_none() {
                announce(finding);
            }
            alerting.insert(key, logged.unwrap_or(now));
        }
        let kinds_of = |all: &BTreeMap<Key, Instant>| all.keys().map(|key| key.0).collect::<BTreeSet<Kind>>();
        for kind in kinds_of(&self.alerting).difference(&kinds_of(&alerting)) {
            log!(Info, "a problem is gone", "finding" => kind.id());
        }
        *self = Announced { kinds: found.iter().map(|finding| finding.kind).collect(), alerting };
    }

    /// A series for each kind and severity that alerts, and none otherwise.
    pub(crate) fn series(&self) -> String {
        let all: BTreeSet<(Kind, Weight)> = self.alerting.keys().map(|key| (key.0, key.1)).collect();
        let mut text = String::new();
        if !all.is_empty() {
            text += "# HELP mainstay_finding A problem of the cluster; `mainstay doctor` has its cure.\n# TYPE mainstay_finding gauge\n";
        }
        for (kind, weight) in all {
            // Writing to a string cannot fail.
            let _ =
                writeln!(text, "mainstay_finding{{id=\"{}\",severity=\"{}\"}} 1", kind.id(), weight.name());
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(kind: Kind) -> Finding {
        let what = kind.id().to_owned();
        Finding {
            kind,
            weight: Weight::Warn,
            what,
            at: Vec::new(),
            why: String::new(),
            next: "".into(),
            cure: Vec::new(),
        }
    }

    #[test]
    fn what_alerts_is_exported_while_it_lasts() {
        let now = Instant::now();
        let mut announced = Announced::default();
        let mut check = |kinds: &[Kind]| {
            announced.update(kinds.iter().copied().map(finding).collect(), now);
            let series = announced.series();
            series.lines().filter_map(|line| line.split('"').nth(1)).collect::<Vec<_>>().join(" ")
        };
        let all = [Kind::MemberDown, Kind::Backup, Kind::Voters, Kind::DiskSlow];
        assert_eq!(check(&all), "backup");
        assert_eq!(check(&all), "member-down backup");
        assert_eq!(check(&[]), "");
    }
}
