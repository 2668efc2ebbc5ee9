//! Fingerprints of states.
//!
//! The fingerprint of a state is the sum of the fingerprints of its parts. After a step, it is updated by adding the
//! differences, before the new state exists.
//!
//! With symmetry, all renamings of a state form its *orbit*. The fingerprint of an orbit is the minimum over its
//! members.

use crate::compile::machine::Machine;

/// The fingerprints of one state under each permutation.
pub(crate) struct OrbitFingerprints {
    sums: Vec<u64>,
    /// The lowest of them. All symmetric states share it.
    lowest: u64,
}

impl OrbitFingerprints {
    pub fn new(machine: Machine) -> OrbitFingerprints {
        OrbitFingerprints {
            sums: vec![0; machine.group.len()],
            lowest: 0,
        }
    }

    /// Returns the fingerprint that identifies `state`: its own, or with symmetry the lowest of all its renamings. The
    /// other methods are about the state of the latest call.
    #[inline]
    pub fn fingerprint(&mut self, machine: Machine, state: &[u32]) -> u64 {
        let permutations = self.sums.len();
        if permutations == 1 {
            return fingerprint(machine, state);
        }

        let global = machine.globals.get(state[machine.actors]);
        self.sums
            .copy_from_slice(&global.fingerprints[..permutations]);
        for &cell in &state[..machine.actors] {
            for (sum, fingerprint) in self
                .sums
                .iter_mut()
                .zip(&machine.cells.get(cell).fingerprints)
            {
                *sum = sum.wrapping_add(*fingerprint);
            }
        }
        self.lowest = self.sums.iter().copied().fold(u64::MAX, u64::min);
        self.lowest
    }

    /// Returns the index of the first permutation that changes `state`, if there is one.
    pub fn first_change(&mut self, machine: Machine, state: &[u32]) -> Option<usize> {
        self.fingerprint(machine, state);
        self.sums.iter().position(|sum| *sum != self.sums[0])
    }

    /// Returns the number of distinct states that renaming the actors gives (the orbit): the number of permutations,
    /// divided by the number of those that leave the state unchanged.
    pub fn orbit_size(&self) -> u64 {
        let unchanged = self.sums.iter().filter(|&&sum| sum == self.lowest).count();
        (self.sums.len() / unchanged) as u64
    }

    /// Returns a second fingerprint, which tells states apart whose first one collides. It is the minimum over all
    /// renamings of the actors that have the lowest first fingerprint.
    #[inline]
    pub fn check(&self, machine: Machine, state: &[u32]) -> u64 {
        let mut check = u64::MAX;
        // Each part of a state stores one first fingerprint for each permutation, followed by the second ones.
        for (index, sum) in (self.sums.len()..).zip(&self.sums) {
            if *sum == self.lowest {
                let mut second = machine.globals.get(state[machine.actors]).fingerprints[index];
                for &cell in &state[..machine.actors] {
                    second = second.wrapping_add(machine.cells.get(cell).fingerprints[index]);
                }
                check = check.min(second);
            }
        }
        check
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
