//! What stands in the way of a move: from running voters, and from `migrate check` on the trial's own database.

use config::Settings;
use doctor::Metrics;
use proto::etcdserverpb as pb;
use serde::{Deserialize, Serialize};

/// Before this release, the member list in etcd's database may be wrong.
const MEMBERS_RIGHT_FROM: [u64; 3] = [3, 5, 26];
const DEFAULT_QUOTA_BYTES: i64 = 2 << 30;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Remark {
    /// `blocks` or `surprise`, as in `migrate check`.
    pub(super) weight: String,
    pub(super) text: String,
}

pub(super) fn remark(weight: &str, text: String) -> Remark {
    Remark { weight: weight.to_owned(), text }
}

/// The numbers of a version such as `3.5.26` or `3.6.0-rc.1`.
pub(super) fn release(version: &str) -> Option<[u64; 3]> {
    let mut numbers = version.split(['.', '-', '+']).map(|number| number.parse().ok());
    Some([numbers.next()??, numbers.next()??, numbers.next()??])
}

pub(super) fn of_voter(
    name: &str,
    status: &pb::StatusResponse,
    page: Option<&Metrics>,
    has_users: bool,
) -> Vec<Remark> {
    let mut found = Vec::new();
    let version = &status.version;
    let minor = release(version).map_or(0, |[_, minor, _]| minor);
    found.extend(etcdutl::version_warning(minor).map(|text| remark("surprise", text)));
    let needed = etcdutl::release_for_users(minor).filter(|_| has_users);
    if let Some([_, _, patch]) = needed.filter(|least| release(version) < Some(*least)) {
        let text = format!(
            "{name} runs etcd {version}, which stores some writes of users that Mainstay refuses: upgrade to 3.{minor}.{patch} or later"
        );
        found.push(remark("blocks", text));
    } else if release(version) < Some(MEMBERS_RIGHT_FROM) {
        let text = format!(
            "{name} runs etcd {version}, whose database may list the wrong members: upgrade to 3.5.26 or later"
        );
        found.push(remark("surprise", text));
    }
    // Only the v2 API counts here. Reads do too, which leave no trace in the files.
    let count = |method| page?.labelled("etcd_http_received_total", "method", method);
    let requests: f64 = ["GET", "QGET", "HEAD", "PUT", "POST", "DELETE"].into_iter().filter_map(count).sum();
    if requests > 0.0 {
        let text = format!(
            "clients use the v2 API of {name} (requests since its start: {requests}): move them to v3, and restart it without --enable-v2"
        );
        found.push(remark("blocks", text));
    } else if page.is_none() && release(version) < Some([3, 6, 0]) {
        found.push(remark(
            "surprise",
            format!("{name} shows no metrics, so clients of the v2 API were not looked for"),
        ));
    }
    if status.db_size > DEFAULT_QUOTA_BYTES {
        let text = "the database is larger than the default quota: keep --quota-backend-bytes";
        found.push(remark("surprise", text.to_owned()));
    }
    found.extend(status.errors.iter().map(|error| remark("surprise", format!("{name} reports: {error}"))));
    found
}

/// Reads the whole database of the stopped member.
pub(super) fn of_database(settings: &Settings) -> Vec<Remark> {
    let key = settings.encryption.as_ref().map(|given| keysource::Settings {
        key_file: given.key_file.clone(),
        key_command: given.key_command.clone(),
        kms_socket: given.kms_socket.clone(),
        timeout: given.timeout,
    });
    match etcdutl::database_problems(&settings.member.data_dir, key.as_ref()) {
        Ok(found) => found.into_iter().map(|(weight, text)| remark(weight, text)).collect(),
        Err(error) => vec![remark("surprise", format!("the trial's database could not be checked: {error}"))],
    }
}
