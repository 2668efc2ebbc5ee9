//! The random operations of one client. Clients of real and of simulated servers choose in the same way.

use std::collections::BTreeMap;
use std::time::Duration;

use raftlab_client::load::OperationMix;
use rand_chacha::rand_core::RngCore;

use crate::cluster::measure;
use crate::scenario::{Load, Measure};
use raftlab_judge::history::{Action, Outcome};

/// Percentage of writes that are a compare-and-swap.
const CAS_PERCENT: u64 = 25;

/// Percentage of writes that are a delete.
const DELETE_PERCENT: u64 = 10;

/// Chooses the operations of one client.
#[derive(Debug)]
pub struct Chooser {
    /// Number of the client, unique in the run.
    pub id: u64,
    mix: OperationMix,
    load: Load,
    /// True if the client only reads and puts, and uses the keys and values of measurements.
    is_measured: bool,
    /// Value of each key when this client last saw it. `None` if the key did not exist.
    seen: BTreeMap<String, Option<String>>,
}

impl Chooser {
    /// Creates the chooser of a client.
    pub fn new(id: u64, seed: u64, load: Load) -> Chooser {
        let mix = OperationMix::new(seed, id, load.keys.into(), load.reads);
        Chooser { id, mix, load, is_measured: false, seen: BTreeMap::new() }
    }

    /// Creates the choosers of all clients of a measurement.
    pub fn for_measurement(seed: u64, measure: &Measure) -> impl Iterator<Item = Chooser> {
        let Measure { clients, reads, keys, .. } = *measure;
        let load = Load { clients, lasts: None, reads, keys, rate: None };
        (0..clients.into())
            .map(move |id| Chooser { is_measured: true, ..Chooser::new(id, seed, load.clone()) })
    }

    /// Returns a random number, which can be used as a seed.
    pub fn draw(&mut self) -> u64 {
        self.mix.rng().next_u64()
    }

    /// Returns the interval between two operations, and the random delay of the first: not all clients start at once.
    /// Returns `None` if the rate is not limited.
    pub fn pace(&mut self) -> Option<(Duration, Duration)> {
        let each = Duration::from_secs_f64(f64::from(self.load.clients) / f64::from(self.load.rate?));
        let share = f64::from(self.mix.rng().next_u32()) / f64::from(u32::MAX);
        Some((each, each.mul_f64(share)))
    }

    /// Returns the next key and operation.
    pub fn choose(&mut self) -> (String, Action) {
        let (number, is_read) = self.mix.next_operation();
        let key = if self.is_measured { measure::key(number) } else { format!("load/{number}") };
        if is_read {
            return (key, Action::Get);
        }
        if self.is_measured {
            return (key, Action::Put(".".repeat(measure::VALUE_BYTES)));
        }
        let kind = self.mix.below(100);
        let action = if kind < CAS_PERCENT {
            let expected = self.seen.get(&key).cloned().flatten();
            // One in eight compare-and-swaps deletes the key.
            let value = (self.mix.below(8) > 0).then(|| self.mix.next_value());
            Action::Cas { expected, value }
        } else if kind < CAS_PERCENT + DELETE_PERCENT {
            Action::Delete
        } else {
            Action::Put(self.mix.next_value())
        };
        (key, action)
    }

    /// Remembers the value of a key, if the outcome of an operation shows it.
    pub fn learn(&mut self, key: &str, action: &Action, outcome: &Outcome) {
        let known = match (action, outcome) {
            (Action::Put(value), Outcome::Done) => Some(value.clone()),
            (Action::Delete, Outcome::Done) => None,
            (Action::Cas { value, .. }, Outcome::Swapped)
            | (_, Outcome::Read(value) | Outcome::Unequal(value)) => value.clone(),
            _ => return,
        };
        self.seen.insert(key.to_string(), known);
    }
}
