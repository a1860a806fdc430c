//! Finds the name and addresses of a survivor that is no longer, or not yet, in its own member list.

use cluster::{Change, Changed, Cluster, ConfChange, Member, V2Tree};
use prost::Message;
use proto::{etcdserverpb::InternalRaftRequest, raftpb};
use snapshots::dbfile;
use types::{MemberId, raft::EntryKind};
use wal::{Record, snap};

/// etcd's default address, used when the files do not mention the member.
const PEER_URL: &str = "http://localhost:2380";

/// The latest information in the files about member `id`. `stored` is its row in the database, if it still exists.
pub(super) fn last_known(
    disk: &dyn vfs::Disk,
    config: &node::Config,
    id: MemberId,
    stored: Option<Member>,
) -> Member {
    let mut own = stored.or_else(|| in_snap_files(config, id)).unwrap_or(Member { id, ..Member::default() });
    // The records before an error are still of use.
    let _ = wal::scan(disk, &config.wal_dir(), None, |located| {
        let Record::Entry(entry) = located.record else { return };
        if entry.kind == EntryKind::ConfChange {
            let wire = raftpb::ConfChange::decode(entry.data).ok().filter(|wire| wire.node_id() == id.0);
            let Some(wire) = wire else { return };
            if let Ok(Changed { change: Change::Add(added), .. }) = Cluster::new(usize::MAX).change(&wire) {
                own.peer_urls = added.peer_urls;
                if own.name.is_empty() {
                    own.name = added.name;
                }
            } else if let Ok(update) = ConfChange::from_wire(&wire)
                && !update.peer_urls().is_empty()
            {
                own.peer_urls = update.peer_urls().to_vec();
            }
        } else if let Ok(request) = proto::decode::<InternalRaftRequest>(entry.data)
            && let Some(published) = request.cluster_member_attr_set.filter(|set| set.member_id == id.0)
            && let Some(attributes) = published.member_attributes
        {
            (own.name, own.client_urls) = (attributes.name, attributes.client_urls);
        }
    });
    if own.peer_urls.is_empty() {
        own.peer_urls = vec![PEER_URL.to_owned()];
    }
    own
}

/// The member as listed in the newest `.snap` file that mentions it.
fn in_snap_files(config: &node::Config, id: MemberId) -> Option<Member> {
    let disk = dbfile::disk();
    let dir = config.snap_dir();
    snap::list(&*disk, &dir).ok()?.iter().find_map(|name| {
        let snapshot = snap::read(&*disk, &dir.join(name.file_name())).ok()?;
        V2Tree::parse(&snapshot.data)?.cluster()?.member(id).cloned()
    })
}
