//! Receives a database as a real transport does: the file is complete, checked and synced before raft gets
//! the message.

use std::{io, path::Path, sync::Arc};

use vfs::{Disk, OpenMode};

/// Stores what a leader sent for `index`.
pub(crate) fn receive(disk: &Arc<dyn Disk>, index: u64, content: &[u8]) -> io::Result<()> {
    let dir = Path::new("/data/member/snap");
    let part = dir.join("tmp1");
    let whole = dir.join(format!("{index:016x}.snap.db"));
    let stored = || {
        disk.open(&part, OpenMode::Create)?.set_len(0)?;
        let file = cipher::open(&**disk, &part, OpenMode::ReadWrite)?;
        file.write_all_at(content, 0)?;
        file.sync_data()?;
        node::check_received(Arc::clone(disk), &part, index).map_err(io::Error::other)?;
        disk.rename(&part, &whole)
    };
    if let Err(error) = stored() {
        let _ = disk.remove_file(&part);
        return Err(error);
    }
    disk.sync_dir(dir)
}
