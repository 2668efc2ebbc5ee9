//! The story of a cluster of real servers, told piece by piece while it runs.

use std::collections::{BTreeMap, VecDeque};
use std::path::PathBuf;

use raftlab_common::format::enumerated;
use raftlab_judge::journals::{Follower, Options, ReplayFinding};
use raftlab_viewer::quorum::Quorum;
use raftlab_viewer::stream::{self, Event, Fault, ServerState, Stream, Unit};

use super::events::{self, Timeline};
use super::news;
use crate::judge::Analysis;
use crate::judge::replay::options_without_keys;
use crate::recording::{Invocation, Recording};

/// Time by which the story stays behind the cluster, in microseconds, so that all sources have reported by then.
const DELAY_US: u64 = 150_000;

/// Age in microseconds up to which every step is told. Older ones are found only if nobody has watched for a while.
const DETAILED_US: u64 = 60_000_000;

/// Time for which later observations can change the timeline, in microseconds. As much again is read to find its state then.
const UNSETTLED_US: u64 = 10_000_000;

/// Number of events that are kept for a page that opens later.
const EVENTS_KEPT: usize = 3000;

/// Number of older events of which it gets the outline. Its charts and its list of requests reach back further.
const OUTLINES_KEPT: usize = 1000;

/// The newest events of a running cluster. Their times are microseconds since the start of the run.
#[derive(Debug)]
pub struct LiveStory {
    follower: Follower,
    /// Numbers of the changes, the single requests and the operations that have been read from the run.
    changes_read: usize,
    invocations_read: usize,
    operations_read: usize,
    /// Single requests that have not ended, by client.
    open_requests: BTreeMap<u64, Invocation>,
    /// Events that are not told yet, because they are too new. Their times are on the clock of the run.
    untold: Vec<Event>,

    timeline: Timeline,
    /// Number of old events that the timeline has dropped.
    dropped: usize,
    /// Those of them that have a request or a new state, without their messages.
    outlines: VecDeque<Event>,
    /// States of the servers before these.
    before_outlines: BTreeMap<String, ServerState>,
    faults: Vec<Fault>,
    /// The servers whose disks were made to stall.
    stalled: Vec<String>,
    quorums: Vec<Quorum>,
    /// Time of the run up to which they are known, in microseconds since its start.
    pub observed_us: u64,
    /// The events that are worth a line, however old they are.
    lines: Vec<Line>,
}

/// An event in a few words.
#[derive(Debug)]
pub struct Line {
    /// Number of the events before it.
    position: usize,
    /// Time in microseconds since the start of the run.
    pub at_us: u64,
    /// The words.
    pub text: String,
}

impl LiveStory {
    /// Prepares the story of a run whose servers write their journals to this directory.
    pub fn new(journals: PathBuf) -> LiveStory {
        LiveStory {
            follower: Follower::new(journals),
            changes_read: 0,
            invocations_read: 0,
            operations_read: 0,
            open_requests: BTreeMap::new(),
            untold: Vec::new(),
            timeline: Timeline::default(),
            dropped: 0,
            outlines: VecDeque::new(),
            before_outlines: BTreeMap::new(),
            faults: Vec::new(),
            stalled: Vec::new(),
            quorums: Vec::new(),
            observed_us: 0,
            lines: Vec::new(),
        }
    }

    /// Adds what has happened since the last call.
    ///
    /// # Errors
    ///
    /// If the journals cannot be replayed.
    pub fn advance(&mut self, run: &Recording) -> Result<(), ReplayFinding> {
        let until_us = run.now().saturating_sub(DELAY_US);
        // Under load, there are too many steps to tell them all.
        let all_events_from = if run.has_load() {
            u64::MAX
        } else {
            until_us.saturating_sub(DETAILED_US)
        };
        let options = Options {
            all_events_from: Some(all_events_from),
            ..options_without_keys(&run.record())
        };
        let steps = self.follower.advance(options, until_us)?;

        // Faults and requests come first, so that at equal times they precede their effects.
        self.read_record(run);
        self.observe(run);
        self.untold.extend(steps);
        self.untold.sort_by_key(|event| event.at);

        let start_us = run.record().start_us;
        let due = self.untold.partition_point(|event| event.at <= until_us);
        for event in self.untold.drain(..due).collect::<Vec<_>>() {
            let at = event.at.saturating_sub(start_us);
            let before = event
                .server
                .as_ref()
                .and_then(|server| self.states().get(server))
                .cloned();
            let position = self.told();
            self.timeline.push(Event { at, ..event });
            if let Some(event) = self.timeline.events.get(position - self.dropped)
                && let Some(text) = news::describe(event, before.as_ref())
            {
                self.lines.push(Line {
                    position,
                    at_us: event.at,
                    text,
                });
            }
            if self.timeline.events.len() > EVENTS_KEPT {
                self.drop_oldest();
            }
        }
        Ok(())
    }

