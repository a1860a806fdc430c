//! The allocator of the program.

use std::{
    alloc::{GlobalAlloc, Layout},
    ffi::{c_int, c_long},
};

use mimalloc::MiMalloc;
use rustix::process::{Resource, getrlimit};

/// Small requests mostly allocate blocks of a few sizes on one thread and free them on another. mimalloc does that in
/// half the time of the system allocator.
#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

/// Like [`MiMalloc`], but skips the slower aligned allocation when word alignment is enough.
struct Allocator;

// SAFETY: All blocks come from mimalloc, which aligns each block to at least a word.
#[expect(unsafe_code, reason = "an allocator cannot do without it")]
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.align() <= align_of::<usize>() {
            mi_malloc(layout.size())
        } else {
            unsafe { MiMalloc.alloc(layout) }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        unsafe { MiMalloc.realloc(block, layout, size) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }
}

/// `mi_option_purge_delay` in `mimalloc.h`: after how many milliseconds unused memory goes back to the system.
const PURGE_DELAY: c_int = 15;
/// After each delay, all unused memory is returned, even if the next batch needs it again. With 100 ms, a member under
/// full load has twice the page faults. With the default of a second, a member holds 10 MB more.
const PURGE_DELAY_MS: c_long = 500;

/// `mi_option_arena_reserve`: how many KiB of address space are reserved at a time.
const ARENA_RESERVE: c_int = 23;
/// The smallest size that mimalloc accepts. The default is 1 GiB.
const LIMITED_ARENA_KIB: c_long = 32 << 10;
/// `mi_option_arena_max_object_size`: larger objects get their own mapping, which is unmapped when they are freed.
const ARENA_OBJECT_MAX: c_int = 45;
const LIMITED_OBJECT_KIB: c_long = 8 << 10;

/// Rust's runtime allocates before `main`, and the first allocation reserves address space.
#[allow(
    unsafe_code,
    reason = "the function only makes system calls and sets options, which is safe before main"
)]
#[cfg_attr(target_os = "linux", unsafe(link_section = ".init_array"))]
#[used]
static BEFORE_MAIN: extern "C" fn() = reserve_within_limits;

#[expect(unsafe_code, reason = "the crate does not offer these functions")]
unsafe extern "C" {
    safe fn mi_malloc(size: usize) -> *mut u8;
    #[cfg(test)]
    safe fn mi_option_get(option: c_int) -> c_long;
    #[cfg(test)]
    safe fn mi_good_size(size: usize) -> usize;
    /// Has no effect if the environment sets the option.
    safe fn mi_option_set_default(option: c_int, value: c_long);
    /// Without `force`, only memory whose purge delay has expired is returned.
    safe fn mi_collect(force: bool);
}

/// If the address space is limited (`ulimit -d`, `ulimit -v`), makes the allocator reserve it in small steps. Otherwise
/// the allocator could take nearly all of it at once, and leave none for thread stacks.
extern "C" fn reserve_within_limits() {
    if [Resource::Data, Resource::As].into_iter().any(|resource| getrlimit(resource).current.is_some()) {
        mi_option_set_default(ARENA_RESERVE, LIMITED_ARENA_KIB);
        mi_option_set_default(ARENA_OBJECT_MAX, LIMITED_OBJECT_KIB);
    }
}

/// Makes the allocator return unused memory to the system soon.
pub fn return_memory_soon() {
    mi_option_set_default(PURGE_DELAY, PURGE_DELAY_MS);
    os::allocator::set_release(return_memory);
}

/// Returns the memory whose purge delay has expired. The allocator itself only does that when more is freed, so an idle
/// server would keep the memory from its last burst.
pub(crate) fn return_memory() {
    mi_collect(false);
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn blocks_are_aligned() {
        fn of<T: Default>() -> bool {
            let blocks: Vec<Box<T>> = (0..100).map(|_| Box::default()).collect();
            blocks.iter().all(|block| std::hint::black_box(&raw const **block).is_aligned())
        }
        #[derive(Default)]
        #[repr(align(4096))]
        struct Page(#[expect(dead_code, reason = "it gives the type a size")] u8);
        assert!(of::<u16>() && of::<[u64; 3]>() && of::<[u128; 3]>() && of::<Page>());
    }

    #[test]
    fn the_number_of_the_option_is_right() {
        // No other options have these values.
        assert!([1 << 20, LIMITED_ARENA_KIB].contains(&mi_option_get(ARENA_RESERVE)));
        assert!([2 << 20, LIMITED_OBJECT_KIB].contains(&mi_option_get(ARENA_OBJECT_MAX)));
        assert_eq!(mi_option_get(PURGE_DELAY), 1000);
        return_memory_soon();
        assert_eq!(mi_option_get(PURGE_DELAY), PURGE_DELAY_MS);
    }

    #[test]
    fn a_large_block_has_its_own_memory() {
        // A block in a shared page would be rounded up to the next of a few sizes.
        const BYTES: usize = 257 << 10;
        let own = BYTES.next_multiple_of(rustix::param::page_size());
        assert_eq!(mi_good_size(BYTES), own, "the flags in .cargo/config.toml have no effect");
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn an_idle_process_returns_its_memory() {
        const BYTES: usize = 200 << 20;
        let resident = || {
            let sizes = std::fs::read_to_string("/proc/self/statm").unwrap();
            sizes.split(' ').nth(1).unwrap().parse::<usize>().unwrap() * rustix::param::page_size()
        };
        let before = resident();
        drop(std::hint::black_box(vec![1_u8; BYTES]));
        let end = Instant::now() + Duration::from_secs(30);
        while resident() > before + BYTES / 2 {
            assert!(Instant::now() < end, "the memory is kept");
            return_memory();
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}
