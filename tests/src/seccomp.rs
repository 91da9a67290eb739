//! Programs that the kernel denies something, as a container's seccomp profile does.

use std::{io, os::unix::process::CommandExt, process::Command};

use libc::{
    BPF_ABS, BPF_JEQ, BPF_JMP, BPF_K, BPF_LD, BPF_RET, BPF_W, SECCOMP_FILTER_FLAG_NEW_LISTENER,
    SECCOMP_RET_ALLOW, SECCOMP_RET_ERRNO, SECCOMP_RET_USER_NOTIF, sock_filter, sock_fprog,
};

/// Offsets in `struct seccomp_data`: the system call, and the lower half of its first argument.
const CALL: u32 = 0;
const FIRST: u32 = if cfg!(target_endian = "little") { 16 } else { 20 };

/// What the kernel does instead of a system call.
#[derive(Clone, Copy, Debug)]
pub enum Instead {
    /// It fails with this errno.
    Fail(libc::c_int),
    /// It never returns, until the process is killed.
    Hang,
}

/// Keeps the program from this system call where its first argument is `first`.
pub fn deny(program: &mut Command, call: libc::c_long, first: libc::c_int, instead: Instead) {
    let load = |offset| filter(BPF_LD | BPF_W | BPF_ABS, 0, offset);
    // The next instruction if it is equal, else so many later.
    let equal = |value, otherwise| filter(BPF_JMP | BPF_JEQ | BPF_K, otherwise, value);
    let answer = |value| filter(BPF_RET | BPF_K, 0, value);
    let (denied, flags) = match instead {
        Instead::Fail(errno) => (SECCOMP_RET_ERRNO | errno as u32, 0),
        // The listener may answer; here it is the program itself, which does not know.
        Instead::Hang => (SECCOMP_RET_USER_NOTIF, SECCOMP_FILTER_FLAG_NEW_LISTENER),
    };
    let filters = [
        load(CALL),
        equal(call as u32, 3),
        load(FIRST),
        equal(first as u32, 1),
        answer(denied),
        answer(SECCOMP_RET_ALLOW),
    ];
    let install = move || {
        let program = sock_fprog { len: filters.len() as u16, filter: filters.as_ptr().cast_mut() };
        let mode = libc::SECCOMP_SET_MODE_FILTER;
        // SAFETY: the program is valid as long as the call, which copies it.
        let listener = unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &program) };
        let is_ok = listener == 0
            // SAFETY: a number is passed and none returned. The descriptor must outlive the start of the program.
            || listener > 0 && unsafe { libc::fcntl(listener as libc::c_int, libc::F_SETFD, 0) } == 0;
        is_ok.then_some(()).ok_or_else(io::Error::last_os_error)
    };
    // SAFETY: between fork and exec it makes two system calls and touches memory of its own alone.
    unsafe { program.pre_exec(install) };
}

fn filter(code: u32, otherwise: u8, value: u32) -> sock_filter {
    sock_filter { code: code as u16, jt: 0, jf: otherwise, k: value }
}
