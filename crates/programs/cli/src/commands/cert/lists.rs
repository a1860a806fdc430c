//! The revocation lists of the directory and of the cluster.

use advice::{advice, mainstay};
use bytes::Bytes;
use client::Client;
use keyspace::Own;
use proto::etcdserverpb::{self as pb, request_op::Request};
use tls::{
    issued::{has_signed, serial},
    revocation::{Entries, List},
};

use super::folder::Folder;
use crate::fail::{Done, Failed};

/// The folder to which revoked certificates and their keys move. Nothing can renew them there.
pub(super) const REVOKED: &str = "revoked";
/// The most lists that one write replaces. A transaction may have 128 operations.
const REPLACED_MAX: usize = 100;

/// The entries of `ca.crl`, and those for the folder [`REVOKED`].
pub(super) fn of_folder(folder: &Folder) -> Done<Entries> {
    let authorities = folder.authorities()?;
    let mut entries = Entries::new();
    if folder.revocations().exists() {
        let lists = tls::revocations(&folder.revocations()).map_err(|error| {
            Failed::new(error.to_string())
                .next(advice!("remove that file; `{}` writes it again", mainstay!("cert sync")))
        })?;
        entries.extend(
            lists.iter().filter_map(|list| List::verify(list, &authorities)).flat_map(|list| list.entries),
        );
    }
    for file in folder.below(REVOKED).files()? {
        let certificate = folder.certificate(&file)?;
        if authorities.iter().any(|authority| has_signed(authority, &certificate)) {
            entries.extend(serial(&certificate).map(<[u8]>::to_vec));
        }
    }
    Ok(entries)
}

/// The lists of one authority in the cluster, with their keys.
pub(super) struct Stored(Vec<(Bytes, List)>);

impl Stored {
    pub(super) async fn read(client: &Client, authority: &[u8]) -> Done<Stored> {
        let own = Own::Revocation;
        let request =
            pb::RangeRequest { key: own.prefix().into(), range_end: own.end().into(), ..Default::default() };
        let rows = client.range(request).await?.kvs.into_iter();
        Ok(Stored(rows.filter_map(|row| Some((row.key, List::verify(&row.value, &[authority])?))).collect()))
    }

    pub(super) fn entries(&self) -> Entries {
        self.0.iter().flat_map(|(_, list)| list.entries.iter().cloned()).collect()
    }

    /// Stores a list in place of those that it covers. One that another command has stored meanwhile stays.
    pub(super) async fn replace(&self, client: &Client, list: &List) -> Done {
        let key = format!("{}{}", Own::Revocation.prefix(), list.id);
        let put = pb::PutRequest { key: key.into(), value: list.der.clone().into(), ..Default::default() };
        let covered = self.0.iter().filter(|(_, old)| list.covers(old)).take(REPLACED_MAX);
        let deletions = covered.map(|(key, _)| {
            Request::RequestDeleteRange(pb::DeleteRangeRequest { key: key.clone(), ..Default::default() })
        });
        let success =
            deletions.chain([Request::RequestPut(put)]).map(|one| pb::RequestOp { request: Some(one) });
        client.txn(pb::TxnRequest { success: success.collect(), ..Default::default() }).await?;
        Ok(())
    }
}
