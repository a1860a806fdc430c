//! A library for `LD_PRELOAD` that moves the clocks of a process ahead. `tests/uptime.rs` and the test of a year compile and
//! use it.
//!
//! `MOVED_CLOCK_FILE` names a file with two numbers of eight bytes, which may grow at any time: the seconds to add to all
//! clocks, and further seconds for the calendar alone. Waits with a timeout are cut into slices, so that they end when
//! the moved clock passes their deadline.
#![cfg(target_os = "linux")]
#![allow(unsafe_code, reason = "it replaces functions of the C library")]

use std::{
    ffi::{CStr, c_char, c_int, c_long, c_void},
    io, mem, ptr,
    sync::atomic::{AtomicI64, AtomicPtr, Ordering},
};

const NANOS_PER_SECOND: i128 = 1_000_000_000;
const NANOS_PER_MILLI: i128 = 1_000_000;
const SLICE_NANOS: i128 = 200 * NANOS_PER_MILLI;

/// `CLOCK_REALTIME`, and its coarse form.
const CALENDARS: [c_int; 2] = [0, 5];
const CLOCK_MONOTONIC: c_int = 1;
/// The clocks that count a process's or a thread's CPU time, which a pause does not move.
const CPU_CLOCKS: [c_int; 2] = [2, 3];
const SYS_FUTEX: c_long = if cfg!(target_arch = "x86_64") { 202 } else { 98 };
/// `FUTEX_WAIT_BITSET | FUTEX_PRIVATE_FLAG`, with which Rust's library waits until a monotonic deadline.
const FUTEX_WAIT_UNTIL: c_int = 9 | 128;
const RTLD_NEXT: *mut c_void = usize::MAX as *mut c_void;
const O_RDONLY: c_int = 0;
const PROT_READ: c_int = 1;
const MAP_SHARED: c_int = 1;

/// C's `struct timespec`.
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct Timespec {
    seconds: i64,
    nanos: i64,
}

impl Timespec {
    fn total_nanos(self) -> i128 {
        i128::from(self.seconds) * NANOS_PER_SECOND + i128::from(self.nanos)
    }

    fn from_nanos(nanos: i128) -> Timespec {
        Timespec { seconds: (nanos / NANOS_PER_SECOND) as i64, nanos: (nanos % NANOS_PER_SECOND) as i64 }
    }
}

unsafe extern "C" {
    fn dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
    fn getenv(name: *const c_char) -> *const c_char;
    fn open(path: *const c_char, flags: c_int, ...) -> c_int;
    fn mmap(
        at: *mut c_void,
        bytes: usize,
        protection: c_int,
        flags: c_int,
        file: c_int,
        offset: i64,
    ) -> *mut c_void;
}

/// Finds a pointer once. `OnceLock` would wait with a function that this library replaces.
fn cached(cache: &AtomicPtr<c_void>, find: impl FnOnce() -> *mut c_void) -> *mut c_void {
    if cache.load(Ordering::Acquire).is_null() {
        cache.store(find(), Ordering::Release);
    }
    cache.load(Ordering::Acquire)
}

/// The C library's function of this name, whose type `F` must be.
unsafe fn real<F>(cache: &AtomicPtr<c_void>, name: &CStr) -> F {
    unsafe { mem::transmute_copy(&cached(cache, || dlsym(RTLD_NEXT, name.as_ptr()))) }
}

fn moved_seconds() -> i64 {
    number(0)
}

fn number(index: usize) -> i64 {
    static MAPPED: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());
    // SAFETY: the test creates the file before it starts a process, and never shortens it.
    unsafe {
        let mapped = cached(&MAPPED, || {
            let file = open(getenv(c"MOVED_CLOCK_FILE".as_ptr()), O_RDONLY);
            mmap(ptr::null_mut(), size_of::<[i64; 2]>(), PROT_READ, MAP_SHARED, file, 0)
        });
        (*mapped.cast::<AtomicI64>().add(index)).load(Ordering::Relaxed)
    }
}

/// The moved monotonic time, in nanoseconds.
fn now() -> i128 {
    let mut time = Timespec::default();
    // SAFETY: the pointer is valid.
    unsafe { clock_gettime(CLOCK_MONOTONIC, &raw mut time) };
    time.total_nanos()
}

/// Reads a moved clock.
///
/// # Safety
/// As for the C function.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(clock: c_int, time: *mut Timespec) -> c_int {
    static REAL: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());
    unsafe {
        let result =
            real::<unsafe extern "C" fn(c_int, *mut Timespec) -> c_int>(&REAL, c"clock_gettime")(clock, time);
        if result == 0 && clock >= 0 && !CPU_CLOCKS.contains(&clock) {
            (*time).seconds += moved_seconds() + if CALENDARS.contains(&clock) { number(1) } else { 0 };
        }
        result
    }
}

/// Waits for sockets until the moved clock has advanced by `timeout_millis`.
///
/// # Safety
/// As for the C function.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn epoll_wait(
    poll: c_int,
    events: *mut c_void,
    max: c_int,
    timeout_millis: c_int,
) -> c_int {
    type Wait = unsafe extern "C" fn(c_int, *mut c_void, c_int, c_int) -> c_int;
    static REAL: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());
    let wait = |millis| unsafe { real::<Wait>(&REAL, c"epoll_wait")(poll, events, max, millis) };
    if timeout_millis <= 0 {
        return wait(timeout_millis);
    }
    let deadline = now() + i128::from(timeout_millis) * NANOS_PER_MILLI;
    loop {
        let slice = (deadline - now()).clamp(0, SLICE_NANOS);
        let ready = wait(((slice + NANOS_PER_MILLI - 1) / NANOS_PER_MILLI) as c_int);
        if ready != 0 || now() >= deadline {
            return ready;
        }
    }
}

/// Makes a system call. A futex waits until the moved clock has reached its deadline.
///
/// # Safety
/// As for the C function. That one is variadic, but Linux passes such arguments like fixed ones.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn syscall(
    number: c_long,
    a: usize,
    b: usize,
    c: usize,
    d: usize,
    e: usize,
    f: usize,
) -> c_long {
    type Call = unsafe extern "C" fn(c_long, ...) -> c_long;
    static REAL: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());
    let call = |fourth: usize| unsafe { real::<Call>(&REAL, c"syscall")(number, a, b, c, fourth, e, f) };
    if number != SYS_FUTEX || b as c_int != FUTEX_WAIT_UNTIL || d == 0 {
        return call(d);
    }
    let deadline = unsafe { *(d as *const Timespec) }.total_nanos();
    loop {
        let moved = i128::from(moved_seconds()) * NANOS_PER_SECOND;
        let real_deadline = (deadline - moved).min(now() - moved + SLICE_NANOS);
        let slice_end = Timespec::from_nanos(real_deadline.max(0));
        let result = call(&raw const slice_end as usize);
        let is_timeout = result < 0 && io::Error::last_os_error().kind() == io::ErrorKind::TimedOut;
        if !is_timeout || now() >= deadline {
            return result;
        }
    }
}
