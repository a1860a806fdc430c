//! Name resolution in the static binary.

/// Makes `/etc/hosts` and DNS the only sources of names, whatever `nsswitch.conf` contains.
///
/// For other sources, glibc loads the host's NSS modules. These are built for the host's glibc and may crash a process
/// that is linked with another version. Must be called before any thread is started.
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
#[expect(unsafe_code, reason = "no crate offers this function of glibc")]
pub fn use_files_and_dns() {
    use std::ffi::{c_char, c_int};
    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
    }
    // SAFETY: both strings are static and NUL-terminated, and no name is resolved at the same time. The call fails only
    // if the database is unknown or memory runs out, and then the host's list is used.
    let _ = unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
}

/// Does nothing: only a statically linked glibc can mismatch the host's NSS modules.
#[cfg(not(all(target_env = "gnu", target_feature = "crt-static")))]
pub fn use_files_and_dns() {}
