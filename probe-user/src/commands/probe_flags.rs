//! The flags that `ping` and `run HOST...` share, and how both read a host.

use anyhow::ensure;
use heartprobe_values::{
    address::{self, ParsedAddress},
    egress::AddressFamily,
    url::{self, ProbeUrl},
};

#[derive(Debug, Default, PartialEq, Eq, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option of its own")]
pub struct ProbeFlags {
    /// Connect to HOST:PORT by TCP
    #[arg(long, group = "probe")]
    pub tcp: bool,

    /// Send a GET request; a status of 200 to 399 is an answer
    #[arg(long, group = "probe")]
    pub http: bool,

    /// Only IPv4 addresses of a name
    #[arg(short = '4', conflicts_with = "v6")]
    v4: bool,

    /// Only IPv6 addresses of a name
    #[arg(short = '6')]
    v6: bool,
}

impl ProbeFlags {
    pub const fn is_connection(&self) -> bool {
        self.tcp || self.http
    }

    pub const fn family(&self) -> Option<AddressFamily> {
        match (self.v4, self.v6) {
            (true, _) => Some(AddressFamily::Ipv4),
            (_, true) => Some(AddressFamily::Ipv6),
            _ => None,
        }
    }

    /// Returns the address in an argument, and the URL if it is one.
    pub fn parse_host<'a>(
        &self,
        text: &'a str,
        takes_urls: bool,
    ) -> anyhow::Result<(ParsedAddress<'a>, Option<ProbeUrl<'a>>)> {
        if let Some(url) = url::parse(text) {
            ensure!(takes_urls, "this is a URL; use --http, or write only the host");
            let url = url?;
            return Ok((url.address.clone(), Some(url)));
        }
        let address = address::parse(text)?;
        ensure!(
            !self.tcp || address.port.is_some(),
            "{text} has no port, which --tcp needs; write HOST:PORT, or [IPV6]:PORT"
        );
        Ok((address, None))
    }
}
