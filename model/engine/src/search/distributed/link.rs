//! Messages between the processes, as a timely dataflow with one worker in each process.
//!
//! ```text
//! input ──(to the owner)──▶ owner ──(back to the asker)──▶ asker ──▶ probe
//! ```
//!
//! The timestamp is the number of the round. An owner holds the capability of a query until it has answered. So when
//! the probe has passed a round, no process will send queries in it any more, and all answers have arrived. Answers
//! are computed outside the dataflow, between two of its steps, because that is where the table is.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::net::Shutdown;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use raftlab_common::panics::catch;
use timely::communication::Allocator;
use timely::communication::Hooks;
use timely::communication::allocator::ProcessBuilder;
use timely::communication::allocator::zero_copy::initialize::{
    CommsGuard, initialize_networking_from_sockets,
};
use timely::communication::allocator::zero_copy::stream::Stream as _;
use timely::container::CapacityContainerBuilder;
use timely::dataflow::channels::pact::{Exchange, Pipeline};
use timely::dataflow::operators::{Capability, Input, Operator, Probe};
use timely::dataflow::{InputHandle, ProbeHandle, Scope};
use timely::scheduling::Activator;
use timely::worker::Worker;

use super::connection::{Connection, Health, connect};
use super::message::{Packet, Payload, Status};
use crate::api::error::Error;
use crate::api::settings::Cluster;

/// Time for which a process that has lost another one still receives, and then sends, before it ends.
const LAST_EXCHANGE: Duration = Duration::from_millis(100);

/// Container for packets that are sent together.
type Packets = CapacityContainerBuilder<Vec<Packet>>;

/// A query that this process has not answered yet.
pub(crate) struct Query {
    pub from: u32,
    pub number: u64,
    pub fingerprints: Vec<u64>,
    /// Keeps the round open until the query is answered.
    capability: Capability<u64>,
}

/// The answer of the process `from` to the query with this `number`.
pub(crate) struct Answer {
    pub from: u32,
    pub number: u64,
    /// One bit for each fingerprint of the query, set if it is new.
    pub bits: Vec<u64>,
}

/// Messages that arrived, and answers to send with the next step.
#[derive(Default)]
struct Mailbox {
    queries: VecDeque<Query>,
    replies: Vec<(Capability<u64>, Packet)>,
    answers: Vec<Answer>,
    statuses: BTreeMap<(u64, u32), Status>,
    /// A process has asked to end all rounds below this number early.
    ended_below: u64,
    /// The process that another one has reported as lost.
    lost: Option<usize>,
    activator: Option<Activator>,
}

/// Access to the dataflow, through which this process exchanges messages with the others.
pub(crate) struct Link {
    pub process: u32,
    pub processes: u32,
    /// Address of each process.
    hosts: Vec<String>,
    /// Timely worker that runs the dataflow. `None` after the link was closed.
    worker: Option<Worker>,
    input: InputHandle<u64, Packets>,
    probe: ProbeHandle<u64>,
    mailbox: Rc<RefCell<Mailbox>>,
    health: Arc<Health>,
    /// All connections, to shut them down after an error.
    connections: Vec<Connection>,
    guard: Option<CommsGuard>,
    /// Number of the next status exchange.
    agreement: u64,
}

