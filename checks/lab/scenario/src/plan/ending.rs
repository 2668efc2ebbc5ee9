//! The ending of a random scenario: the repair, and faults that a healthy cluster must withstand.
//!
//! The generator cannot know which of its proposals took effect. So the scenario removes every server that may have been
//! removed, or may have lost its log, as an operator would. It also promotes those that may have been
//! demoted. Then the members are known, and lines can name them.

use std::iter::repeat_with;

use raftlab_common::faults::{Fault as Lasting, Faults};
use raftlab_common::random::Rng;
use raftlab_core::ServerId;

use super::settings::Settings;
use super::{Part, Plan, RECOVERS};
use crate::words::list;
use crate::{Command, DataFault, Fault, Proposal, Target, Time};

/// Name of the property that a repaired cluster works again.
pub const LIVENESS: &str = "liveness";

/// Name of the property that no queue or count of a server leaks.
const NO_LEAK: &str = "an idle cluster has no pending work";

/// Flags for the [checks under load](LargeCheck). A store of 2 MB takes as long on these links and disks as one of 100 MB
/// in a data centre.
pub const LARGE_FLAGS: &str =
    "--link-bandwidth 2500KB --disk-bandwidth 2500KB --snapshot-bytes 100KB";

/// Number of times that [`Check::LastingFaults`] takes the majority from the leader.
const LEADERS_REPLACED: usize = 3;

/// Lines that end the load. They precede each single write that must succeed, because the sessions of the load could
/// otherwise push out that of the write.
const STOP_LOAD: &str = "stop-load\nwait 1s\n";

/// Load that fills a store of 2 MB, and writes 1.2 MB per second.
const LARGE_LOAD: &str =
    "stop-load\nload 64 clients reads 0:1 keys 500 rate 300 values 4KB\nwait 3s\n";

/// A liveness check after the recovery. Most are faults that must not disturb the leader, or that the cluster must
/// withstand; the model checks the same properties. The others need time and sizes, which only the simulator has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// A follower is cut off and rejoins. The leader must stay leader (dissertation 9.6).
    RejoiningFollower,
    /// The link between a follower and the leader is cut; all others work. The leader must stay leader (D 9.6).
    CutLink,
    /// A follower receives nothing, but can send. The leader must stay leader (D 4.2.3, 9.6).
    DeafFollower,
    /// Faults last, but spare a connected majority. The cluster must serve, and its leader must stay (D 6.2, 9.6).
    LastingFaults,
    /// The leader's `TimeoutNow` is lost. The transfer must succeed all the same (D 3.10).
    LostTimeoutNow,
    /// A transfer to a server that is cut off is replaced by another one.
    SecondTransfer,
    /// A server is removed while it is cut off, and its process still runs. It must stop sending messages.
    RemovedServer,
    /// A single write is committed. The followers must apply it without waiting for a heartbeat.
    SingleWrite,
    /// A leader is cut off, appends many entries, and returns two elections later. Its log must be repaired.
    LongTail,
    /// The snapshots of all servers but one rot, and that one needs a snapshot. No server may be lost.
    RottenSnapshots,
    /// A minority is down, and an operator removes a healthy voter. The cluster must go on.
    UnsafeRemoval,
    /// All links drop packets of more than 1,280 bytes, and clients write larger values. They must succeed.
    NarrowPath,
    /// A check under a load of large values.
    Large(LargeCheck),
}

/// A liveness check under a load of large values, on links and disks of limited bandwidth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LargeCheck {
    /// A follower is 25 ms away. It must keep up, and carry the load at once when the near ones fail (D 10.2.2).
    DistantFollower,
    /// Servers take snapshots of a large store. Writes must not pause (D 5.1).
    LargeStore,
    /// Clients write little to a large store. Snapshots must not rewrite it much more often than the log grows (D 5.1.2).
    FewWrites,
    /// An empty server joins from a distance. It must catch up while clients write.
    JoiningServer,
    /// A link loses packets. The follower behind it must keep up.
    LossyLink,
    /// Many clients fail to swap one large value. Their sessions must not make the store large.
    ManySessions,
}

