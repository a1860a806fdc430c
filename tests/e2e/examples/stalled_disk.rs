//! A library for `LD_PRELOAD` with which syncs do not end while the working directory has a file `stalled`. The test of
//! a year compiles and uses it.
#![cfg(target_os = "linux")]
#![allow(unsafe_code, reason = "it replaces a function of the C library")]

use std::{ffi::c_int, path::Path, thread, time::Duration};

unsafe extern "C" {
    safe fn fsync(file: c_int) -> c_int;
}

/// Syncs a file's data once the disk works.
#[unsafe(no_mangle)]
pub extern "C" fn fdatasync(file: c_int) -> c_int {
    while Path::new("stalled").exists() {
        thread::sleep(Duration::from_millis(100));
    }
    fsync(file)
}
