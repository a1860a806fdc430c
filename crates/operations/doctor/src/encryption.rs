//! Findings about encryption at rest. An unencrypted cluster gets no findings.

use advice::{Advice, advice, mainstay};
use keysource::{Problem, Report};

use crate::{Action, Finding, Kind, Step, Weight};

/// Checks the reports of the members that answer. Each comes with the member's name.
pub fn of_encryption(reports: &[(String, Report)], found: &mut Vec<Finding>) {
    if reports.iter().all(|(_, report)| report.key.is_none()) {
        return;
    }
    for (name, report) in reports {
        let mut add = |kind, weight, what: &str, why: &str, next: Advice| {
            let at = vec![name.clone()];
            let action = match report.key.as_ref().and_then(|key| key.problem) {
                _ if kind != Kind::EncryptionKey => Some(Action::FixSettings),
                Some(Problem::Unavailable | Problem::WrongKey) => Some(Action::FixKey),
                Some(Problem::RotationFailed) | None => None,
            };
            found.push(Finding {
                kind,
                weight,
                what: what.to_owned(),
                at,
                why: why.into(),
                next,
                cure: action.into_iter().map(|action| Step::at(action, name.clone())).collect(),
            });
        };
        if report.backup_in_clear {
            add(
                Kind::BackupPlaintext,
                Weight::Warn,
                "the store is encrypted, but its backup is not",
                "the backup has every key and value in plaintext",
                advice!(
                    "set `--backup-encrypt-to` to the public key of the other members, or to the output of `{}`, and restart the member; then remove the backups in plaintext. Set it to `none` if plaintext is intended",
                    mainstay!("backup new-key FILE")
                ),
            );
        }
        let Some(key) = &report.key else {
            add(
                Kind::MemberPlaintext,
                Weight::Warn,
                "some members are not encrypted",
                "their disks have every key and value in plaintext",
                advice!(
                    "one member at a time: stop it, run `{}`, and start it with that flag",
                    mainstay!("encryption enable DIRECTORY --encryption-key-file FILE")
                ),
            );
            continue;
        };
        if let Some(problem) = key.problem {
            let (weight, why) = match problem {
                Problem::Unavailable => {
                    (Weight::Warn, "the member is serving, but a restart would wait for the key")
                }
                Problem::WrongKey => (Weight::Fail, "the member is serving, but a restart would fail"),
                Problem::RotationFailed => (Weight::Warn, "the old keys stay in use"),
            };
            let (what, next) = explain(problem);
            add(Kind::EncryptionKey, weight, what, why, next);
        }
    }
}

/// The problem, and its remedy.
pub fn explain(problem: Problem) -> (&'static str, Advice) {
    match problem {
        Problem::Unavailable => (
            "the source of the encryption key does not answer",
            "put the key back, or make its source work; the member's log has the error. Do not restart it before".into(),
        ),
        Problem::WrongKey => (
            "the source of the encryption key no longer has the key in use",
            advice!("do not restart the member: put the key back, or adopt the source's key with `{}`", mainstay!("encryption rotate")),
        ),
        Problem::RotationFailed => {
            ("a rotation of the encryption keys has failed", "the member's log has the reason".into())
        }
    }
}

#[cfg(test)]
mod tests {
    use keysource::KeyReport;

    use super::*;

    fn titles(reports: &[(Option<KeyReport>, bool)]) -> Vec<String> {
        let named = |(at, (key, backup_in_clear))| (format!("m{at}"), Report { key, backup_in_clear });
        let mut found = Vec::new();
        of_encryption(&reports.iter().cloned().enumerate().map(named).collect::<Vec<_>>(), &mut found);
        found.iter().map(|finding| format!("{:?} {}", finding.weight, finding.title())).collect()
    }

    #[test]
    fn what_is_in_clear_is_only_reported_beside_an_encrypted_member() {
        let key = |problem| Some(KeyReport { problem, ..KeyReport::default() });
        assert!(titles(&[(None, true), (None, false)]).is_empty());
        assert!(titles(&[(key(None), false), (key(None), false)]).is_empty());
        assert_eq!(
            titles(&[(key(Some(Problem::WrongKey)), false), (None, true)]),
            [
                "Fail the source of the encryption key no longer has the key in use (m0)",
                "Warn the store is encrypted, but its backup is not (m1)",
                "Warn some members are not encrypted (m1)"
            ]
        );
    }
}
