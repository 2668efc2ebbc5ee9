//! Properties that are decided on the state graph: `eventually`, "can always be reached", and deadlocks.
//!
//! Each has a *goal*: a condition on states. The search records the steps between states. A step has a
//! fairness class, or none. An execution is (weakly) *fair* unless, from some point on, a class is enabled in every
//! state and never taken. So it may end only where no class is enabled.
//!
//! A fair execution can stay in a strongly connected component if each class is taken inside it, or disabled in one of
//! its states (Lichtenstein and Pnueli, POPL 1985). `eventually` is violated if such a component can be reached without
//! passing the goal.
//!
//! The delivery of a duplicate can happen, so it can be part of a violation. But it need not happen, so no property may
//! depend on it: it enables no class, and is no way out of a trap.
//!
//! A step that a bound forbids is enabled, and leads nowhere. So a violation in a part of the graph is one in the whole.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::api::fairness::{DUPLICATE, UNFAIR};
use crate::api::report::{Claim, Ending};
use crate::store::records::NONE;

/// Memory that a decision needs for each state, in bytes.
pub(crate) const DECISION_BYTES: usize = 32;

/// A step in the state graph.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Edge {
    /// Number of the next state, or [`NONE`] if a bound forbids the step.
    pub to: u32,
    pub class: u32,
}

/// The steps that one thread has recorded.
#[derive(Default)]
pub(crate) struct EdgeLog {
    /// Number of each expanded state, and how many of the `edges` are its own.
    pub states: Vec<(u32, u32)>,
    pub edges: Vec<Edge>,
}

/// The part of the state graph that the search has seen.
pub(crate) struct Graph<'a> {
    /// Steps of each state, by its number. Those of a state that was not expanded are [`UNEXPANDED`].
    edges: Vec<&'a [Edge]>,
    /// Numbers of all states, level by level.
    states: &'a [Range<u32>],
    initial_states: usize,
}

const UNEXPANDED: &[Edge] = &[Edge { to: NONE, class: 1 }];

/// The verdict on one property.
pub(crate) enum Decision {
    /// The counterexample is a shortest path to the state `from`, and then `steps`.
    Violated {
        from: u32,
        steps: Vec<Edge>,
        ending: Ending,
    },
    /// The graph has no violation. In `cut_off` states, a bound cuts off a path that is still undecided.
    Holds { cut_off: usize },
}

impl Edge {
    fn is_duplicate(self) -> bool {
        self.class & DUPLICATE != 0
    }

    /// Returns whether fairness can force the step.
    fn is_fair(self) -> bool {
        self.class != UNFAIR && !self.is_duplicate()
    }

    /// Returns whether the step counts as one of this class when it is taken.
    fn takes(self, class: u32) -> bool {
        self.class & !DUPLICATE == class
    }
}

impl EdgeLog {
    /// Assigns the edges from index `first` on to the state `state`.
    pub fn close(&mut self, state: u32, first: usize) {
        let count = u32::try_from(self.edges.len() - first).expect("fewer steps than states");
        self.states.push((state, count));
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&self.states[..]) + size_of_val(&self.edges[..])
    }
}

impl<'a> Graph<'a> {
    /// Creates the graph of `states`. The first of them are the `initial_states`.
    pub fn new(
        logs: impl Iterator<Item = &'a EdgeLog>,
        states: &'a [Range<u32>],
        initial_states: usize,
    ) -> Graph<'a> {
        let end = states.iter().map(|range| range.end).max().unwrap_or(0);
        let mut edges = vec![UNEXPANDED; end as usize];

        for log in logs {
            let mut rest = &log.edges[..];
            for &(state, count) in &log.states {
                (edges[state as usize], rest) = rest.split_at(count as usize);
            }
        }

