//! What the exhaustive searches of a run have exercised: each kind of message and event, by the role of its server.

use raftlab_actors::Kind;
use raftlab_actors::occasion::{Occasion, ROLES};
use raftlab_common::format::enumerated;
use raftlab_engine::Level;
use raftlab_search::SearchResult;
use serde::Serialize;

const LEGEND: &str = "Each cell says how many of the messages or events of a kind have changed their server, or made it \
    send something. ⚠ marks a kind that never has. Only exhaustive searches count. Their reductions skip some \
    deliveries, such as those from an earlier term, unless you give `--unreduced`.";

/// The counts for all kinds of message, and for the kinds of event that the bounds allow.
#[derive(Default, Serialize)]
pub(crate) struct Coverage {
    pub kinds: Vec<CoverageRow>,
    /// Kinds that have never reached a server.
    absent: Vec<&'static str>,
}

/// The counts for one kind of message or event.
#[derive(Serialize)]
pub(crate) struct CoverageRow {
    pub kind: &'static str,
    /// Number of times that it has reached a server in each of the [`ROLES`].
    pub arrived: [u64; ROLES.len()],
    /// Number of times that it has changed that server, or made it send something.
    pub changed: [u64; ROLES.len()],
    /// True if it has never done so.
    pub is_idle: bool,
}

impl Coverage {
    /// Returns the paragraphs that go with the table.
    pub fn remarks(&self) -> Vec<String> {
        let absent = format!("⚠ Never happened: {}.", enumerated(&self.absent));
        let absent = (!self.absent.is_empty()).then_some(absent);
        absent.into_iter().chain([LEGEND.into()]).collect()
    }
}

/// Adds up the counts of these `searches`.
pub(super) fn of(searches: &[&SearchResult]) -> Coverage {
    let occasions: Vec<_> = Occasion::all().collect();
    let mut coverage = Coverage::default();
    for (position, of_kind) in occasions.chunks(ROLES.len()).enumerate() {
        let Occasion { kind, name, .. } = of_kind[0];
        let mut arrived = [0; ROLES.len()];
        let mut changed = [0; ROLES.len()];
        for result in searches {
            let cells = result.report.coverage.iter().skip(position * ROLES.len());
            for (role, counts) in cells.take(ROLES.len()).enumerate() {
                arrived[role] += counts.enabled;
                changed[role] += counts.taken - counts.idle;
            }
        }

        let is_allowed = |result: &&SearchResult| kind.is_allowed_by(&result.setup.bounds);
        match arrived.iter().sum() {
            // A lost message reaches no server.
            _ if kind == Kind::Lose => {}
            0_u64 => coverage
                .absent
                .extend(searches.iter().any(is_allowed).then_some(name)),
            _ => coverage.kinds.push(CoverageRow {
                kind: name,
                arrived,
                changed,
                is_idle: changed.iter().all(|count| *count == 0),
            }),
        }
    }
    coverage
}

/// Returns the number of states at each depth, in all `searches` together. Only our own engine has levels.
pub(super) fn states_by_depth(searches: &[&SearchResult]) -> Vec<u64> {
    let mut counts = Vec::new();
    let levels = searches.iter().flat_map(|result| &result.report.levels);
    for Level { depth, states, .. } in levels.filter(|level| level.states > 0) {
        let depth = *depth as usize;
        counts.resize(counts.len().max(depth + 1), 0);
        counts[depth] += states;
    }
    counts
}
