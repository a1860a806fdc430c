//! Decides from the evidence whether the API server can read the objects of one resource under one provider.

use std::collections::BTreeSet;

use super::{config::Listed, provider::Provider};

/// The resources that are usually encrypted by name. If another is, a wildcard may cover all.
const USUAL: [&str; 2] = [SECRETS, "configmaps"];
const SECRETS: &str = "secrets";

/// The providers of a resource's live objects. The API server can read those, or its lists would fail already.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    pub(super) seen: BTreeSet<Provider>,
    /// Whether the user may read only some of the objects.
    pub(super) is_partial: bool,
}

/// What suggests that a resource without live objects is encrypted now.
#[derive(Debug, Default)]
pub(super) struct Signs {
    /// The paths of the resources that are encrypted.
    pub(super) encrypted: BTreeSet<String>,
    /// Whether an API server has announced itself in a Lease. `mainstay apiserver` of release 1.0 does not.
    pub(super) has_announced_server: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Readable,
    /// The user may not read the evidence.
    Hidden,
    /// It is a plain Secret, none is left, and nothing suggests encryption.
    Likely,
    Refused(Doubt),
}

/// Why the API server may be unable to read an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    NotInFile,
    /// The file lacks this provider of a live object, so it is not the one in use.
    StaleFile(Provider),
    /// Live objects have only other providers, such as this one.
    Others(Provider),
    NoObjects,
    /// The CRD lacks this version.
    VersionGone(String),
}

/// `None` if it depends on the [`Signs`].
pub(super) fn judge(provider: &Provider, evidence: &Evidence, file: Option<&Listed>) -> Option<Verdict> {
    let refused = |doubt| Some(Verdict::Refused(doubt));
    if file.is_some_and(|file| !file.has(provider)) {
        return refused(Doubt::NotInFile);
    }
    // Two values of an unknown format need not have the same key.
    if *provider != Provider::Unknown && evidence.seen.contains(provider) {
        return Some(Verdict::Readable);
    }
    if let Some(file) = file {
        if let Some(other) = evidence.seen.iter().find(|other| !file.has(other)) {
            return refused(Doubt::StaleFile(other.clone()));
        }
        // The file does not say which keys a plugin still has.
        if !matches!(provider, Provider::KmsV2 { .. }) {
            return Some(Verdict::Readable);
        }
    }
    match evidence.seen.first() {
        Some(other) => refused(Doubt::Others(other.clone())),
        None if evidence.is_partial => Some(Verdict::Hidden),
        None if *provider == Provider::Identity => None,
        None => refused(Doubt::NoObjects),
    }
}

/// For plain objects of a resource that has no live ones. That is the usual case in a small cluster without encryption.
pub(super) fn judge_plain(path: &str, signs: &Signs) -> Verdict {
    let has_wildcard = signs.encrypted.iter().any(|other| !USUAL.contains(&other.as_str()));
    match path {
        _ if has_wildcard => Verdict::Refused(Doubt::NoObjects),
        // Encryption may have been turned on since, which leaves no trace. The API server would then not become ready
        // at its next start.
        SECRETS if signs.has_announced_server || !signs.encrypted.is_empty() => {
            Verdict::Refused(Doubt::NoObjects)
        }
        SECRETS => Verdict::Likely,
        _ => Verdict::Readable,
    }
}

#[cfg(test)]
mod tests {
    use super::{Doubt::*, Verdict::*, *};

    #[test]
    fn only_evidence_or_the_file_makes_a_key_readable() {
        let key = |name: &str| Provider::Key { kind: "aescbc", name: name.to_owned() };
        let kms = |id: &str| Provider::KmsV2 { name: "p".to_owned(), key_id: id.to_owned() };
        let gcm = Provider::Key { kind: "aesgcm", name: "old".to_owned() };
        let (old, new, plain) = (|| key("old"), || key("new"), || Provider::Identity);
        for (provider, seen, is_partial, file, expected) in [
            (old(), vec![new(), old()], false, None, Some(Readable)),
            (old(), vec![new()], false, None, Some(Refused(Others(new())))),
            (old(), vec![gcm.clone()], false, None, Some(Refused(Others(gcm.clone())))),
            (old(), vec![plain()], false, None, Some(Refused(Others(plain())))),
            (old(), vec![], false, None, Some(Refused(NoObjects))),
            (old(), vec![], true, None, Some(Hidden)),
            (old(), vec![new()], true, None, Some(Refused(Others(new())))),
            (old(), vec![new()], false, Some(vec![new(), old()]), Some(Readable)),
            (old(), vec![], false, Some(vec![old()]), Some(Readable)),
            (old(), vec![old()], false, Some(vec![new()]), Some(Refused(NotInFile))),
            (old(), vec![new()], false, Some(vec![old()]), Some(Refused(StaleFile(new())))),
            (plain(), vec![plain()], false, None, Some(Readable)),
            (plain(), vec![new()], false, None, Some(Refused(Others(new())))),
            (plain(), vec![new()], false, Some(vec![new(), plain()]), Some(Readable)),
            (plain(), vec![], false, Some(vec![new()]), Some(Refused(NotInFile))),
            (plain(), vec![], false, None, None),
            (kms("1"), vec![kms("1")], false, Some(vec![kms("")]), Some(Readable)),
            (kms("1"), vec![kms("2")], false, Some(vec![kms("")]), Some(Refused(Others(kms("2"))))),
            (kms("1"), vec![], false, Some(vec![kms("")]), Some(Refused(NoObjects))),
            (
                Provider::Unknown,
                vec![Provider::Unknown],
                false,
                None,
                Some(Refused(Others(Provider::Unknown))),
            ),
        ] {
            let evidence = Evidence { seen: seen.into_iter().collect(), is_partial };
            let file = file.map(Listed);
            assert_eq!(
                judge(&provider, &evidence, file.as_ref()),
                expected,
                "{provider} {evidence:?} {file:?}"
            );
        }
    }

    #[test]
    fn a_plain_object_without_live_ones_returns_unless_encryption_is_likely() {
        for (path, encrypted, has_announced_server, expected) in [
            ("deployments", None, true, Readable),
            ("deployments", Some("secrets"), true, Readable),
            ("deployments", Some("namespaces"), false, Refused(NoObjects)),
            ("secrets", None, false, Likely),
            ("secrets", None, true, Refused(NoObjects)),
            ("secrets", Some("configmaps"), false, Refused(NoObjects)),
        ] {
            let signs =
                Signs { encrypted: encrypted.map(str::to_owned).into_iter().collect(), has_announced_server };
            assert_eq!(judge_plain(path, &signs), expected, "{path} {signs:?}");
        }
    }
}
