//! Turns the steps of a cause into a plan for this cluster: whether it is safe now, and commands that can be pasted.
//!
//! Three principles keep a repair from making things worse:
//!
//! - A repair that is not safe now is left out, and the reason takes its place.
//! - One that destroys something has commands only if the running cluster shows that it is safe.
//! - A command is printed whole or not at all. If one of its values is not known, the step is only described.

mod safety;
mod values;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use raftlab_observe::System;
use serde::{Deserialize, Serialize};

pub use self::safety::{Risk, Safety};
use crate::cluster::Member;
use crate::input::Input;
use crate::setup::Supervisor;
use crate::systems::api;
use crate::table::{Cause, TABLE, fill_in, parse};

/// The commands by their group, and then by their name.
static COMMANDS: LazyLock<BTreeMap<String, BTreeMap<String, String>>> =
    LazyLock::new(|| parse("commands.toml", include_str!("commands.toml")));

/// A step for any system, with placeholders. `causes.toml` explains the fields.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Template {
    say: String,
    run: Option<String>,
    there: bool,
    loses: Option<String>,
    only: Option<Vec<System>>,
    when: Vec<Condition>,
    procedure: Option<String>,
}

/// A circumstance without which a step is left out.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Condition {
    /// The leader is one of the affected servers.
    Leads,
    /// The cluster lists the server, or was not asked.
    Listed,
    /// The server keeps its write-ahead log in a directory of its own.
    WalDir,
    K3s,
    NotK3s,
    /// The alarm CORRUPT is raised, and after this repair all members have the same data.
    LastOdd,
    /// The server does not run, so its data was not compared with that of the others.
    Uncompared,
    /// The history has revisions that are not compacted, or that is not known.
    History,
}

/// A step for an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PlanStep {
    /// Purpose of the step.
    pub kind: StepKind,
    /// Instruction, in sentences.
    pub text: String,
    /// A command for a shell, complete as it is. `None` if the step must be done by hand.
    pub command: Option<String>,
    /// Name of that command in the table of commands, such as `etcd.remove`.
    pub command_name: Option<String>,
    /// The server on whose machine the command must run. `None` if it runs where the diagnosis did.
    pub on: Option<String>,
    /// Data that the step destroys. A check and a backup come before every such step.
    pub loses: Option<String>,
}

/// Purpose of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "lowercase")]
pub enum StepKind {
    /// Confirms the cause, and changes nothing.
    Check,
    /// Saves the data.
    Backup,
    /// Removes the cause.
    Repair,
    /// Belongs to the way out if the repair is impossible.
    LastResort,
}

/// The advice for one cause.
#[derive(Debug, Default, Serialize)]
pub struct Plan {
    /// Whether the repair is safe now. `None` if it risks nothing.
    pub safety: Option<Safety>,
    /// Steps for an operator, in order.
    pub next: Vec<PlanStep>,
    /// What the commands need besides, and the flags with which more steps would have one.
    pub hints: Vec<String>,
    /// True if a step moves data whose path is not known.
    #[serde(skip)]
    lacks_path: bool,
}

/// A cluster, and the servers in it that a cause affects.
struct Situation<'a> {
    input: &'a Input,
    system: System,
    affected: Vec<Member>,
}

impl Cause {
    /// Returns the steps for an operator of this system, as far as they can be told without a look at the cluster.
    pub fn steps(&self, system: System) -> Vec<PlanStep> {
        Plan::of(self, &[], system, &Input::default()).next
    }
}

impl PlanStep {
    /// Creates a step that has no command, and loses nothing.
    fn in_words(kind: StepKind, text: String) -> PlanStep {
        PlanStep {
            kind,
            text,
            command: None,
            command_name: None,
            on: None,
            loses: None,
        }
    }
}

