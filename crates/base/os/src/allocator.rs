//! Lets a thread that goes idle return its memory, without knowing the allocator of the program.

use std::sync::OnceLock;

static RELEASE: OnceLock<fn()> = OnceLock::new();

/// Sets the function that [`release_unused`] calls. Only the first call has an effect.
pub fn set_release(release: fn()) {
    RELEASE.get_or_init(|| release);
}

/// Returns the blocks that this thread has allocated and others have freed. An allocator with a heap for each thread
/// finds them only when the thread allocates again.
pub fn release_unused() {
    if let Some(release) = RELEASE.get() {
        release();
    }
}
