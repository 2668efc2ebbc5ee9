//! One round of a distributed search: all processes expand their states until the level is finished or the round is
//! ended early, and then wait until no message is on its way.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use super::link::{Link, Query};
use super::message::{Bytes, bit, pack, unpack};
use crate::candidate::Candidate;
use crate::error::Error;
use crate::fingerprint::table_key;
use crate::global::lock;
use crate::known::word_count;
use crate::partition::Partition;
use crate::report::Limit;
use crate::search::{FinishedGuard, Search, split};
use crate::visited::Visited;
use crate::worker::Level;

/// Maximum time that one step of the dataflow waits for work.
const WAIT: Duration = Duration::from_millis(1);
/// Minimum interval between checkpoints, so that there is progress in between.
const CHECKPOINT_INTERVAL_MIN: Duration = Duration::from_millis(20);
/// Interval between progress reports and checks of the limits.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

/// This process as a member of a distributed search: the ownership of states, and the link to the other processes.
pub(crate) struct Member<const W: usize> {
    pub link: Link,
    pub partition: Arc<Partition<W>>,
    /// Possibly new states that wait for their owner process to say whether they are new, by query number.
    pending: HashMap<u64, Vec<Candidate<W>>>,
    next_query: u64,
    /// Number of fingerprints that were sent to their owner.
    pub queries_sent: u64,
}

/// The table of known states, as seen by the thread that answers queries.
struct Table<'a> {
    visited: &'a Visited,
    claimed: &'a AtomicU64,
    other_words: &'a AtomicU64,
    max_words: u64,
}

