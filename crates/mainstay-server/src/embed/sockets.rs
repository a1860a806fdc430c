//! Unix sockets that only this user can reach.

use std::{fs, path::PathBuf};

use anyhow::{Context, Result};

use crate::embed::temporary::new_dir;

/// A private directory for the sockets of a member, which is removed with it. The data directory would not do: it may be
/// open to others, or its path too long for a socket.
#[derive(Debug)]
pub(crate) struct Sockets(PathBuf);

impl Sockets {
    pub(crate) fn new() -> Result<Sockets> {
        let dir = new_dir(&std::path::absolute(std::env::temp_dir())?, "member");
        dir.map(Sockets).context("the member's sockets need a writable TMPDIR")
    }

    pub(crate) fn url(&self, name: &str) -> String {
        format!("unix://{}", self.0.join(name).display())
    }
}

impl Drop for Sockets {
    fn drop(&mut self) {
        // A leftover directory holds no data.
        let _ = fs::remove_dir_all(&self.0);
    }
}
