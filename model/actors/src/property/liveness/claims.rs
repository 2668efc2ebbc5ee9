//! The general claims of progress. `table.rs` has further ones, about delays and wasted work.
//!
//! From any reachable state, let faults last that spare one group of servers. The servers of that group work, and are
//! linked in both directions. They are a majority of the last committed configuration, and of each later one in any log.
//! Then, within 200 election timeouts, the cluster serves, and its leader stays. `client.rs` watches for that.
//! If the only faults are stopped servers, it is enough that the others can elect one of them.
//!
//! Lasting faults need pre-vote and check-quorum. Without those, all faults stop, and only the first claim applies.

use raftlab_common::faults::{Fault, Faults};
use raftlab_common::random::Rng;
use raftlab_core::{Raft, Voters};

use super::run::Run;
use super::{LIVENESS_TOLERATES, Length, NO_FAULTS, Phase, Schedule, finish};
use crate::property::{Check, Class, Property, Tolerates};
use crate::server::Server;
use crate::spec::is_majority;
use crate::spec::membership::{Electable, members_below};
use crate::witness::LEADER_ELECTED;

/// A phase without faults, which ends once the cluster has served.
pub(super) const SERVING: Phase = Phase {
    length: Length::UntilServed,
    ..NO_FAULTS
};

/// The first claim, after all faults have stopped.
pub const SERVES: Property = Property {
    name: "the cluster serves",
    class: Class::Progress,
    section: "§2, §5.6",
    statement: "once all faults stop, a leader commits a new write and answers a read, its configuration is committed and can be changed, \
                each member catches up, and each read that a server has accepted is answered or refused",
    witness: Some(LEADER_ELECTED),
    // It names no server, so other names only give another fair schedule.
    tolerates: Tolerates {
        symmetry: true,
        ..LIVENESS_TOLERATES
    },
    check: Check::Liveness(&Schedule {
        phases: &[SERVING],
        goal: None,
    }),
};

/// The first claim, under the faults that [`Property::despite`] gives it.
pub const SERVES_DESPITE_FAULTS: Property = Property {
    name: "the cluster serves despite faults",
    section: "§2, D 6.2, 9.6",
    statement: "with pre-vote and check-quorum, the cluster also serves while links stay cut, servers stopped and disks \
                stalled, if these faults spare a connected majority",
    tolerates: LIVENESS_TOLERATES,
    ..SERVES
};

/// The second claim, under the faults that [`Property::despite`] gives it.
pub const LEADER_STAYS: Property = Property {
    name: "the leader stays",
    section: "D 4.2.3, 9.6",
    statement: "under the same conditions, leader and term stop changing, unless an operator asks for it",
    check: Check::Liveness(&Schedule {
        phases: &[NO_FAULTS],
        goal: None,
    }),
    ..SERVES_DESPITE_FAULTS
};

/// The claims, the gravest first.
pub const CLAIMS: [&Property; 3] = [&SERVES, &SERVES_DESPITE_FAULTS, &LEADER_STAYS];

impl Property {
    /// Returns whether a violation means a stuck cluster, and not just a slow one.
    pub fn is_about_stuck_cluster(&self) -> bool {
        matches!(self.check, Check::Liveness(schedule) if schedule.goal.is_none())
    }

    /// Returns whether this property only demands that the cluster serves after all faults have stopped.
    pub fn demands_service_without_faults(&self) -> bool {
        let Check::Liveness(Schedule {
            phases: [.., last],
            goal: None,
        }) = self.check
        else {
            return false;
        };
        let has_faults =
            last.faults != Faults::NONE || last.hasty.is_some() || self.drawn_faults().is_some();
        last.length == Length::UntilServed && !has_faults
    }

    /// Returns the faults that were drawn for this property, or `None` if it is not one that takes any.
    pub fn drawn_faults(&self) -> Option<Faults> {
        let takes_faults = [SERVES_DESPITE_FAULTS.name, LEADER_STAYS.name].contains(&self.name);
        match self.check {
            Check::Liveness(schedule) if takes_faults => Some(schedule.phases[0].faults),
            _ => None,
        }
    }

