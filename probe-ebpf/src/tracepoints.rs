//! XDP tracepoints that record whether redirected pings were transmitted. `BPF_PROG_RUN` does not
//! report that, and a ping that the driver dropped must count as unsent, not as missed.

use aya_ebpf::programs::RawTracePointContext;

use crate::maps;

/// `ENOBUFS`, for frames that the driver dropped without an error, as when its TX ring is full.
const NO_ROOM: u32 = 105;

/// `xdp_devmap_xmit(from, to, sent, drops, err)`.
#[inline(always)]
pub fn answered(ctx: &RawTracePointContext) {
    let [sent, drops, error] = [2, 3, 4].map(|n| ctx.arg::<i32>(n));
    if let Some(batch) = maps::batch() {
        batch.settle(sent as u32, drops as u32, errno(error));
    }
}

/// `xdp_redirect_err(dev, program, target, err, …)`.
#[inline(always)]
pub fn refused(ctx: &RawTracePointContext) {
    let Some((target, seq)) = maps::batch().and_then(|batch| batch.refuse(errno(ctx.arg(3))))
    else {
        return;
    };
    if let Some((row, ..)) = maps::row(target.0) {
        row.cancel(seq);
    }
}

#[inline(always)]
fn errno(error: i32) -> u32 {
    if error < 0 { error.unsigned_abs() } else { NO_ROOM }
}
