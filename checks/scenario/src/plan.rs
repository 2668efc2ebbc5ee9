//! Random scenarios: settings, clients and faults from a seed, then a repair, and what the cluster must withstand after it.
//!
//! A [`Plan`] is the part of a scenario that is drawn. It can be shrunk: [`Plan::text`] adapts the ending to the faults
//! that are left. Results are published by seed, so the order of calls to the random number generator must not change.

mod ending;
mod faults;
mod procedures;
mod random;
mod requests;

use std::time::Duration;

use raftlab_core::NodeId;
use raftlab_node::wal::Damage;

pub use self::ending::{Check, LIVENESS, LargeCheck};
use self::ending::{LARGE_FLAGS, lost_by};
use self::faults::Faults;
pub use self::procedures::Task;
use self::random::Random;
use crate::{Command, DataFault, Fault, Load, Proposal, Scenario, Target, Time};

/// Ways in which a server loses data that it has acknowledged.
pub const LOSSES: [DataFault; 4] = [
    DataFault::Wipe,
    DataFault::Restore,
    DataFault::Rot(Damage::Zeros),
    DataFault::Rot(Damage::LastSegment),
];

/// Maximum number of the cores' inputs plus the log entries in them. A run only exceeds it if servers exchange messages
/// without end.
const INPUTS_MAX: u64 = 5_000_000;

/// Every seed that is a multiple of this has large values, and ends with a [`LargeCheck`]. These checks take turns, so
/// that a short series of seeds has them all.
const LARGE_EVERY: u64 = 8;

/// Lines that wait until a cluster works again.
const RECOVERS: &str =
    "expect a request succeeds within 20s\nexpect members caught up within 20s\n";

/// The random choices of a scenario.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Seed of the plan and of its run.
    pub seed: u64,
    /// Flags of the servers.
    pub flags: String,
    /// Length of the phase in which faults are injected.
    pub duration: Duration,
    /// Faults, each with the time from the election of the first leader to its injection.
    pub faults: Vec<(Duration, Fault)>,
    /// Single requests of the kinds that a load does not send, each with its time, counted as for the faults.
    pub requests: Vec<(Duration, Command)>,
    /// Fault that the cluster must withstand after its recovery.
    pub check: Option<Check>,
    /// Loss of one server's data that the cluster must withstand at the very end, if any.
    pub loss: Option<DataFault>,
    /// Work of an operator after the recovery. Only [`Plan::with_procedures`] draws any.
    pub tasks: Vec<Task>,
    /// Initial number of servers.
    pub servers: u64,
    /// Election timeout in the flags.
    pub election: Duration,
    /// Clients.
    pub load: Load,
    /// Whether the plan is for the simulator, or for real processes.
    pub is_simulated: bool,
}

