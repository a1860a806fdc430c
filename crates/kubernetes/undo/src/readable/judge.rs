//! Decides from the evidence whether the API server can read the objects of one resource under one provider.

use std::collections::BTreeSet;

use super::provider::Provider;
use crate::objects::SECRETS;

/// The resources that are usually encrypted by name. If another is, a wildcard may cover all.
const USUAL: [&str; 2] = [SECRETS, "configmaps"];

/// What the API server's encryption file has for a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum InFile {
    /// A key that decrypts it into an object.
    Decrypts,
    /// Its provider, whose keys are not in the file: `identity`, or a KMS plugin.
    Named,
    /// Another key with the same name.
    OtherSecret,
    Absent,
}

/// The providers of a resource's live objects. The API server can read those, or its lists would fail already.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    pub(super) seen: BTreeSet<Provider>,
    /// One of them that the encryption file cannot read.
    pub(super) not_in_file: Option<Provider>,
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
    /// It is plain, and the user may not read the evidence.
    Hidden,
    /// It is a plain Secret, none is left, and nothing suggests encryption.
    Likely,
    Refused(Doubt),
}

/// Why the API server may be unable to read an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    NotInFile,
    OtherSecret,
    /// Only the name of its key is known to be in use, and it may be from another cluster.
    Foreign,
    /// The user may not read the evidence.
    Hidden,
    /// The file cannot read a live object with this provider, so it is not the one in use.
    StaleFile(Provider),
    /// Live objects have only other providers, such as this one.
    Others(Provider),
    NoObjects,
    /// The CRD lacks this version.
    VersionGone(String),
}

/// `None` if it depends on the [`Signs`].
pub(super) fn judge(
    provider: &Provider,
    in_file: Option<InFile>,
    evidence: &Evidence,
    is_foreign: bool,
) -> Option<Verdict> {
    let is_plain = *provider == Provider::Identity;
    // Installers give the keys of all clusters the same name.
    let name_counts = is_plain || !is_foreign;
    // Two values of an unknown format need not have the same key.
    let is_in_use = *provider != Provider::Unknown && evidence.seen.contains(provider);
    let doubt = match (in_file, &evidence.not_in_file, evidence.seen.first()) {
        (Some(InFile::Absent), ..) => Doubt::NotInFile,
        (Some(InFile::OtherSecret), ..) => Doubt::OtherSecret,
        (None | Some(InFile::Named), ..) if is_in_use && name_counts => return Some(Verdict::Readable),
        (_, Some(other), _) => Doubt::StaleFile(other.clone()),
        (Some(InFile::Decrypts), ..) => return Some(Verdict::Readable),
        // The file does not say which keys a plugin still has.
        (Some(InFile::Named), ..) if name_counts && !matches!(provider, Provider::KmsV2 { .. }) => {
            return Some(Verdict::Readable);
        }
        _ if is_in_use => Doubt::Foreign,
        (.., Some(other)) => Doubt::Others(other.clone()),
        _ if is_plain => return evidence.is_partial.then_some(Verdict::Hidden),
        _ if evidence.is_partial => Doubt::Hidden,
        _ => Doubt::NoObjects,
    };
    Some(Verdict::Refused(doubt))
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
    use super::{
        Doubt::{Foreign, NoObjects, NotInFile, Others, StaleFile},
        InFile::{Absent, Decrypts, Named},
        Verdict::*,
        *,
    };

    #[test]
    fn only_the_file_or_the_name_of_an_own_key_makes_an_object_readable() {
        let key = |name: &str| Provider::Key { kind: "aescbc", name: name.to_owned() };
        let kms = |id: &str| Provider::KmsV2 { name: "p".to_owned(), key_id: id.to_owned() };
        let (old, new, plain) = (|| key("old"), || key("new"), || Provider::Identity);
        let no = |doubt| Some(Refused(doubt));
        // The flags say that the object is foreign, that the file is stale, and that the evidence is partial.
        for (provider, in_file, seen, flags, expected) in [
            (old(), None, vec![new(), old()], "", Some(Readable)),
            (old(), None, vec![old()], "foreign", no(Foreign)),
            (old(), None, vec![new()], "", no(Others(new()))),
            (old(), None, vec![plain()], "", no(Others(plain()))),
            (old(), None, vec![], "", no(NoObjects)),
            (old(), None, vec![], "partial", no(Doubt::Hidden)),
            (old(), Some(Decrypts), vec![new()], "foreign", Some(Readable)),
            (old(), Some(Decrypts), vec![], "foreign", Some(Readable)),
            (old(), Some(Decrypts), vec![old()], "stale", no(StaleFile(old()))),
            (old(), Some(InFile::OtherSecret), vec![old()], "", no(Doubt::OtherSecret)),
            (old(), Some(Absent), vec![old()], "", no(NotInFile)),
            (plain(), None, vec![plain()], "foreign", Some(Readable)),
            (plain(), None, vec![new()], "", no(Others(new()))),
            (plain(), Some(Named), vec![new()], "foreign", Some(Readable)),
            (plain(), Some(Named), vec![new()], "stale", no(StaleFile(new()))),
            (plain(), Some(Absent), vec![], "", no(NotInFile)),
            (plain(), None, vec![], "partial", Some(Hidden)),
            (plain(), None, vec![], "", None),
            (kms("1"), Some(Named), vec![kms("1")], "", Some(Readable)),
            (kms("1"), Some(Named), vec![kms("1")], "foreign", no(Foreign)),
            (kms("1"), Some(Named), vec![kms("2")], "", no(Others(kms("2")))),
            (kms("1"), Some(Named), vec![], "", no(NoObjects)),
            (Provider::Unknown, None, vec![Provider::Unknown], "", no(Others(Provider::Unknown))),
        ] {
            let not_in_file = seen.first().filter(|_| flags == "stale").cloned();
            let evidence =
                Evidence { seen: seen.into_iter().collect(), not_in_file, is_partial: flags == "partial" };
            let verdict = judge(&provider, in_file, &evidence, flags == "foreign");
            assert_eq!(verdict, expected, "{provider} {in_file:?} {evidence:?} {flags}");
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
