//! Asks the CPU to load memory into its cache before it is needed.
//!
//! With a thousand calls in flight, each call's state is evicted from the cache before its next step. Code
//! that handles a batch knows what it needs next, so it can overlap many loads instead of waiting for each.
//!
//! These functions only affect speed. On CPUs other than x86-64 they do nothing.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

/// Size of a cache line, in bytes.
const LINE: usize = 64;
/// Only this many bytes of a value are loaded. The CPU prefetches the rest by itself on sequential reads.
const BYTES_MAX: usize = 2 << 10;

/// Loads a value or a slice, but not what it points to.
#[inline]
pub fn value<T: ?Sized>(value: &T) {
    let start = std::ptr::from_ref(value).cast::<u8>();
    for address in lines(start.addr(), size_of_val(value)) {
        line(start.with_addr(address));
    }
}

/// The addresses of the lines to load for `len` bytes at `start`.
#[inline]
fn lines(start: usize, len: usize) -> impl Iterator<Item = usize> {
    // Empty slices have a dangling address, which the CPU would look up in the page tables.
    let first = if len == 0 { start } else { start - start % LINE };
    (first..start + len.min(BYTES_MAX)).step_by(LINE)
}

/// Loads the cache line of an address, which need not be valid.
#[inline]
#[cfg(target_arch = "x86_64")]
#[expect(unsafe_code, reason = "the standard library has no stable safe function for it")]
pub fn line<T>(address: *const T) {
    use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
    // SAFETY: every x86-64 processor has the instruction, and it neither reads a value nor faults.
    unsafe { _mm_prefetch::<_MM_HINT_T0>(address.cast()) }
}

/// Loads the cache line of an address, which need not be valid.
#[inline]
#[cfg(not(target_arch = "x86_64"))]
pub fn line<T>(_address: *const T) {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_of_a_value_is_loaded_once() {
        let of = |start, len| lines(start, len).collect::<Vec<_>>();
        assert_eq!(of(70, 0), []);
        assert_eq!(of(64, 64), [64]);
        assert_eq!(of(127, 2), [64, 128]);
        assert_eq!(of(0, 1 << 30).len(), BYTES_MAX / LINE);
    }
}
