//! Two network namespaces, each with one TUN device and no other way out.
//!
//! They have no names, so the kernel removes them and their devices when the cell's processes end, however that happens.

use std::{fs, fs::File, io, net::Ipv4Addr, os::fd::AsRawFd, process::Command};

use anyhow::{Context, Result, ensure};
use tun_rs::{DeviceBuilder, SyncDevice};

pub const CLIENT: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);
pub const SERVER: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 2);
const DEVICE: &str = "path";

/// Moves this thread, and the threads and processes that it starts from now on, to a new namespace with this address.
///
/// Returns the device that carries its packets to and from `other`.
pub fn enter_new(own: Ipv4Addr, other: Ipv4Addr, congestion_control: &str) -> Result<SyncDevice> {
    // SAFETY: unshare touches no memory of ours.
    let rc = unsafe { libc::unshare(libc::CLONE_NEWNET) };
    ensure!(
        rc == 0,
        "this workload makes network namespaces, so it needs root: {}",
        io::Error::last_os_error()
    );
    // Otherwise a connection would start with what earlier ones have learned.
    fs::write("/proc/sys/net/ipv4/tcp_no_metrics_save", "1")?;
    let device = DeviceBuilder::new().name(DEVICE).build_sync();
    let device = device.context("creating a TUN device, which needs root and /dev/net/tun")?;
    // A broker's local clients reach its address through this.
    ip("link set lo up")?;
    // The device's own queue must never be the one that drops.
    ip(&format!("link set {DEVICE} mtu 1500 txqueuelen 10000 up"))?;
    ip(&format!("address add {own}/32 dev {DEVICE}"))?;
    ip(&format!(
        "route add {other}/32 dev {DEVICE} congctl {congestion_control}"
    ))?;
    Ok(device)
}

/// Runs `visit`, and returns this thread to its namespace.
pub fn and_return<T>(visit: impl FnOnce() -> Result<T>) -> Result<T> {
    let home = File::open("/proc/thread-self/ns/net")?;
    let visited = visit();
    // SAFETY: setns touches no memory of ours.
    let rc = unsafe { libc::setns(home.as_raw_fd(), libc::CLONE_NEWNET) };
    ensure!(rc == 0, "setns: {}", io::Error::last_os_error());
    visited
}

fn ip(arguments: &str) -> Result<()> {
    let output = Command::new("ip").args(arguments.split(' ')).output();
    let output = output.context("running `ip` of the package iproute2")?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "ip {arguments}: {}",
        complaint.trim()
    );
    Ok(())
}
