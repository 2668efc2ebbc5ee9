//! Random scenarios. Each has its own mix of faults (swarm testing), and ends with a healthy cluster that must work.

use raftlab_scenario::{Fault, Scenario};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

use crate::plan::{LATE_REQUESTS, PAUSES, SNAPSHOTS, has_flag};
use crate::stage::Stage;

/// Time for progress after the last fault. The course allows 10 seconds.
const RECOVERY: &str = "30s";

/// A kind of fault that the course's tester never injects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extra {
    PausedGoroutines,
    LateRequests,
    /// A cut that is not a partition into groups: it is one-way, or a third server reaches both sides.
    PartialCuts,
}

impl Extra {
    pub const ALL: [Extra; 3] = [
        Extra::PausedGoroutines,
        Extra::LateRequests,
        Extra::PartialCuts,
    ];

    pub fn is_in(self, scenario: &Scenario) -> bool {
        let (servers, _) = scenario.founding();
        let is_partial = |fault: &Fault| match fault {
            Fault::Partition {
                from,
                to,
                is_one_way,
            } => *is_one_way || ((from.len() + to.len()) as u64) < servers,
            _ => false,
        };
        let mut faults = scenario
            .statements
            .iter()
            .filter_map(|statement| statement.command.fault());

        match self {
            Extra::PausedGoroutines => has_flag(scenario, PAUSES),
            Extra::LateRequests => has_flag(scenario, LATE_REQUESTS),
            Extra::PartialCuts => faults.any(is_partial),
        }
    }
}

#[derive(Clone, Copy)]
enum Move {
    Write,
    WriteAnywhere,
    Isolate,
    Partition,
    PartialCut,
    Unreliable,
    Heal,
    Kill,
    Restart,
    StartAll,
}

struct Writer {
    random: ChaCha8Rng,
    servers: u64,
    lines: Vec<String>,
}

/// Returns the scenario of a seed, with only those faults that a solution at this stage must survive.
pub fn scenario(seed: u64, stage: Stage, has_extras: bool) -> Scenario {
    let mut writer = Writer {
        random: ChaCha8Rng::seed_from_u64(seed),
        servers: 0,
        lines: Vec::new(),
    };
    writer.servers = writer.pick(&[3, 3, 3, 5]);
    writer.begin(seed, stage, has_extras);

    let moves = writer.mix(stage, has_extras);
    for _ in 0..writer.pick(&[10, 25, 50]) {
        let next = writer.pick(&moves);
        writer.make(next);
        let wait = writer.pick(&["", "", "2ms", "10ms", "50ms", "150ms", "400ms", "1s"]);
        if !wait.is_empty() {
            writer.lines.push(format!("wait {wait}"));
        }
    }

    writer.lines.push("heal".into());
    if stage >= Stage::Persistence {
        writer.lines.push("start all".into());
    }
    let goal = if stage == Stage::Elections {
        "leader"
    } else {
        "all caught up"
    };
    writer
        .lines
        .push(format!("expect {goal} within {RECOVERY}"));
    Scenario::parse("random", &writer.lines.join("\n")).expect("the lines are well formed")
}

impl Writer {
    fn below(&mut self, limit: u64) -> u64 {
        self.random.next_u64() % limit
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.next_u32() as usize % choices.len()]
    }

    /// Returns the names of all servers in a random order.
    fn shuffled(&mut self) -> Vec<String> {
        let mut names: Vec<_> = (1..=self.servers)
            .map(|number| format!("n{number}"))
            .collect();
        names.sort_by_cached_key(|_| self.random.next_u64());
        names
    }

    /// Returns the server that a fault hits. Half of the time, it is the leader.
    fn victim(&mut self) -> String {
        if self.below(2) == 0 {
            "leader".into()
        } else {
            self.shuffled().remove(0)
        }
    }

    fn begin(&mut self, seed: u64, stage: Stage, has_extras: bool) {
        let mut words = vec![format!("up {}", self.servers)];
        if stage == Stage::Snapshots && self.below(4) > 0 {
            words.push(format!("{SNAPSHOTS} {}", self.pick(&[1, 2, 3, 5, 10])));
        }
        if has_extras && self.below(2) == 0 {
            words.push(format!("{PAUSES} 60s"));
        }
        if has_extras && self.below(2) == 0 {
            words.push(format!("{LATE_REQUESTS} true"));
        }
        self.lines.extend([
            "# Random faults.".into(),
            words.join(" "),
            format!("seed {seed}"),
        ]);
    }

    /// Returns the moves of this scenario. The more often one is listed, the more often it is made.
    fn mix(&mut self, stage: Stage, has_extras: bool) -> Vec<Move> {
        let mut optional = vec![Move::Isolate, Move::Partition, Move::Unreliable, Move::Heal];
        let mut moves = vec![Move::Heal];
        if has_extras {
            optional.push(Move::PartialCut);
        }
        if stage >= Stage::Replication {
            optional.extend([Move::Write, Move::WriteAnywhere]);
            moves.extend([Move::Write; 3]);
        }
        if stage >= Stage::Persistence {
            optional.extend([Move::Kill, Move::Restart, Move::StartAll]);
            moves.push(Move::StartAll);
        }

        for kind in optional {
            let weight = self.pick(&[0, 1, 3]);
            moves.extend(std::iter::repeat_n(kind, weight));
        }
        moves
    }

    fn make(&mut self, next: Move) {
        let names = self.shuffled();
        let put = format!("put x {}", self.lines.len());
        let lines = match next {
            Move::Write => vec![put; self.pick(&[1, 1, 2, 4])],
            Move::WriteAnywhere => names
                .iter()
                .map(|name| format!("{put} to {name}"))
                .collect(),
            Move::Isolate => vec![format!("isolate {}", self.victim())],
            Move::Partition => {
                let (minority, majority) = names.split_at(names.len() / 2);
                vec![
                    "heal".into(),
                    format!("partition {} | {}", minority.join(","), majority.join(",")),
                ]
            }
            Move::PartialCut => {
                vec![format!(
                    "partition {} | {}{}",
                    names[0],
                    names[1],
                    self.pick(&["", " one-way"])
                )]
            }
            Move::Unreliable => {
                let fault =
                    self.pick(&["drop 10% jitter 27ms", "jitter 300ms", "drop 10% jitter 2s"]);
                let others = names[1..].iter();
                others
                    .map(|other| format!("link {} {other} {fault}", names[0]))
                    .collect()
            }
            Move::Heal => vec!["heal".into()],
            Move::Kill => vec![format!("kill {}", self.victim())],
            Move::Restart if self.below(4) == 0 => vec!["cut-power all".into(), "start all".into()],
            Move::Restart => vec![format!("kill {}", self.victim()), "start all".into()],
            Move::StartAll => vec!["start all".into()],
        };
        self.lines.extend(lines);
    }
}
