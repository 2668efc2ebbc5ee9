//! Random scenarios. Each has its own mix of faults (swarm testing), and ends with a healthy cluster that must work.

use raftlab_scenario::{Command, Fault, Scenario, Statement};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};

use crate::plan::{LATE_REQUESTS, PAUSES, SNAPSHOTS, has_flag};
use crate::stage::Stage;
use crate::trace::name;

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

    /// Returns the extra faults that a scenario has.
    pub fn all_in(scenario: &Scenario) -> Vec<Extra> {
        let is_in = |extra: &Extra| match extra.flag() {
            Some(flag) => has_flag(scenario, flag),
            None => scenario
                .statements
                .iter()
                .any(|line| is_partial_cut(line, scenario)),
        };
        Extra::ALL.into_iter().filter(is_in).collect()
    }

    /// Returns a scenario without these faults.
    pub fn remove(extras: &[Extra], scenario: &Scenario) -> Scenario {
        let (servers, words) = scenario.founding();
        let is_removed = |flag: &str| extras.iter().any(|extra| extra.flag() == Some(flag));
        let kept = words.chunks(2).filter(|pair| !is_removed(&pair[0]));
        let flags = kept.flatten().cloned().collect();

        let mut plainer = scenario.clone();
        plainer.statements[0].command = Command::Up { servers, flags };
        if extras.contains(&Extra::PartialCuts) {
            plainer
                .statements
                .retain(|line| !is_partial_cut(line, scenario));
        }
        plainer
    }

    /// Returns the flag of `up` that turns this fault on, if it has one.
    fn flag(self) -> Option<&'static str> {
        match self {
            Extra::PausedGoroutines => Some(PAUSES),
            Extra::LateRequests => Some(LATE_REQUESTS),
            Extra::PartialCuts => None,
        }
    }
}

fn is_partial_cut(statement: &Statement, scenario: &Scenario) -> bool {
    let Some(Fault::Partition {
        from,
        to,
        is_one_way,
    }) = statement.command.fault()
    else {
        return false;
    };
    let (servers, _) = scenario.founding();
    *is_one_way || ((from.len() + to.len()) as u64) < servers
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

/// Random choices that a seed repeats.
pub struct Dice(ChaCha8Rng);

impl Dice {
    pub fn new(seed: u64) -> Dice {
        Dice(ChaCha8Rng::seed_from_u64(seed))
    }

    /// Returns a random number from 0 to `limit - 1`.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.0.next_u64() % limit
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.0.next_u32() as usize % choices.len()]
    }

    /// Returns the names of so many servers in a random order.
    pub fn shuffled_names(&mut self, servers: u64) -> Vec<String> {
        let mut names: Vec<_> = (1..=servers).map(name).collect();
        names.sort_by_cached_key(|_| self.0.next_u64());
        names
    }
}

struct Writer {
    dice: Dice,
    servers: u64,
    lines: Vec<String>,
}

/// Returns the scenario of a seed, with only those faults that a solution at this stage must survive.
pub fn scenario(seed: u64, stage: Stage, has_extras: bool) -> Scenario {
    let mut dice = Dice::new(seed);
    let servers = dice.pick(&[3, 3, 3, 5]);
    let mut writer = Writer {
        dice,
        servers,
        lines: Vec::new(),
    };
    writer.begin(seed, stage, has_extras);

    let moves = writer.mix(stage, has_extras);
    for _ in 0..writer.dice.pick(&[10, 25, 50]) {
        let next = writer.dice.pick(&moves);
        writer.make(next);
        let wait = writer
            .dice
            .pick(&["", "", "2ms", "10ms", "50ms", "150ms", "400ms", "1s"]);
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
    /// Returns the server that a fault hits. Half of the time, it is the leader.
    fn victim(&mut self) -> String {
        if self.dice.below(2) == 0 {
            "leader".into()
        } else {
            self.dice.shuffled_names(self.servers).remove(0)
        }
    }

    fn begin(&mut self, seed: u64, stage: Stage, has_extras: bool) {
        let mut words = vec![format!("up {}", self.servers)];
        if stage == Stage::Snapshots && self.dice.below(4) > 0 {
            words.push(format!("{SNAPSHOTS} {}", self.dice.pick(&[1, 2, 3, 5, 10])));
        }
        if has_extras && self.dice.below(2) == 0 {
            words.push(format!("{PAUSES} 60s"));
        }
        if has_extras && self.dice.below(2) == 0 {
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
            let weight = self.dice.pick(&[0, 1, 3]);
            moves.extend(std::iter::repeat_n(kind, weight));
        }
        moves
    }

    fn make(&mut self, next: Move) {
        let names = self.dice.shuffled_names(self.servers);
        let put = format!("put x {}", self.lines.len());
        let lines = match next {
            Move::Write => vec![put; self.dice.pick(&[1, 1, 2, 4])],
            Move::WriteAnywhere => names
                .iter()
                .map(|name| format!("{put} to {name}"))
                .collect(),

            Move::Isolate => vec![format!("isolate {}", self.victim())],
            Move::Partition => {
                let (minority, majority) = names.split_at(names.len() / 2);
                let partition =
                    format!("partition {} | {}", minority.join(","), majority.join(","));
                vec!["heal".into(), partition]
            }
            Move::PartialCut => {
                let direction = self.dice.pick(&["", " one-way"]);
                vec![format!("partition {} | {}{direction}", names[0], names[1])]
            }

            Move::Unreliable => {
                let fault =
                    self.dice
                        .pick(&["drop 10% jitter 27ms", "jitter 300ms", "drop 10% jitter 2s"]);
                let link = |other| format!("link {} {other} {fault}", names[0]);
                names[1..].iter().map(link).collect()
            }
            Move::Heal => vec!["heal".into()],

            Move::Kill => vec![format!("kill {}", self.victim())],
            Move::Restart if self.dice.below(4) == 0 => {
                vec!["cut-power all".into(), "start all".into()]
            }
            Move::Restart => vec![format!("kill {}", self.victim()), "start all".into()],
            Move::StartAll => vec!["start all".into()],
        };
        self.lines.extend(lines);
    }
}