impl Plan {
    /// Plans the repair of a cause at these servers.
    pub(crate) fn of(cause: &Cause, servers: &[String], system: System, input: &Input) -> Plan {
        let affected = servers
            .iter()
            .map(|name| values::resolve(name, input))
            .collect();
        let situation = Situation {
            input,
            system,
            affected,
        };
        let mut plan = Plan {
            safety: cause.risk.map(|risk| situation.safety(risk)),
            ..Plan::default()
        };

        let destroys = cause.risk.is_some_and(Risk::destroys);
        let unnamed = [values::resolve("the affected server", input)];
        let targets = if servers.is_empty() {
            &unnamed
        } else if destroys {
            // Servers lose their data one at a time, each after a diagnosis of its own.
            &situation.affected[..1]
        } else {
            &situation.affected[..]
        };

        let is_unsafe = matches!(plan.safety, Some(Safety::Unsafe(_)));
        let mut add = |templates: &[Template], kind| plan.add(templates, kind, &situation, targets);
        add(&cause.check, StepKind::Check);
        if !is_unsafe {
            if destroys {
                add(&TABLE.procedures["snapshot"], StepKind::Backup);
            }
            add(&cause.repair, StepKind::Repair);
        }
        add(&cause.last_resort, StepKind::LastResort);

        let uses_tool = plan
            .next
            .iter()
            .any(|step| step.command.is_some() && step.on.is_none());
        if uses_tool && let Some(variable) = situation.missing_secret() {
            let hint = format!("Export {variable} first: the commands do not repeat your secret.");
            plan.hints.insert(0, hint);
        }

        // A repair that destroys something has commands only if it is known to be safe.
        if destroys && matches!(plan.safety, Some(Safety::Unknown(_))) {
            plan.hints.clear();
            plan.withhold_commands(&[StepKind::Backup, StepKind::Repair]);
        }

        // If the path of the data is not known, print no command of the repair at all. Otherwise the server would be
        // removed with its old data still in place, and could not come back.
        if plan.lacks_path {
            plan.withhold_commands(&[StepKind::Repair]);
        }
        plan
    }

    /// Ends a repair with another diagnosis. `remaining` has the faults that it leaves.
    pub(crate) fn end_with_diagnosis(&mut self, remaining: &[String]) {
        let is_repair = |step: &PlanStep| step.kind == StepKind::Repair;
        let Some(last_repair) = self.next.iter().rposition(is_repair) else {
            return;
        };

        let text = if remaining.is_empty() {
            "Diagnose again, to confirm that nothing is left.".to_string()
        } else {
            let faults = remaining.join(" and ");
            format!("Diagnose again for the next repair: this one leaves {faults}.")
        };
        self.next
            .insert(last_repair + 1, PlanStep::in_words(StepKind::Check, text));
    }

    /// Returns the sentences that come before the steps.
    pub(crate) fn preface(&self) -> impl Iterator<Item = String> {
        self.safety
            .iter()
            .map(Safety::to_string)
            .chain(self.hints.iter().cloned())
    }

    /// Adds the steps of these templates. A procedure is repeated for each target, and other steps are about the first.
    fn add(
        &mut self,
        templates: &[Template],
        kind: StepKind,
        situation: &Situation<'_>,
        targets: &[Member],
    ) {
        for template in templates
            .iter()
            .filter(|template| situation.needs(template, &targets[0]))
        {
            match &template.procedure {
                Some(name) => {
                    for target in targets.chunks(1) {
                        self.add(&TABLE.procedures[name], kind, situation, target);
                    }
                }
                None => self.add_step(template, kind, situation, &targets[0]),
            }
        }
    }

    fn add_step(
        &mut self,
        template: &Template,
        kind: StepKind,
        situation: &Situation<'_>,
        target: &Member,
    ) {
        // A placeholder that is left after filling in the system's words names a setting that this system lacks, so the
        // step is left out. The server's name may contain a brace itself, so `\0` stands in for it until after that
        // check.
        let text = template.say.replace("{server}", "\0");
        let text = fill_in(&text, &api(situation.system).words);
        if text.contains('{') {
            return;
        }
        let mut step = PlanStep::in_words(kind, text.replace('\0', &target.name));
        step.loses.clone_from(&template.loses);

        if let Some(name) = &template.run
            && let Some((full_name, command)) = situation.command(name, target)
        {
            match values::fill(command, &situation.values(target)) {
                Ok(command) => {
                    step.command = Some(command);
                    step.command_name = Some(full_name);
                    step.on = template.there.then(|| values::machine(target));
                }
                Err(placeholder) => self.note_unknown(placeholder, &step, target),
            }
        }

        // A last resort is about the whole cluster, so it is added only once, however many servers are affected.
        if kind != StepKind::LastResort || !self.next.contains(&step) {
            self.next.push(step);
        }
    }

