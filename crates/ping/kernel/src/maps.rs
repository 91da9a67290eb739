//! The values of the maps as the daemon reads and writes them.

use aya::{
    Ebpf, Pod,
    maps::{Map, MapData, MapError, PerCpuArray},
};
use probe_common::{
    maps::{Histogram, Hop, ProbePolicy, Reflector, Settings},
    simulation::Simulation,
};

use super::load::{self, LoadError, other};

/// A value of a map.
#[derive(Clone, Copy, Debug)]
#[repr(transparent)]
pub(super) struct MapValue<T>(pub(super) T);

// SAFETY: integers, keys and addresses (two integers) in a `repr(C)` struct without padding: any bytes are valid.
unsafe impl Pod for MapValue<Settings> {}
// SAFETY: as above. The kind of probe is read as it was written, or as 0, which is valid.
unsafe impl Pod for MapValue<ProbePolicy> {}
// SAFETY: as above.
unsafe impl Pod for MapValue<Histogram> {}
// SAFETY: as above.
unsafe impl Pod for MapValue<Reflector> {}
// SAFETY: as above.
unsafe impl Pod for MapValue<Hop> {}
// SAFETY: as above.
unsafe impl Pod for MapValue<Simulation> {}

/// Opens a map of an object.
pub(super) fn open<M>(ebpf: &Ebpf, name: &'static str) -> Result<M, LoadError>
where
    M: TryFrom<Map, Error = MapError>,
{
    let data = MapData::from_fd(load::map(ebpf, name)?).map_err(other)?;
    let map = Map::from_map_data(data).map_err(other)?;
    map.try_into().map_err(other)
}

/// Returns the sum of each value of a map over all CPUs. Values that cannot be read count as zero.
pub(super) fn sums<V: Pod, S: Default>(
    map: &PerCpuArray<MapData, V>,
    add: impl Fn(&mut S, V),
) -> Vec<S> {
    map.iter()
        .map(|cpus| {
            let mut sum = S::default();
            for &value in cpus.iter().flat_map(|cpus| cpus.iter()) {
                add(&mut sum, value);
            }
            sum
        })
        .collect()
}

/// Returns the sum of `N` counters over all CPUs.
pub(super) fn counts<const N: usize>(map: &PerCpuArray<MapData, u64>) -> [u64; N] {
    let sums = sums(map, |sum: &mut u64, count| *sum += count);
    std::array::from_fn(|i| sums.get(i).copied().unwrap_or(0))
}
