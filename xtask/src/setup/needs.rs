//! The tools that each kind of work needs.

use super::{Need, Needs, cargo::CargoTool, service::Service};
use crate::python::SCHEMATHESIS;

/// The emulator's program.
pub const EMULATOR: &str = "qemu-system-x86_64";

/// For the unit tests of the eBPF programs, and for every test network.
pub const NETWORK: Needs = &[LINKS];

const LINKS: &[Need] = &[Need::Package("ethtool", "ethtool"), Need::Package("ip", "iproute2")];

/// For the trial of `cargo install`.
pub const INSTALL: Needs = &[LINKS, &[Need::Package("busybox", "busybox-static")]];

const BALANCERS: &[Need] = &[
    Need::Package("curl", "curl"),
    Need::Service(Service::new("haproxy", &["haproxy"])),
    Need::Service(Service::new("nginx", &["nginx"])),
];

/// For `cargo xtask test --quick`.
pub const QUICK_TESTS: Needs = &[LINKS, BASICS, &[Need::Package("python3", "python3")]];

/// For the end-to-end tests.
pub const TESTS: Needs = &[
    LINKS,
    BASICS,
    PEERS,
    BALANCERS,
    &[
        Need::Package("dnsmasq", "dnsmasq-base"),
        Need::Package("openssl", "openssl"),
        Need::Package("pip3", "python3-pip"),
        Need::Package("python3", "python3"),
        Need::Package("strace", "strace"),
        Need::Service(Service::new("etcd-server", &["etcd"])),
        Need::Python(SCHEMATHESIS),
        Need::Npm("axe", "axe-core@4.14.2"),
    ],
];

/// For the bench, with the tools that it compares.
pub const BENCH: Needs = &[
    LINKS,
    BASICS,
    PEERS,
    BALANCERS,
    &[
        Need::Package("dnsmasq", "dnsmasq-base"),
        Need::Package("openssl", "openssl"),
        Need::Package("ping", "iputils-ping"),
        Need::Package("masscan", "masscan"),
        Need::Package("zmap", "zmap"),
        Need::Service(Service::new(
            "prometheus-smokeping-prober",
            &["prometheus-smokeping-prober"],
        )),
    ],
];

/// The programs that even the quick tests need.
const BASICS: &[Need] = &[
    Need::Package("nft", "nftables"),
    Need::Service(Service {
        // The alert rules need it. Ubuntu 22.04 has an older one.
        min_version: "2.42",
        ..Service::new("prometheus", &["prometheus", "promtool"])
    }),
    Need::Service(Service {
        reads_usr_share: true,
        ..Service::new("prometheus-alertmanager", &["amtool", "prometheus-alertmanager"])
    }),
];

/// The other programs that both the tests and the bench run beside the monitor.
const PEERS: &[Need] = &[
    Need::Package("chromedriver", "chromium-driver"),
    Need::Package("chromium", "chromium"),
    Need::Package("fping", "fping"),
    Need::Service(Service::new("prometheus-blackbox-exporter", &["prometheus-blackbox-exporter"])),
    Need::Postgres,
];

/// For building and linting the eBPF programs.
pub const EBPF: Needs = &[&[Need::EbpfCompiler, Need::EbpfLinker]];

/// For booting other kernels.
pub const KERNELS: Needs = &[
    LINKS,
    &[
        Need::Package("busybox", "busybox-static"),
        Need::Package("fping", "fping"),
        Need::Package("wg", "wireguard-tools"),
        Need::Service(Service::new("qemu-system-x86", &[EMULATOR])),
        Need::EmulatorFiles,
    ],
];

/// For the trials of the packages, in addition to [`TESTS`] and [`KERNELS`].
pub const PACKAGES: Needs =
    &[&[Need::Package("lintian", "lintian"), Need::Package("mmdebstrap", "mmdebstrap")]];

/// For playing the guides in containers.
pub const GUIDES: Needs =
    &[LINKS, &[Need::Package("mmdebstrap", "mmdebstrap"), Need::Package("runc", "runc")]];

/// For the check of licences and vulnerabilities.
pub const DEPENDENCIES: Needs = &[&[Need::Cargo(CARGO_DENY)]];

pub const BPF_LINKER: CargoTool = CargoTool {
    name: "bpf-linker",
    version: "0.13.0",
    // Another version may build another object.
    accepts: "0.13.0",
    options: &[
        "--no-default-features",
        "--features=llvm-22",
        // LLVM does all of the work, so optimizing the linker itself only costs minutes.
        "--config=profile.release.opt-level=0",
        "--config=profile.release.debug=false",
    ],
};

pub const CARGO_DENY: CargoTool = CargoTool {
    name: "cargo-deny",
    version: "0.22.3",
    accepts: "0.22.",
    // It runs for seconds, so optimizing it only costs minutes.
    options: &["--debug", "--config=profile.dev.debug=false"],
};

pub const CARGO_FUZZ: CargoTool =
    CargoTool { name: "cargo-fuzz", version: "0.13.2", accepts: "0.13.", options: &[] };
