//! Reads survivors: data directories, running members, and files that were printed on other machines.

use std::{fs, path::Path};

use advice::{advice, mainstay};
use client::Client;
use cmdline::words;
use etcdutl::Survivor;
use proto::etcdserverpb as pb;
use serde_json::{Value, json};
use snapshots::Key;

use super::judge;
use crate::{
    context::Context,
    fail::{Done, Failed},
    table::Row,
};

/// Maximum size of a file in bytes. Each survivor takes a few hundred bytes.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// The survivors in a data directory or file, or a running member.
pub(super) enum Candidate {
    Files(Vec<Survivor>),
    Live(Live),
}

/// A running member.
#[derive(Clone, Debug, Default)]
pub(super) struct Live {
    pub(super) endpoint: String,
    pub(super) id: String,
    pub(super) name: String,
    pub(super) cluster: String,
    /// Whether it has a leader, which requires a quorum.
    pub(super) has_leader: bool,
    pub(super) term: u64,
    pub(super) committed: u64,
    pub(super) revision: i64,
    /// The ids of all voting members.
    pub(super) voters: Vec<String>,
}

impl Live {
    pub(super) fn row(&self) -> Row {
        Row::new(
            [
                ("endpoint", json!(self.endpoint)),
                ("name", json!(self.name)),
                ("id", json!(self.id)),
                ("cluster", json!(self.cluster)),
                ("term", json!(self.term)),
                ("committed", json!(self.committed)),
                ("revision", json!(self.revision)),
            ],
            vec![
                judge::label(&self.name, &self.id),
                "runs".to_owned(),
                self.committed.to_string(),
                self.revision.to_string(),
                String::new(),
                self.endpoint.clone(),
            ],
        )
    }
}

/// Reads a command-line argument: a directory, a file, or an endpoint.
///
/// # Errors
/// When no survivor is found there.
pub(super) async fn read(
    word: &str,
    wal_dir: Option<&Path>,
    key: Key<'_>,
    context: &Context,
) -> Done<Candidate> {
    let path = words::to_os(word);
    let path = Path::new(&path);
    if path.is_dir() {
        return Ok(Candidate::Files(vec![Survivor::read(path, wal_dir, key)?]));
    }
    if path.is_file() {
        return Ok(Candidate::Files(from_file(word, path)?));
    }
    if word.starts_with(['/', '.']) {
        return Err(Failed::new(format!("there is no data directory {word}")));
    }
    ask(word, context).await.map(Candidate::Live).map_err(|mut failed| {
        let what = format!("{word} is not a directory, and no member answers there: {}", failed.what);
        // Prevents the general advice about a lost quorum, which does not help here.
        failed.unanswered = false;
        failed.about(what)
    })
}

/// Reads the output of `plan -o json`, in any usual text encoding.
fn from_file(word: &str, path: &Path) -> Done<Vec<Survivor>> {
    let wrong = |why: String| {
        Failed::misused(format!("{word}: {why}")).next(advice!(
            "a file made by `{}` on another machine",
            mainstay!("recover plan DIRECTORY -o json")
        ))
    };
    let size = fs::metadata(path).map_err(|error| wrong(error.to_string()))?.len();
    if size > FILE_BYTES_MAX {
        return Err(wrong(format!("it has {size} bytes; the limit is {FILE_BYTES_MAX}")));
    }
    let bytes = fs::read(path).map_err(|error| wrong(error.to_string()))?;
    let document = config::read_document(&bytes).map_err(wrong)?;
    survivors(document).map_err(wrong)
}

fn survivors(document: Value) -> Result<Vec<Survivor>, String> {
    let all = match document {
        Value::Array(all) => all,
        one => vec![one],
    };
    // Running members are in the output, too, but without their logs.
    let stopped = all.into_iter().filter(|one| one.get("terms").is_some());
    let found: Vec<Survivor> =
        stopped.map(serde_json::from_value).collect::<Result<_, _>>().map_err(|error| error.to_string())?;
    if found.is_empty() { Err("it describes no member's data directory".to_owned()) } else { Ok(found) }
}

pub(super) async fn ask(endpoint: &str, context: &Context) -> Done<Live> {
    let settings = context.settings()?.only(&client::with_usual_port(endpoint));
    let client = Client::open(&settings).await?;
    let status = client.status(pb::StatusRequest {}).await?;
    // A linearizable list would need a quorum.
    let list = client.member_list(pb::MemberListRequest { linearizable: false }).await?;
    let header = status.header.unwrap_or_default();
    let own = list.members.iter().find(|member| member.id == header.member_id);
    let voters = list.members.iter().filter(|member| !member.is_learner);
    Ok(Live {
        endpoint: endpoint.to_owned(),
        id: format!("{:x}", header.member_id),
        name: own.map(|member| member.name.clone()).unwrap_or_default(),
        cluster: format!("{:x}", header.cluster_id),
        has_leader: status.leader != 0,
        term: status.raft_term,
        committed: status.raft_index,
        revision: header.revision,
        voters: voters.map(|member| format!("{:x}", member.id)).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_survivors_can_be_read() {
        let survivor = Survivor { name: "m1".into(), terms: vec![(2, 7)], ..Survivor::default() };
        let printed = super::super::row(&survivor, true).fields;
        let live = Live { name: "m2".into(), ..Live::default() }.row().fields;
        let document = Value::Array(vec![Value::Object(printed.clone()), Value::Object(live.clone())]);
        assert_eq!(survivors(document).unwrap(), std::slice::from_ref(&survivor));
        assert_eq!(survivors(Value::Object(printed)).unwrap(), [survivor]);
        assert!(survivors(Value::Object(live)).is_err());
    }
}
