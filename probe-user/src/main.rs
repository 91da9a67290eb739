//! The program `heartprobe`.

fn main() -> std::process::ExitCode {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    use_only_built_in_resolvers();
    heartprobe::main()
}

/// Has a static glibc look up names in `/etc/hosts` and DNS alone. It would otherwise load the modules that `nsswitch.conf` names,
/// which belong to the system's version of glibc and can crash this one.
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
fn use_only_built_in_resolvers() {
    use std::ffi::{c_char, c_int};

    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, services: *const c_char) -> c_int;
    }
    // SAFETY: both texts end with a zero and are static, and no other thread runs yet.
    unsafe { __nss_configure_lookup(c"hosts".as_ptr(), c"files dns".as_ptr()) };
}
