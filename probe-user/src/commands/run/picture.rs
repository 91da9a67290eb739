//! Draws `heartprobe run NETWORK` for the README: `cargo xtask pictures`. The hosts are threads
//! behind a private veth pair, which answer ICMP after a delay.

use std::{
    fs, io,
    net::{Ipv4Addr, SocketAddr, UdpSocket},
    thread,
    time::Duration,
};

use heartprobe_net::namespace::VethPair;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};
use ratatui::crossterm::event::KeyCode;
use rustix::net::{AddressFamily, SocketType, bind, ipproto, socket};
use tokio::{net::TcpListener, time::sleep};

use super::{MonitorThread, RunArgs};
use crate::commands::{
    picture::{draw, save},
    top::TopMode,
};

/// Each host's last octet, its least delay and its mean queueing delay in ms, and its loss.
const HOSTS: [(u8, f64, f64, f64); 5] = [
    (1, 0.2, 0.05, 0.0),
    (2, 1.1, 0.2, 0.0),
    (4, 14.0, 9.0, 0.05),
    (5, 7.0, 0.6, 0.0),
    (6, 82.0, 4.0, 0.0),
];

const IP_HEADER: usize = 20;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "draws pictures: cargo xtask pictures"]
async fn draw_the_terminal() {
    let pair = VethPair::new(Ipv4Addr::new(198, 51, 100, 0), 29).unwrap();
    let start_hosts = || {
        fs::write("/proc/sys/net/ipv4/icmp_echo_ignore_all", "1")?;
        HOSTS.into_iter().try_for_each(start_host)
    };
    pair.far.enter(start_hosts).unwrap();
    let mut args = RunArgs::from_words(["198.51.100.0/29"]).unwrap();
    let _folder = args.write_config(true).unwrap();
    let listener = TcpListener::bind(&args.listen).await.unwrap().into_std().unwrap();
    let start = || MonitorThread::start(listener, |embedding| args.run_with(Some(embedding)));
    let monitor = pair.near.enter(start).unwrap();
    // The chart has a column for each ping.
    sleep(Duration::from_secs(85)).await;
    save("run", &draw(TopMode::Pings, (80, 18), &[KeyCode::Down; 2]).await);
    monitor.stop().unwrap();
}

fn start_host((octet, least, queueing, loss): (u8, f64, f64, f64)) -> io::Result<()> {
    let raw = socket(AddressFamily::INET, SocketType::RAW, Some(ipproto::ICMP))?;
    bind(&raw, &SocketAddr::from(([198, 51, 100, octet], 0)))?;
    let raw = UdpSocket::from(raw);
    let mut random = SmallRng::seed_from_u64(octet.into());
    thread::spawn(move || {
        let mut packet = [0; 1500];
        while let Ok((length, monitor)) = raw.recv_from(&mut packet) {
            // Type 8 becomes type 0, and the checksum follows (RFC 1624).
            let reply = &mut packet[IP_HEADER..length];
            let (sum, carry) = u16::from_be_bytes([reply[2], reply[3]]).overflowing_add(0x0800);
            reply[0] = 0;
            reply[2..4].copy_from_slice(&(sum + u16::from(carry)).to_be_bytes());
            let millis = least - queueing * random.random::<f64>().ln();
            thread::sleep(Duration::from_secs_f64(millis / 1e3));
            if !random.random_bool(loss) {
                raw.send_to(reply, monitor).unwrap();
            }
        }
    });
    Ok(())
}
