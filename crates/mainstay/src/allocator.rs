//! The allocator of the program.

use std::ffi::{c_int, c_long};

/// Small requests mostly allocate memory of a few sizes on one thread and free it on another. mimalloc needs
/// half the time of the system's allocator for that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `mi_option_purge_delay` in `mimalloc.h`: after how many milliseconds unused memory goes back to the system.
const PURGE_DELAY: c_int = 15;
/// After each delay, all unused memory is returned, also what the next batch needs again. With 100 ms, a member under
/// full load has twice the page faults. With the default of a second, a member holds 10 MB more.
const PURGE_DELAY_MS: c_long = 500;

#[expect(unsafe_code, reason = "the crate does not offer these functions")]
unsafe extern "C" {
    #[cfg(test)]
    safe fn mi_option_get(option: c_int) -> c_long;
    /// Has no effect if the environment sets the option.
    safe fn mi_option_set_default(option: c_int, value: c_long);
    /// Without `force`, it keeps to the delay.
    safe fn mi_collect(force: bool);
}

/// Has unused memory returned to the system soon.
pub fn return_memory_soon() {
    mi_option_set_default(PURGE_DELAY, PURGE_DELAY_MS);
}

/// Returns the memory whose delay has passed. The allocator itself only does that when more is freed, so an idle
/// server would keep what its last burst has needed.
pub(crate) fn return_memory() {
    mi_collect(false);
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn the_number_of_the_option_is_right() {
        // No other option has this value.
        assert_eq!(mi_option_get(PURGE_DELAY), 1000);
        return_memory_soon();
        assert_eq!(mi_option_get(PURGE_DELAY), PURGE_DELAY_MS);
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
