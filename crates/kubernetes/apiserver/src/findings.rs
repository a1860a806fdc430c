//! The problems of this server that need an operator (`docs/findings.md`). Its log and its metrics show them.

use std::{
    collections::BTreeMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use os::IgnorePoison;
use telemetry::log;

/// The beginning of the metric, which `expiry` shares.
pub(crate) const HEADING: &str = "# HELP mainstay_finding A problem of this server; its log has the cure.\n# TYPE mainstay_finding gauge\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Finding {
    id: &'static str,
    severity: &'static str,
    pub(crate) advice: &'static str,
}

pub(crate) const UNREADABLE: Finding = Finding {
    id: "apiserver-unreadable",
    severity: "fail",
    advice: "restore the key of an encrypted object; have kube-apiserver rewrite one of an unknown version; or delete it with ignoreStoreReadErrorWithClusterBreakingPotential=true",
};
pub(crate) const SHARED_ADDRESS: Finding = Finding {
    id: "apiserver-address",
    severity: "fail",
    advice: "delete one of the two services, and create it again without this value",
};
pub(crate) const MEMORY: Finding = Finding {
    id: "apiserver-memory",
    severity: "warn",
    advice: "delete objects, or raise the server's memory limit to more than four times their size",
};

pub(crate) const WEBHOOK: Finding = Finding {
    id: "apiserver-webhook",
    severity: "warn",
    advice: "start the webhook's pods, or mend its address or its caBundle; delete the configuration of one that is gone for good",
};

/// How long a failure counts if the webhook is not called again. It may have been deleted.
const FAILURE_COUNTS_FOR: Duration = Duration::from_secs(300);

/// The webhooks whose last call has failed, each with the first error and the time of the last.
#[derive(Debug, Default)]
pub(crate) struct FailingWebhooks(Mutex<BTreeMap<String, (String, Instant)>>);

impl FailingWebhooks {
    pub(crate) fn observe(&self, name: &str, failure: Option<&str>) {
        let mut all = self.0.lock().ignore_poison();
        match failure {
            Some(why) => {
                let now = Instant::now();
                all.entry(name.to_owned()).or_insert_with(|| (why.to_owned(), now)).1 = now;
            }
            None => drop(all.remove(name)),
        }
    }

    pub(crate) fn cases(&self) -> Vec<String> {
        let mut all = self.0.lock().ignore_poison();
        all.retain(|_, (_, time)| time.elapsed() < FAILURE_COUNTS_FOR);
        all.iter().map(|(name, (why, _))| format!("the webhook {name} fails: {why}")).collect()
    }
}

/// The open findings, each with its cases.
#[derive(Debug, Default)]
pub(crate) struct Findings(Mutex<BTreeMap<Finding, Vec<String>>>);

impl Findings {
    /// Replaces the cases of a finding, and logs the new ones.
    pub(crate) fn set(&self, finding: Finding, cases: Vec<String>) {
        let mut all = self.0.lock().ignore_poison();
        let known = all.remove(&finding).unwrap_or_default();
        for case in cases.iter().filter(|case| !known.contains(case)) {
            log!(Warn, "found a problem", "finding" => finding.id, "severity" => finding.severity,
                "what" => case.as_str(), "advice" => finding.advice);
        }
        if !cases.is_empty() {
            all.insert(finding, cases);
        }
    }

    pub(crate) fn write(&self, page: &mut String) {
        for Finding { id, severity, .. } in self.0.lock().ignore_poison().keys() {
            if !page.contains(HEADING) {
                *page += HEADING;
            }
            *page += &format!("mainstay_finding{{id=\"{id}\",severity=\"{severity}\"}} 1\n");
        }
    }
}