    /// Notes that a step has no command because a value is not known, and says how the user can supply it.
    fn note_unknown(&mut self, placeholder: &str, step: &PlanStep, target: &Member) {
        let name = &target.name;
        match placeholder {
            "unit" => self.hint("For commands that use systemd, add --unit NAME."),
            "wal-path" => {
                self.lacks_path = true;
                self.hint(&format!(
                    "The repair has no commands without the absolute path of the write-ahead log \
                     of {name}. Diagnose on its machine, or with its log and --data-dir DIR."
                ));
            }
            "data-dir" if target.setup.supervisor != Supervisor::K3s => {
                self.lacks_path |= step.loses.is_some();
                self.hint(&format!(
                    "For commands on the data of {name}, add --data-dir DIR."
                ));
            }
            _ => {}
        }
    }

    fn hint(&mut self, text: &str) {
        if !self.hints.iter().any(|hint| hint == text) {
            self.hints.push(text.to_string());
        }
    }

    /// Leaves only the words of the steps of these kinds.
    fn withhold_commands(&mut self, kinds: &[StepKind]) {
        for step in self
            .next
            .iter_mut()
            .filter(|step| kinds.contains(&step.kind))
        {
            step.command = None;
            step.command_name = None;
            step.on = None;
        }
    }
}

impl Situation<'_> {
    /// Returns whether a step applies to this system and this server.
    fn needs(&self, template: &Template, target: &Member) -> bool {
        let fits_system = template
            .only
            .as_ref()
            .is_none_or(|systems| systems.contains(&self.system));
        fits_system
            && template
                .when
                .iter()
                .all(|condition| self.holds(*condition, target))
    }

    fn holds(&self, condition: Condition, target: &Member) -> bool {
        let cluster = &self.input.cluster;
        match condition {
            Condition::Leads => !cluster.is_listed || self.affected.iter().any(Member::leads),
            Condition::Listed => !cluster.is_listed || target.id.is_some(),
            // If the server's command line is not known, assume that it is set up like the others.
            Condition::WalDir => {
                let has_wal_dir = |member: &Member| member.setup.wal_dir.is_some();
                let tells_nothing = target.setup.arguments.is_empty();
                has_wal_dir(target) || tells_nothing && cluster.members.iter().any(has_wal_dir)
            }
            Condition::Uncompared => target.id.is_some() && target.digest.is_none(),
            Condition::K3s => target.setup.supervisor == Supervisor::K3s,
            Condition::NotK3s => target.setup.supervisor != Supervisor::K3s,
            Condition::LastOdd => {
                let will_be_good =
                    |member: &Member| member.has_good_data == Some(true) || member.id == target.id;
                cluster.has_corrupt_alarm && cluster.listed().all(will_be_good)
            }
            Condition::History => {
                cluster.revision.is_none() || cluster.compact_revision < cluster.revision
            }
        }
    }

    /// Returns the full name and the text of a command for this server, if the table has one.
    fn command(&self, name: &str, target: &Member) -> Option<(String, &'static str)> {
        let supervisor = if target.setup.supervisor == Supervisor::Kubeadm {
            "kubeadm"
        } else {
            "systemd"
        };
        let system = api(self.system)
            .words
            .get("program")
            .map_or("any", String::as_str);

        // Look for the command in the supervisor's group, then in the system's, and then in the general one. raftlab's
        // own servers have no standard unit, so for them the supervisor's group is used only if the supervisor is
        // known.
        let is_supervised = system != "any" || target.setup.supervisor != Supervisor::Unknown;
        let groups = is_supervised
            .then_some(supervisor)
            .into_iter()
            .chain([system, "any"]);
        for group in groups {
            if let Some(command) = COMMANDS[group].get(name) {
                return Some((format!("{group}.{name}"), command));
            }
        }
        None
    }
}
