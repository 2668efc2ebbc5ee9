//! A replicated counter: a whole host of the core, with a UDP socket and two files.
//!
//! Start three servers, each in its own terminal. Then send a number to the leader, which adds it:
//!
//! ```sh
//! cargo run -p raftlab-core --example counter -- 1 /tmp/counter    # and 2, and 3
//! echo 5 | nc -u -w 1 127.0.0.1 7101                               # or 7102, or 7103
//! ```
//!
//! Kill any server, and start it again. The counter is durable by itself, so it tells the driver at the start what it has
//! applied ([`Options::applied`]). Without that, it would get these entries again, and add their numbers twice.
//!
//! Left out: authentication, checksums on disk, and sessions. A client that sends its number again may add it twice.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use raftlab_core::{
    Answer, Apply, Command, Compaction, Config, Driver, Durable, Index, Input, LogId, Message,
    Options, Output, Payload, ServerId, Span, Time, Timing, Voters,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Servers with their ports on this machine.
const SERVERS: [(ServerId, u16); 3] = [
    (ServerId(1), 7101),
    (ServerId(2), 7102),
    (ServerId(3), 7103),
];

/// The state machine. Both fields reach the disk together.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Counter {
    applied: Index,
    value: u64,
}

/// One server: the core's driver, with the socket and the files that it needs.
struct Host {
    driver: Driver,
    started: Instant,
    socket: UdpSocket,
    dir: PathBuf,
    /// Contents of the file `log`. Snapshots keep it so short that each batch can write all of it.
    log: Durable,
    /// Contents of the file `counter`.
    counter: Counter,
    /// Clients that wait, by the entry with their number.
    clients: BTreeMap<LogId, SocketAddr>,
}

fn main() -> Result<()> {
    let [_, id, dir] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: counter 1|2|3 DIRECTORY".into());
    };
    let mut host = Host::start(ServerId(id.parse()?), Path::new(dir))?;

    loop {
        host.receive()?;
        while let Some(timer) = host.driver.due(host.now()) {
            host.step(Input::Timeout(timer));
        }

        // What the host does for one output can cause another one.
        let mut output = host.driver.output();
        while !output.is_empty() {
            host.carry_out(output)?;
            output = host.driver.output();
        }
    }
}

impl Host {
    fn start(id: ServerId, dir: &Path) -> Result<Host> {
        let config = Config::new(id, Voters::new(SERVERS.map(|(id, _)| id)))?;
        let socket = UdpSocket::bind(address(id)?)?;

        let dir = dir.join(id.to_string());
        fs::create_dir_all(&dir)?;
        let log: Durable = load(&dir.join("log"))?;
        let counter: Counter = load(&dir.join("counter"))?;
        println!("{id} starts with {counter:?}");

        let options = Options {
            timing: Some(Timing::new(Span(50_000), Span(500_000))?),
            seed: id.0,
            compaction: Some(Compaction::Entries(10)),
            applied: counter.applied,
            ..Options::default()
        };
        let driver = Driver::start(config, log.clone(), options, Time(0));
        Ok(Host {
            driver,
            started: Instant::now(),
            socket,
            dir,
            log,
            counter,
            clients: BTreeMap::new(),
        })
    }

    fn now(&self) -> Time {
        let micros = self.started.elapsed().as_micros();
        Time(micros.try_into().unwrap_or(u64::MAX))
    }

    fn step(&mut self, input: Input) -> Option<Answer> {
        self.driver.step(self.now(), input)
    }

    /// Handles the next datagram, unless a timer is due first.
    fn receive(&mut self) -> Result<()> {
        let wait = self
            .driver
            .next_due()
            .map(|due| due.0.saturating_sub(self.now().0).max(1));
        self.socket
            .set_read_timeout(wait.map(Duration::from_micros))?;

        let mut bytes = [0; 1500];
        let Ok((length, source)) = self.socket.recv_from(&mut bytes) else {
            return Ok(());
        };
        let datagram = &bytes[..length];

        // Servers send messages, and clients send a number as text. Anything else is ignored.
        if let Some(&(from, _)) = SERVERS.iter().find(|(_, port)| *port == source.port()) {
            if let Ok(message) = postcard::from_bytes(datagram) {
                self.step(Input::Receive { from, message });
            }
        } else if let Ok(number) = String::from_utf8_lossy(datagram).trim().parse() {
            self.propose(number, source);
        }
        Ok(())
    }

