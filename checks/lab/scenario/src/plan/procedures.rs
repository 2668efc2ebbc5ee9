//! Random procedures of an operator, in any order and among random faults.
//!
//! A plan has a list of [`Task`]s. Their lines are written last, by an [`Operator`] who knows which servers exist at each
//! point. So a plan stays valid without any of its tasks, and can be shrunk.
//!
//! Most lines expect nothing. The judge decides from the outcome: what clients read, what a backup contains, and which
//! servers end.
//!
//! The guard against lost data has [limits](raftlab_replica::amnesia): a loss is noticed only by a peer that is running and
//! reachable, and that heard of the lost write. So a task in which disks are lost begins with a healthy cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use raftlab_core::ServerId;

use super::ending::{LIVENESS, each, lead, lost_by, write};
use super::faults::{Faults, Repairs};
use super::random::Random;
use super::{INPUTS_MAX, Part, Plan, RECOVERS, attempt, wait};
use crate::words::list;
use crate::{Command, Fault, Load, Procedure, Target, Time};

/// Name of the property that a cluster works after its servers have got new addresses.
const WORKS_AFTER_MOVE: &str = "a cluster works after a move";

/// Number that separates the random choices of these plans from those of the seed's ordinary plan.
const STREAM: u64 = 0x7072_6f63_6564_7572;

/// The jobs, each as often as it should be drawn.
const JOBS: [Job; 12] = [
    Job::Backup,
    Job::Restore,
    Job::Restore,
    Job::RestoreWithoutLogs,
    Job::NewCluster,
    Job::NewCluster,
    Job::Move,
    Job::BootOldMachines,
    Job::ReplaceServer,
    Job::ReplaceOldCopy,
    Job::RecoverMajority,
    Job::RecoverMajorityLate,
];

/// One job of an operator, and the faults that are in force when it begins.
#[derive(Clone, Debug)]
pub struct Task {
    /// Faults, each with its time from the end of the previous task. n1 stands for the first member, and so on.
    pub faults: Vec<(Duration, Fault)>,
    job: Job,
    /// Seed of the choices within the job, such as which server it is about.
    seed: u64,
}

#[derive(Clone, Copy, Debug)]
enum Job {
    /// Saves a backup of a running or stopped server.
    Backup,
    /// Restores the last backup, or a new one.
    Restore,
    /// Restores a backup, and first starts the servers with empty log directories.
    RestoreWithoutLogs,
    /// Starts an empty cluster on the machines of the present one.
    NewCluster,
    /// Gives one server, or all of them, new addresses.
    Move,
    /// Starts servers that were removed, or belong to earlier clusters.
    BootOldMachines,
    /// Replaces a server whose machine or disk is gone.
    ReplaceServer,
    /// Replaces a server that was started from an old copy, and then again by its supervisor.
    ReplaceOldCopy,
    /// Restores a survivor's directory, after a majority has returned with empty disks.
    RecoverMajority,
    /// Does the same, but the empty servers have elected a leader before the survivor returns.
    RecoverMajorityLate,
}

/// Writes the lines of tasks, and knows the cluster that they leave.
struct Operator<'a> {
    plan: &'a Plan,
    random: Random,
    members: Vec<ServerId>,
    /// Initial voters of the present cluster. Every member has their addresses in its flags.
    founders: Vec<ServerId>,
    /// Initial members of each cluster before that one.
    earlier_founders: Vec<Vec<ServerId>>,
    /// Every server so far. Those that are not members are old machines.
    machines: BTreeSet<ServerId>,
    is_restored: bool,
    /// True if a member may have no entries yet, and so may give no backup.
    may_be_empty: bool,
    has_backup: bool,
    /// Keys that were written once, and that no load overwrites.
    markers: Vec<String>,
    parts: Vec<Part>,
}

