//! Announces the end of the certificates that the server was given, as members do (`docs/findings.md`).

use std::{
    fmt::Write,
    path::{Path, PathBuf},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use telemetry::log;
use tls::validity::Validity;
use usertext::escape::shell_path;

use crate::settings::Settings;

const FINDING: &str = "apiserver-certificate";
/// How often the log is written to while a certificate is due.
const REMINDER: Duration = Duration::from_secs(3600);

/// A file, with the validity that counts.
struct End<'a> {
    flag: &'static str,
    file: &'a Path,
    validity: Validity,
}

fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs().cast_signed()
}

/// A chain ends with its first certificate. A bundle of authorities may still have old ones, and ends with its last.
fn ends(settings: &Settings) -> Vec<End<'_>> {
    fn chain(pair: Option<&(PathBuf, PathBuf)>) -> Option<&PathBuf> {
        pair.map(|(certificate, _)| certificate)
    }
    let files = [
        ("tls-cert-file", chain(settings.identity.as_ref())),
        ("etcd-certfile", chain(settings.etcd_identity.as_ref())),
        ("kubelet-client-certificate", chain(settings.kubelets.identity.as_ref())),
        ("proxy-client-cert-file", chain(settings.proxy_identity.as_ref())),
    ];
    let bundles = [
        ("client-ca-file", settings.client_ca.as_ref()),
        ("etcd-cafile", settings.etcd_ca.as_ref()),
        ("kubelet-certificate-authority", settings.kubelets.ca.as_ref()),
        ("requestheader-client-ca-file", settings.front_proxy.ca.as_ref()),
    ];
    let mut ends = Vec::new();
    for (group, is_bundle) in [(files, false), (bundles, true)] {
        for (flag, file) in group {
            let Some(file) = file else { continue };
            let certificates = tls::certificates(file).unwrap_or_default();
            let all = certificates.iter().filter_map(|der| Validity::of(der));
            let counted = if is_bundle {
                all.max_by_key(|one| one.not_after)
            } else {
                all.min_by_key(|one| one.not_after)
            };
            ends.extend(counted.map(|validity| End { flag, file, validity }));
        }
    }
    ends
}

fn severity(end: &End<'_>, now: i64) -> &'static str {
    if end.validity.not_after < now { "fail" } else { "warn" }
}

/// Adds the series, from the files as they are now.
pub(crate) fn write(settings: &Settings, page: &mut String) {
    write_at(&ends(settings), now(), page);
}

fn write_at(ends: &[End<'_>], now: i64, page: &mut String) {
    const NAME: &str = "mainstay_certificate_end_timestamp_seconds";
    // Writing to a string cannot fail.
    if !ends.is_empty() {
        let _ = writeln!(page, "# HELP {NAME} Expiry of the certificate in this flag.\n# TYPE {NAME} gauge");
    }
    for end in ends {
        let _ = writeln!(page, "{NAME}{{holder=\"{}\"}} {}", end.flag, end.validity.not_after);
    }
    let due = ends.iter().filter(|end| end.validity.is_due(now));
    if let Some(first) = due.min_by_key(|end| end.validity.not_after) {
        *page += crate::findings::HEADING;
        let _ =
            writeln!(page, "mainstay_finding{{id=\"{FINDING}\",severity=\"{}\"}} 1", severity(first, now));
    }
}

/// Never returns. Logs the certificates that are due.
pub(crate) async fn announce(settings: &Settings) {
    const CHECK_INTERVAL: Duration = Duration::from_secs(30);
    let mut logged: Option<i64> = None;
    loop {
        let now = now();
        let mut due = ends(settings);
        due.retain(|end| end.validity.is_due(now));
        if due.is_empty() {
            logged = None;
        } else if logged.is_none_or(|time| now.abs_diff(time) >= REMINDER.as_secs()) {
            logged = Some(now);
            for end in due {
                let days = (end.validity.not_after - now).div_euclid(24 * 3600);
                log!(Warn, "found a problem", "finding" => FINDING, "severity" => severity(&end, now),
                    "what" => format!("the certificate in --{} has {days} days left", end.flag),
                    "advice" => format!("renew {}; no restart is needed", shell_path(end.file)));
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_is_a_finding_only_near_its_end() {
        const DAY: i64 = 24 * 3600;
        let validity = Validity { not_before: 0, not_after: 365 * DAY };
        let ends = [End { flag: "tls-cert-file", file: Path::new("a"), validity }];
        for (day, expected) in [(300, None), (340, Some("warn")), (366, Some("fail"))] {
            let mut page = String::new();
            write_at(&ends, day * DAY, &mut page);
            assert!(page.contains("{holder=\"tls-cert-file\"} 31536000\n"), "{page}");
            assert_eq!(page.split_once("severity=\"").map(|(_, rest)| &rest[..4]), expected);
        }
    }
}
