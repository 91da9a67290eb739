//! Which BPF programs are attached to the wire, as the kernel tells it.

use std::{ffi::CString, fs, io, os::fd::AsRawFd};

use aya::programs::{SchedClassifier, TcAttachType};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use serde_json::Value;

use crate::net::{Namespace, WIRE};

/// Returns how many programs are attached to the namespace's end of the wire: XDP, tcx and `clsact` together.
pub fn programs_on_wire(namespace: &Namespace) -> usize {
    let xdp = usize::from(xdp_mode(namespace).is_some());
    xdp + tcx(namespace) + clsact(namespace)
}

/// `native` or `generic`; `None` where no XDP program is attached.
pub fn xdp_mode(namespace: &Namespace) -> Option<String> {
    // `mode` as in `enum` of `linux/if_link.h`: XDP_ATTACHED_DRV = 1, XDP_ATTACHED_SKB = 2.
    match xdp(namespace)["mode"].as_u64()? {
        1 => Some("native".into()),
        2 => Some("generic".into()),
        other => Some(format!("mode {other}")),
    }
}

/// Returns the number of the XDP program, if one is attached.
pub fn xdp_program(namespace: &Namespace) -> Option<u64> {
    xdp(namespace)["prog"]["id"].as_u64()
}

fn xdp(namespace: &Namespace) -> Value {
    let shown = namespace.ip(&format!("-d -j link show {WIRE}"));
    let shown: Value = serde_json::from_str(&shown).expect("ip prints JSON");
    shown[0]["xdp"].clone()
}

/// Programs attached by tcx, which kernels before 6.6 do not have.
fn tcx(namespace: &Namespace) -> usize {
    let wire = CString::new(WIRE).expect("the name has no NUL");
    let count =
        |side| SchedClassifier::query_tcx(&wire, side).map_or(0, |(_, programs)| programs.len());
    namespace.enter(|| count(TcAttachType::Egress) + count(TcAttachType::Ingress))
}

fn clsact(namespace: &Namespace) -> usize {
    let filters = |side| namespace.run("tc", &["filter", "show", "dev", WIRE, side]);
    [filters("egress"), filters("ingress")]
        .iter()
        .map(|filters| filters.matches("direct-action").count())
        .sum()
}

/// `BPF_LINK_DETACH` of `enum bpf_cmd` in linux/bpf.h.
const BPF_LINK_DETACH: libc::c_int = 34;

/// Takes off the XDP programs that a process attached, as any other with the privilege can.
pub fn take_xdp_off(process: u32) {
    let pid = i32::try_from(process).ok().and_then(Pid::from_raw);
    let pidfd = pidfd_open(pid.expect("a process id"), PidfdFlags::empty()).expect("it runs");
    let descriptors = fs::read_dir(format!("/proc/{process}/fdinfo")).expect("it runs");
    let is_xdp = |info: &fs::DirEntry| {
        fs::read_to_string(info.path()).is_ok_and(|info| info.contains("link_type:\txdp"))
    };
    for entry in descriptors.flatten().filter(is_xdp) {
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.parse().ok());
        let number = number.expect("descriptors are numbers");
        let link = pidfd_getfd(&pidfd, number, PidfdGetfdFlags::empty()).expect("root may");
        let mut attributes = [link.as_raw_fd(), 0];
        // SAFETY: the attributes outlive the call, and their size is given.
        let result = unsafe {
            libc::syscall(
                libc::SYS_bpf,
                BPF_LINK_DETACH,
                attributes.as_mut_ptr(),
                size_of_val(&attributes),
            )
        };
        assert_eq!(result, 0, "{}", io::Error::last_os_error());
    }
}
