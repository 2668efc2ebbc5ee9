//! The traffic of one process: its own queries, its answers to those of the others, and the exchange of statuses.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use super::link::{Answer, Link};
use super::message::{Failure, Status};
use crate::api::error::Error;
use crate::search::Search;
use crate::search::known::table_key;
use crate::search::partition::{Batch, Partition};

/// Maximum time that one step of the dataflow waits for work.
const WAIT: Duration = Duration::from_millis(5);

/// This process as a member of a distributed search: the ownership of states, and the link to the other processes.
pub(super) struct Member<const W: usize> {
    pub link: Link,
    pub partition: Arc<Partition<W>>,
    /// True if all processes know about the error that ends the search, so that none waits for this one.
    pub is_error_announced: bool,
    /// Batches that wait for answers, by the number of their queries.
    pending: HashMap<u64, Pending<W>>,
    next_query: u64,
    /// Number of fingerprints that were sent to other processes since the last exchange of statuses.
    queries_sent: u64,
}

/// Possibly new states that wait until their owners have said whether they are new.
struct Pending<const W: usize> {
    candidates: Batch<W>,
    /// The [bits](Answer::bits) that each process has answered. `None` until they arrive.
    answers: Vec<Option<Vec<u64>>>,
}

impl<const W: usize> Member<W> {
    pub fn new(link: Link) -> Member<W> {
        let partition = Partition::new(link.processes as usize);
        Member {
            link,
            partition: Arc::new(partition),
            is_error_announced: false,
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

        for answer in self.link.take_answers() {
            self.receive(answer)?;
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
    pub(crate) fn send_queries(&mut self) -> bool {
        let outgoing = self.partition.take_outgoing();
        let has_queries = !outgoing.is_empty();
        let processes = self.link.processes as usize;

        for candidates in outgoing {
            let mut by_owner = vec![Vec::new(); processes];
            for candidate in &candidates {
                by_owner[self.partition.owner(candidate.fingerprint)].push(candidate.fingerprint);
            }
            let own = by_owner[self.link.process as usize].len();
            self.queries_sent += (candidates.len() - own) as u64;

            for (owner, fingerprints) in (0..).zip(by_owner) {
                self.link.query(owner, self.next_query, fingerprints);
            }
            let pending = Pending {
                candidates,
                answers: vec![None; processes],
            };
            self.pending.insert(self.next_query, pending);
            self.next_query += 1;
        }
        has_queries
    }

    /// Records an answer. If it is the last one for its batch, passes the new states on to the workers.
    fn receive(&mut self, answer: Answer) -> Result<(), Error> {
        let Entry::Occupied(mut entry) = self.pending.entry(answer.number) else {
            return Err(Error::Cluster(
                "received an answer to an unknown query".into(),
            ));
        };
        entry.get_mut().answers[answer.from as usize] = Some(answer.bits);
        if entry.get().answers.contains(&None) {
            return Ok(());
        }

        let Pending {
            mut candidates,
            answers,
        } = entry.remove();
        let answers: Vec<_> = answers.into_iter().flatten().collect();
        let asked = candidates.len();

        // Each owner has answered in the order of the batch, so one position for each of them is enough.
        let mut positions = vec![0; answers.len()];
        candidates.retain(|candidate| {
            let owner = self.partition.owner(candidate.fingerprint);
            let is_new = is_set(&answers[owner], positions[owner]);
            positions[owner] += 1;
            is_new
        });
        self.partition.answered(asked, candidates);
        Ok(())
    }

    /// Exchanges the status, or an error, with all processes. Returns an error if any process reports one.
    pub fn exchange(&mut self, status: Result<Status, Error>) -> Result<Vec<Status>, Error> {
        let own_error = status.as_ref().err().cloned();
        let status = status.unwrap_or_else(|error| Status {
            failure: Some(Failure::of(&error)),
            ..Status::default()
        });
        let statuses = self.link.agree(status)?;

        let failures = statuses
            .iter()
            .filter_map(|status| Some((status.failure.clone()?, status.from)));
        let Some((failure, process)) = failures.min() else {
            return Ok(statuses);
        };
        self.is_error_announced = true;

        // An error of its own tells the user of this process more, unless all processes must return the same one.
        match own_error {
            Some(error) if matches!(Failure::of(&error), Failure::Other(_)) => Err(error),
            _ => Err(failure.into_error(process)),
        }
    }

    pub(crate) fn has_unanswered_queries(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Returns the number of fingerprints that were sent to their owners since the last call.
    pub(crate) fn take_queries_sent(&mut self) -> u64 {
        std::mem::take(&mut self.queries_sent)
    }
}

/// Inserts fingerprints that a process asks for. Returns one bit for each, set if it was new.
fn grant<const W: usize, C>(search: &Search<W, C>, fingerprints: &[u64]) -> Vec<u64> {
    let visited = search.states.known().visited;
    let mut bits = Vec::new();

    for group in fingerprints.chunks(u64::BITS as usize) {
        // Read all buckets first, so that their cache misses overlap.
        let mut touched = 0;
        for &fingerprint in group {
            touched ^= visited.touch(table_key(fingerprint));
        }
        std::hint::black_box(touched);

        let mut new = 0_u64;
        for (index, &fingerprint) in group.iter().enumerate() {
            // The word 0 marks an empty slot. The state stays with the asking process, so nothing else is written.
            let word = fingerprint.max(1);
            let known =
                visited.insert(table_key(fingerprint), word, || (), |stored| stored == word);
            new |= u64::from(known.is_none()) << index;
        }
        bits.push(new);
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
