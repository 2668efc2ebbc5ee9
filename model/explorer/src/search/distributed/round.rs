//! One round of a distributed search: all processes expand their states until the level is finished or the round is
//! ended early, and then wait until no message is on its way.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::link::Link;
use crate::api::error::Error;
use crate::api::report::Limit;
use crate::search::Search;
use crate::search::candidate::Candidate;
use crate::search::fingerprint::table_key;
use crate::search::partition::Partition;
use crate::search::tally::Tally;

/// Maximum time that one step of the dataflow waits for work.
const WAIT: Duration = Duration::from_millis(1);
/// Minimum interval between checkpoints, so that there is progress in between.
const CHECKPOINT_INTERVAL_MIN: Duration = Duration::from_millis(20);

/// This process as a member of a distributed search: the ownership of states, and the link to the other processes.
pub(crate) struct Member<const W: usize> {
    pub link: Link,
    pub partition: Arc<Partition<W>>,
    /// Possibly new states that wait for their owner process to say whether they are new, by query number.
    pending: HashMap<u64, Vec<Candidate<W>>>,
    next_query: u64,
    /// Number of fingerprints that were sent to their owner since the last exchange of statuses.
    pub queries_sent: u64,
    pub agreed: Agreed,
}

/// State of a distributed search that is equal in all processes.
#[derive(Default)]
pub(crate) struct Agreed {
    /// Number of states of the current level that are not yet expanded, in all processes together.
    pub left: u64,
    /// Number of states found so far for the next level, in all processes together.
    pub frontier: u64,
    /// Number of rounds since the start, including those before a checkpoint was resumed. Checkpoint directories are
    /// named after it.
    pub rounds: u64,
    /// Counts of all processes together.
    pub tally: Tally,
    /// True if all processes know about the error that ends the search, so that none waits for this one.
    pub is_error_announced: bool,
}

impl<const W: usize> Member<W> {
    pub fn new(link: Link) -> Member<W> {
        let partition = Arc::new(Partition::new(
            link.process as usize,
            link.processes as usize,
        ));
        Member {
            link,
            partition,
            pending: HashMap::new(),
            next_query: 0,
            queries_sent: 0,
            agreed: Agreed::default(),
        }
    }

    /// Sends queries, advances the dataflow, and handles queries and answers that arrived. Queries wait while the
    /// table is full.
    fn pump(&mut self, search: &Search<W>) -> Result<(), Error> {
        let has_sent = self.send_queries();
        self.link
            .step(if has_sent { Duration::ZERO } else { WAIT })?;
        for (number, bits) in self.link.take_answers() {
            let unexpected = || Error::Cluster("received an answer to an unknown query".into());
            let asked = self.pending.remove(&number).ok_or_else(unexpected)?;
            let is_new = |at: usize| {
                bits.get(at / 64)
                    .is_some_and(|word| word >> (at % 64) & 1 == 1)
            };
            let new = (0..asked.len())
                .filter(|at| is_new(*at))
                .map(|at| asked[at]);
            self.partition.answered(asked.len(), new.collect());
        }
        while search.has_room()
            && let Some(query) = self.link.take_query()
        {
            let bits = search.grant(&query.fingerprints);
            self.link.answer(query, bits);
        }
        Ok(())
    }

    /// Sends the queries that the workers have queued. Returns whether there were any.
    fn send_queries(&mut self) -> bool {
        let outgoing = self.partition.take_outgoing();
        let any = !outgoing.is_empty();
        for (owner, candidates) in outgoing {
            let fingerprints = candidates
                .iter()
                .map(|candidate| candidate.fingerprint)
                .collect();
            self.queries_sent += candidates.len() as u64;
            self.link.query(
                u32::try_from(owner).unwrap_or(u32::MAX),
                self.next_query,
                fingerprints,
            );
            self.pending.insert(self.next_query, candidates);
            self.next_query += 1;
        }
        any
    }
}

impl<const W: usize> Search<'_, W> {
    /// Expands `left` until it is finished or there is a reason to stop, then waits for all other processes. Returns
    /// the states that are not yet expanded.
    pub fn round(
        &mut self,
        member: &mut Member<W>,
        mut left: Vec<Range<u32>>,
    ) -> Result<Vec<Range<u32>>, Error> {
        let partition = Arc::clone(&member.partition);
        while !left.is_empty() && !member.link.is_round_end_requested() {
            self.make_room()?;
            if self.limit.is_some() || self.error().is_some() || self.is_save_due(member) {
                member.link.request_round_end();
                break;
            }
            left = self.expand(
                &left,
                Some((&partition, &mut |search| {
                    member.pump(search)?;
                    Ok(member.link.is_round_end_requested()
                        || !search.has_room()
                        || search.is_save_due(member))
                })),
            )?;
        }
        self.settle(member)?;
        Ok(left)
    }

    /// Returns whether it is time for a checkpoint. Only the first process decides this; all others return false.
    pub fn is_save_due(&self, member: &Member<W>) -> bool {
        let checkpoint = self
            .settings
            .checkpoint
            .as_ref()
            .filter(|_| member.link.process == 0);
        checkpoint.is_some_and(|(_, every)| {
            self.last_checkpoint.elapsed() >= (*every).max(CHECKPOINT_INTERVAL_MIN)
        })
    }

    /// Inserts fingerprints that another process asks for. Returns one bit for each, set if it was new.
    fn grant(&self, fingerprints: &[u64]) -> Vec<u64> {
        let touch =
            |touched, fingerprint: &u64| touched ^ self.visited.touch(table_key(*fingerprint));
        std::hint::black_box(fingerprints.iter().fold(0, touch));
        let mut bits = vec![0_u64; fingerprints.len().div_ceil(64)];
        for (at, &fingerprint) in fingerprints.iter().enumerate() {
            let word = fingerprint.max(1);
            let known =
                self.visited
                    .insert(table_key(fingerprint), word, || (), |stored| stored == word);
            bits[at / 64] |= u64::from(known.is_none()) << (at % 64);
        }
        let granted = bits.iter().map(|word| u64::from(word.count_ones())).sum();
        self.totals
            .other_words
            .fetch_add(granted, Ordering::Relaxed);
        bits
    }

    /// Sends the remaining queries, and answers those of other processes until the round is over.
    fn settle(&mut self, member: &mut Member<W>) -> Result<(), Error> {
        member.send_queries();
        member.link.close_round();
        loop {
            if !self.has_room() {
                // Every query must be answered, regardless of limits. Otherwise a state would be lost.
                self.grow();
            }
            member.pump(self)?;
            let partition = &*member.partition;
            self.with_level(&[], Some(partition), |_, workers, level| {
                workers[0].add_confirmed_states(level, partition);
            });
            if member.link.is_settled() {
                break;
            }
        }
        assert!(
            member.pending.is_empty(),
            "a round ended with unanswered queries"
        );
        self.limit = self.is_full.then_some(Limit::States).or(self.limit);
        Ok(())
    }
}