impl Check {
    /// Checks under a load of large values.
    pub(super) const LARGE: [Check; 6] = [
        Check::Large(LargeCheck::DistantFollower),
        Check::Large(LargeCheck::LargeStore),
        Check::Large(LargeCheck::FewWrites),
        Check::Large(LargeCheck::JoiningServer),
        Check::Large(LargeCheck::LossyLink),
        Check::Large(LargeCheck::ManySessions),
    ];

    /// Returns the checks that servers with these settings are guaranteed to pass.
    pub(super) fn guaranteed(settings: &Settings) -> Vec<Check> {
        let Settings {
            servers,
            pre_vote,
            check_quorum,
            ..
        } = *settings;
        let disregards = settings.disregard_votes || settings.reads_by_lease();
        let all = [
            (Check::RejoiningFollower, pre_vote),
            (Check::CutLink, pre_vote),
            (Check::DeafFollower, pre_vote || disregards),
            (Check::LastingFaults, check_quorum && pre_vote),
            (Check::LostTimeoutNow, true),
            (Check::SecondTransfer, true),
            (Check::RemovedServer, true),
            (Check::SingleWrite, settings.heartbeat_ms() >= 100),
            (Check::LongTail, true),
            (Check::RottenSnapshots, true),
            (Check::UnsafeRemoval, servers % 2 == 1),
            (Check::NarrowPath, true),
        ];
        all.into_iter()
            .filter_map(|(check, is_guaranteed)| is_guaranteed.then_some(check))
            .collect()
    }
}

impl LargeCheck {
    /// Returns the lines of the check. The first of `members` leads, and no server has the name `unused` yet.
    fn part(self, members: &[ServerId], unused: ServerId) -> Part {
        let leader = members[0];
        let follower = members[1];
        let keeps_up = |server| format!("expect {server} lags at most 100 entries for 3s\n");

        let (property, lines) = match self {
            // The kills leave a bare majority, so every commit then needs the distant follower.
            LargeCheck::DistantFollower => (
                "a distant follower keeps up",
                format!(
                    "link {leader} {follower} delay 25ms\n{LARGE_LOAD}{}{}expect a request succeeds every 300ms for 2s\n",
                    keeps_up(follower),
                    each("kill", &members[members.len() / 2 + 1..]),
                ),
            ),
            LargeCheck::LargeStore => (
                "snapshots do not pause writes",
                format!("{LARGE_LOAD}expect a request succeeds every 200ms for 4s\n"),
            ),
            // In 10 s, the light load adds 1.2 MB to the log. Three snapshots of 2 MB are five times as much already.
            LargeCheck::FewWrites => (
                "a large store is not rewritten for a few writes",
                format!(
                    "{LARGE_LOAD}stop-load\nwait 2s\nload 4 clients reads 0:1 keys 500 rate 30 values 4KB\n\
                     expect {follower} takes at most 3 snapshots for 10s\n"
                ),
            ),
            LargeCheck::JoiningServer => (
                "an empty server catches up under load",
                format!(
                    "{LARGE_LOAD}propose add {unused}\nlink {leader} {unused} delay 25ms\nwait 8s\n{}",
                    keeps_up(unused)
                ),
            ),
            LargeCheck::LossyLink => (
                "a follower keeps up although packets are lost",
                format!(
                    "link {leader} {follower} drop 2%\n{LARGE_LOAD}{}",
                    keeps_up(follower)
                ),
            ),
            // Many of the 1000 clients fail to swap the one large value. If their sessions kept copies of that value,
            // the snapshot would be too large to reach the new server in a second.
            LargeCheck::ManySessions => (
                "a small store is sent quickly",
                format!(
                    "stop-load\nload 1000 clients reads 0:1 keys 1 rate 50 values 20KB\nwait 40s\n\
                     stop-load\npropose add {unused}\nwait 1s\n{}",
                    keeps_up(unused)
                ),
            ),
        };
        Part::new(property, lines)
    }
}