/// A part of a scenario: the name of the property that its expectations check, and its lines.
type Part = (&'static str, String);

impl Plan {
    /// Draws a plan for the simulator, with random settings and latencies.
    pub fn simulated(seed: u64, duration: Duration) -> Plan {
        let mut random = Random::new(seed);
        // In some runs the servers end up under a load that needs half of each link and each disk.
        let is_large = seed.is_multiple_of(LARGE_EVERY);
        let servers: u32 = random.choose(if is_large {
            &[3, 3, 5]
        } else {
            &[1, 2, 3, 3, 3, 3, 3, 4, 5, 5, 5]
        });
        let (pre_vote, check_quorum, disregards) =
            (!random.one_in(3), !random.one_in(4), random.one_in(3));
        let reads = random.choose(&["log", "lease", "index", "index"]);
        let (mut election_ms, mut heartbeats) = (random.between(300, 1200), random.between(4, 12));
        let (mut link, mut sync) = (
            (random.between(50, 500), random.between(500, 8000)),
            random.between(500, 6000),
        );
        // In some runs the rate is so low that whole elections pass without a write.
        let mut load = Load {
            keys: 12,
            rate: Some(random.choose(&[5, 100, 100, 100])),
            ..Load::default()
        };
        // A wrong lease seems valid only for a moment. In this time another leader must be elected and write, and the old
        // one must receive a read. So elections are slow, everything else is fast, and each server has its own clients.
        let stresses_leases = !is_large && servers >= 3 && reads == "lease" && random.one_in(2);
        if stresses_leases {
            (election_ms, heartbeats, link, sync) =
                (random.between(1000, 2000), 10, (50, 500), 500);
            load = Load {
                clients: 4 * servers + 1,
                keys: 2,
                reads: (3, 1),
                rate: Some(100 * servers),
                ..load
            };
        }
        let sizes = if is_large {
            (link, sync) = ((link.0, 500), 500);
            LARGE_FLAGS.to_string()
        } else {
            // A leader at its limit refuses reads, and a short lease ends early. Both would hide a wrong lease.
            let limits = if stresses_leases {
                String::new()
            } else {
                small_limits(&mut random)
            };
            small_sizes(&mut random, duration) + &limits
        };
        let drift_percent = random.choose(&[10, 15, 50, 50]);
        let flags = [
            format!(
                "--election-timeout {election_ms}ms --heartbeat-interval {}ms",
                election_ms / heartbeats
            ),
            format!(
                "--pre-vote {pre_vote} --check-quorum {check_quorum} --disregard-votes {disregards}"
            ),
            format!("--read-mode {reads} --max-clock-drift {drift_percent}% {sizes}"),
            format!("--segment-bytes {}", random.choose(&[4 << 10, 64 << 10])),
            format!(
                "--link-latency {}us..{}us --sync-latency 100us..{sync}us",
                link.0, link.1
            ),
            format!("--pin-clients {stresses_leases} --max-inputs {INPUTS_MAX}"),
        ];
        let checks = Check::guaranteed(
            (servers, election_ms / heartbeats),
            pre_vote,
            check_quorum,
            disregards || reads == "lease",
        );
        let turn =
            usize::try_from(seed / LARGE_EVERY % Check::LARGE.len() as u64).unwrap_or_default();
        // Few settings guarantee `OneLink`, so it is preferred where they do.
        let is_one_link = checks.contains(&Check::OneLink) && random.one_in(2);
        let check = match (is_large, is_one_link) {
            (true, _) => Check::LARGE[turn],
            (false, true) => Check::OneLink,
            (false, false) => random.choose(&checks),
        };
        let loss = (!is_large && random.one_in(3)).then(|| random.choose(&LOSSES));
        // Vary the pause between faults, so that some runs have few faults and others many.
        let (pause_ms, servers) = (random.between(100, 3000), servers.into());
        let requests = requests::draw(&mut random, duration, servers, &load);
        let lease_drift = (reads == "lease").then_some(drift_percent);
        let mut faults = Faults::new(random, servers, lease_drift).draw(duration, pause_ms, false);
        // The rare checks must not be left out because too few servers remain.
        let keeps_servers = is_large || check == Check::OneLink;
        faults.retain(|(at, fault)| *at < duration && !(keeps_servers && lost_by(fault).is_some()));
        let check = Some(check);
        let (flags, election) = (flags.join(" "), Duration::from_millis(election_ms));
        Plan {
            seed,
            flags,
            duration,
            faults,
            requests,
            check,
            loss,
            tasks: Vec::new(),
            servers,
            election,
            load,
            is_simulated: true,
        }
    }

    /// Draws a plan for real processes with their usual settings: a soak test. It may run for hours, so the cluster is
    /// repaired after each episode of faults, and must recover each time.
    pub fn real(seed: u64, duration: Duration, servers: u64) -> Plan {
        let faults = Faults::new(Random::new(seed), servers, None).draw(duration, 1500, true);
        let load = Load {
            keys: 64,
            rate: Some(200),
            ..Load::default()
        };
        let (flags, election) = (String::new(), Duration::from_secs(1));
        Plan {
            seed,
            flags,
            duration,
            faults,
            requests: Vec::new(),
            check: None,
            loss: None,
            tasks: Vec::new(),
            servers,
            election,
            load,
            is_simulated: false,
        }
    }

    /// Returns the scenario as the text of a file.
    pub fn text(&self) -> String {
        self.parts().into_iter().map(|(_, lines)| lines).collect()
    }

    /// Returns the scenario. It is parsed from the [text](Plan::text), so that a file repeats the run exactly.
    ///
    /// # Panics
    ///
    /// If [`flags`](Plan::flags) was given a flag that a scenario may not set.
    pub fn scenario(&self) -> Scenario {
        Scenario::parse("random", &self.text()).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Returns, for each step of the scenario, the name of the property that is violated if it fails.
    pub fn properties(&self) -> Vec<&'static str> {
        let parts = self.parts();
        let lines = parts
            .iter()
            .flat_map(|(property, lines)| lines.lines().map(move |line| (*property, line)));
        lines
            .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
            .map(|(property, _)| property)
            .collect()
    }

    fn parts(&self) -> Vec<Part> {
        let Plan {
            seed,
            flags,
            servers,
            ..
        } = self;
        let (duration, load) = (Time(self.duration), Command::Load(self.load.clone()));
        let mut text = format!(
            "# Random faults for {duration}, from seed {seed}.\n\nup {servers} {flags}\nseed {seed}\n{load}\n"
        );
        let mut known: Vec<_> = (1..=*servers).map(NodeId).collect();
        let (mut now, mut previous) = (Duration::ZERO, None);
        let mut requests = self
            .requests
            .iter()
            .filter(|(at, _)| *at < self.duration)
            .peekable();
        let mut requests_until = |until: Duration, now: &mut Duration| {
            let mut lines = String::new();
            while let Some((at, request)) = requests.next_if(|(at, _)| *at < until) {
                lines += &wait(at.saturating_sub(std::mem::replace(now, *at)));
                lines += &(request.to_string() + "\n");
            }
            lines
        };
        for (at, fault) in &self.faults {
            text += &requests_until(*at, &mut now);
            text += &wait(at.saturating_sub(std::mem::replace(&mut now, *at)));
            text += &if self.is_simulated {
                attempt(fault.clone(), &mut known)
            } else {
                self.for_processes(fault)
            };
            if !self.is_simulated
                && (previous.replace(fault), fault) == (Some(&Fault::Heal), &Fault::Start(None))
            {
                text += RECOVERS;
            }
        }
        text += &requests_until(self.duration, &mut now);
        text += &wait(self.duration.saturating_sub(now));
        if !self.is_simulated {
            return vec![(
                LIVENESS,
                text + "stop-load\nexpect all caught up within 20s\n",
            )];
        }
        [vec![(LIVENESS, text)], self.ending(&known)].concat()
    }

    /// Returns the lines of a fault on real processes. If it needs the simulator or might have no effect, they have a
    /// similar one instead. Servers that join are removed again, and the initial ones stay, so the cluster does not grow
    /// or shrink over time.
    fn for_processes(&self, fault: &Fault) -> String {
        match *fault {
            Fault::CutPower(Some(server)) | Fault::FailWrite(server) => {
                self.for_processes(&Fault::Kill(server))
            }
            Fault::CutPower(None) => (1..=self.servers)
                .map(|server| format!("try kill n{server}\n"))
                .collect::<Vec<_>>()
                .concat(),
            Fault::Propose(Proposal::Add(server)) => {
                format!("add {server}\n{RECOVERS}remove {server}\n")
            }
            Fault::Propose(Proposal::Demote(server)) => {
                format!("demote {server}\n{RECOVERS}promote {server}\n")
            }
            Fault::Propose(Proposal::Promote(_) | Proposal::Remove(_)) | Fault::Data(..) => {
                String::new()
            }
            // Use a link of the leader: followers send each other nothing, so a fault between them would never fire.
            Fault::Link { fault, .. } => {
                format!(
                    "try {}\n",
                    Fault::Link {
                        from: Target::Leader,
                        to: Target::Follower,
                        fault,
                        is_one_way: false
                    }
                )
            }
            _ => attempt(fault.clone(), &mut (1..=self.servers).map(NodeId).collect()),
        }
    }
}

/// Draws the flags for messages, snapshots and rare events in a run with small values.
fn small_sizes(random: &mut Random, duration: Duration) -> String {
    let compaction = random.choose(&[
        "count 0",
        "count 20",
        "count 20",
        "count 100",
        "count 500",
        "bytes 4KB",
    ]);
    let message_entries = random.choose(&[1, 4, 1024]);

    // If a thousand messages overtake each other, a window that cannot shrink is sent again and again.
    let large_window = 64_000.min(2000 * message_entries);
    let (window_min, window_max) = random.choose(&[
        (1, 1),
        (400, 400),
        (large_window, large_window),
        (200, large_window),
    ]);

    [
        format!("--snapshot-{compaction}"),
        format!(
            "--disk-io {}",
            if random.one_in(4) {
                "inline"
            } else {
                "parallel"
            }
        ),
        format!("--message-entries {message_entries}"),
        format!("--mtu {}", random.choose(&[576, 1500, 1500, 9000])),
        format!("--chunk-bytes {}", random.choose(&[64, 1000])),
        format!("--window-bytes {window_min}..{window_max}"),
        format!("--kept-bytes {}", random.choose(&[0, 1000, 64_000])),
        format!("--reorder {}", !random.one_in(3)),
        format!(
            "--buggify {}",
            Time(if random.one_in(4) {
                Duration::ZERO
            } else {
                duration
            })
        ),
    ]
    .join(" ")
}

/// Draws the limits that a real server reaches only after a long time or under a heavy load, so that a short run
/// reaches them. Returns their flags, each after a space.
///
/// Each limit keeps its real value in some runs, because a server that refuses requests can hide other bugs.
fn small_limits(random: &mut Random) -> String {
    let choices = [
        ("max-uncommitted", ["3", "8"]),
        ("max-wait", ["1s", "3s"]),
        ("max-sessions", ["4", "6"]),
        ("applied-at-once", ["1", "5"]),
    ];

    let mut flags = String::new();
    for (name, values) in choices {
        if random.one_in(3) {
            flags.extend([" --", name, " ", random.choose(&values)]);
        }
    }
    flags
}

fn wait(time: Duration) -> String {
    if time.is_zero() {
        String::new()
    } else {
        format!("wait {}\n", Time(time))
    }
}

/// Returns the line of a fault that is skipped if it is not possible at that time: the generator does not know which
/// servers will be running. Servers that have not joined are left out. One that joins is added to `known`.
fn attempt(mut fault: Fault, known: &mut Vec<NodeId>) -> String {
    if let Fault::Propose(Proposal::Add(server)) = fault {
        known.push(server);
    }
    let mut is_possible = fault.servers().iter().all(|server| known.contains(server));
    if let Fault::Partition { from, to, .. } = &mut fault {
        for side in [&mut *from, &mut *to] {
            side.retain(|target| target.server().is_none_or(|server| known.contains(&server)));
        }
        is_possible = !from.is_empty() && !to.is_empty();
    }
    if is_possible {
        format!("try {fault}\n")
    } else {
        String::new()
    }
}