impl Link {
    /// Connects to all other processes, and starts timely, the dataflow library that carries the packets between them.
    /// Gives up if the flag `interrupt` is set.
    pub fn connect(cluster: &Cluster, interrupt: Option<&AtomicBool>) -> Result<Link, Error> {
        let to_error = |error: std::io::Error| Error::Cluster(error.to_string());
        let (sockets, health) = connect(cluster, interrupt)?;

        // Timely takes over the sockets, so keep copies with which to shut them down after an error.
        let copies = sockets.iter().flatten().map(Connection::try_clone);
        let connections = copies.collect::<Result<_, _>>().map_err(to_error)?;

        // Start timely with one worker, on our own sockets.
        let hooks = Hooks::default();
        let workers = 1;
        let inner = ProcessBuilder::new_typed_vector(workers, hooks.refill.clone(), None);
        let (mut builders, guard) =
            initialize_networking_from_sockets(inner, sockets, cluster.process, workers, hooks)
                .map_err(to_error)?;
        let builder = builders
            .pop()
            .ok_or(Error::Cluster("timely has no worker".into()))?;
        let allocator = Allocator::Tcp(builder.build());
        // Sleep when idle instead of spinning: the threads that expand states need the CPU.
        let config = timely::WorkerConfig::default().idle_spin(Duration::ZERO);
        // Pass a clock: without one, timely never puts its thread to sleep.
        let mut worker = Worker::new(config, allocator, Some(Instant::now()));

        // The link sends through `input`, finds what has arrived in `mailbox`, and learns from `probe` when all queries
        // of a round of the search have been answered. `agreement` numbers the exchanges of status between processes.
        let mailbox = Rc::new(RefCell::new(Mailbox::default()));
        let mut input = InputHandle::new();
        let mut probe = ProbeHandle::new();
        worker.dataflow(|scope| dataflow(scope, &mut input, &mut probe, &mailbox));

        let narrow = |value: usize| {
            u32::try_from(value).map_err(|_| Error::Cluster("too many processes".into()))
        };
        Ok(Link {
            process: narrow(cluster.process)?,
            processes: narrow(cluster.hosts.len())?,
            hosts: cluster.hosts.clone(),
            worker: Some(worker),
            input,
            probe,
            mailbox,
            health,
            connections,
            guard: Some(guard),
            agreement: 0,
        })
    }

    /// Returns the number of bytes written to other processes.
    pub fn written(&self) -> u64 {
        self.health.written.load(Ordering::Relaxed)
    }

    fn others(&self) -> impl Iterator<Item = u32> + use<> {
        let me = self.process;
        (0..self.processes).filter(move |&process| process != me)
    }

    fn send(&mut self, to: u32, payload: Payload) {
        self.input.send(Packet {
            from: self.process,
            to,
            payload,
        });
    }

    /// Asks the owner of these fingerprints which of them are new. The owner may be this process.
    pub fn query(&mut self, owner: u32, number: u64, fingerprints: Vec<u64>) {
        self.send(owner, Payload::Query(number, fingerprints));
    }

    /// Tells all processes to end the current round early.
    pub(crate) fn request_round_end(&mut self) {
        let round = self.round();
        let below = round + 1;
        for to in self.others() {
            self.send(to, Payload::EndRound(round));
        }

        let mut mailbox = self.mailbox.borrow_mut();
        mailbox.ended_below = mailbox.ended_below.max(below);
    }

    /// Returns whether the current round must end early.
    pub(crate) fn is_round_end_requested(&self) -> bool {
        self.mailbox.borrow().ended_below > self.round()
    }

    /// Returns the number of the current round.
    pub fn round(&self) -> u64 {
        *self.input.time()
    }

    /// Declares that this process sends no more queries in this round.
    pub(crate) fn close_round(&mut self) {
        self.input.advance_to(self.round() + 1);
    }

    /// Returns whether all processes have closed the previous rounds, and all answers to their queries have arrived.
    pub fn is_settled(&self) -> bool {
        !self.probe.less_than(self.input.time())
    }

    /// Removes and returns a query that is not answered yet.
    pub(crate) fn take_query(&mut self) -> Option<Query> {
        self.mailbox.borrow_mut().queries.pop_front()
    }

    /// Answers a query. `bits` has one bit for each fingerprint, set if it is new.
    pub fn answer(&mut self, query: Query, bits: Vec<u64>) {
        let packet = Packet {
            from: self.process,
            to: query.from,
            payload: Payload::Answer(query.number, bits),
        };
        let mut mailbox = self.mailbox.borrow_mut();
        mailbox.replies.push((query.capability, packet));
        if let Some(activator) = &mailbox.activator {
            activator.activate();
        }
    }