impl Plan {
    /// Draws a plan for the simulator in which an operator works on the cluster. It begins as an ordinary plan does, with
    /// faults for a fifth of `duration`.
    pub fn with_procedures(seed: u64, duration: Duration) -> Plan {
        let mut random = Random::new(seed ^ STREAM);
        let servers = random.choose(&[3, 3, 4, 5, 5]);
        let election_ms = random.between(300, 800);
        let read_mode = random.choose(&["log", "lease", "index"]);
        // `draw_flags` sets `--max-clock-drift 10%`.
        let lease_drift = (read_mode == "lease").then_some(10);
        let flags = draw_flags(&mut random, election_ms, read_mode, duration);
        let load = Load {
            keys: 12,
            rate: Some(random.choose(&[5, 20, 50])),
            ..Load::default()
        };
        let tasks = (0..random.between(3, 7))
            .map(|_| Task::draw(&mut random, lease_drift))
            .collect();

        let fault_phase = duration / 5;
        let pause_ms = 1500;
        let generator = Faults::new(random, servers, lease_drift);
        let mut faults = generator.draw(fault_phase, pause_ms, Repairs::Sometimes);
        faults.retain(|(time, fault)| *time < fault_phase && lost_by(fault).is_none());
        Plan {
            seed,
            flags,
            duration: fault_phase,
            faults,
            requests: Vec::new(),
            check: None,
            loss: None,
            tasks,
            servers,
            election: Duration::from_millis(election_ms),
            load,
            is_simulated: true,
        }
    }

    /// Returns the parts of the tasks. `members` are the initial servers, and `known` also has those that have left.
    pub(super) fn operate(&self, members: &[ServerId], known: &[ServerId]) -> Vec<Part> {
        if self.tasks.is_empty() {
            return Vec::new();
        }
        let mut operator = Operator {
            plan: self,
            // Each task replaces this generator with one from its own seed.
            random: Random::new(0),
            members: members.to_vec(),
            founders: members.to_vec(),
            earlier_founders: Vec::new(),
            machines: known.iter().copied().collect(),
            is_restored: false,
            may_be_empty: false,
            has_backup: false,
            markers: Vec::new(),
            parts: Vec::new(),
        };

        operator.write_marker();
        for task in &self.tasks {
            operator.carry_out(task);
        }
        operator.repair(LIVENESS);
        operator.parts
    }
}

/// Draws the remaining settings of the servers, and returns all flags for `up`.
fn draw_flags(
    random: &mut Random,
    election_ms: u64,
    read_mode: &str,
    duration: Duration,
) -> String {
    let pre_vote = !random.one_in(3);
    let check_quorum = !random.one_in(4);
    let snapshot_count = random.choose(&[0, 20, 100]);
    let segment_bytes = random.choose(&[4 << 10, 64 << 10]);
    let link_max_us = random.between(500, 8000);
    let reorders = random.one_in(2);
    let buggify = if random.one_in(2) {
        Duration::ZERO
    } else {
        2 * duration
    };

    [
        format!("--election-timeout {election_ms}ms"),
        format!("--heartbeat-interval {}ms", election_ms / 4),
        format!("--pre-vote {pre_vote} --check-quorum {check_quorum}"),
        format!("--read-mode {read_mode} --max-clock-drift 10%"),
        format!("--snapshot-count {snapshot_count}"),
        format!("--segment-bytes {segment_bytes}"),
        format!("--link-latency 100us..{link_max_us}us --reorder {reorders}"),
        format!("--buggify {}", Time(buggify)),
        format!("--max-inputs {INPUTS_MAX}"),
    ]
    .join(" ")
}

impl Task {
    fn draw(random: &mut Random, lease_drift: Option<u64>) -> Task {
        let duration = Duration::from_millis(random.choose(&[0, 1000, 3000]));
        let fault_seed = random.below(u64::MAX);
        let servers = random.choose(&[3, 5]);
        let generator = Faults::new(Random::new(fault_seed), servers, lease_drift);
        let pause_ms = 600;
        let mut faults = generator.draw(duration, pause_ms, Repairs::Sometimes);

        // Drop the faults that change the membership or a disk, because the operator must know who the members are, and
        // which disks are intact.
        faults.retain(|(time, fault)| {
            *time < duration && !matches!(fault, Fault::Propose(_) | Fault::Data(..))
        });
        Task {
            faults,
            job: random.choose(&JOBS),
            seed: random.below(u64::MAX),
        }
    }
}

