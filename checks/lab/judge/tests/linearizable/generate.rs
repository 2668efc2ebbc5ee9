//! Generates linearizable histories. Each operation on a correct register takes effect at a random moment between
//! request and response.

use std::collections::BTreeMap;

use raftlab_judge::history::{Action, History, Operation, Outcome};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// The mix of operations.
#[derive(Clone, Copy, Debug)]
pub struct Mix {
    pub clients: u64,
    pub keys: u64,
    /// Number of different values, or 0 if each value is written only once.
    pub values: u64,
    /// Percentage of operations without a response.
    pub unknown_percent: u64,
    /// True if there are deletes, and cas operations that expect or write no value.
    pub has_deletes: bool,
}

impl Mix {
    /// Returns a mix of all operations, in which each value is written only once.
    pub fn all(clients: u64, keys: u64) -> Mix {
        Mix {
            clients,
            keys,
            values: 0,
            unknown_percent: 4,
            has_deletes: true,
        }
    }
}

/// Clients and registers in virtual time.
pub struct Run {
    rng: ChaCha8Rng,
    mix: Mix,
    values: BTreeMap<String, Option<String>>,
    written: u64,
}

impl Run {
    pub fn new(seed: u64, mix: Mix) -> Run {
        Run {
            rng: ChaCha8Rng::seed_from_u64(seed),
            mix,
            values: BTreeMap::new(),
            written: 0,
        }
    }

    /// Returns a history of this length. Each client has one operation at a time. Operations without a response take
    /// effect at any later time, or never.
    pub fn history(mut self, operations: usize) -> History {
        // First draw the times and outcomes. An operation that takes effect waits in `by_moment`, sorted by the moment
        // of its effect and its number. Its action is drawn later, when the value of its key at that moment is known.
        let mut by_moment: BTreeMap<(u64, u64), Operation> = BTreeMap::new();
        let mut client_free_at: Vec<u64> = vec![0; usize::try_from(self.mix.clients).unwrap()];
        let mut finished = Vec::new();
        for number in 0..operations as u64 {
            let client = number % self.mix.clients;
            let place = usize::try_from(client).unwrap();
            let start = client_free_at[place] + self.below(50);
            let takes_effect = start + self.below(100);
            let end = takes_effect + self.below(100);
            client_free_at[place] = end + 1;

            let key = format!("k{}", self.below(self.mix.keys));
            let is_unknown = self.below(100) < self.mix.unknown_percent;
            let is_failed = self.below(100) < 2;
            let outcome = match (is_failed, is_unknown) {
                (true, _) => Outcome::Failed,
                (_, true) => Outcome::Unknown,
                _ => Outcome::Done,
            };
            // The action is replaced later. So is `end_us`, by `None`, if the outcome is failed or unknown.
            let placeholder = Action::Get;
            let operation = Operation {
                end_us: Some(end),
                ..Operation::new(client, key, placeholder, (start, end), outcome)
            };

            // Half of the operations without a response never take effect. The others may do so long after their end.
            let late = if is_unknown { self.below(20_000) } else { 0 };
            let is_lost = is_unknown && self.below(2) == 0;
            if is_lost || is_failed {
                let action = self.action(&operation.key);
                finished.push(Operation {
                    action,
                    end_us: None,
                    ..operation
                });
            } else {
                by_moment.insert((takes_effect + late, number), operation);
            }
        }

        // Then execute the operations in the order of their effects, which makes the history linearizable.
        for (_, operation) in by_moment {
            finished.push(self.execute(operation));
        }
        finished.sort_by_key(|operation| operation.start_us);
        History::new(finished).expect("it is a history")
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    fn execute(&mut self, operation: Operation) -> Operation {
        let action = self.action(&operation.key);
        let current = self.values.entry(operation.key.clone()).or_default();
        let before = current.clone();
        let outcome = match &action {
            Action::Get => Outcome::Read(before),
            Action::Put(value) => {
                *current = Some(value.clone());
                Outcome::Done
            }
            Action::Delete => {
                *current = None;
                Outcome::Done
            }
            Action::Cas { expected, value } if *expected == before => {
                current.clone_from(value);
                Outcome::Swapped
            }
            Action::Cas { .. } => Outcome::Unequal(before),
        };
        if operation.outcome == Outcome::Unknown {
            return Operation {
                action,
                end_us: None,
                ..operation
            };
        }
        Operation {
            action,
            outcome,
            ..operation
        }
    }

    /// Returns a random operation for this key. A cas mostly expects the current value.
    fn action(&mut self, key: &str) -> Action {
        let current = self.values.get(key).cloned().flatten();
        match self.below(if self.mix.has_deletes { 10 } else { 9 }) {
            0..=3 => Action::Get,
            4..=6 => Action::Put(self.value()),
            7 | 8 => {
                let expected = match self.below(4) {
                    0 => Some(self.value()),
                    _ => current,
                };
                let is_removal = self.mix.has_deletes && self.below(8) == 0;
                let value = (!is_removal).then(|| self.value());
                Action::Cas { expected, value }
            }
            _ => Action::Delete,
        }
    }

    fn value(&mut self) -> String {
        self.written += 1;
        match self.mix.values {
            0 => format!("v{}", self.written),
            values => format!("v{}", self.below(values)),
        }
    }
}
