//! The traffic of one process during a round: its own queries, and its answers to those of the others.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use super::link::Link;
use crate::api::error::Error;
use crate::search::Search;
use crate::search::candidate::Candidate;
use crate::search::known::table_key;
use crate::search::partition::Partition;

/// Maximum time that one step of the dataflow waits for work.
const WAIT: Duration = Duration::from_millis(1);

/// This process as a member of a distributed search: the ownership of states, and the link to the other processes.
pub(super) struct Member<const W: usize> {
    pub link: Link,
    pub partition: Arc<Partition<W>>,
    /// Possibly new states that wait for their owner process to say whether they are new, by query number.
    pending: HashMap<u64, Vec<Candidate<W>>>,
    next_query: u64,
    /// Number of fingerprints that were sent to their owner since the last exchange of statuses.
    queries_sent: u64,
}

impl<const W: usize> Member<W> {
    pub fn new(link: Link) -> Member<W> {
        let partition = Partition::new(link.process as usize, link.processes as usize);
        Member {
            link,
            partition: Arc::new(partition),
            pending: HashMap::new(),
            next_query: 0,
            queries_sent: 0,
        }
    }

    /// Sends queries, advances the dataflow, and handles queries and answers that arrived. Queries wait while the
    /// table is full.
    pub fn pump<C: Send + Sync>(&mut self, search: &Search<W, C>) -> Result<(), Error> {
        let has_sent = self.send_queries();
        self.link
            .step(if has_sent { Duration::ZERO } else { WAIT })?;

        for (number, bits) in self.link.take_answers() {
            let Some(asked) = self.pending.remove(&number) else {
                return Err(Error::Cluster(
                    "received an answer to an unknown query".into(),
                ));
            };
            let new = (0..asked.len())
                .filter(|&index| is_set(&bits, index))
                .map(|index| asked[index]);
            self.partition.answered(asked.len(), new.collect());
        }

        while search.has_room()
            && let Some(query) = self.link.take_query()
        {
            let bits = grant(search, &query.fingerprints);
            self.link.answer(query, bits);
        }
        Ok(())
    }

    /// Sends the queries that the workers have queued. Returns whether there were any.
    pub fn send_queries(&mut self) -> bool {
        let outgoing = self.partition.take_outgoing();
        let has_queries = !outgoing.is_empty();

        for (owner, candidates) in outgoing {
            let owner = u32::try_from(owner).unwrap_or(u32::MAX);
            let fingerprints = candidates
                .iter()
                .map(|candidate| candidate.fingerprint)
                .collect();
            self.link.query(owner, self.next_query, fingerprints);

            self.queries_sent += candidates.len() as u64;
            self.pending.insert(self.next_query, candidates);
            self.next_query += 1;
        }
        has_queries
    }

    pub fn has_unanswered_queries(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Returns the number of fingerprints that were sent to their owners since the last call.
    pub fn take_queries_sent(&mut self) -> u64 {
        std::mem::take(&mut self.queries_sent)
    }
}

/// Inserts fingerprints that another process asks for. Returns one bit for each, set if it was new.
fn grant<const W: usize, C>(search: &Search<W, C>, fingerprints: &[u64]) -> Vec<u64> {
    // Read all buckets first, so that their cache misses overlap.
    let visited = search.states.known().visited;
    let mut touched = 0;
    for &fingerprint in fingerprints {
        touched ^= visited.touch(table_key(fingerprint));
    }
    std::hint::black_box(touched);

    let mut bits = vec![0_u64; fingerprints.len().div_ceil(64)];
    for (index, &fingerprint) in fingerprints.iter().enumerate() {
        // The word 0 marks an empty slot. The state itself stays with the asking process, so nothing else is written.
        let word = fingerprint.max(1);
        let known = visited.insert(table_key(fingerprint), word, || (), |stored| stored == word);
        bits[index / 64] |= u64::from(known.is_none()) << (index % 64);
    }

    let granted = bits.iter().map(|word| u64::from(word.count_ones())).sum();
    // The new fingerprints take slots in this table, but their states are counted by the asking process.
    search.totals.add_words(0, granted);
    bits
}

#[inline]
fn is_set(bits: &[u64], index: usize) -> bool {
    bits.get(index / 64)
        .is_some_and(|word| word >> (index % 64) & 1 == 1)
}
