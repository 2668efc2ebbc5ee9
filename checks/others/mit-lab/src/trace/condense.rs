//! Chooses the steps that a reader needs.

use std::collections::{BTreeMap, BTreeSet};

use super::{Cause, Change, Pause, STEP_WINDOW, Step};
use crate::record::{Links, Server};

/// If a server gets two messages within so many microseconds, either may have caused what it does next.
const SIMULTANEOUS: u64 = 100;

/// Leaves out the steps that change nothing, and joins those that belong together.
///
/// The last step is always kept. If a server has crashed the process, which `culprit` names unless it is 0, it is that
/// server's last step.
pub fn condense(steps: Vec<Step>, culprit: Server) -> Vec<Step> {
    let mut steps = join_link_changes(steps);
    count_rejections(&mut steps);
    mark_possible_causes(&mut steps);

    let needed: BTreeSet<_> = steps
        .iter()
        .filter(|step| step.matters())
        .filter_map(Step::delivered)
        .collect();
    let last_active = steps
        .iter()
        .rposition(|step| step.server > 0 && [0, step.server].contains(&culprit));
    let last_change = steps.iter().rposition(Step::matters);

    let mut started = BTreeSet::new();
    let mut kept: Vec<Step> = Vec::new();
    let mut pauses = BTreeMap::<Server, Vec<Pause>>::new();
    for (position, mut step) in steps.into_iter().enumerate() {
        // A pause is shown where it may have mattered: at the server's steps while it lasts, and just after it.
        let recent = pauses.entry(step.server).or_default();
        recent.append(&mut step.pauses);
        recent.retain(|pause| pause.end + 2 * STEP_WINDOW > step.time);
        step.sent.retain(|id| needed.contains(id));

        let is_initial = step.cause == Cause::Start && started.insert(step.server);
        if is_initial || !(step.matters() || Some(position) == last_active) {
            // The messages of such a step are shown as sent by the server's previous one, in the same state.
            if let Some(previous) = kept
                .iter_mut()
                .rfind(|previous| previous.server == step.server)
            {
                previous.sent.append(&mut step.sent);
            }
            continue;
        }
        step.pauses.clone_from(recent);

        // Of several elections in a row that no other server notices, only the last one is shown.
        let own_previous = kept
            .iter()
            .rposition(|previous| previous.server == step.server);
        if let Some(previous) = own_previous
            && step.is_timeout()
            && kept[previous].is_timeout()
            && kept[previous].sent.is_empty()
        {
            kept.remove(previous);
        }

        match kept.last_mut() {
            Some(previous) if Some(position) < last_change && step.continues(previous) => {
                previous.absorb(step);
            }
            _ => kept.push(step),
        }
    }
    kept
}

/// Makes one step of the many calls by which the course's tester cuts or restores the links of a server.
fn join_link_changes(steps: Vec<Step>) -> Vec<Step> {
    let is_testers = |step: &Step| {
        matches!(
            step.cause,
            Cause::Links(Links {
                statement: None,
                ..
            })
        )
    };

    let mut joined: Vec<Step> = Vec::new();
    for step in steps {
        if is_testers(&step) {
            let mut recent = joined
                .iter()
                .rev()
                .take_while(|other| other.time + STEP_WINDOW > step.time);
            if let Some(distance) = recent.position(is_testers) {
                joined.remove(joined.len() - 1 - distance);
            }
        }
        joined.push(step);
    }

    // A change that leaves the links as they were is no step.
    let mut cut = Vec::new();
    joined.retain(|step| match &step.cause {
        Cause::Links(links) if is_testers(step) => {
            std::mem::replace(&mut cut, links.cut.clone()) != links.cut
        }
        _ => true,
    });
    joined
}

/// Leaves only the last of a server's rejections of one sender in a row, which then counts them all. A single rejection is
/// routine, and is left out.
fn count_rejections(steps: &mut [Step]) {
    // For each server and sender, the position of the latest rejection, and the number of those in a row.
    let mut rows = BTreeMap::<(Server, Server), (usize, usize)>::new();

    for position in 0..steps.len() {
        let server = steps[position].server;
        let changes = &mut steps[position].changes;
        let is_rejection = |(_, change): &mut (_, Change)| matches!(change, Change::Rejects { .. });
        let rejection = changes.extract_if(.., is_rejection).last();
        if !changes.is_empty() {
            rows.retain(|(other, _), _| *other != server);
            continue;
        }
        let Some((_, Change::Rejects { sender, .. })) = rejection else {
            continue;
        };

        let (previous, count) = rows
            .get(&(server, sender))
            .copied()
            .unwrap_or((position, 0));
        let count = count + 1;
        rows.insert((server, sender), (position, count));
        steps[previous].changes.clear();
        if count > 1 {
            steps[position]
                .changes
                .push((server, Change::Rejects { sender, count }));
        }
    }
}

/// Marks the replies that arrive together with one after which a server's role changes. The driver notices a new role
/// a moment later, and cannot tell which of them was the cause.
fn mark_possible_causes(steps: &mut [Step]) {
    for position in 0..steps.len() {
        let (earlier, rest) = steps.split_at_mut(position);
        let step = &rest[0];
        let changes_role = step
            .changes
            .iter()
            .any(|(_, change)| matches!(change, Change::Role(..) | Change::StepsDown(_)));
        if !changes_role || step.delivered().is_none() {
            continue;
        }

        let recent = earlier
            .iter_mut()
            .rev()
            .take_while(|other| other.time + SIMULTANEOUS > step.time);
        for other in
            recent.filter(|other| other.server == step.server && other.delivered().is_some())
        {
            other.may_be_cause = true;
        }
    }
}