impl Plan {
    /// Returns the parts after the random faults: the repair of the cluster, and then the plan's check and loss of
    /// data. `known` are the initial servers, and those that may have joined.
    ///
    /// The text is written before the run, when it is open which random membership changes will take effect. So the
    /// lines force a known membership: they remove every server that is in doubt, and promote any that may be demoted.
    pub(super) fn ending(&self, known: &[ServerId]) -> Vec<Part> {
        // Sort the servers into those that may have `joined`, initial ones that may be `gone` because of a removal or a
        // lost log, and the initial `members` that certainly remain.
        let faults = || self.faults.iter().map(|(_, fault)| fault);
        let may_be_gone = |server: &ServerId| faults().any(|fault| lost_by(fault) == Some(*server));
        let (initial, joined): (Vec<_>, Vec<_>) =
            known.iter().partition(|server| server.0 <= self.servers);
        let (gone, members): (Vec<_>, Vec<_>) = initial.into_iter().partition(may_be_gone);

        let removals = each("remove", &gone);
        let repair = format!("\n# The repair.\nheal\ntry start all\n{removals}{RECOVERS}");
        // Wait a while, because earlier requests may still change the leader or the membership.
        let settle = format!("wait {}\nwait 1s\n{RECOVERS}", self.timeouts(4));
        let mut parts = vec![Part::liveness(repair + &settle)];
        // Check that no server is left with pending work, such as a request that is never answered. Do that now,
        // because the next change of leader would reset the leader's counts.
        parts.extend(become_idle());
        parts.push(Part::liveness(write("recovered")));
        // The remaining checks need a leader and two followers.
        if members.len() < 3 {
            return parts;
        }

        // Make `members` the voters again, so that the checks can name them. Restart the load, which `become_idle` has
        // stopped.
        let mut demoted = members.clone();
        demoted.retain(|server| {
            faults().any(|fault| *fault == Fault::Propose(Proposal::Demote(*server)))
        });
        let changes = each("promote", &demoted) + &each("remove", &joined);
        let load = Command::Load(self.load.clone());
        parts.push(Part::liveness(format!("{changes}{load}\n")));

        // The check and the loss of data may each add a server, so each gets an unused name of its own.
        let highest = known.iter().map(|server| server.0).max().unwrap_or(0);
        if let Some(check) = self.check {
            parts.extend(self.withstand(check, &members, ServerId(highest + 1)));
        }
        if let Some(loss) = self.loss {
            parts.extend(self.lose_data(loss, &members, ServerId(highest + 2)));
        }
        parts.extend(become_idle());
        parts
    }

    /// Returns the lines of a check, for at least three `members`. No server has the name `unused` yet.
    fn withstand(&self, check: Check, members: &[ServerId], unused: ServerId) -> Vec<Part> {
        // With an even number of voters, the removal of one does not change the number that may fail.
        if check == Check::UnsafeRemoval && members.len().is_multiple_of(2) {
            return Vec::new();
        }
        let Part { property, lines } = self.check_part(check, members, unused);
        let lines = format!("\n# Check: {property}.\n{lines}heal\ntry start all\n");
        let mut parts = vec![Part::liveness(lead(members[0])), Part::new(property, lines)];

        // These checks are short, and leave the name `unused` free.
        if matches!(
            check,
            Check::LostTimeoutNow | Check::SecondTransfer | Check::SingleWrite
        ) {
            parts.push(self.leader_removes_itself(unused));
        }
        parts
    }

    /// Returns lines in which the new server `unused` leads, and commits its own removal. That takes force, because a leader
    /// otherwise hands over first.
    fn leader_removes_itself(&self, unused: ServerId) -> Part {
        let joins = format!("{STOP_LOAD}expect all caught up within 20s\nadd {unused}\n");
        let leads = lead(unused);
        let leaves = format!(
            "propose force-remove {unused}\nwait {}\nremove {unused}\n",
            self.timeouts(1)
        );
        Part::liveness(joins + &leads + &leaves + &write("succeeded"))
    }