impl Table<'_> {
    fn has_room(&self) -> bool {
        word_count(self.claimed.load(Ordering::Relaxed), self.other_words.load(Ordering::Relaxed))
            <= self.max_words
    }

    /// Inserts fingerprints that another process asks for. Returns one bit for each, set if it was new.
    fn grant(&self, fingerprints: &Bytes) -> Bytes {
        let mut bits = vec![0; (fingerprints.0.len() / 8).div_ceil(8)];
        let touched = unpack(fingerprints)
            .fold(0, |touched, fingerprint| touched ^ self.visited.touch(table_key(fingerprint)));
        std::hint::black_box(touched);
        let mut granted = 0;
        for (at, fingerprint) in unpack(fingerprints).enumerate() {
            let word = fingerprint.max(1);
            let is_new =
                self.visited.insert(table_key(fingerprint), word, || (), |stored| stored == word).is_none();
            bits[at / 8] |= u8::from(is_new) << (at % 8);
            granted += u64::from(is_new);
        }
        self.other_words.fetch_add(granted, Ordering::Relaxed);
        Bytes(bits)
    }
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

    /// Sends queries, advances the dataflow, and handles queries and answers that arrived. Returns false if there was
    /// nothing to do.
    fn pump(&mut self, table: &Table, wait: Duration) -> Result<bool, Error> {
        let sent = self.send_queries();
        self.link.step(if sent { Duration::ZERO } else { wait })?;
        let taken = self.take_answers()?;
        let answered = self.give_answers(table);
        Ok(sent || taken || answered)
    }

    fn send_queries(&mut self) -> bool {
        let outgoing = self.partition.take_outgoing();
        let any = !outgoing.is_empty();
        for (owner, candidates) in outgoing {
            let fingerprints = pack(candidates.iter().map(|candidate| candidate.fingerprint));
            self.queries_sent += candidates.len() as u64;
            self.link.query(u32::try_from(owner).unwrap_or(u32::MAX), self.next_query, fingerprints);
            self.pending.insert(self.next_query, candidates);
            self.next_query += 1;
        }
        any
    }

    fn take_answers(&mut self) -> Result<bool, Error> {
        let answers = self.link.take_answers();
        let any = !answers.is_empty();
        for (number, bits) in answers {
            let unexpected = || Error::Cluster("received an answer to an unknown query".into());
            let mut candidates = self.pending.remove(&number).ok_or_else(unexpected)?;
            let of = candidates.len();
            let mut at = 0;
            candidates.retain(|_| {
                at += 1;
                bit(&bits, at - 1)
            });
            self.partition.answered(of, candidates);
        }
        Ok(any)
    }

    /// Answers queries from other processes while the table has room. The remaining queries wait until the table has
    /// grown. Returns false if there were no queries.
    fn give_answers(&mut self, table: &Table) -> bool {
        let mut queries = self.link.take_queries().into_iter();
        let any = queries.len() > 0;
        while table.has_room()
            && let Some(query) = queries.next()
        {
            let bits = table.grant(&query.fingerprints);
            self.link.answer(query, bits);
        }
        self.link.put_back(queries.collect::<Vec<Query>>().into_iter());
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
        while !left.is_empty() && !member.link.is_round_end_requested() {
            self.make_room()?;
            if self.limit.is_some() || self.machine.error().is_some() || self.is_save_due(member) {
                member.link.request_round_end();
                break;
            }
            left = self.expand_shared(member, &left)?;
        }
        self.settle(member)?;
        Ok(left)
    }

    /// Returns whether it is time for a checkpoint. Only the first process decides this; all others return false.
    pub fn is_save_due(&self, member: &Member<W>) -> bool {
        let checkpoint = self.settings.checkpoint.as_ref().filter(|_| member.link.process == 0);
        checkpoint
            .is_some_and(|(_, every)| self.last_checkpoint.elapsed() >= (*every).max(CHECKPOINT_INTERVAL_MIN))
    }

    fn expand_shared(
        &mut self,
        member: &mut Member<W>,
        units: &[Range<u32>],
    ) -> Result<Vec<Range<u32>>, Error> {
        let (pause, is_full) = (AtomicBool::new(false), AtomicBool::new(false));
        let mut workers = std::mem::take(&mut self.workers);
        let partition = &*Arc::clone(&member.partition);
        let level =
            Level { partition: Some(partition), ..self.level(units, &pause, &is_full, self.max_words()) };
        let threads = workers.len().min(units.len());
        let finished = AtomicUsize::new(0);
        let watched = std::thread::scope(|scope| {
            for worker in &mut workers[..threads] {
                let (level, guard) =
                    (&level, FinishedGuard { finished: &finished, watcher: partition.watcher() });
                scope.spawn(move || {
                    let _guard = guard;
                    worker.run_safely(level);
                });
            }
            let watched = self.watch_shared(member, &pause, || finished.load(Ordering::Acquire) < threads);
            pause.store(true, Ordering::Relaxed);
            watched
        });
        let next = level.next_unit.load(Ordering::Relaxed).min(units.len());
        let mut left = std::mem::take(&mut *lock(&level.left));
        left.extend_from_slice(&units[next..]);
        self.workers = workers;
        self.limit = watched?.or_else(|| self.reached_limit());
        if is_full.load(Ordering::Relaxed) {
            (self.limit, self.is_full) = (Some(Limit::States), true);
        }
        Ok(split(&left))
    }

    /// Runs the dataflow until all worker threads have finished, and tells them to pause if there is a reason. Returns
    /// the limit that was reached, if any.
    fn watch_shared(
        &self,
        member: &mut Member<W>,
        pause: &AtomicBool,
        is_expanding: impl Fn() -> bool,
    ) -> Result<Option<Limit>, Error> {
        let table = self.table();
        let (mut limit, mut interval, mut next_report) = (None, Duration::from_micros(200), Instant::now());
        while is_expanding() {
            member.pump(&table, WAIT)?;
            let mut should_pause = member.link.is_round_end_requested() || !table.has_room();
            let now = Instant::now();
            if now >= next_report {
                interval = (interval * 2).min(PROGRESS_INTERVAL);
                next_report = now + interval;
                if let Some(callback) = &self.settings.on_progress {
                    callback(&self.progress());
                }
                limit = limit.or_else(|| self.reached_limit());
                should_pause |= limit.is_some() || self.machine.error().is_some() || self.is_save_due(member);
            }
            if should_pause {
                pause.store(true, Ordering::Relaxed);
            }
        }
        Ok(limit)
    }

    fn table(&self) -> Table<'_> {
        let (visited, claimed, other_words) = (&self.visited, &self.claimed, &self.other_words);
        Table { visited, claimed, other_words, max_words: self.max_words() }
    }

    /// Sends the remaining queries, and answers those of other processes until the round is over.
    fn settle(&mut self, member: &mut Member<W>) -> Result<(), Error> {
        member.send_queries();
        member.link.close_round();
        let partition = Arc::clone(&member.partition);
        let (pause, is_full) = (AtomicBool::new(false), AtomicBool::new(false));
        let mut worker = self.workers.swap_remove(0);
        let mut served = Ok(true);
        loop {
            if self.word_count() > self.max_words() {
                // Every query must be answered, regardless of limits. Otherwise a state would be lost.
                self.grow();
            }
            served = served.and_then(|_| member.pump(&self.table(), WAIT));
            let is_settled = served.is_err() || member.link.is_settled();
            let level =
                Level { partition: Some(&partition), ..self.level(&[], &pause, &is_full, self.max_words()) };
            worker.add_confirmed_states(&level, &partition);
            if is_settled {
                break;
            }
        }
        self.workers.insert(0, worker);
        if is_full.load(Ordering::Relaxed) {
            (self.limit, self.is_full) = (Some(Limit::States), true);
        }
        let all_answered = member.pending.is_empty() || served.is_err();
        assert!(all_answered, "a round ended with unanswered queries");
        served.map(drop)
    }
}
