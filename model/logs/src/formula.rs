//! Histories as a SAT problem, with one layer of variables for each term.
//!
//! A log is a set of entries. Besides the entries of the picture, a history may need *hidden* ones, which no known log
//! has any more. Each term gets one hidden entry, after its visible ones. Every solution is then a real history.
//!
//! Is one hidden entry per term enough? Take any real history, and merge the hidden entries of each term into one. No
//! log becomes less up-to-date than one that it was at least as up-to-date as, so all elections stay valid. Only one
//! move becomes invalid: a follower may get a term's second hidden entry, and so lose what it had after the first. The
//! switch [`Formula::is_relaxed`] allows that move. With it, "no solution" holds for logs of any length.

use batsat::{Callbacks, ClauseKind, Lit, Solver, SolverInterface, SolverOpts, lbool};

use crate::picture::{Entry, Picture, last};
use crate::{Log, Round, Server};

/// Index of each hidden entry, which sorts it after the others of its term. Its real index depends on the history.
const HIDDEN: usize = usize::MAX;

/// The number of clauses that the solver may still learn. Unlike a clock, it gives the same answers on every machine.
struct Budget(u64);

impl Callbacks for Budget {
    fn on_new_clause(&mut self, _: &[Lit], _: ClauseKind) {
        self.0 = self.0.saturating_sub(1);
    }

    fn stop(&self) -> bool {
        self.0 == 0
    }
}

/// The variables of one term.
pub(crate) struct Layer {
    pub has_leader: Lit,
    /// If false, the leader needs no votes. That shows which election stands in the way.
    pub needs_majority: Lit,
    /// True if the leader appends the hidden entry.
    pub appends_hidden: Lit,
    /// If true, a leader appends at least one entry, as our core does.
    pub needs_no_op: Lit,
    /// The variables of each server.
    pub roles: Vec<Role>,
}

/// The variables of one server in one term.
#[derive(Clone)]
pub(crate) struct Role {
    leads: Lit,
    pub votes: Lit,
    pub receives: Lit,
    /// For each entry up to this term: whether the server has it at the end of the term.
    log: Vec<Lit>,
}

/// All histories in which the entries of a picture are created, and exist until its last term.
pub(crate) struct Formula<'a> {
    picture: &'a Picture,
    solver: Solver<Budget>,
    /// The entries of all layers, in the order in which voters compare them.
    entries: Vec<Entry>,
    /// The terms, from term 1 on.
    layers: Vec<Layer>,
    /// The last solution that was found.
    solution: Vec<lbool>,
    never: Lit,
    pub is_relaxed: Lit,
}

