//! Reads what a database contains besides keys: members, leases and users.

use auth::Auth;
use bolt::Snapshot;
use bytes::Bytes;
use cluster::{Cluster, Rows};
use lease::Leases;
use types::bucket;

use crate::dbfile::text_of;

/// Returns the rows of a bucket.
///
/// # Errors
/// When they cannot be read.
pub fn rows_of(snapshot: &Snapshot, name: &str) -> Result<Vec<(Bytes, Bytes)>, String> {
    let mut cursor = snapshot.cursor(name).map_err(|e| text_of(&e))?;
    let mut rows = Vec::new();
    while let Some((key, value)) = cursor.next().map_err(|e| text_of(&e))? {
        rows.push((Bytes::copy_from_slice(&key), Bytes::copy_from_slice(&value)));
    }
    Ok(rows)
}

/// The state of a member except its keys.
pub struct SmallState {
    /// Its members and version.
    pub cluster: Cluster,
    /// Its leases, without their keys.
    pub leases: Leases,
    /// Its users and roles.
    pub auth: Auth,
}

/// Reads all state except keys.
///
/// # Errors
/// For the first row that cannot be read.
pub fn small_state(snapshot: &Snapshot) -> Result<SmallState, String> {
    let rows = |name| rows_of(snapshot, name);
    let cluster = Rows {
        members: rows(bucket::MEMBERS)?,
        removed: rows(bucket::MEMBERS_REMOVED)?,
        cluster: rows(bucket::CLUSTER)?,
    };
    let auth = auth::Rows {
        auth: rows(bucket::AUTH)?,
        users: rows(bucket::AUTH_USERS)?,
        roles: rows(bucket::AUTH_ROLES)?,
    };
    Ok(SmallState {
        cluster: Cluster::restore(usize::MAX, &cluster).map_err(|e| e.to_string())?,
        leases: Leases::restore(lease::Config::default(), rows(bucket::LEASE)?).map_err(|e| e.to_string())?,
        auth: Auth::restore(&auth).map_err(|e| e.to_string())?.0,
    })
}