    /// Proposes a client's number. The client gets its reply when the entry is applied, or a refusal at once.
    fn propose(&mut self, number: u64, client: SocketAddr) {
        match self.step(Input::Propose(Command::new(&number.to_le_bytes()))) {
            Some(Answer::Proposed(entry)) => _ = self.clients.insert(entry, client),
            refusal => self.reply(client, &format!("{refusal:?}\n")),
        }
    }

    fn carry_out(&mut self, output: Output) -> Result<()> {
        for (to, message) in &output.messages {
            self.send(*to, message)?;
        }

        if let Some(batch) = output.batch {
            let confirmation = batch.write(|writes| {
                for write in writes {
                    self.log.apply(write);
                }
                save(&self.dir.join("log"), &self.log)
            })?;
            self.step(confirmation);
        }

        // A snapshot has 8 bytes. So it is its own reference, which the log stores, and it needs only one chunk.
        for chunk in output.chunks_to_send {
            let data = if chunk.length == 0 {
                [].into()
            } else {
                chunk.snapshot.reference.clone()
            };
            self.send(chunk.to, &chunk.message(data))?;
        }
        for chunk in output.chunks_to_store {
            self.step(chunk.completed(chunk.data.clone()));
        }

        for work in output.apply {
            self.apply(work)?;
        }
        Ok(())
    }

    /// Carries out one task of the state machine.
    fn apply(&mut self, work: Apply) -> Result<()> {
        match work {
            Apply::Entry(entry) => {
                if let Payload::Command(Command(bytes)) = entry.payload {
                    self.counter.value = self.counter.value.wrapping_add(number(&bytes)?);
                }
                self.counter.applied = entry.id.index;

                // The client hears of the new value only when that value is on disk.
                self.save_counter()?;
                if let Some(client) = self.clients.remove(&entry.id) {
                    self.reply(client, &format!("{}\n", self.counter.value));
                }

                // Forget the clients of earlier entries. This server will never apply their entries: another leader has
                // replaced them, or a snapshot covers them.
                self.clients.retain(|waiting, _| *waiting > entry.id);
            }
            Apply::Restore(snapshot) => {
                println!("restores the snapshot {snapshot}");
                self.counter = Counter {
                    applied: snapshot.last.index,
                    value: number(&snapshot.reference)?,
                };
                self.save_counter()?;
            }
            // The whole state is the 8 bytes of the value, so the log stores them in place of a reference to a file.
            Apply::TakeSnapshot(through) => {
                self.step(Input::Compact {
                    through,
                    length: 8,
                    reference: self.counter.value.to_le_bytes().into(),
                });
            }
            // This host never asks for a read.
            Apply::Read(_) => {}
        }
        Ok(())
    }

    fn save_counter(&self) -> Result<()> {
        save(&self.dir.join("counter"), &self.counter)?;
        println!("{:?}", self.counter);
        Ok(())
    }

    fn reply(&self, client: SocketAddr, text: &str) {
        _ = self.socket.send_to(text.as_bytes(), client);
    }

    /// Sends a message. If that fails, it is lost, which Raft tolerates.
    fn send(&self, to: ServerId, message: &Message) -> Result<()> {
        _ = self
            .socket
            .send_to(&postcard::to_vec(message)?, address(to)?);
        Ok(())
    }
}

fn address(server: ServerId) -> Result<SocketAddr> {
    let (_, port) = SERVERS
        .into_iter()
        .find(|(id, _)| *id == server)
        .ok_or("there is no such server")?;
    Ok(([127, 0, 0, 1], port).into())
}

fn number(bytes: &[u8]) -> Result<u64> {
    Ok(u64::from_le_bytes(bytes.try_into()?))
}

fn load<T: DeserializeOwned + Default>(path: &Path) -> Result<T> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(T::default()),
        bytes => Ok(postcard::from_bytes(&bytes?)?),
    }
}

/// Replaces a file durably. After a crash, it has the old value or the new one.
fn save(path: &Path, value: &impl Serialize) -> Result<()> {
    let mut file = File::create(path.with_extension("tmp"))?;
    file.write_all(&postcard::to_vec(value)?)?;
    file.sync_all()?;
    fs::rename(path.with_extension("tmp"), path)?;

    // Unix saves the new name with the directory, and Windows with the file.
    if cfg!(unix) {
        file = File::open(path.with_file_name("."))?;
    }
    Ok(file.sync_all()?)
}
