//! The kinds of faults.

use crate::fleet::{
    DATABASES, EXPORTER, IN_GROUP, IN_RACK, POSTGRES, REMOTE, SHIPPER, SWITCHES, Set, widen,
};

macro_rules! faults {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Fault {
            $($(#[$doc])* $variant,)*
        }

        impl Fault {
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }
    };
}

faults! {
    // Faults that all monitors see alike.
    /// A switch takes its rack along.
    PowerOff = "power-off",
    /// A host with an agent announces a restart of five minutes first.
    Shutdown = "shutdown",
    /// A switch forwards traffic, and answers no probe.
    IgnorePings = "ignore-pings",
    StopPostgres = "stop-postgres",
    /// The check of postgres runs into its timeout.
    HangPostgres = "hang-postgres",
    /// The shipper and the exporter stop together.
    StopSidecars = "stop-sidecars",
    StopShipper = "stop-shipper",
    StopExporter = "stop-exporter",
    NoDnsName = "no-dns-name",
    /// The name server drops one query, and answers the other with an unreachable address.
    PartialDns = "partial-dns",
    /// Another switch of the same name is listed first. It always answers.
    Namesake = "namesake",
    Rename = "rename",
    Readdress = "readdress",
    /// A database is off, and a web server moves to its address: web-4 to that of db-1.
    ReuseAddress = "reuse-address",
    MoveToGroup = "move-to-group",
    ListByName = "list-by-name",
    Maintenance = "maintenance",
    /// The operator silences the open incidents of these hosts, and ends that with the event.
    Silence = "silence",

    // Faults of hosts that can differ between monitors.
    NoRoute = "no-route",
    TunnelDown = "tunnel-down",
    /// Packets between the hosts and the monitors are lost, although there is a route.
    Blackhole = "blackhole",
    Unlist = "unlist",
    RenameGroup = "rename-group",
    ProbeByTcp = "probe-by-tcp",

    // Faults of monitors.
    /// The monitor's lists stay as they were.
    StaleLists = "stale-lists",
    Stop = "stop",
    Kill = "kill",
    /// The monitor is killed just after its next page, and starts again at once.
    KillAfterPage = "kill-after-page",
    /// The monitor is killed, and returns with an empty storage folder.
    LoseDisk = "lose-disk",
    FullDisk = "full-disk",
    Pause = "pause",
    NoPager = "no-pager",
    /// The monitors reach only each other, although their links have a carrier.
    LoseUplink = "lose-uplink",
    /// The monitors reach the hosts and the pager, but not the remaining monitors.
    Split = "split",
    /// The monitor drops incoming streams of votes. Its own votes arrive.
    BlockVotes = "block-votes",
}

impl Fault {
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|fault| fault.name() == name)
    }

    pub fn is_of_monitors(self) -> bool {
        self >= Self::StaleLists
    }

    pub fn can_differ_between_monitors(self) -> bool {
        self >= Self::NoRoute
    }

    pub fn needs_cluster(self) -> bool {
        self >= Self::Split
    }

    /// Returns whether the checker can judge the fault only in its story.
    pub const fn needs_story(self) -> bool {
        matches!(self, Self::PartialDns | Self::Namesake)
    }

    /// Returns whether chance draws the fault only for agents that run checks.
    pub const fn needs_checks(self) -> bool {
        matches!(self, Self::HangPostgres | Self::StopShipper | Self::StopExporter)
    }

    /// Returns the services that the fault ends, as indexes into [`crate::fleet::SERVICES`].
    pub const fn services(self) -> Set {
        match self {
            Self::StopPostgres | Self::HangPostgres => 1 << POSTGRES,
            Self::StopSidecars => 1 << SHIPPER | 1 << EXPORTER,
            Self::StopShipper => 1 << SHIPPER,
            Self::StopExporter => 1 << EXPORTER,
            _ => 0,
        }
    }

    pub const fn ends_process(self) -> bool {
        matches!(self, Self::Stop | Self::Kill | Self::LoseDisk)
    }

    /// Returns the hosts that have the fault, if it is aimed at the `selected` ones.
    pub fn affected(self, selected: Set) -> Set {
        match self {
            Self::IgnorePings | Self::Namesake => selected & *SWITCHES,
            _ if self.services() != 0 => selected & *DATABASES,
            Self::ReuseAddress => selected & *DATABASES,
            // Hosts name their switch as their parent, and groups declare the services.
            Self::Rename => selected & !*SWITCHES,
            Self::MoveToGroup => selected & !*SWITCHES & !*DATABASES,
            Self::NoRoute => widen(selected, &*IN_RACK),
            Self::TunnelDown => widen(selected, &[*REMOTE]),
            Self::RenameGroup | Self::ProbeByTcp => widen(selected, &*IN_GROUP),
            _ => selected,
        }
    }
}
