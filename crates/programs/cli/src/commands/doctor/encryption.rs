//! Findings about encryption at rest. An unencrypted cluster gets no findings.

use keysource::Problem;

use super::finding::{Finding, Weight};
use crate::commands::encryption::members::{Member, explain};

pub(super) fn check(members: &[Member], found: &mut Vec<Finding>) {
    if members.iter().all(|member| member.key().is_none()) {
        return;
    }
    for member in members {
        let Ok(report) = &member.report else { continue };
        let mut add = |weight, what: &str, why, next: &str| {
            let at = vec![member.name.clone()];
            found.push(Finding { weight, what: what.to_owned(), at, why, next: next.to_owned() });
        };
        if report.backup_in_clear {
            add(
                Weight::Warn,
                "the store is encrypted, but its backup is not",
                "the backup has every key and value in plaintext",
                "run `mainstay backup new-key FILE`, and set `--backup-encrypt-to` to its output; then remove the older backups",
            );
        }
        let Some(key) = &report.key else {
            add(
                Weight::Warn,
                "some members are not encrypted",
                "their disks have every key and value in plaintext",
                "one at a time: stop it, run `mainstay encryption enable DIRECTORY --encryption-key-file FILE`, and start it with that flag",
            );
            continue;
        };
        if let Some(problem) = key.problem {
            let (weight, why) = match problem {
                Problem::Unavailable => {
                    (Weight::Warn, "the member serves, but a start would wait for the key")
                }
                Problem::WrongKey => (Weight::Fail, "the member serves, but could not start again"),
                Problem::RotationFailed => (Weight::Warn, "the old keys stay in use"),
            };
            let (what, next) = explain(problem);
            add(weight, what, why, next);
        }
    }
}

#[cfg(test)]
mod tests {
    use keysource::{KeyReport, Report};

    use super::*;

    fn titles(reports: &[(Option<KeyReport>, bool)]) -> Vec<String> {
        let member = |(at, (key, backup_in_clear)): (usize, (Option<KeyReport>, bool))| Member {
            name: format!("m{at}"),
            report: Ok(Report { key, backup_in_clear }),
            ..Member::default()
        };
        let mut found = Vec::new();
        check(&reports.iter().cloned().enumerate().map(member).collect::<Vec<_>>(), &mut found);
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