    /// Removes and returns the answers that arrived.
    pub(crate) fn take_answers(&mut self) -> Vec<Answer> {
        std::mem::take(&mut self.mailbox.borrow_mut().answers)
    }

    /// Advances the dataflow. If there is nothing to do, waits for messages, but at most for `wait`.
    pub fn step(&mut self, wait: Duration) -> Result<(), Error> {
        self.input.flush();
        if let Some(process) = self.health.lost() {
            return Err(self.lost(process));
        }

        // If a connection breaks after the check above, timely panics.
        let worker = &mut self.worker;
        let stepped = catch(|| {
            if let Some(worker) = worker {
                worker.step_or_park(Some(wait));
            }
        });
        match self.health.lost() {
            Some(process) => Err(self.lost(process)),
            None => stepped.map_err(Error::Cluster),
        }
    }

    /// Returns the error for the broken connection to process `noticed`, and tells the others which process is lost.
    ///
    /// That may be another one: `noticed` may have ended only because it was the first to find out.
    fn lost(&mut self, noticed: usize) -> Error {
        self.exchange_last_messages();
        let reported = self.mailbox.borrow().lost;
        let process = reported
            .filter(|process| *process != self.process as usize)
            .unwrap_or(noticed);

        for to in self.others() {
            self.send(to, Payload::Lost(process));
        }
        self.exchange_last_messages();

        Error::Lost {
            process,
            address: self.hosts[process].clone(),
            checkpoint: None,
        }
    }

    /// Runs the dataflow for [`LAST_EXCHANGE`], on the connections that still work.
    fn exchange_last_messages(&mut self) {
        let Some(worker) = &mut self.worker else {
            return;
        };
        let input = &mut self.input;
        let began = Instant::now();

        // A panic of timely would only repeat that a connection is broken.
        let _ = catch(|| {
            input.flush();
            while began.elapsed() < LAST_EXCHANGE {
                worker.step_or_park(Some(Duration::from_millis(5)));
            }
        });
    }

    /// Sends `status` to all other processes, and waits for theirs. Returns the statuses of all processes, including
    /// this one, ordered by process.
    pub fn agree(&mut self, status: Status) -> Result<Vec<Status>, Error> {
        let number = self.agreement;
        self.agreement += 1;
        let status = Status {
            number,
            from: self.process,
            ..status
        };

        for to in self.others() {
            self.send(to, Payload::Status(Box::new(status.clone())));
        }
        self.mailbox
            .borrow_mut()
            .statuses
            .insert((number, self.process), status);

        loop {
            self.step(Duration::ZERO)?;
            if let Some(statuses) = self.take_statuses(number) {
                return Ok(statuses);
            }
            self.step(Duration::from_millis(5))?;
        }
    }

    /// Removes and returns the statuses of the exchange with this number, if those of all processes have arrived.
    fn take_statuses(&self, number: u64) -> Option<Vec<Status>> {
        let statuses = &mut self.mailbox.borrow_mut().statuses;
        if !(0..self.processes).all(|from| statuses.contains_key(&(number, from))) {
            return None;
        }

        let mut taken = Vec::new();
        for from in 0..self.processes {
            taken.extend(statuses.remove(&(number, from)));
        }
        Some(taken)
    }

    /// Ends the dataflow together with all other processes.
    pub fn close(mut self) {
        let Some(mut worker) = self.worker.take() else {
            return;
        };
        let Some(guard) = self.guard.take() else {
            return;
        };

        // The dataflow ends when every process has dropped its input.
        self.health.expect_end();
        self.input = InputHandle::new();
        let health = Arc::clone(&self.health);
        let ended = catch(|| {
            while health.lost().is_none() && worker.has_dataflows() {
                worker.step_or_park(Some(Duration::from_millis(5)));
            }
            drop(worker);
        });
        health.release();

        // Dropping the guard waits for timely's threads, which could take forever if one of them is broken. In that
        // case the guard is leaked. That does no harm, because nothing after the last status exchange matters.
        if ended.is_err() || health.lost().is_some() {
            std::mem::forget(guard);
        } else {
            let _ = catch(|| drop(guard));
        }
    }
}