    /// Reduces the oldest event of the timeline to its outline.
    fn drop_oldest(&mut self) {
        if self.dropped == 0 {
            self.before_outlines = self.timeline.initial_states(&[]);
        }
        self.dropped += 1;
        let oldest = self.timeline.drop_oldest();
        let lasting = oldest.filter(|event| event.request.is_some() || !event.after.is_empty());
        self.outlines.extend(lasting.map(|event| Event {
            sent: Vec::new(),
            delivered: None,
            ..event
        }));

        if self.outlines.len() > OUTLINES_KEPT {
            let forgotten = self.outlines.pop_front().into_iter();
            self.before_outlines
                .extend(forgotten.flat_map(|event| event.after));
        }
    }

    /// Reads the new faults and requests of a run.
    fn read_record(&mut self, run: &Recording) {
        // A request is sent before it ends. So count the ends first, and then each of them has its start.
        let operations = run.record().history.len();
        for sent in run.invocations(self.invocations_read) {
            self.invocations_read += 1;
            self.untold.push(events::request_start(&sent));
            self.open_requests.insert(sent.client, sent);
        }

        let record = run.record();
        // When the run has ended, its record is empty.
        let ended = record.history.get(self.operations_read..operations);
        for operation in ended.unwrap_or_default() {
            if let Some(sent) = self.open_requests.remove(&operation.client) {
                self.untold.extend(events::request_end(&sent, operation));
            }
        }
        self.operations_read = operations;

        // The journals have an event for each start already.
        let changes = record.changes.iter().skip(self.changes_read);
        let faults = changes.filter(|change| !change.is_start());
        self.untold.extend(faults.map(events::change_event));
        self.changes_read = record.changes.len();
    }

    /// Analyses the newest part of a run again, because later signs may show that a silence was an outage.
    fn observe(&mut self, run: &Recording) {
        let ongoing = self
            .quorums
            .last()
            .and_then(|quorum| quorum.outage.as_ref());
        let unsettled_us = ongoing
            .map_or(self.observed_us, |(from, _)| *from)
            .saturating_sub(UNSETTLED_US);
        let record = {
            let record = run.record();
            record.since(record.start_us + unsettled_us.saturating_sub(UNSETTLED_US))
        };
        self.observed_us = record.since_start(record.end_us);

        let analysis = Analysis::of(&record);
        let windows = &analysis.fault_windows;
        self.faults = windows
            .iter()
            .map(|window| events::fault(&record, window))
            .collect();
        let stalls = windows
            .iter()
            .filter(|window| window.change.is_stall() && window.is_open(&record));
        self.stalled = stalls
            .filter_map(|window| Some(window.change.server?.to_string()))
            .collect();

        let quorums = analysis.quorums(&record);
        let settled = quorums.partition_point(|quorum| quorum.from <= unsettled_us);
        self.quorums.retain(|quorum| quorum.from < unsettled_us);
        for quorum in quorums.into_iter().skip(settled.saturating_sub(1)) {
            let from = quorum.from.max(unsettled_us);
            Quorum { from, ..quorum }.add_to(&mut self.quorums);
        }
    }

    /// Returns why a new entry could not be committed now, if that is known. An idle cluster does not show stalled disks.
    pub fn why_nothing_commits(&self) -> Option<String> {
        let quorum = self.quorums.last()?;
        let Some(spare) = quorum.tolerates else {
            return Some("no leader works, and only a leader can change them".into());
        };
        let is_stalled =
            |voter: &&String| !quorum.unable.contains_key(*voter) && self.stalled.contains(voter);
        let stalled: Vec<_> = quorum.voters.iter().filter(is_stalled).cloned().collect();
        (stalled.len() > spare).then(|| {
            format!(
                "with the stalled disk of {}, no majority can store an entry. Heal first",
                enumerated(stalled)
            )
        })
    }

    /// Returns the lines about the events after the first `known` ones.
    pub fn lines_after(&self, known: usize) -> &[Line] {
        &self.lines[self.lines.partition_point(|line| line.position < known)..]
    }

    /// Returns the number of all events so far, including those that are no longer kept.
    pub fn told(&self) -> usize {
        self.dropped + self.timeline.events.len()
    }

    /// Returns the present state of each server that has ever run.
    pub fn states(&self) -> &BTreeMap<String, ServerState> {
        &self.timeline.states
    }

    /// Returns the events after the first `known` ones, as far as they are kept.
    pub fn events_after(&self, known: usize) -> impl Iterator<Item = &Event> {
        self.timeline
            .events
            .iter()
            .skip(known.saturating_sub(self.dropped))
    }

    /// Returns a stream with the [events after](LiveStory::events_after) the first `known` ones. If none is known, the
    /// outlines of older ones come first, and the initial states are those before them.
    pub fn stream(&self, known: usize) -> Stream {
        let mut servers: Vec<_> = self.timeline.states.keys().cloned().collect();
        servers.sort_by_key(|name| (name.len(), name.clone()));

        let mut initial = self.timeline.initial_states(&servers);
        if self.dropped > 0 {
            for (server, state) in &mut initial {
                *state = self
                    .before_outlines
                    .get(server)
                    .cloned()
                    .unwrap_or_else(events::down);
            }
        }
        let outlines = self.outlines.iter().filter(|_| known == 0);
        Stream {
            schema: stream::SCHEMA.to_string(),
            unit: Unit::Us,
            initial,
            servers,
            events: outlines.chain(self.events_after(known)).cloned().collect(),
            faults: self.faults.clone(),
            quorums: self.quorums.clone(),
            ..Stream::default()
        }
    }
}
