//! Drivers on a network and with disks that take no time, for the tests of `Driver`.

use std::collections::BTreeMap;
use std::convert::Infallible;

use raftlab_core::{
    Answer, Apply, Batch, Command, Config, Driver, Durable, Index, Input, LogId, Message, Options,
    Output, ServerId, Span, Term, Time, Timer, Timing, Voters,
};

pub const N1: ServerId = ServerId(1);
pub const N2: ServerId = ServerId(2);
pub const MS: u64 = 1000;

/// Leader n1, which the test drives, with followers that write at once.
pub struct Cluster {
    pub now: Time,
    pub leader: Driver,
    /// Disk of the leader.
    pub disk: Durable,
    pub followers: BTreeMap<ServerId, Driver>,
}

pub fn config(id: u64) -> Config {
    Config::new(ServerId(id), Voters::new([1, 2, 3].map(ServerId))).unwrap()
}

/// Returns options with a heartbeat interval of 100 ms, and an election timeout of 1 s.
pub fn timed() -> Options {
    Options {
        timing: Timing::new(Span(100 * MS), Span(1000 * MS)).ok(),
        ..Options::default()
    }
}

pub fn start(config: Config, options: Options) -> Driver {
    Driver::start(config, Durable::default(), options, Time(0))
}

pub fn written(batch: Batch) -> Input {
    let Ok(confirmation) = batch.write(|_| Ok::<(), Infallible>(()));
    confirmation
}

/// Returns the id of an entry of term 1.
pub fn at(index: u64) -> LogId {
    LogId::new(Term(1), Index(index))
}

pub fn committed(work: &[Apply]) -> Vec<LogId> {
    work.iter()
        .filter_map(|work| {
            if let Apply::Entry(entry) = work {
                Some(entry.id)
            } else {
                None
            }
        })
        .collect()
}

/// Passes in one input, and takes the output.
pub fn step(driver: &mut Driver, input: Input) -> Output {
    driver.step(Time(0), input);
    driver.output()
}

/// Takes outputs and confirms their batches until the disk is idle. Returns the messages, and the work for the state
/// machine.
pub fn drain(
    driver: &mut Driver,
    now: Time,
    disk: &mut Durable,
) -> (Vec<(ServerId, Message)>, Vec<Apply>) {
    let mut messages = Vec::new();
    let mut work = Vec::new();
    loop {
        let output = driver.output();
        messages.extend(output.messages);
        work.extend(output.apply);
        let Some(batch) = output.batch else {
            return (messages, work);
        };
        batch.writes().iter().for_each(|write| disk.apply(write));
        driver.step(now, written(batch));
    }
}

/// Delivers a message of n1 to a follower, and returns its replies.
pub fn deliver(follower: &mut Driver, message: Message) -> Vec<Input> {
    let from = follower.raft().id();
    let log = follower.raft().log().clone();
    follower.step(Time(0), Input::Receive { from: N1, message });
    let (replies, _) = drain(
        follower,
        Time(0),
        &mut Durable {
            log,
            ..Durable::default()
        },
    );
    replies
        .into_iter()
        .map(|(_, message)| Input::Receive { from, message })
        .collect()
}

impl Cluster {
    /// Creates a cluster of three in which n1 leads, and its no-op is committed.
    pub fn new(options: Options) -> Cluster {
        Cluster::of(config(1), options)
    }

    /// Creates such a cluster of the voters in the leader's configuration.
    pub fn of(leader: Config, options: Options) -> Cluster {
        let members = leader.initial_membership();
        let follower = |id| {
            (
                id,
                start(
                    Config::new(id, members.voters().clone()).unwrap(),
                    Options::default(),
                ),
            )
        };
        let followers = members.servers().skip(1).map(follower).collect();
        let mut cluster = Cluster {
            now: Time(0),
            leader: start(leader, options),
            disk: Durable::default(),
            followers,
        };
        cluster.step(Input::Timeout(Timer::Election));
        assert_eq!(committed(&cluster.settle()), [at(1)]);
        cluster
    }

    pub fn step(&mut self, input: Input) -> Option<Answer> {
        self.leader.step(self.now, input)
    }

    pub fn propose(&mut self, command: &[u8]) -> Option<Answer> {
        self.step(Input::Propose(Command::new(command)))
    }

    /// Writes the leader's batches, and returns its messages without delivering them.
    pub fn sent(&mut self) -> Vec<(ServerId, Message)> {
        drain(&mut self.leader, self.now, &mut self.disk).0
    }

    /// Delivers messages to the followers that exist, and returns their replies.
    pub fn replies(&mut self, messages: Vec<(ServerId, Message)>) -> Vec<Input> {
        let reply = |(to, message)| Some(deliver(self.followers.get_mut(&to)?, message));
        messages.into_iter().filter_map(reply).flatten().collect()
    }

    /// Delivers messages, and passes the replies to the leader.
    pub fn exchange(&mut self, messages: Vec<(ServerId, Message)>) {
        self.replies(messages)
            .into_iter()
            .for_each(|reply| _ = self.step(reply));
    }

    /// Delivers messages and writes batches until nothing is left to do. Returns the work for the leader's state machine.
    pub fn settle(&mut self) -> Vec<Apply> {
        let mut all = Vec::new();
        loop {
            let (messages, work) = drain(&mut self.leader, self.now, &mut self.disk);
            all.extend(work);
            if messages.is_empty() {
                return all;
            }
            self.exchange(messages);
        }
    }
}
