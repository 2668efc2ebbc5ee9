//! Fingerprints of states.
//!
//! The fingerprint of a state is the sum of the fingerprints of its parts. After a step, it is updated by adding the
//! differences, before the new state exists.
//!
//! With symmetry, all renamings of a state form its *orbit*. The fingerprint of an orbit is the minimum over its
//! members.

use std::sync::atomic::Ordering;

use crate::compile::machine::Machine;

/// The fingerprints of one state under each permutation.
#[derive(Default)]
pub(crate) struct OrbitFingerprints {
    sums: Vec<u64>,
}

impl OrbitFingerprints {
    pub fn new(machine: Machine) -> OrbitFingerprints {
        OrbitFingerprints {
            sums: vec![0; machine.group.len()],
        }
    }

    /// Computes the fingerprint of `state` under each permutation. Call this before `canonical`, `orbit_size` or
    /// `check`.
    #[inline]
    pub fn compute(&mut self, machine: Machine, state: &[u32]) {
        let global = machine.global_fingerprints(state[machine.actors]);
        for (sum, fingerprint) in self.sums.iter_mut().zip(global) {
            *sum = fingerprint.load(Ordering::Relaxed);
        }
        for &cell in &state[..machine.actors] {
            for (sum, fingerprint) in self.sums.iter_mut().zip(machine.fingerprints(cell)) {
                *sum = sum.wrapping_add(fingerprint.load(Ordering::Relaxed));
            }
        }
    }

    /// Returns the fingerprint that identifies `state`: its own, or with symmetry the lowest of all its renamings.
    pub fn fingerprint(&mut self, machine: Machine, state: &[u32]) -> u64 {
        if machine.group.len() == 1 {
            return fingerprint(machine, state);
        }
        self.compute(machine, state);
        self.canonical()
    }

    /// Returns the index of the first permutation that changes `state`, if there is one.
    pub fn first_change(&mut self, machine: Machine, state: &[u32]) -> Option<usize> {
        self.fingerprint(machine, state);
        self.sums.iter().position(|sum| *sum != self.sums[0])
    }

    /// Returns the lowest fingerprint under any renaming of the actors. All symmetric states share it.
    pub fn canonical(&self) -> u64 {
        self.sums.iter().copied().min().unwrap_or(0)
    }

    /// Returns the number of distinct states that renaming the actors gives (the orbit): the number of permutations,
    /// divided by the number of those that leave the state unchanged.
    pub fn orbit_size(&self) -> u64 {
        let canonical = self.canonical();
        let unchanged = self.sums.iter().filter(|&&sum| sum == canonical).count();
        (self.sums.len() / unchanged) as u64
    }

    /// Returns a second fingerprint, which tells states apart whose first one collides. It is the minimum over all
    /// renamings of the actors that have the lowest first fingerprint.
    pub fn check(&self, machine: Machine, state: &[u32]) -> u64 {
        // Each part of a state stores one first fingerprint for each permutation, followed by the second ones.
        let permutations = self.sums.len();
        let second = |permutation: usize| {
            let index = permutations + permutation;
            let mut sum =
                machine.global_fingerprints(state[machine.actors])[index].load(Ordering::Relaxed);
            for &cell in &state[..machine.actors] {
                sum = sum.wrapping_add(machine.fingerprints(cell)[index].load(Ordering::Relaxed));
            }
            sum
        };

        let canonical = self.canonical();
        let lowest = (0..permutations).filter(|&permutation| self.sums[permutation] == canonical);
        lowest.map(second).min().unwrap_or(0)
    }
}

/// Returns the fingerprint of a state, without symmetry.
#[inline]
pub(crate) fn fingerprint(machine: Machine, state: &[u32]) -> u64 {
    let global = machine.global_fingerprint(state[machine.actors]);
    state[..machine.actors].iter().fold(global, |sum, &cell| {
        sum.wrapping_add(machine.cells.get(cell).fingerprint)
    })
}
