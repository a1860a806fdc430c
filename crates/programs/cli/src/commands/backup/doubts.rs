//! What a command cannot know about a cluster that it makes from earlier data, and how it looks for newer data. A loss that
//! it can see is no warning, but a refusal: [`Failed::in_doubt`].

use std::time::Duration;

use advice::{Advice, advice, mainstay};
use backup::{Access, Archive, Target};
use tokio::{sync::oneshot, time::timeout};

use super::own;
use crate::{
    context::Context,
    fail::{Done, Failed},
    output::count,
};

/// A file server that is lost with the cluster must not hold up a command.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(30);

/// The step after the start of a cluster with Kubernetes' keys.
pub(in crate::commands) const RESTART_KUBERNETES: &str =
    "once it serves, restart Kubernetes' API servers, so that they reconnect and drop their caches\n";

/// `restore` and `recover` report these in the same words.
#[derive(Debug, Default)]
pub(in crate::commands) struct Doubts {
    /// Sentences about newer data that may exist.
    pub(in crate::commands) newer: Vec<Advice>,
    /// The number of keys with a lease, and what is known of them.
    pub(in crate::commands) leased: Option<(u64, String)>,
    /// For a cluster that has revoked certificates, the point after which revocations are not known.
    pub(in crate::commands) revoked_after: Option<String>,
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

/// Lists a location that a cluster's keys name, and passes it to `look`. Also returns it in the form of `--from`.
pub(in crate::commands) async fn in_backup<T: Send + 'static>(
    context: &Context,
    url: &str,
    look: impl FnOnce(&Archive) -> T + Send + 'static,
) -> Done<(String, T)> {
    let access =
        Access { instance_credentials: context.named().is_some_and(|entry| entry.instance_credentials) };
    let url = url.to_owned();
    let read = move || -> Done<(String, T)> {
        let (location, target) = own::located(&url, |location| Ok(Target::open_with(location, access)?))?;
        Ok((location.to_owned(), look(&Archive::read(&target)?)))
    };
    // The runtime would wait for a blocking task of its own at the end.
    let (sender, receiver) = oneshot::channel();
    std::thread::Builder::new()
        .spawn(move || drop(sender.send(read())))
        .map_err(|error| Failed::new(error.to_string()))?;
    let answer = timeout(BACKUP_TIMEOUT, receiver).await.ok().and_then(Result::ok);
    answer.ok_or_else(|| Failed::new("it does not answer"))?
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
        };
        let parts = ["is newer", "2 keys with a lease, as at revision 5", "revoked after revision 5"];
        assert_eq!(all.warnings().len(), parts.len());
        assert!(
            all.warnings()
                .iter()
                .zip(parts)
                .all(|(warning, part)| warning.render(&advice::Cluster::default()).contains(part))
        );
    }
}
