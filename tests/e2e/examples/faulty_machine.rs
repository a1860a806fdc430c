//! A library for `LD_PRELOAD` that gives a process the faults of its machine. The tests of health compile and use it.
//! Each fault lasts while the working directory has a file:
//!
//! | file | fault |
//! |---|---|
//! | `stalled` | syncs do not end |
//! | `slow` | each sync takes 400 ms |
//! | `hung` | asking for the size of the database by its name does not end, as on a network disk that is gone |
#![cfg(target_os = "linux")]
#![allow(unsafe_code, reason = "it replaces functions of the C library")]

use std::{
    ffi::{CStr, c_char, c_int, c_void},
    mem,
    path::Path,
    ptr,
    sync::atomic::{AtomicPtr, Ordering},
    thread,
    time::Duration,
};

const RTLD_NEXT: *mut c_void = usize::MAX as *mut c_void;

unsafe extern "C" {
    safe fn fsync(file: c_int) -> c_int;
    fn dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
}

/// The next library's function of this name, whose type `F` must be.
unsafe fn next<F>(cache: &AtomicPtr<c_void>, name: &CStr) -> F {
    unsafe {
        if cache.load(Ordering::Acquire).is_null() {
            cache.store(dlsym(RTLD_NEXT, name.as_ptr()), Ordering::Release);
        }
        mem::transmute_copy(&cache.load(Ordering::Acquire))
    }
}

fn wait_if(file: &str, millis: u64) -> bool {
    Path::new(file).exists().then(|| thread::sleep(Duration::from_millis(millis))).is_some()
}

/// Syncs a file's data once the disk works.
#[unsafe(no_mangle)]
pub extern "C" fn fdatasync(file: c_int) -> c_int {
    while wait_if("stalled", 100) {}
    wait_if("slow", 400);
    fsync(file)
}

/// Describes a file.
///
/// # Safety
/// As for the C function.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn statx(
    dir: c_int,
    path: *const c_char,
    flags: c_int,
    mask: u32,
    about: *mut c_void,
) -> c_int {
    type Call = unsafe extern "C" fn(c_int, *const c_char, c_int, u32, *mut c_void) -> c_int;
    static NEXT: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());
    unsafe {
        let is_database = !path.is_null() && CStr::from_ptr(path).to_bytes().ends_with(b"snap/db");
        while is_database && wait_if("hung", 100) {}
        next::<Call>(&NEXT, c"statx")(dir, path, flags, mask, about)
    }
}