        Graph {
            edges,
            states,
            initial_states,
        }
    }

    /// Decides a property. `misses` returns whether a state does not meet its goal. `differ` returns whether two
    /// states differ in more than bookkeeping.
    pub fn decide(
        &self,
        claim: Claim,
        misses: &dyn Fn(u32) -> bool,
        differ: &dyn Fn(u32, u32) -> bool,
    ) -> Decision {
        match claim {
            Claim::Eventually => self.eventually(misses),
            Claim::AlwaysReachable => {
                let trapped = self.trap(misses, |edge| !edge.is_duplicate());
                self.decide_by_trap(trapped, Ending::Trap)
            }
            Claim::NoDeadlock => {
                let can_move = |state| {
                    let mut fair_steps = self.edges_of(state).iter().filter(|edge| edge.is_fair());
                    fair_steps.any(|edge| edge.to == NONE || differ(state, edge.to))
                };
                let is_stuck = |state| misses(state) && !can_move(state);
                let trapped = self.trap(&is_stuck, Edge::is_fair);
                self.decide_by_trap(trapped, Ending::Stop)
            }
            Claim::Always | Claim::Sometimes => unreachable!("these are decided state by state"),
        }
    }

    /// Decides a claim that a trap violates. `trapped` is the first state in a trap, if there is one.
    fn decide_by_trap(&self, trapped: Option<u32>, ending: Ending) -> Decision {
        if let Some(from) = trapped {
            return Decision::Violated {
                from,
                steps: Vec::new(),
                ending,
            };
        }
        // Such a claim is about every state, including those behind a bound. So each state with a step that a bound
        // forbids leaves it undecided.
        let cut_off = self
            .all_states()
            .filter(|&state| self.is_cut_off(state))
            .count();
        Decision::Holds { cut_off }
    }

    /// Looks for a fair execution that never reaches the goal.
    fn eventually(&self, misses: &dyn Fn(u32) -> bool) -> Decision {
        let initial: Vec<u32> = self
            .all_states()
            .take(self.initial_states)
            .filter(|&state| misses(state))
            .collect();

        // Among the states before the goal, mark the components in which a fair execution can stay.
        let mut is_fair = vec![false; self.edges.len()];
        let mut cut_off = 0;
        let all_steps: fn(Edge) -> bool = |_| true;
        let component = self.components(
            initial.iter().copied(),
            misses,
            all_steps,
            |members, is_inside| {
                cut_off += members
                    .iter()
                    .filter(|&&state| self.is_cut_off(state))
                    .count();
                if self.is_fair_component(members, is_inside) {
                    for &state in members {
                        is_fair[state as usize] = true;
                    }
                }
            },
        );
        if !is_fair.contains(&true) {
            return Decision::Holds { cut_off };
        }

        // The counterexample goes to the nearest such component, and then stops or goes round in it.
        let (from, mut steps) = match initial.iter().find(|&&state| is_fair[state as usize]) {
            Some(&state) => (state, Vec::new()),
            None => self.shortest(&initial, misses, &|edge| is_fair[edge.to as usize]),
        };
        let entry = steps.last().map_or(from, |edge| edge.to);
        let is_inside = |state: u32| component[state as usize] == component[entry as usize];
        let cycle = self.fair_cycle(entry, &is_inside);

        let ending = if cycle.is_empty() {
            Ending::Stop
        } else {
            Ending::Loop { start: steps.len() }
        };
        steps.extend(cycle);
        Decision::Violated {
            from,
            steps,
            ending,
        }
    }

    /// Returns whether each class is taken inside a component, or disabled in one of its states.
    fn is_fair_component(&self, members: &[u32], is_inside: &dyn Fn(u32) -> bool) -> bool {
        let serves = |state: u32, class: u32| {
            let is_taken = |edge: &Edge| edge.takes(class) && is_inside(edge.to);
            !self.is_enabled(state, class) || self.edges_of(state).iter().any(is_taken)
        };

        // Only the classes that the first member enables need a test. Every other class is disabled in that member.
        self.enabled(members[0])
            .all(|class| members.iter().any(|&state| serves(state, class)))
    }

    /// Returns a fair cycle through `entry` in a fair component. It is empty if an execution may end there.
    fn fair_cycle(&self, entry: u32, is_inside: &dyn Fn(u32) -> bool) -> Vec<Edge> {
        // A step serves a class if it takes that class, or leads to a state in which the class is disabled. The cycle
        // is fair once it has served every class that `entry` enables.
        let serves = |edge: &Edge, class| edge.takes(class) || !self.is_enabled(edge.to, class);
        let mut waiting: Vec<u32> = self.enabled(entry).collect();
        let mut cycle = Vec::new();
        let mut state = entry;

        // Go to the nearest step that serves a waiting class. When none is left, go back to the entry.
        while !waiting.is_empty() || state != entry {
            let is_wanted = |edge: &Edge| match &waiting[..] {
                [] => edge.to == entry,
                classes => classes.iter().any(|&class| serves(edge, class)),
            };
            let (_, steps) = self.shortest(&[state], is_inside, &is_wanted);
            cycle.extend(steps);

            let last = &cycle[cycle.len() - 1];
            waiting.retain(|&class| !serves(last, class));
            state = last.to;
        }
        cycle
    }

    /// Returns the first state from which neither the goal nor a bound can be reached. Only the steps for which
    /// `is_followed` holds are considered.
    fn trap(&self, misses: &dyn Fn(u32) -> bool, is_followed: fn(Edge) -> bool) -> Option<u32> {
        let mut is_trap = vec![false; self.edges.len()];
        let roots = self.all_states().filter(|&state| misses(state));

        // A component is a trap if its steps only lead to itself or to other traps. Those are already marked, because
        // `components` reports a component after all that it leads to.
        self.components(roots, misses, is_followed, |members, is_inside| {
            let stays =
                |edge: &Edge| is_inside(edge.to) || is_trap.get(edge.to as usize) == Some(&true);
            let steps = members.iter().flat_map(|&state| self.edges_of(state));
            let has_no_exit = steps.filter(|edge| is_followed(**edge)).all(stays);
            for &state in members {
                is_trap[state as usize] = has_no_exit;
            }
        });

        self.all_states().find(|&state| is_trap[state as usize])
    }

    /// Finds the strongly connected components of the `allowed` states that `roots` lead to, with Gabow's path-based
    /// algorithm (2000). Returns a number for each state, which only the members of its component share. Only the steps
    /// for which `is_followed` holds are considered.
    ///
    /// `each` is called for every component, with its members and a test for membership. A component comes after all
    /// components that it leads to.
    fn components(
        &self,
        roots: impl Iterator<Item = u32>,
        allowed: &dyn Fn(u32) -> bool,
        is_followed: fn(Edge) -> bool,
        mut each: impl FnMut(&[u32], &dyn Fn(u32) -> bool),
    ) -> Vec<u32> {
        // A state's mark is 0 until it is visited. While the state is in `open`, the mark is its position there,
        // counted from 1. Finally it is the number of its component. These numbers count down from `NONE`, so that
        // they are higher than all positions.
        let mut marks = vec![0; self.edges.len()];
        let mut component = NONE;
        // `open` has the visited states that have no component yet. `starts` has the positions in `open` at which a
        // component may start.
        let mut open = Vec::new();
        let mut starts = Vec::new();
        // The stack of the depth-first search: each state with its remaining steps.
        let mut path = Vec::new();

        for root in roots {
            if marks[root as usize] == 0 {
                path.push((root, self.edges_of(root).iter()));
            }

            while let Some((state, edges)) = path.last_mut() {
                let state = *state;
                if marks[state as usize] == 0 {
                    open.push(state);
                    let position = u32::try_from(open.len()).expect("states have 32-bit numbers");
                    marks[state as usize] = position;
                    starts.push(position);
                }

                if let Some(edge) = edges.find(|edge| is_followed(**edge)) {
                    match marks.get(edge.to as usize) {
                        Some(0) if allowed(edge.to) => {
                            path.push((edge.to, self.edges_of(edge.to).iter()));
                        }
                        // A bound forbids the step, or its next state is not allowed.
                        None | Some(0) => {}
                        // A step back to an open state closes a cycle, so no component starts after that state. The
                        // mark of a finished component is above all starts, and removes none.
                        Some(&mark) => while starts.pop_if(|start| *start > mark).is_some() {},
                    }
                    continue;
                }

                // All steps are done. If a component starts at this state, it is complete.
                path.pop();
                if let Some(start) = starts.pop_if(|start| *start == marks[state as usize]) {
                    let members = open.drain(start as usize - 1..);
                    component -= 1;
                    for &member in members.as_slice() {
                        marks[member as usize] = component;
                    }
                    let is_inside = |other: u32| marks.get(other as usize) == Some(&component);
                    each(members.as_slice(), &is_inside);
                }
            }
        }
        marks
    }

    /// Finds a shortest path through `allowed` states that begins at one of the `starts`, and ends with a step for
    /// which `is_wanted` holds. Returns its first state and its steps. Such a path must exist.
    fn shortest(
        &self,
        starts: &[u32],
        allowed: &dyn Fn(u32) -> bool,
        is_wanted: &dyn Fn(&Edge) -> bool,
    ) -> (u32, Vec<Edge>) {
        let mut parents: HashMap<u32, Option<(u32, Edge)>> =
            starts.iter().map(|&state| (state, None)).collect();
        let mut queue: VecDeque<u32> = starts.iter().copied().collect();

        let (mut from, last_step) = 'search: loop {
            let state = queue.pop_front().expect("a path to a wanted step");
            for &edge in self.edges_of(state) {
                if edge.to == NONE || !allowed(edge.to) {
                    continue;
                }
                if is_wanted(&edge) {
                    break 'search (state, edge);
                }
                if let Entry::Vacant(parent) = parents.entry(edge.to) {
                    parent.insert(Some((state, edge)));
                    queue.push_back(edge.to);
                }
            }
        };

        // Follow the parents back to a start.
        let mut steps = vec![last_step];
        while let Some((parent, edge)) = parents[&from] {
            steps.push(edge);
            from = parent;
        }
        steps.reverse();
        (from, steps)
    }

    fn all_states(&self) -> impl Iterator<Item = u32> {
        self.states.iter().cloned().flatten()
    }

    fn edges_of(&self, state: u32) -> &'a [Edge] {
        self.edges[state as usize]
    }

    /// Returns the classes that are enabled in a state, some of them several times.
    fn enabled(&self, state: u32) -> impl Iterator<Item = u32> {
        self.edges_of(state)
            .iter()
            .filter(|edge| edge.is_fair())
            .map(|edge| edge.class)
    }

    fn is_enabled(&self, state: u32, class: u32) -> bool {
        self.edges_of(state).iter().any(|edge| edge.class == class)
    }

    fn is_cut_off(&self, state: u32) -> bool {
        self.edges_of(state).iter().any(|edge| edge.to == NONE)
    }
}
