//! What is in doubt about a cluster that `restore` or `recover` makes from earlier data. Both report it in the same words.

use advice::{Advice, advice, mainstay};

use crate::{context::Context, output::count};

/// See the module.
#[derive(Debug, Default)]
pub(in crate::commands) struct Doubts {
    /// Sentences about newer data that exists elsewhere, or may exist.
    pub(in crate::commands) newer: Vec<Advice>,
    /// The number of keys with a lease, and what is known of them.
    pub(in crate::commands) leased: Option<(u64, String)>,
    /// For a cluster with certificates, the point after which revocations are not known.
    pub(in crate::commands) revoked_after: Option<String>,
    /// Whether users, roles or permissions are known to have changed later.
    pub(in crate::commands) has_later_users: bool,
}

impl Doubts {
    pub(in crate::commands) fn print(&self, context: &Context) {
        for warning in self.warnings() {
            context.tell(advice!("Warning: {}\n", warning));
        }
    }

    fn warnings(&self) -> Vec<Advice> {
        let mut warnings = self.newer.clone();
        if let Some((keys @ 1.., known)) = &self.leased {
            let keys = count(super::bytes(*keys), "key");
            warnings.push(advice!(
                "the new cluster has {keys} with a lease, {known}. A lock that has changed hands since returns to its former \
                 holder, with its full time to live: before clients connect, see `{}`, and revoke such leases",
                mainstay!("lease list")
            ));
        }
        if self.has_later_users {
            warnings.push(Advice::from(
                "users, roles or permissions were changed later, and the new cluster lacks these changes: a user that was \
                 deleted, or a role that was taken away, is back. Check them before clients connect",
            ));
        }
        if let Some(end) = &self.revoked_after {
            warnings.push(advice!(
                "certificates that were revoked after {end} may work again: once the cluster runs, run `{}` where ca.key \
                 is. So may those of a member that was removed since: revoke them",
                mainstay!("cert sync")
            ));
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_doubt_is_one_warning() {
        assert!(Doubts { leased: Some((0, String::new())), ..Doubts::default() }.warnings().is_empty());
        let all = Doubts {
            newer: vec!["the backup is newer".into()],
            leased: Some((2, "as at revision 5".to_owned())),
            revoked_after: Some("revision 5".to_owned()),
            has_later_users: true,
        };
        let parts =
            ["is newer", "2 keys with a lease, as at revision 5", "users, roles", "revoked after revision 5"];
        assert_eq!(all.warnings().len(), parts.len());
        assert!(
            all.warnings()
                .iter()
                .zip(parts)
                .all(|(warning, part)| warning.render(&advice::Cluster::default()).contains(part))
        );
    }
}
