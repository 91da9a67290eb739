//! The keys at the top of the file, apart from those of features.

heartprobe_yaml::keys!(
    pub(super) TopKeys: groups, keys, engine, probers, pumps, source_ports, source_port, dscp, xdp,
    interfaces, trace, services, cluster, metrics, defaults, topology, incidents, maintenance
);