    /// Returns the fault and the expectations of a check. The first of `members` leads.
    fn check_part(&self, check: Check, members: &[ServerId], unused: ServerId) -> Part {
        let leader = members[0];
        let follower = members[1];
        let other = members[2];

        // Several checks share these lines. `quiet` brings the cluster to rest, and `stays_leader_for` expects the same
        // leader for a number of election timeouts.
        let quiet = format!("{STOP_LOAD}expect all caught up within 20s\n");
        let stays_leader_for = |timeouts| {
            format!(
                "expect {leader} stays leader for {}\n",
                self.timeouts(timeouts)
            )
        };

        match check {
            Check::RejoiningFollower => Part::new(
                "a rejoining server does not disrupt the leader",
                format!("isolate {follower}\n{0}heal\n{0}", stays_leader_for(5)),
            ),
            // Stop the writes: otherwise the follower's log falls behind, and it could not win an election anyway.
            Check::CutLink => Part::new(
                "one cut link cannot depose the leader",
                format!(
                    "{STOP_LOAD}partition {leader} | {follower}\n{}",
                    stays_leader_for(8)
                ),
            ),
            Check::DeafFollower => Part::new(
                "a server that receives nothing cannot depose the leader",
                format!(
                    "partition {leader},{} | {follower} one-way\n{}",
                    list(&members[2..]),
                    stays_leader_for(8)
                ),
            ),
            Check::LastingFaults => self.lasting_faults(members),
            Check::LostTimeoutNow => Part::new(
                "a transfer survives a lost message",
                format!(
                    "{quiet}partition {leader} | {follower} one-way\npropose move-leader {follower}\nwait 30ms\nheal\n\
                     expect leader {follower} within {}\n",
                    self.timeouts(4)
                ),
            ),
            Check::SecondTransfer => Part::new(
                "a second transfer replaces the first",
                format!(
                    "{quiet}kill {follower}\npropose move-leader {follower}\nwait 30ms\npropose move-leader {other}\n\
                     expect leader {other} within 250ms\n"
                ),
            ),
            // Stop the load first: some settings allow only one entry in flight, so a new server might never catch up.
            // `propose remove` leaves the server's process running, and the final `remove` stops it.
            Check::RemovedServer => Part::new(
                "a removed server falls silent",
                format!(
                    "{quiet}add {unused}\nexpect all caught up within 20s\nisolate {unused}\npropose remove {unused}\nwait {0}\n\
                     heal\nwait {0}\nexpect {unused} silent for {0}\nremove {unused}\n",
                    self.timeouts(5)
                ),
            ),
            // Use three writes. A heartbeat may happen to bring the news of one commit in time, but hardly of all
            // three.
            Check::SingleWrite => {
                let write_and_see =
                    |key| format!("{}expect {key} = yes within 60ms\nwait 70ms\n", write(key));
                let writes = ["first", "second", "third"].map(write_and_see).concat();
                Part::new(
                    "followers learn of a commit at once",
                    format!("{quiet}{writes}"),
                )
            }
            Check::LongTail => long_tail(leader, follower, other),
            Check::RottenSnapshots => self.rotten_snapshots(members),
            // The kills leave a bare majority. Removing one of its voters would stop the cluster, so the final write
            // succeeds only if that removal does not take effect.
            Check::UnsafeRemoval => Part::new(
                "no removal stops the cluster",
                format!(
                    "{}propose remove {follower}\nwait {}\nwait 1s\n{}",
                    each("kill", &members[members.len() / 2 + 1..]),
                    self.timeouts(2),
                    write("unremoved")
                ),
            ),
            Check::NarrowPath => narrow_path(members),
            Check::Large(check) => check.part(members, unused),
        }
    }

    /// Returns the lines of [`Check::LastingFaults`]. Each of the `members` is a voter, and the first one leads.
    fn lasting_faults(&self, members: &[ServerId]) -> Part {
        let servers = members.len() as u64;
        let is_majority = |count: usize| 2 * count > members.len();
        let mut rng = Rng::for_walk(self.seed, 0);
        let mut drawn =
            repeat_with(|| Faults::draw(servers, |group| is_majority(group.len()), &mut rng));

        // Most faults leave the leader its majority, and then ask little of the cluster. So only the first set may.
        let replaces_leader = |faults: &Faults| {
            let helps = |server: &u64| faults.works(*server) && faults.are_linked(1, *server);
            !faults.works(1) || !is_majority((1..=servers).filter(helps).count())
        };
        let first = drawn.next();
        let later = drawn.filter(replaces_leader).take(LEADERS_REPLACED);
        let episodes: Vec<_> = first
            .into_iter()
            .chain(later)
            .map(|faults| self.serves_despite(faults, members))
            .collect();

        let load = Command::Load(self.load.clone());
        let repair = format!(
            "heal\ntry start all\n{load}\n{RECOVERS}{}",
            lead(members[0])
        );
        Part::new("the cluster serves despite faults", episodes.join(&repair))
    }