impl<'a> Formula<'a> {
    /// Creates a formula without layers, for a picture without a visible obstacle.
    pub fn new(picture: &'a Picture) -> Formula<'a> {
        let mut solver = Solver::new(SolverOpts::default(), Budget(0));
        let [never, is_relaxed] = [(); 2].map(|()| Lit::new(solver.new_var_default(), true));
        solver.add_clause_reuse(&mut vec![!never]);
        Formula {
            picture,
            solver,
            entries: Vec::new(),
            layers: Vec::new(),
            solution: Vec::new(),
            never,
            is_relaxed,
        }
    }

    /// Returns the variables of a term, from 1, and adds them if they are new.
    pub fn layer(&mut self, term: u64) -> &Layer {
        let count = usize::try_from(term).expect("terms are small");
        while self.layers.len() < count {
            self.add_layer();
        }
        &self.layers[count - 1]
    }

    /// Returns the assumptions that the servers have the logs of the picture at the end of a term.
    pub(crate) fn shows_picture(&mut self, term: u64) -> Vec<Lit> {
        let roles = self.layer(term).roles.clone();
        let mut assumptions = Vec::new();
        for (server, log) in self.picture.known() {
            for (entry, &has) in self.entries.iter().zip(&roles[server].log) {
                assumptions.push(if entry.is_in(log) { has } else { !has });
            }
        }
        assumptions
    }

    /// Returns the assumptions that no server has an entry of the picture at the end of a term.
    pub fn loses(&mut self, entry: Entry, term: u64) -> Vec<Lit> {
        let position = self.entries.partition_point(|other| *other < entry);
        self.layer(term)
            .roles
            .iter()
            .map(|role| !role.log[position])
            .collect()
    }

    /// Returns whether there is a solution, or `None` if this number of conflicts does not suffice to tell.
    pub fn solve(&mut self, assumptions: &[Lit], conflicts: u64) -> Option<bool> {
        self.solver.cb_mut().0 = conflicts;
        let result = self.solver.solve_limited(assumptions);
        if result == lbool::TRUE {
            self.solution = self.solver.get_model().to_vec();
        }
        (result != lbool::UNDEF).then_some(result == lbool::TRUE)
    }

    /// Returns the value of a variable in the last solution.
    pub fn is_true(&self, variable: Lit) -> bool {
        self.solution[variable.var().idx() as usize] == lbool::TRUE
    }

    /// Returns the history of the last solution, up to a term.
    pub fn history(&self, last_term: u64) -> Vec<Round> {
        let servers = 0..self.picture.logs.len();
        let mut before = vec![Log::new(); servers.len()];
        let mut history = Vec::new();

        for (term, Layer { roles, .. }) in (1..=last_term).zip(&self.layers) {
            let Some(leader) = roles.iter().position(|role| self.is_true(role.leads)) else {
                continue;
            };
            let mut voters: Vec<Server> = servers
                .clone()
                .filter(|server| self.is_true(roles[*server].votes))
                .collect();
            voters.sort_by_key(|voter| *voter != leader);
            voters.truncate(self.picture.majority());
            voters.sort_unstable();

            let logs: Vec<_> = roles.iter().map(|role| self.log(role)).collect();
            let receivers = servers
                .clone()
                .filter(|&server| server != leader && logs[server] != before[server])
                .collect();
            before.clone_from(&logs);
            history.push(Round {
                term,
                leader,
                voters,
                logs,
                receivers,
            });
        }
        history
    }

    fn log(&self, role: &Role) -> Log {
        let entries = self.entries.iter().zip(&role.log);
        entries
            .filter(|(_, has)| self.is_true(**has))
            .map(|(entry, _)| entry.term)
            .collect()
    }
}

/// The clauses.
impl Formula<'_> {
    /// Adds the SAT variables (a [`Layer`]) and the clauses of the next term. A log is a list of variables, one for
    /// each of `self.entries`, which says whether the log has that entry.
    fn add_layer(&mut self) {
        let term = self.layers.len() as u64 + 1;
        let old_count = self.entries.len();

        // The term adds its entries from the given logs (the picture), followed by one hidden entry. The hidden entry
        // stands for all entries that the term's leader has appended, but that are in none of the given logs.
        let prefixes = self.picture.prefixes();
        self.entries
            .extend(prefixes.keys().filter(|entry| entry.term == term));
        self.entries.push(Entry {
            term,
            index: HIDDEN,
        });
        let count = self.entries.len();

        // `leader_log` is the leader's log at the end of the term. Its first `old_count` variables are the log with
        // which the leader was elected, and the others are the entries that it may append.
        let leader_log = self.variables(count);
        let layer = Layer {
            has_leader: self.variable(),
            needs_majority: self.variable(),
            needs_no_op: self.variable(),
            appends_hidden: leader_log[count - 1],
            roles: (0..self.picture.logs.len()).map(|_| self.role()).collect(),
        };

        // `implies(a, b)` means: if all of `a` are true, so is at least one of `b`. So if a no-op is required, a leader
        // appends at least one entry. Only a leader can append the hidden entry.
        self.implies(
            &[layer.needs_no_op, layer.has_leader],
            &leader_log[old_count..],
        );
        self.implies(&[layer.appends_hidden], &[layer.has_leader]);

        // The picture does not show whether the leader has appended the hidden entry, so leave out that last variable.
        self.match_leader_to_picture(term, &layer, &leader_log[..count - 1]);

        // The rules of Raft connect the logs at the end of this term with the logs of the term before.
        self.elect(&layer, &leader_log[..old_count]);
        for (server, role) in layer.roles.iter().enumerate() {
            self.implies(&[role.receives], &[layer.has_leader]);
            self.replicate(server, role, &leader_log);
        }

        // Up to the highest term in the picture, each of its entries stays in some log once it is created. Later terms
        // may lose these entries.
        if term <= self.picture.last_term() {
            self.preserve_picture(&layer);
        }
        self.layers.push(layer);
    }

    /// Requires what the picture shows of the leader of `term`. `leader_log` is without the hidden entry of that term.
    fn match_leader_to_picture(&mut self, term: u64, layer: &Layer, leader_log: &[Lit]) {
        // If a given log has entries of this term, the leader had exactly that log up to the last such entry.
        let prefixes = self.picture.prefixes();
        if let Some((_, log)) = prefixes.iter().rfind(|(entry, _)| entry.term == term) {
            for (position, &has) in leader_log.iter().enumerate() {
                let is_in_log = self.entries[position].is_in(log);
                self.implies(&[], &[if is_in_log { has } else { !has }]);
            }
        }

        if let Some((leader, named_term)) = self.picture.leader
            && named_term == term
        {
            self.implies(&[], &[layer.roles[leader].leads]);
        }
    }

