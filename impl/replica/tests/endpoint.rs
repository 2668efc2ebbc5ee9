//! Two endpoints, and a network between them that the test controls.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use proptest::collection::vec;
use proptest::prelude::*;
use raftlab_api::peers::Peers;
use raftlab_api::protocol::Protocol;
use raftlab_core::{
    Body, Command, Config, Durable, Entry, Index, LogId, Message, Payload, ServerId, Term, Time,
    Voters,
};
use raftlab_replica::network::endpoint::{Datagram, Effects, Endpoint};
use raftlab_replica::network::wire::{Content, Part, Received};
use raftlab_replica::replica::Replica;
use raftlab_replica::storage::amnesia::AmnesiaGuard;
use raftlab_replica::storage::disk::MemoryDisk;
use raftlab_replica::storage::wal::{Identity, Wal};
use raftlab_replica::store::Store;

const N1: ServerId = ServerId(1);
const N2: ServerId = ServerId(2);

/// Time that a datagram takes, in microseconds.
const LATENCY: u64 = 1000;

/// Returns the only address at which a server listens.
fn address(server: ServerId) -> SocketAddr {
    format!("10.0.0.{}:7001", server.0).parse().unwrap()
}

struct Pair {
    endpoints: BTreeMap<ServerId, Endpoint>,
    now: Time,
    in_flight: Vec<(Time, Datagram)>,
    /// Extra delay of each next datagram, or `None` if it is lost. When they are used up, the network is perfect.
    fates: Vec<Option<u64>>,
    /// Messages that have reached a replica.
    delivered: Vec<Message>,
}

impl Pair {
    fn new(listed: &str) -> Pair {
        let listed: Peers = listed.parse().unwrap();
        let mut pair = Pair {
            endpoints: [N1, N2].map(|id| (id, endpoint(id, &listed))).into(),
            now: Time(0),
            in_flight: Vec::new(),
            fates: Vec::new(),
            delivered: Vec::new(),
        };
        for id in [N1, N2] {
            pair.call(id, |endpoint, now, effects| {
                endpoint.start(listed.clone(), now, effects);
            });
        }
        pair.run();
        pair
    }

    fn connected() -> Pair {
        Pair::new("n1=10.0.0.1:7001,n2=10.0.0.2:7001")
    }

    fn call(&mut self, id: ServerId, call: impl FnOnce(&mut Endpoint, Time, &mut Effects)) {
        let mut effects = Effects::default();
        call(self.endpoints.get_mut(&id).unwrap(), self.now, &mut effects);

        self.delivered
            .extend(effects.messages.into_iter().map(|(_, message)| message));
        for datagram in effects.datagrams {
            if let Some(delay) = self.fates.pop().unwrap_or(Some(0))
                && datagram.destination == address(datagram.to)
            {
                self.in_flight
                    .push((Time(self.now.0 + LATENCY + delay), datagram));
            }
        }
    }

    fn send(&mut self, message: Message) {
        self.call(N1, |endpoint, now, effects| {
            endpoint.send(N2, message, now, effects);
        });
    }

    /// Lets time pass until nothing is in flight, and no endpoint waits.
    fn run(&mut self) {
        loop {
            self.in_flight.sort_by_key(|(arrival, _)| *arrival);
            let arrival = self.in_flight.first().map(|(arrival, _)| *arrival);
            let Some(next) = arrival
                .into_iter()
                .chain(self.endpoints[&N2].next_due())
                .min()
            else {
                return;
            };
            self.now = next.max(self.now);

            self.call(N2, Endpoint::wake);
            if arrival == Some(next) {
                let (_, datagram) = self.in_flight.remove(0);
                self.deliver(datagram);
            }
        }
    }

    fn deliver(&mut self, datagram: Datagram) {
        let from = if datagram.to == N1 { N2 } else { N1 };
        let received = Received {
            from,
            incarnation: 1,
            header: datagram.header,
            content: datagram.content,
        };
        self.call(datagram.to, |endpoint, now, effects| {
            endpoint.receive(received, address(from), 0, now, effects);
        });
    }
}

