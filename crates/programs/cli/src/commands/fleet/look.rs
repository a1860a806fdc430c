//! Queries a cluster for everything that [`judge`](super::judge) needs.

use survey::Survey;

use super::{backups::Found, file::Cluster};
use crate::fail::Failed;

/// The answers of a cluster.
#[derive(Default)]
pub(super) struct Look {
    /// Empty after a refusal.
    pub(super) survey: Survey,
    /// Why the cluster has refused this command.
    pub(super) refusal: Option<Failed>,
    /// The result of inspecting the backup location that the file names; `None` if the file gives no location.
    pub(super) backup: Option<Found>,
    /// The members' report on the backup that they keep.
    pub(super) kept: Option<backup::Summary>,
}

pub(super) async fn look(cluster: &Cluster) -> Look {
    let mut look = Look::default();
    match Survey::take(&cluster.settings, &cluster.http_endpoints).await {
        Ok(survey) => look.survey = survey,
        Err(failed) => look.refusal = Some(failed.into()),
    }

    look.kept = doctor::backup_of(&look.survey.seen);
    if let Some(backups) = &cluster.backup {
        look.backup = Some(backups.look().await);
    }
    look
}