    /// At most one server leads. It has the votes of a majority whose logs are not more up-to-date (§5.4.1).
    fn elect(&mut self, layer: &Layer, candidate_log: &[Lit]) {
        let leaders: Vec<_> = layer.roles.iter().map(|role| role.leads).collect();
        self.implies(&[layer.has_leader], &leaders);
        self.at_most_one(&leaders);

        let reaches = self.reaches(candidate_log);
        for (server, role) in layer.roles.iter().enumerate() {
            self.implies(&[role.leads], &[layer.has_leader]);
            self.implies(&[role.leads], &[role.votes]);
            for (position, &candidate_has) in candidate_log.iter().enumerate() {
                let had = self.had(server, position);
                self.equal_if(&[role.leads], candidate_has, had);
                self.implies(&[role.votes, had], &[reaches[position]]);
            }
        }

        // A majority has a voter in every group that is too large to be left out.
        let servers = layer.roles.len();
        let group_size = servers + 1 - self.picture.majority();
        for group in (0_u32..1 << servers).filter(|group| group.count_ones() as usize == group_size)
        {
            let members = (0..servers).filter(|server| group & (1 << server) != 0);
            let votes: Vec<_> = members.map(|server| layer.roles[server].votes).collect();
            self.implies(&[layer.has_leader, layer.needs_majority], &votes);
        }
    }

    /// A follower keeps its log, or replaces it by a prefix of the leader's that has a new entry for it (§5.3).
    fn replicate(&mut self, server: Server, role: &Role, leader_log: &[Lit]) {
        let reaches = self.reaches(&role.log);
        let is_new = self.variables(leader_log.len());
        self.implies(&[role.receives], &is_new);
        self.at_most_one(&[role.leads, role.receives]);

        for (position, &leader_has) in leader_log.iter().enumerate() {
            let had = self.had(server, position);
            let has = role.log[position];
            self.equal_if(&[role.leads], has, leader_has);
            self.equal_if(&[!role.leads, !role.receives], has, had);

            self.implies(&[role.receives, has], &[leader_has]);
            self.implies(&[role.receives, leader_has, reaches[position]], &[has]);

            let is_hidden = self.entries[position].index == HIDDEN;
            let exception = if is_hidden {
                self.is_relaxed
            } else {
                self.never
            };
            self.implies(&[is_new[position]], &[has]);
            self.implies(&[is_new[position], had], &[exception]);
        }
    }

    /// Some server has each entry of the picture, because an entry that is in no log never returns.
    fn preserve_picture(&mut self, layer: &Layer) {
        let prefixes = self.picture.prefixes();
        let entries = self.entries.clone();
        for (position, entry) in entries.iter().enumerate() {
            let Some(log) = prefixes.get(entry) else {
                continue;
            };
            let holders: Vec<_> = layer.roles.iter().map(|role| role.log[position]).collect();
            self.implies(&[], &holders);

            // Log Matching follows from the other clauses, but stating it saves the solver most of its work: the entry
            // comes with its predecessor, and with none of the entries that sort between them.
            let predecessor = last(&log[..entry.index - 1]);
            for other in (0..position).filter(|other| Some(entries[*other]) >= predecessor) {
                for role in &layer.roles {
                    let has = role.log[other];
                    let is_predecessor = Some(entries[other]) == predecessor;
                    self.implies(
                        &[role.log[position]],
                        &[if is_predecessor { has } else { !has }],
                    );
                }
            }
        }
    }

    /// Returns whether a server had an entry before the term that is being added.
    fn had(&self, server: Server, position: usize) -> Lit {
        let had = self
            .layers
            .last()
            .and_then(|layer| layer.roles[server].log.get(position));
        had.copied().unwrap_or(self.never)
    }

    /// Returns for each entry whether a log has that entry, or a more up-to-date one.
    fn reaches(&mut self, log: &[Lit]) -> Vec<Lit> {
        let reaches = self.variables(log.len());
        for (position, &has) in log.iter().enumerate() {
            let reaches_further = reaches.get(position + 1).copied().unwrap_or(self.never);
            self.implies(&[reaches[position]], &[has, reaches_further]);
            self.implies(&[has], &[reaches[position]]);
            self.implies(&[reaches_further], &[reaches[position]]);
        }
        reaches
    }

    fn role(&mut self) -> Role {
        Role {
            leads: self.variable(),
            votes: self.variable(),
            receives: self.variable(),
            log: self.variables(self.entries.len()),
        }
    }

    fn variable(&mut self) -> Lit {
        Lit::new(self.solver.new_var_default(), true)
    }

    fn variables(&mut self, count: usize) -> Vec<Lit> {
        (0..count).map(|_| self.variable()).collect()
    }

    /// If all `conditions` are true, so is one of the `consequences`.
    fn implies(&mut self, conditions: &[Lit], consequences: &[Lit]) {
        let mut clause = Vec::with_capacity(conditions.len() + consequences.len());
        clause.extend(conditions.iter().map(|condition| !*condition));
        clause.extend(consequences);
        self.solver.add_clause_reuse(&mut clause);
    }

    fn equal_if(&mut self, conditions: &[Lit], first: Lit, second: Lit) {
        self.implies(conditions, &[first, !second]);
        self.implies(conditions, &[!first, second]);
    }

    fn at_most_one(&mut self, variables: &[Lit]) {
        for (position, &first) in variables.iter().enumerate() {
            for &second in &variables[..position] {
                self.implies(&[first], &[!second]);
            }
        }
    }
}