fn endpoint(server: ServerId, listed: &Peers) -> Endpoint {
    let settings = Protocol::default().settings(1).unwrap();
    let config = Config::new(server, Voters::new([N1, N2])).unwrap();
    let replica = Replica::recover(
        config,
        Durable::default(),
        Store::default(),
        settings,
        Time(0),
        None,
    );

    let identity = Identity { cluster: 1, server };
    let mut wal = Wal::open(MemoryDisk::default(), identity, 4096)
        .unwrap()
        .wal;
    let guard = AmnesiaGuard::start(&mut wal, 1, vec![N1, N2], settings.timing).unwrap();
    Endpoint::new(&replica, guard, listed.get(server).unwrap())
}

/// Returns a message with one entry, whose command has this many bytes.
fn append(index: usize, bytes: usize) -> Message {
    let command: Vec<u8> = (0..251).cycle().skip(index).take(bytes).collect();
    let entry = Entry {
        id: LogId::new(Term(1), Index(index as u64)),
        payload: Payload::Command(Command::new(&command)),
    };
    let body = Body::append_entries(LogId::ZERO, vec![entry], Index(0));
    Message {
        term: Term(1),
        body,
    }
}

/// Sends messages of these sizes at once, and returns them with those that arrive. `fates` begins with the first datagram.
fn exchange(sizes: &[usize], fates: &[Option<u64>]) -> (Vec<Message>, Vec<Message>) {
    let mut pair = Pair::connected();
    pair.fates = fates.iter().rev().copied().collect();
    let sent: Vec<_> = (0..)
        .zip(sizes)
        .map(|(index, bytes)| append(index, *bytes))
        .collect();
    for message in &sent {
        pair.send(message.clone());
    }
    pair.run();
    (sent, pair.delivered)
}

#[test]
fn large_messages_arrive_in_order_although_datagrams_are_lost_and_overtaken() {
    let (sent, delivered) = exchange(&[3000; 4], &[Some(500), None]);
    assert_eq!(delivered, sent);
}

#[test]
fn on_a_quiet_link_raft_sees_loss_and_reordering() {
    let (sent, delivered) = exchange(&[10; 3], &[Some(500), None]);
    assert_eq!(delivered, [sent[2].clone(), sent[0].clone()]);
}

#[test]
fn a_long_gap_is_left_to_raft() {
    let (sent, delivered) = exchange(&[30_000; 2], &[None]);
    assert_eq!(delivered, sent[1..]);
}

#[test]
fn of_the_addresses_of_a_host_name_the_live_one_is_used() {
    let mut pair = Pair::new("n1=one:7001,n2=two:7001");
    for (id, peer, name) in [(N1, N2, "two:7001"), (N2, N1, "one:7001")] {
        let found = vec![address(ServerId(9)), address(peer)];
        pair.call(id, |endpoint, now, effects| {
            endpoint.resolve(peer, &name.parse().unwrap(), found, now, effects);
        });
    }
    pair.run();

    pair.send(append(1, 10));
    pair.run();
    assert_eq!(pair.delivered, [append(1, 10)]);
}

fn number() -> impl Strategy<Value = u64> {
    prop_oneof![4 => 0u64..40, 1 => any::<u64>(), 1 => Just(u64::MAX)]
}

proptest! {
    #[test]
    fn whatever_arrives_was_sent(
        sizes in vec(prop_oneof![0usize..100, 900usize..5000, Just(65_400)], 1..30),
        fates in vec(prop::option::weighted(0.7, 0u64..10_000), 0..300),
    ) {
        let (sent, delivered) = exchange(&sizes, &fates);
        prop_assert!(delivered.iter().all(|message| sent.contains(message)));
    }

    #[test]
    fn no_part_and_no_request_causes_a_panic(
        numbers in vec((number(), number()), 1..40),
    ) {
        let mut pair = Pair::connected();
        for (position, other) in numbers {
            pair.send(append(1, 2000));
            let (_, datagram) = pair.in_flight.last_mut().unwrap();
            datagram.content = Content::Part(Part {
                start: position,
                length: u32::try_from(other).unwrap_or(u32::MAX),
                offset: u32::try_from(other / 3).unwrap_or(u32::MAX),
                waits_from: position / 2,
                bytes: vec![1; 9].into(),
            });
        }
        pair.run();
    }
}
