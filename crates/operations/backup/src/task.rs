//! Work on other threads.

use crate::error::{Error, Result};

/// Runs blocking file I/O on another thread, so that connections are not blocked.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => Err(Error::Damaged(format!("a task of the backup has failed: {error}"))),
    }
}
