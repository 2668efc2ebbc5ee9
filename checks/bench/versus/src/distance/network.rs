//! One network namespace per server. Each has a TUN device for its peers, which leads to the [`Router`], and a veth
//! pair for clients, without delay or loss. The addresses are from the range for benchmarks (RFC 2544).

use std::net::Ipv4Addr;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tun_rs::{DeviceBuilder, SyncDevice};

use super::router::{Links, MTU, Router};

/// Length of a TUN device's queue. It is long enough that a burst waits for the router instead of being dropped.
const QUEUE_PACKETS: u32 = 30_000;

/// The namespaces of a cluster and the router between them. They are removed when this is dropped.
pub struct Network {
    /// The router. It is declared first, so that it stops before its devices are removed.
    pub router: Router,
    _namespaces: Vec<Namespace>,
}

/// The namespace of the server with this index.
struct Namespace(usize);

impl Network {
    /// Creates the namespaces, and connects them.
    pub fn create(servers: usize, links: Links) -> Result<Network> {
        let namespaces: Vec<_> = (0..servers).map(Namespace).collect();
        let devices = namespaces
            .iter()
            .map(Namespace::create)
            .collect::<Result<_>>()?;
        Ok(Network {
            router: Router::start(devices, links)?,
            _namespaces: namespaces,
        })
    }
}

/// Returns the name of a server's namespace. The outer end of its veth pair has the same name.
pub fn namespace(server: usize) -> String {
    format!("versus-n{}", server + 1)
}

/// Returns a server's addresses for peers and for clients.
pub fn addresses(server: usize) -> [Ipv4Addr; 2] {
    let number = u8::try_from(server + 1).expect("a cluster is small");
    [
        Ipv4Addr::new(198, 18, 0, number),
        Ipv4Addr::new(198, 19, number, 2),
    ]
}

impl Namespace {
    /// Creates the namespace and its devices. Returns the router's end of the TUN device.
    fn create(&self) -> Result<SyncDevice> {
        // A benchmark that was killed with SIGKILL leaves its namespaces behind.
        self.remove();

        let name = namespace(self.0);
        let tun = format!("{name}-tun");
        let device = DeviceBuilder::new()
            .name(&tun)
            .build_sync()
            .context("cannot create a TUN device")?;
        device.set_nonblocking(true)?;

        // Clients reach the server through the outer end of the veth pair, which has the address below the server's.
        let [peer, client] = addresses(self.0);
        let outer = Ipv4Addr::from_bits(client.to_bits() - 1);
        for command in [
            format!("netns add {name}"),
            format!("link set {tun} netns {name}"),
            format!("link add {name} up type veth peer name clients netns {name}"),
            format!("address add {outer}/30 dev {name}"),
            format!("-n {name} address add {client}/30 dev clients"),
            format!("-n {name} address add {peer}/24 dev {tun}"),
            format!("-n {name} link set {tun} mtu {MTU} txqueuelen {QUEUE_PACKETS} up"),
            format!("-n {name} link set clients up"),
            format!("-n {name} link set lo up"),
        ] {
            ip(&command)?;
        }
        Ok(device)
    }

    /// Removes the namespace, if it exists. The veth pair goes first, because the kernel would free its name late.
    fn remove(&self) {
        for object in ["link", "netns"] {
            let _ = ip(&format!("{object} delete {}", namespace(self.0)));
        }
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        self.remove();
    }
}

fn ip(arguments: &str) -> Result<()> {
    let output = Command::new("ip")
        .args(arguments.split(' '))
        .output()
        .context("cannot run `ip`")?;
    ensure!(
        output.status.success(),
        "ip {arguments}: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}
