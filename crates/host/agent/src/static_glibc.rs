//! Name lookup in the static programs.
//!
//! This is a module of each program's `main.rs`, because only that crate is compiled with `crt-static`. In a library the check would
//! always be false.

/// Restricts a static glibc to `/etc/hosts` and DNS. It would otherwise load the modules named in `nsswitch.conf`, which are built for
/// the system's glibc and can crash the static one. Call this before the first lookup.
pub fn use_only_built_in_resolvers() {
    #[cfg(target_env = "gnu")]
    if cfg!(target_feature = "crt-static") {
        use std::ffi::{c_char, c_int};

        unsafe extern "C" {
            fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
        }
        // SAFETY: both texts end with a zero and are static, and glibc locks its table of databases.
        unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
    }
}
