//! What a stuck cluster does for ever: the requests that it repeats, each with its answer.

use raftlab_common::format::enumerated;
use raftlab_core::Map;
use raftlab_core::{AppendResult, Body, ServerId};

/// Number of times that an exchange must happen to count as repeated.
const REPEATS_MIN: u32 = 3;

/// The exchanges since a run has last been seen to get nowhere.
#[derive(Clone, Default, Hash)]
pub(super) struct Repeats(Map<Exchange, Seen>);

/// A kind of request, and what its receiver does.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Exchange {
    from: ServerId,
    to: ServerId,
    request: &'static str,
    reaction: String,
}

#[derive(Clone, Hash)]
struct Seen {
    count: u32,
    /// The request, as long as it has always been the same.
    same: Option<Body>,
}

impl Repeats {
    /// Notes a `request` that has arrived, with its `answer`, which `is_lost` or not.
    pub fn note(
        &mut self,
        [from, to]: [ServerId; 2],
        request: &Body,
        answer: Option<&Body>,
        is_lost: bool,
    ) {
        let reaction = match answer {
            Some(_) if is_lost => "answers in vain".into(),
            _ => reaction(answer),
        };
        let exchange = Exchange {
            from,
            to,
            request: noun(request, false),
            reaction,
        };
        let seen = self.0.get_or_insert(
            exchange,
            Seen {
                count: 0,
                same: Some(request.clone()),
            },
        );
        seen.count += 1;
        seen.same.take_if(|same| same != request);
    }

    /// Returns a sentence for each repeated exchange. If a `pair` of servers is given, only those between the two count.
    pub fn sentences(&self, pair: Option<[ServerId; 2]>) -> Vec<String> {
        let mut receivers: Map<_, Vec<String>> = Map::new();
        for (exchange, seen) in &self.0 {
            let Exchange { from, to, .. } = *exchange;
            let counts = pair.is_none_or(|pair| pair.contains(&from) && pair.contains(&to));
            if counts && seen.count >= REPEATS_MIN {
                let same = seen.same.as_ref();
                let request = same.map_or(exchange.request, |same| noun(same, true));
                let key = (from, request, &exchange.reaction);
                receivers
                    .get_or_insert(key, Vec::new())
                    .push(to.to_string());
            }
        }

        let mut sentences = Vec::new();
        for ((from, request, reaction), receivers) in &receivers {
            let who = match &receivers[..] {
                [only] => only,
                _ => "each",
            };
            let to = enumerated(receivers);
            sentences.push(format!("{from} sends {to} {request}, and {who} {reaction}"));
        }
        match pair {
            _ if !sentences.is_empty() => sentences,
            Some([leader, follower]) => vec![format!("{leader} sends {follower} nothing")],
            None => vec!["no message arrives".into()],
        }
    }
}

/// Returns the words for a `request`, which always `is_same` or not.
fn noun(request: &Body, is_same: bool) -> &'static str {
    match request {
        Body::AppendEntries { entries, .. } if entries.is_empty() => "a heartbeat",
        Body::AppendEntries { .. } if is_same => "the same AppendEntries",
        Body::InstallSnapshot(_) if is_same => "the same chunk",
        Body::InstallSnapshot(_) => "a chunk",
        _ => request.name(),
    }
}

/// Says what a receiver does that gives this `answer`.
fn reaction(answer: Option<&Body>) -> String {
    let is_accepted = match answer {
        None => return "does not answer".into(),
        Some(Body::VoteReply { granted } | Body::PreVoteReply { granted, .. }) => *granted,
        Some(Body::AppendReply { answer, .. }) => matches!(answer, AppendResult::Accepted { .. }),
        Some(Body::SnapshotReply { refused, .. }) => refused.is_none(),
        Some(other) => return format!("answers {}", other.name()),
    };
    let verb = if is_accepted { "accepts" } else { "refuses" };
    format!("{verb} it")
}