    /// Returns the lines in which the cluster must serve despite `faults`, which number the `members` from 1.
    fn serves_despite(&self, faults: Faults, members: &[ServerId]) -> String {
        let name = |number: u64| members[usize::try_from(number - 1).unwrap_or_default()];
        let line = |fault| match fault {
            Lasting::Cut(from, to) => format!("partition {} | {} one-way\n", name(from), name(to)),
            Lasting::Stopped(server) => format!("kill {}\n", name(server)),
            Lasting::Stalled(server) => format!("stall-disk {}\n", name(server)),
        };
        let lines: String = faults.iter().map(line).collect();

        // The write lets a leader notice that its disk is stalled.
        format!(
            "{lines}put stalled yes\nwait {}\nexpect a request succeeds within 20s\n{STOP_LOAD}\
             put next yes to leader\nexpect next done within 20s\nexpect same leader for {}\n",
            self.timeouts(20),
            self.timeouts(8)
        )
    }

    /// Returns the lines of [`Check::RottenSnapshots`].
    fn rotten_snapshots(&self, members: &[ServerId]) -> Part {
        let (absent, others) = members.split_last().expect("three members");
        let rot: String = others
            .iter()
            .flat_map(|server| ["try rot-disk ".into(), format!("{server} snapshot\n")])
            .collect();
        Part::new(
            "a damaged snapshot is written again",
            format!(
                "kill {absent}\nwait 2s\n{STOP_LOAD}{rot}start {absent}\nexpect all caught up within 20s\n\
                 wait {}\ncut-power all\nstart all\nexpect all caught up within 20s\n",
                self.timeouts(5)
            ),
        )
    }

    /// Returns the lines in which a follower loses data that a commit depends on, and is replaced by `unused`.
    ///
    /// The loss comes at the worst moment. Only a bare majority has the last write, and of that majority only the server
    /// without its data returns. If the others count its vote, they elect a leader without the write.
    ///
    /// A peer can prove a loss only if it has heard of the lost data. So this check
    /// begins with a healthy cluster, and is not one of the random faults.
    fn lose_data(&self, loss: DataFault, members: &[ServerId], unused: ServerId) -> Vec<Part> {
        let leader = members[0];
        let victim = members[1];
        // The `informed` servers complete a bare majority with the leader and the victim. Those `behind` miss the
        // write.
        let (informed, behind) = members[2..].split_at(members.len() / 2 - 1);

        // Copy the victim's disk, in case the loss is the return to an old copy, and write once so that the copy is out
        // of date. Then let a bare majority commit the write `kept`, and lose the victim's data in a power cut.
        let prepare = format!(
            "\n# {victim} loses data that a commit depends on, and is replaced.\nstop-load\nwait {pause}\n\
             expect all caught up within 20s\ncopy-disk {victim}\n{write_after_copy}wait {pause}\n",
            pause = self.timeouts(4),
            write_after_copy = write("copied"),
        );
        let commit = lead(leader) + &each("kill", behind) + &write("kept");
        let outage = format!(
            "cut-power all\n{}\n",
            Fault::Data(Target::Server(victim), loss)
        );

        // The victim returns together with the servers that lack the write, and must refuse to run.
        let refuses = format!(
            "try start {victim}\nwait {}\nexpect {victim} down within 0s\n",
            self.timeouts(6)
        );

        // When the servers with the write are back, the write must be readable. The victim is then removed, cannot be
        // added again under its old name, and is replaced by a new server.
        let others_return = format!(
            "start {leader}\n{}expect all caught up within 20s\n",
            each("start", informed)
        );
        let read = "get kept as read\nexpect read reads yes within 20s\n";
        let add_again = format!("propose-add {victim} as again\nexpect again failed within 20s\n");
        // Allow five minutes: with one entry per message, sending a long log takes longer than the usual 20 s.
        let replace = format!("propose add {unused}\nexpect all caught up within 5m\n");

        vec![
            Part::liveness(prepare + &commit + &outage),
            Part::new(
                "a server that has lost data does not run",
                each("start", behind) + &refuses,
            ),
            Part::liveness(others_return),
            Part::new("an acknowledged write survives", read),
            Part::liveness(format!("remove {victim}\n")),
            Part::new("a removed server is not added again", add_again),
            Part::liveness(replace),
        ]
    }

