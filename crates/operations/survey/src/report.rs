//! Gets the report of a member. For etcd, it is put together from its status and its metrics.

use std::time::Duration;

use client::{Error, Settings, get_page};
use doctor::{Cause, Depth, ETCD, Finding, Id, Metrics, Report, Seen, Vitals};
use routes::Route;
use tokio::task::JoinSet;

use crate::{certificate::now, error::describe, http_ports, roll, views};

/// Why only the status of a member is known.
pub(crate) enum Gap {
    /// It has no pages at that address, as etcd with `--listen-client-http-urls`.
    NoPages,
    /// It runs a release whose reports are no longer understood.
    Outdated,
    /// A page is late, not valid, or another member's.
    Unreadable(String),
}

impl From<Error> for Gap {
    fn from(error: Error) -> Gap {
        Gap::Unreadable(describe(&error))
    }
}

impl Gap {
    pub(crate) fn finding(&self, member: &Seen) -> Finding {
        let (reason, next) = match self {
            Gap::NoPages => (
                "it serves no pages at its client URL",
                "give `--http-endpoints` the addresses in the members' `--listen-client-http-urls`",
            ),
            Gap::Outdated => ("it runs Mainstay 1.1 or older", "upgrade it to release 1.2 first"),
            Gap::Unreadable(reason) => (reason.as_str(), "run the command again, with a longer `--timeout`"),
        };
        Finding::unchecked(
            format!("the member's disk and files were not checked: {reason}"),
            member.label(),
            next,
        )
    }
}

/// How to ask for a report.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) settings: Settings,
    /// Where else the member's pages may be.
    pub(crate) http_address: Option<String>,
    /// Whether the member should check its files first.
    pub(crate) is_fresh: bool,
}

impl Source {
    /// Adds to the status of a member. Reports need no user, so one may come where the status was refused.
    pub(crate) async fn complete(&self, one: &mut Seen) -> Result<(), Gap> {
        let path = [Route::Report.path(), if self.is_fresh { "?fresh" } else { "" }].concat();
        match get_page(&one.endpoint, &self.settings, &path).await {
            Ok(page) => {
                let own: Report = serde_json::from_str(&page)
                    .map_err(|error| Gap::Unreadable(format!("its response is not valid: {error}")))?;
                if own.id != Id(one.id) {
                    return Err(Gap::Unreadable(format!("another member answers at {}", one.endpoint)));
                }
                let is_outdated = doctor::is_outdated(&own.release);
                one.status = Ok(with_figures(own, one.report()));
                if is_outdated {
                    return Err(Gap::Outdated);
                }
            }
            Err(error) if error.is_timeout() => return Err(error.into()),
            Err(error) => {
                if let Ok(status) = &mut one.status {
                    self.adapt(&one.endpoint, status).await?;
                    if status.release != ETCD {
                        return Err(if doctor::is_outdated(&status.release) {
                            Gap::Outdated
                        } else {
                            error.into()
                        });
                    }
                }
            }
        }
        Ok(())
    }

    async fn adapt(&self, endpoint: &str, report: &mut Report) -> Result<(), Gap> {
        let mut addresses = [endpoint].into_iter().chain(self.http_address.as_deref());
        let metrics = loop {
            let address = addresses.next().ok_or(Gap::NoPages)?;
            let metrics = Metrics::read(
                &get_page(address, &self.settings, Route::Metrics.path()).await.unwrap_or_default(),
            );
            if let Some(release) = doctor::release_of(&metrics, report.id.0) {
                release.clone_into(&mut report.release);
                break metrics;
            }
        };
        if report.release == ETCD {
            add_metrics(report, &metrics);
            report.depth = Depth::Pages;
        }
        Ok(())
    }
}

/// All members were asked for their status at one moment, so those figures are the ones to compare.
fn with_figures(own: Report, status: Option<&Report>) -> Report {
    let Some(status) = status.cloned() else { return own };
    let Report { leader, term, committed, applied, revision, db_bytes, db_bytes_in_use, errors, .. } = status;
    Report {
        leader,
        term,
        committed,
        applied,
        revision,
        db_bytes,
        db_bytes_in_use,
        errors,
        storage_version: status.storage_version,
        ..own
    }
}

fn add_metrics(report: &mut Report, metrics: &Metrics) {
    let start = metrics.value("process_start_time_seconds");
    report.start = start.map(|start| start.to_string());
    report.up_seconds = start.map_or(0, |start| (now() as f64 - start) as u64);
    report.keys = metrics.value("etcd_debugging_mvcc_keys_total").unwrap_or(0.0) as i64;
    // The status of etcd 3.5 has no quota.
    report.quota_bytes =
        metrics.value("etcd_server_quota_backend_bytes").map_or(report.quota_bytes, |bytes| bytes as i64);
    let vitals = Vitals::of_page(metrics, Duration::from_secs(report.up_seconds));
    report.history_bytes = (vitals.old_revisions == Some(0)).then_some(0);
    report.sync_seconds = vitals.syncs.p99();
    report.findings = vitals.findings();
}

/// Completes all members at once. Returns what could not be checked, and what those that do not serve yet wait for.
pub(crate) async fn complete_all(
    seen: &mut [Seen],
    settings: &Settings,
    http_endpoints: &str,
) -> Vec<Finding> {
    let mut separate =
        http_ports::addresses(settings, http_endpoints, &Vec::from_iter(seen.iter().map(|one| one.id))).await;
    let mut asked = JoinSet::new();
    for (index, mut one) in seen.iter().cloned().enumerate() {
        let source =
            Source { settings: settings.clone(), http_address: separate.remove(&one.id), is_fresh: false };
        asked.spawn(async move { (index, complete_one(&mut one, source).await, one) });
    }
    let mut found = vec![Vec::new(); seen.len()];
    for (index, findings, one) in asked.join_all().await {
        (seen[index], found[index]) = (one, findings);
    }
    found.concat()
}

async fn complete_one(one: &mut Seen, source: Source) -> Vec<Finding> {
    match one.cause() {
        None | Some(Cause::Denied) => {
            let gap = source.complete(one).await.err().filter(|_| one.status.is_ok());
            gap.iter().map(|gap| gap.finding(one)).collect()
        }
        Some(Cause::Silent | Cause::Rejecting) => {
            let source = Source { settings: roll::brief(&source.settings), ..source };
            let endpoint = one.endpoint.clone();
            let mut asked = one.clone();
            let (reasons, _) =
                tokio::join!(views::waiting_at(&endpoint, &source.settings), source.complete(&mut asked));
            if !reasons.is_empty() {
                one.status = Err(Cause::Waiting.because("it has started, and does not serve yet"));
            } else if asked.report().is_some_and(|report| !report.has_leader() || report.disk_stalled) {
                // It has not learned of the caller's login, and waits for that.
                *one = asked;
            }
            reasons.into_iter().map(|reason| reason.located(one.label())).collect()
        }
        Some(_) => Vec::new(),
    }
}
