//! Downloads client snapshots, which serve as backups.

use bytes::Bytes;

use crate::{
    Client, Error,
    call::Method,
    decide::retry::Class,
    net::{Exchange, Shape},
    wire,
};

/// The database of one member, received in pieces. Created by [`Client::snapshot`]. Concatenated, the pieces
/// form a file for `etcdutl snapshot restore`.
///
/// ```no_run
/// # async fn example(client: mainstay_client::Client) -> Result<(), Box<dyn std::error::Error>> {
/// use std::{fs, io::Write};
///
/// let mut file = fs::File::create("backup.db.part")?;
/// let mut snapshot = client.snapshot().await?;
/// while let Some(piece) = snapshot.next().await? {
///     file.write_all(&piece)?;
/// }
/// file.sync_all()?;
/// fs::rename("backup.db.part", "backup.db")?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Snapshot {
    exchange: Exchange,
    first: Option<Bytes>,
}

impl Client {
    /// Starts a backup of all keys, regardless of the namespace.
    ///
    /// # Errors
    /// `Unavailable` or `PermissionDenied`.
    pub async fn snapshot(&self) -> Result<Snapshot, Error> {
        let method = Method {
            shape: Shape::Replies,
            needs_leader: false,
            ..Method::new("/etcdserverpb.Maintenance/Snapshot", Class::Read)
        };
        let answered = self.open::<wire::SnapshotPart>(method, &wire::Nothing {}).await?;
        Ok(Snapshot { exchange: answered.exchange, first: Some(answered.first.blob) })
    }
}

impl Snapshot {
    /// The next piece; `None` after the last.
    ///
    /// # Errors
    /// `Unavailable` if the connection breaks. Restart the download in this case: it cannot resume, because each
    /// member's database file is different.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        if let Some(piece) = self.first.take() {
            return Ok(Some(piece));
        }
        let part =
            self.exchange.next::<wire::SnapshotPart>().await.map_err(|failure| failure.into_error())?;
        Ok(part.map(|(part, _)| part.blob))
    }
}