    /// Returns the length of this many election timeouts.
    pub(super) fn timeouts(&self, count: u32) -> Time {
        Time(count * self.election)
    }
}

/// Returns the lines of [`Check::LongTail`]. Nothing is written to the new leaders, so their logs stay the shorter ones.
fn long_tail(leader: ServerId, follower: ServerId, other: ServerId) -> Part {
    let writes = format!("put tail yes to {leader}\n").repeat(20);
    Part::new(
        "a deposed leader's long log is repaired",
        format!(
            "{STOP_LOAD}isolate {leader}\n{writes}wait 100ms\nkill {leader}\nheal\nexpect leader within 20s\n{}{}\
             start {leader}\nexpect all caught up within 20s\n",
            lead(follower),
            lead(other)
        ),
    )
}

/// Returns the lines of [`Check::NarrowPath`].
fn narrow_path(members: &[ServerId]) -> Part {
    let leader = members[0];
    let narrow = |follower| format!("link {leader} {follower} mtu 1280\n");
    let links: String = members[1..].iter().map(narrow).collect();
    let value = "x".repeat(2000);
    Part::new(
        "a path that carries 1,280 bytes is enough",
        format!(
            "{STOP_LOAD}{links}put large {value}\nexpect large done within 20s\nexpect all caught up within 20s\n"
        ),
    )
}

/// Returns the server that a fault may remove from the cluster, or leave without its log.
pub(super) fn lost_by(fault: &Fault) -> Option<ServerId> {
    match *fault {
        Fault::Propose(Proposal::Remove(server) | Proposal::ForceRemove(server)) => Some(server),
        Fault::Data(target, _) => target.server(),
        Fault::Kill(_)
        | Fault::Stop(_)
        | Fault::Start(_)
        | Fault::CutPower(_)
        | Fault::Pause { .. }
        | Fault::Partition { .. }
        | Fault::Isolate(_)
        | Fault::Link { .. }
        | Fault::Disk { .. }
        | Fault::FailWrite(_)
        | Fault::Skew { .. }
        | Fault::Jump { .. }
        | Fault::MoveLog { .. }
        | Fault::EditCluster { .. }
        | Fault::Deliver { .. }
        | Fault::Drop { .. }
        | Fault::Timeout(_)
        | Fault::Step(..)
        | Fault::Propose(_)
        | Fault::Heal => None,
    }
}

/// Returns the parts in which the clients stop, and the servers must finish all their work.
fn become_idle() -> [Part; 2] {
    [
        Part::liveness("stop-load\nexpect members caught up within 1m\n"),
        Part::new(NO_LEAK, "expect members idle within 20s\n"),
    ]
}

/// Returns the lines that make a server the leader of a healthy cluster.
pub(super) fn lead(server: ServerId) -> String {
    format!("move-leader {server}\nexpect all caught up within 20s\n")
}

/// Returns the lines of a write that must succeed.
pub(super) fn write(key: &str) -> String {
    format!("put {key} yes\nexpect {key} done within 20s\n")
}

/// Returns a line with this verb for each server.
pub(super) fn each(verb: &str, servers: &[ServerId]) -> String {
    servers
        .iter()
        .map(|server| format!("{verb} {server}\n"))
        .collect::<Vec<_>>()
        .concat()
}
