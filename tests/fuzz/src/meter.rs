//! Measures the memory that a thread allocates.
#![allow(unsafe_code, reason = "allocators are unsafe to implement; this one only counts")]

use std::{
    alloc::{GlobalAlloc, Layout, System},
    cell::Cell,
};

/// The global allocator of all programs that link this crate.
struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

thread_local! {
    /// Bytes in use. May be negative, because a thread may free memory that another thread has allocated.
    static LIVE: Cell<isize> = const { Cell::new(0) };
    /// Maximum of [`LIVE`] since [`start`].
    static PEAK: Cell<isize> = const { Cell::new(0) };
    /// [`LIVE`] at the time of [`start`].
    static START: Cell<isize> = const { Cell::new(0) };
    /// Whether measuring is suspended.
    static ASIDE: Cell<bool> = const { Cell::new(false) };
}

fn count(bytes: isize) {
    // This fails only while the thread exits, when its memory is no longer measured.
    let _ = LIVE.try_with(|live| {
        live.set(live.get() + bytes);
        if bytes > 0 && !ASIDE.get() {
            PEAK.set(PEAK.get().max(live.get()));
        }
    });
}

// SAFETY: every call is passed on unchanged.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        // SAFETY: the caller fulfils the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        // SAFETY: the caller fulfils the same contract.
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        // SAFETY: the caller fulfils the same contract.
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, new: usize) -> *mut u8 {
        // While memory is moved, both the old and the new block exist.
        count(new as isize);
        count(-(layout.size() as isize));
        // SAFETY: the caller fulfils the same contract.
        unsafe { System.realloc(pointer, layout, new) }
    }
}

/// Starts to measure this thread.
pub fn start() {
    START.set(LIVE.get());
    PEAK.set(LIVE.get());
}

/// Maximum number of bytes in use since [`start`], excluding bytes that were already in use.
#[must_use]
pub fn peak() -> usize {
    usize::try_from(PEAK.get() - START.get()).unwrap_or(0)
}

/// Runs `work`, such as the preparation of data, without measuring it. Memory that stays allocated does not count.
pub fn unmeasured<T>(work: impl FnOnce() -> T) -> T {
    let before = LIVE.get();
    let measured = ASIDE.replace(true);
    let made = work();
    ASIDE.set(measured);
    let kept = LIVE.get() - before;
    START.set(START.get() + kept);
    PEAK.set(PEAK.get() + kept);
    made
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unmeasured_memory_does_not_count_towards_the_peak() {
        start();
        drop(vec![0u8; 1000]);
        assert!((1000..1100).contains(&peak()), "{}", peak());
        let kept = unmeasured(|| vec![0u8; 5000]);
        let more = vec![0u8; 700];
        assert!((1000..1100).contains(&peak()), "{}", peak());
        let max = vec![0u8; 900];
        assert!((1600..1700).contains(&peak()), "{}", peak());
        assert_eq!(kept.len() + more.len() + max.len(), 6600);
    }
}