impl Operator<'_> {
    /// Writes the lines of a task: its faults, its job, and then a repair or a pause. A job that needs more members
    /// than the cluster has becomes a backup.
    fn carry_out(&mut self, task: &Task) {
        self.random = Random::new(task.seed);
        self.add("\n");
        self.inject(&task.faults);

        let can_lose_server = self.members.len() >= 3;
        match task.job {
            Job::Restore => self.restore_any_backup(),
            Job::RestoreWithoutLogs => self.restore_without_logs(),
            Job::NewCluster => self.start_new_cluster(),
            Job::Move => self.relocate(),
            Job::BootOldMachines => self.boot_old_machines(),
            Job::ReplaceServer if can_lose_server => self.replace_lost_server(&task.faults),
            Job::ReplaceOldCopy if can_lose_server => self.replace_old_copy(),
            Job::RecoverMajority if can_lose_server => self.recover_majority(),
            Job::RecoverMajorityLate if can_lose_server => self.recover_majority_late(),
            _ => self.save_backup(),
        }

        // Repair the cluster in half of the cases. In the others, the next task finds it as it is, perhaps still
        // without a leader.
        if self.random.one_in(2) {
            self.repair(LIVENESS);
        } else {
            self.pause(2000);
        }
    }

    fn save_backup(&mut self) {
        if self.may_be_empty {
            self.repair(LIVENESS);
        }
        let server = self.random.choose(&self.members);
        self.add(format!("# A backup of {server}.\n"));
        if self.random.one_in(2) {
            self.add(format!(
                "try kill {server}\nsave-backup {server}\ntry start {server}\n"
            ));
        } else {
            self.add(format!("save-backup {server}\n"));
        }
        self.has_backup = true;

        // In most cases, restart the load. Its new clients open sessions that the backup does not have, and go on using
        // them after a restore.
        if !self.random.one_in(4) {
            self.add(format!(
                "stop-load\n{}\n",
                Command::Load(self.plan.load.clone())
            ));
        }
        self.pause(4000);
    }

    fn restore_any_backup(&mut self) {
        if !self.has_backup || self.random.one_in(2) {
            self.save_backup();
        }
        self.restore();
        self.start_among_old_machines();
    }

    fn restore_without_logs(&mut self) {
        self.save_backup();
        self.restore();

        let members = self.members.clone();
        self.add("# The servers are first started with empty log directories.\n");
        self.add(each("copy-disk", &members) + &each("wipe-disk", &members) + "try start all\n");
        self.read_markers();
        self.add(each("try kill", &members) + &each("restore-disk", &members));
        self.start_among_old_machines();
    }

    fn start_new_cluster(&mut self) {
        let servers = self.draw_founders();
        self.add("# A new cluster on the same machines.\n");
        self.begin_cluster(&Procedure::NewCluster {
            servers,
            absent: Vec::new(),
        });
        self.start_among_old_machines();
    }

    fn relocate(&mut self) {
        let is_whole_cluster = !self.random.one_in(3);
        let servers = if is_whole_cluster {
            self.members.clone()
        } else {
            vec![self.random.choose(&self.members)]
        };
        self.add(format!(
            "# New addresses.\nrelocate {}\ntry start all\n",
            list(&servers)
        ));
        self.pause(2000);
        self.repair(WORKS_AFTER_MOVE);
    }

    fn boot_old_machines(&mut self) {
        let mut booted = self.old_machines();
        booted.retain(|_| !self.random.one_in(4));
        self.add(each("boot", &booted));
    }

    fn old_machines(&self) -> Vec<ServerId> {
        let machines = self.machines.iter().copied();
        machines
            .filter(|machine| !self.members.contains(machine))
            .collect()
    }

    /// Loses a server of a healthy cluster, and then tries to remove it among `faults`.
    fn replace_lost_server(&mut self, faults: &[(Duration, Fault)]) {
        self.settle();
        let server = self.random.choose(&self.members);
        self.add(format!(
            "# {server} is lost, and is replaced.\nkill {server}\n"
        ));
        if self.random.one_in(2) {
            self.add(format!("wipe-disk {server}\n"));
        }

        self.inject(faults);
        if self.random.one_in(2) {
            self.add(format!(
                "try start {server}\nwait {}\n",
                self.plan.timeouts(3)
            ));
        }
        self.add(format!("try propose remove {server}\n"));
        self.pause(1000);

        let mut others = self.members.clone();
        others.retain(|member| *member != server);
        self.add("heal\n".to_string() + &each("try start", &others));
        self.replace(server);
    }

    /// Lets only a bare majority commit a write. One server of that majority then returns with an old copy of its disk,
    /// and is refused. It is started once more while all servers that could refuse it are down, and is finally
    /// replaced.
    fn replace_old_copy(&mut self) {
        self.settle();
        let members = self.shuffled_members();
        let leader = members[0];
        let victim = members[1];
        let (informed, behind) = members[2..].split_at(members.len() / 2 - 1);

        self.add(format!(
            "# {victim} returns from an old copy, twice, and is replaced.\n"
        ));
        self.add(lead(leader) + &each("kill", behind) + &format!("copy-disk {victim}\n"));
        self.write_marker();
        self.add(format!(
            "kill {victim}\nrestore-disk {victim}\nstart {victim}\n"
        ));
        let refusal = format!("expect {victim} down within 20s\n");
        let property = "a server that has lost data does not run";
        self.parts.push(Part::new(property, refusal));

        self.add(format!("kill {leader}\n") + &each("kill", informed) + &each("start", behind));
        self.add(format!("try start {victim}\n"));
        self.read_markers();
        self.add(format!("start {leader}\n") + &each("start", informed));
        self.replace(victim);
    }

    fn recover_majority(&mut self) {
        self.settle();
        // A server with an empty disk believes only the servers in its flags, so a founder must survive.
        let mut members = self.shuffled_members();
        members.sort_by_key(|member| !self.founders.contains(member));
        let (survivors, lost) = members.split_at((members.len() - 1) / 2);
        let survivor = survivors[0];

        self.add("# A majority loses its disks.\ncut-power all\n");
        self.add(each("wipe-disk", lost) + &each("start", survivors));
        if self.founders.contains(&survivor) {
            self.add(each("try start", lost));
        }
        self.read_markers();
        self.add(format!("stop {survivor}\n"));
        self.restore_directory_of(survivor);
    }

    /// Lets the empty majority become a cluster of its own, which nothing can prevent. The survivor must keep its data.
    fn recover_majority_late(&mut self) {
        // This needs servers that form a cluster when their disks are empty. Restored servers refuse to start then, and
        // servers that joined later are not initial voters. So fall back to the plain recovery if there are any.
        if self.is_restored || self.members != self.founders {
            return self.recover_majority();
        }
        self.settle();
        let members = self.shuffled_members();
        let (survivors, lost) = members.split_at((members.len() - 1) / 2);

        if self.repeats_earlier_founders() {
            self.add(each("halt", &self.old_machines()));
        }
        self.add("# A majority loses its disks, and returns before the survivors.\n");
        self.begin_cluster(&Procedure::NewCluster {
            servers: lost.to_vec(),
            absent: survivors.to_vec(),
        });
        self.add("start all\n");
        self.settle();

        // Raise the new cluster's term by transfers, each of which begins a term. A leader in a later term than that of
        // the survivors could erase their logs.
        let transfers = self.random.choose(&[0, 20, 20]);
        for leader in lost.iter().cycle().take(transfers) {
            self.add(format!("move-leader {leader}\n"));
        }
        self.add(each("boot", survivors));
        self.read_markers();
        self.add(format!("halt {}\n", survivors[0]));
        self.restore_directory_of(survivors[0]);
    }

    fn restore_directory_of(&mut self, survivor: ServerId) {
        self.add(format!("save-backup {survivor}\n"));
        self.has_backup = true;
        self.restore();
        self.start_among_old_machines();
    }

    fn restore(&mut self) {
        let servers = self.draw_founders();
        self.add("# The last backup is restored.\n");
        self.begin_cluster(&Procedure::Restore(servers));
    }

    /// Returns the servers of a new cluster: the present members, or the first few machines.
    fn draw_founders(&mut self) -> Vec<ServerId> {
        if self.random.one_in(4) {
            return self.members.clone();
        }
        let count = self.random.choose(&[1, 2, 3, 3, 3, 3, 5, 5]);
        (1..=count).map(ServerId).collect()
    }

    /// Begins a new cluster by this procedure.
    fn begin_cluster(&mut self, procedure: &Procedure) {
        self.add(format!("{procedure}\n"));
        self.members = procedure.founders().unwrap_or_default().to_vec();
        let previous = std::mem::replace(&mut self.founders, self.members.clone());
        self.earlier_founders.push(previous);
        self.machines.extend(&self.members);
        self.is_restored = matches!(procedure, Procedure::Restore(_));
        self.may_be_empty = !self.is_restored;
    }

    /// Returns whether an earlier cluster had the same initial members as the present one.
    ///
    /// A server with an empty disk cannot tell two such clusters apart, and exits if the leader of the earlier one remembers
    /// it. So the operator stops the old machines until the new cluster has been founded, as the guide says.
    fn repeats_earlier_founders(&self) -> bool {
        self.earlier_founders.contains(&self.founders)
    }

    /// Starts a new cluster. Old machines may boot before it, or after it.
    fn start_among_old_machines(&mut self) {
        if self.repeats_earlier_founders() {
            self.add(each("halt", &self.old_machines()) + "try start all\n");
            self.settle();
            return self.boot_old_machines();
        }

        if self.random.one_in(2) {
            self.boot_old_machines();
            self.pause(2000);
        }
        self.add("try start all\n");
        self.pause(2000);
        if self.random.one_in(2) {
            self.boot_old_machines();
        }
    }

    fn replace(&mut self, server: ServerId) {
        let successor = crate::check::next(&self.machines);
        self.add(format!("remove {server}\nadd {successor}\n"));
        self.members.retain(|member| *member != server);
        self.members.push(successor);
        self.machines.insert(successor);
    }

    /// Ends all faults. The cluster must then work, or `property` is violated.
    fn repair(&mut self, property: &'static str) {
        let lines = format!("heal\ntry start all\n{RECOVERS}");
        self.parts.push(Part::new(property, lines));
        self.may_be_empty = false;
        self.read_markers();
        self.write_marker();
    }

    /// Repairs the cluster, and waits until every server has heard of the others' writes, and has saved that.
    fn settle(&mut self) {
        self.repair(LIVENESS);
        self.add(format!("wait {}\n{RECOVERS}", self.plan.timeouts(4)));
    }

    fn write_marker(&mut self) {
        let key = format!("marker-{}", self.markers.len() + 1);
        self.add(write(&key));
        self.markers.push(key);
    }

    /// Reads the first and the last marker, and waits for as long as a client tries. The reads need not succeed.
    fn read_markers(&mut self) {
        let ends: BTreeSet<_> = self
            .markers
            .first()
            .into_iter()
            .chain(self.markers.last())
            .collect();
        let reads: Vec<_> = ends.into_iter().map(|key| format!("get {key}\n")).collect();
        self.add(reads.concat() + "wait 3s\n");
    }

    /// Writes the lines of a task's faults, with the members in place of the positions that they name.
    fn inject(&mut self, faults: &[(Duration, Fault)]) {
        let mut now = Duration::ZERO;
        for (time, fault) in faults {
            let mut fault = fault.clone();
            for target in fault.targets_mut() {
                if let Target::Server(server) = target {
                    *server = self.member_at(server.0);
                }
            }
            self.add(wait(time.saturating_sub(now)) + &attempt(fault, &mut self.members.clone()));
            now = *time;
        }
    }

    /// Returns the member at a position, from 1. Beyond the last one it returns a name that no server has, so that
    /// [`attempt`] leaves it out.
    fn member_at(&self, position: u64) -> ServerId {
        let mut numbered = (1..).zip(&self.members);
        let found = numbered.find(|(number, _)| *number == position);
        found.map_or(ServerId(0), |(_, member)| *member)
    }

    fn shuffled_members(&mut self) -> Vec<ServerId> {
        let mut members = self.members.clone();
        members.sort_by_cached_key(|_| self.random.below(u64::MAX));
        members
    }

    fn pause(&mut self, max_ms: u64) {
        let time = Duration::from_millis(self.random.between(0, max_ms));
        self.add(wait(time));
    }

    fn add(&mut self, lines: impl Into<String>) {
        self.parts.push(Part::liveness(lines));
    }
}