impl Drop for Link {
    /// Shuts down all connections if the link was not closed properly, so that no other process waits for this one.
    fn drop(&mut self) {
        let Some(guard) = self.guard.take() else {
            return;
        };
        for connection in &self.connections {
            // Fails only if the connection is already shut down.
            let _ = connection.shutdown(Shutdown::Both);
        }
        let worker = self.worker.take();
        let _ = catch(|| drop(worker));
        // The remaining threads end on their own, some of them with an irrelevant panic.
        self.health.release();
        std::mem::forget(guard);
    }
}

/// Builds the dataflow that carries all packets between the processes: input → sender → owner → asker → probe.
///
/// Each fingerprint belongs to one process, its *owner*. A process that has generated a state, the *asker*, sends a
/// query to the owner, which answers whether the state is new. Every process plays both roles. A timestamp is the
/// number of a round, and a round stays open as long as an operator holds a capability for it.
fn dataflow(
    scope: Scope<u64>,
    input: &mut InputHandle<u64, Packets>,
    probe: &mut ProbeHandle<u64>,
    mailbox: &Rc<RefCell<Mailbox>>,
) {
    let owner_mailbox = Rc::clone(mailbox);
    let asker_mailbox = Rc::clone(mailbox);

    // A timely input would hold back messages for other processes until its time advances. So they pass through an
    // operator that only forwards them, because an operator sends immediately.
    let sent = scope
        .input_from(input)
        .unary::<Packets, _, _, _>(Pipeline, "sender", |_, _| {
            move |input, output| {
                input.for_each(|capability, packets| {
                    output.session(&capability).give_container(packets);
                });
            }
        });

    // The owner puts what arrives into the mailbox, and sends the answers that it finds there. `Exchange` routes each
    // packet to the process that it is addressed to.
    let to = |packet: &Packet| u64::from(packet.to);
    let answered = sent.unary::<Packets, _, _, _>(Exchange::new(to), "owner", |_, info| {
        // Answers are computed outside the dataflow, so the link needs a way to wake this operator to send them.
        owner_mailbox.borrow_mut().activator = Some(scope.activator_for(info.address));
        move |input, output| {
            let port = output.output_index();
            let mut mailbox = owner_mailbox.borrow_mut();
            input.for_each(|capability, packets| {
                for Packet { from, payload, .. } in packets.drain(..) {
                    let Payload::Query(number, fingerprints) = payload else {
                        mailbox.arrived(from, payload);
                        continue;
                    };
                    // The query keeps a capability, so that its round stays open until it is answered. No query is
                    // lost here: `retain_least` is `None` only without a timestamp, and every packet has its round.
                    if let Some(capability) = capability.retain_least(port) {
                        mailbox.queries.push_back(Query {
                            from,
                            number,
                            fingerprints,
                            capability,
                        });
                    }
                }
            });
            for (capability, packet) in std::mem::take(&mut mailbox.replies) {
                output.session(&capability).give(packet);
            }
        }
    });

    // The asker puts the answers into the mailbox.
    let taken = answered.unary::<Packets, _, _, _>(Exchange::new(to), "asker", |_, _| {
        move |input, _| {
            input.for_each(|_, packets| {
                let mut mailbox = asker_mailbox.borrow_mut();
                for packet in packets.drain(..) {
                    mailbox.arrived(packet.from, packet.payload);
                }
            });
        }
    });
    taken.probe_with(probe);
}

impl Mailbox {
    fn arrived(&mut self, from: u32, payload: Payload) {
        match payload {
            Payload::Answer(number, bits) => self.answers.push(Answer { from, number, bits }),
            Payload::EndRound(round) => self.ended_below = self.ended_below.max(round + 1),
            Payload::Status(status) => {
                self.statuses.insert((status.number, status.from), *status);
            }
            Payload::Lost(process) => self.lost = self.lost.or(Some(process)),
            Payload::Query(..) => {}
        }
    }
}
