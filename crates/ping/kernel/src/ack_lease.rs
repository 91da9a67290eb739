//! The lease under which eBPF acknowledges heartbeats.
//!
//! `guard` takes an ack as proof that the monitor works. So only the prober renews the lease, and
//! the acks end a second after it has stopped, even if the program stays attached.

use std::{fmt, time::Duration};

use aya::{
    Ebpf,
    maps::{Array, MapData},
};
use heartprobe_time::Moment;

use super::{load::LoadError, maps};

/// How long eBPF sends acks after a renewal.
const LEASE: Duration = Duration::from_secs(1);

/// The minimum time between two renewals, which are system calls.
const RENEWAL: Duration = Duration::from_millis(100);

/// The right to renew the lease. Dropping it ends the lease.
pub struct AckLease {
    until: Array<MapData, u64>,
    next_renewal: Moment,
}

impl AckLease {
    pub(super) fn open(ebpf: &Ebpf) -> Result<Self, LoadError> {
        Ok(Self { until: maps::open(ebpf, "ACK_LEASE")?, next_renewal: Moment(0) })
    }

    /// Renews the lease, if that is due at `now`.
    pub fn renew(&mut self, now: Moment) {
        if now >= self.next_renewal {
            self.next_renewal = now + RENEWAL;
            // If it fails, the sockets send the acks.
            let _ = self.until.set(0, &(now + LEASE).0, 0);
        }
    }
}

impl Drop for AckLease {
    fn drop(&mut self) {
        // If it fails, the lease runs out.
        let _ = self.until.set(0, &0, 0);
    }
}

impl fmt::Debug for AckLease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AckLease").finish_non_exhaustive()
    }
}