    /// Returns this property under these `faults`, if it is one that takes any. The result is never freed.
    pub fn despite(&'static self, faults: Faults) -> &'static Property {
        let (Check::Liveness(schedule), Some(_)) = (self.check, self.drawn_faults()) else {
            return self;
        };
        let phase = Phase {
            faults,
            ..schedule.phases[0]
        };
        let schedule = Schedule {
            phases: vec![phase].leak(),
            goal: None,
        };
        Box::leak(Box::new(Property {
            check: Check::Liveness(Box::leak(Box::new(schedule))),
            ..*self
        }))
    }
}

/// Draws lasting faults for the cluster of these `servers`. Most spare a group, and some stop any one server.
pub fn draw_faults(servers: &[&Server], rng: &mut Rng) -> Faults {
    if rng.one_in(5) {
        return Faults::NONE.and(Fault::Stopped(rng.one_of(servers).raft().id().0));
    }
    let cores: Vec<_> = servers.iter().map(|server| server.raft()).collect();
    let configurations = configurations(&cores);
    let enough = |group: &[u64]| is_majority_of_each(&configurations, group);
    Faults::draw(servers.len() as u64, enough, rng)
}

/// Runs the `servers` under these `faults`, until they have served, and if they `must_stay`, until their leader has stayed.
/// If that fails, returns the gravest of the [`CLAIMS`] that does, with only those faults that it needs.
pub fn stuck(servers: &[&Server], faults: Faults, must_stay: bool) -> Option<&'static Property> {
    let fails = |phase: Phase, faults| {
        finish(
            &mut Run::default(),
            &[Phase { faults, ..phase }],
            None,
            servers,
        )
        .is_err()
    };
    if !fails(if must_stay { NO_FAULTS } else { SERVING }, faults) {
        return None;
    }
    if fails(SERVING, Faults::NONE) {
        return Some(&SERVES);
    }

    let (claim, phase) = if fails(SERVING, faults) {
        (&SERVES_DESPITE_FAULTS, SERVING)
    } else {
        (&LEADER_STAYS, NO_FAULTS)
    };
    let mut needed = faults;
    for fault in faults.iter() {
        let others = needed.iter().filter(|other| *other != fault).collect();
        if fails(phase, others) {
            needed = others;
        }
    }
    Some(claim.despite(needed))
}

/// Returns whether the cluster of these `servers` must serve under these `faults`.
pub(super) fn must_serve(faults: Faults, servers: &[&Raft]) -> bool {
    // Over a link that works one way, a longer log could still reach a voter, and spoil the election.
    let only_stop = || {
        faults
            .iter()
            .all(|fault| matches!(fault, Fault::Stopped(_)))
    };
    let mut running = servers.to_vec();
    running.retain(|server| faults.works(server.id().0));
    let can_elect = || {
        running
            .iter()
            .any(|server| Electable::of(server, &running).is_some())
    };
    faults == Faults::NONE || spare_a_group(faults, servers) || (only_stop() && can_elect())
}

fn spare_a_group(faults: Faults, servers: &[&Raft]) -> bool {
    let configurations = configurations(servers);
    let numbers = servers.iter().map(|server| server.id().0);

    // Each server that works extends every group so far to which it is linked.
    let mut groups = vec![Vec::new()];
    for server in numbers.filter(|server| faults.works(*server)) {
        let is_linked = |group: &&Vec<u64>| group.iter().all(|to| faults.are_linked(server, *to));
        let with_it = |group: &Vec<u64>| [group, &[server][..]].concat();
        let larger: Vec<_> = groups.iter().filter(is_linked).map(with_it).collect();
        groups.extend(larger);
    }
    groups
        .iter()
        .any(|group| is_majority_of_each(&configurations, group))
}

fn is_majority_of_each(configurations: &[&Voters], group: &[u64]) -> bool {
    let has_majority = |voters: &&Voters| is_majority(voters, |voter| group.contains(&voter.0));
    configurations.iter().all(has_majority)
}

/// Returns the voters of the last configuration that a server knows to be committed, and of each later one in any log.
fn configurations<'a>(servers: &[&'a Raft]) -> Vec<&'a Voters> {
    let committed = |raft: &'a Raft| match raft.log().membership_at_or_below(raft.commit()) {
        Some((index, members)) => (index, members.voters()),
        None => (raft.log().base().index, members_below(raft).voters()),
    };
    // A server that has joined later does not know the first configuration.
    let known = servers.iter().map(|raft| committed(raft));
    let with_voters = known.filter(|(_, voters)| !voters.is_empty());
    let Some((index, last)) = with_voters.max_by_key(|(index, _)| *index) else {
        return Vec::new();
    };

    let changes = servers.iter().flat_map(|raft| raft.log().changes());
    let later = changes.filter(|(at, _)| *at > index);
    let later = later.map(|(_, members)| members.voters());
    later.chain([last]).collect()
}
