//! Looks back: what etcd would reject in a member's place, and which protections would end.

use std::collections::BTreeSet;

use cluster::Version;
use config::{
    Emulate, Sources,
    rollback::{self, Etcd, Fate},
};
use keyspace::Own;

use super::{Remark, Report, Weight};

/// What the files contribute.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Files {
    /// The cluster's version, which is also the oldest etcd that starts on them.
    pub(super) version: Option<Version>,
    pub(super) has_users: bool,
    pub(super) is_encrypted: bool,
    pub(super) own: BTreeSet<Own>,
}

impl Report {
    /// Adds the remarks about a rollback of a member with these settings.
    ///
    /// # Errors
    /// When the settings cannot be read.
    pub(crate) fn look_back(&mut self, settings: &Sources<'_>) -> Result<(), String> {
        let Files { version, has_users, is_encrypted, own } = &self.files;
        let (release, scope) = match version.map(|version| version.minor) {
            Some(..6) => {
                (Emulate::V3_6, "3.6; etcd 3.5 has fewer flags, so compare them with its --help too")
            }
            Some(6) => (Emulate::V3_6, "3.6, the cluster's version; after a change of that, check again"),
            Some(7..) | None => (Emulate::V3_7, "3.7; for an older etcd, downgrade first, and check again"),
        };
        let mut add = |weight, text: &str| self.remarks.push(Remark { weight, text: text.to_owned() });
        add(Weight::Note, &format!("the settings are checked for etcd {scope}"));
        if *is_encrypted {
            add(Weight::Rejected, "the files: etcd cannot open them while they are encrypted");
        }
        for (fate, text) in rollback::review(settings, Etcd { release, has_users: *has_users })? {
            let weight = match fate {
                Fate::Rejected => Weight::Rejected,
                Fate::Ends => Weight::Ends,
                Fate::Ignored => Weight::Note,
            };
            add(weight, &text);
        }
        for (kind, loss) in own.iter().filter_map(|kind| Some((kind, loss(*kind)?))) {
            add(Weight::Ends, &format!("{}: {loss}", kind.title()));
        }
        self.remarks.sort_by_key(|remark| std::cmp::Reverse(remark.weight));
        Ok(())
    }

    /// Whether [`Report::look_back`] has found something that etcd rejects.
    pub(crate) fn is_rejected(&self) -> bool {
        self.remarks.iter().any(|remark| remark.weight == Weight::Rejected)
    }
}

/// etcd keeps Mainstay's own keys, but does not act on them.
fn loss(kind: Own) -> Option<&'static str> {
    match kind {
        // Commands use these, with etcd too.
        Own::Backup | Own::Hold => None,
        Own::Limit => Some("etcd enforces none for prefixes or users"),
        Own::Removal => Some("etcd accepts their certificates; revoke them"),
        Own::Revocation => {
            Some("etcd reads them only from a file; give ca.crl to --client-crl-file and --peer-crl-file")
        }
    }
}
