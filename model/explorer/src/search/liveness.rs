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
//! A step that a bound forbids is enabled, and leads nowhere. So a violation in a part of the graph is one in the whole.

use std::collections::{HashMap, VecDeque};
use std::hash::Hash;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::api::report::{Claim, Ending};
use crate::store::hash::{Domain, content_hash};
use crate::store::records::NONE;

/// Class of the steps that need never happen.
pub(crate) const UNFAIR: u32 = 0;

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

/// A violation: a shortest path to the state `from`, and then `steps`.
pub(crate) struct Counterexample {
    pub from: u32,
    pub steps: Vec<Edge>,
    pub ending: Ending,
}

/// A violation, if there is one, and the number of states in which a bound cuts off a path that is still undecided.
type Decision = (Option<Counterexample>, usize);

/// Returns the number of a fairness class. It is a hash, so that it is the same after a checkpoint. A collision merges
/// two classes, which can only add executions.
#[expect(clippy::cast_possible_truncation, reason = "any 32 bits of a hash are a hash")]
pub(crate) fn class_number(class: Option<impl Hash>) -> u32 {
    class.map_or(UNFAIR, |class| (content_hash(Domain::Summary, &class) as u32).max(1))
}

impl EdgeLog {
    /// Assigns the edges from index `first` on to the state `at`.
    pub fn close(&mut self, at: u32, first: usize) {
        self.states.push((at, u32::try_from(self.edges.len() - first).expect("fewer steps than states")));
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&self.states[..]) + size_of_val(&self.edges[..])
    }
}

impl<'a> Graph<'a> {
    /// Creates the graph of `states`. The first of them are the `initial_states`.
    pub fn new(logs: &[&'a EdgeLog], states: &'a [Range<u32>], initial_states: usize) -> Graph<'a> {
        let mut edges = vec![UNEXPANDED; states.iter().map(|range| range.end).max().unwrap_or(0) as usize];
        for log in logs {
            let mut rest = &log.edges[..];
            for &(at, count) in &log.states {
                (edges[at as usize], rest) = rest.split_at(count as usize);
            }
        }
        Graph { edges, states, initial_states }
    }

    /// Decides a property. `misses` returns whether a state does not meet its goal.
    pub fn decide(&self, claim: Claim, misses: &impl Fn(u32) -> bool) -> Decision {
        let (found, ending) = match claim {
            Claim::Eventually => return self.eventually(misses),
            Claim::AlwaysReachable => (self.trap(misses), Ending::Trap),
            _ => (self.all().find(|&at| misses(at) && self.enabled(at).next().is_none()), Ending::Stop),
        };
        // These two are about every state, also about those behind a bound.
        let cut_off = self.all().filter(|&at| self.is_cut_off(at)).count();
        (found.map(|from| Counterexample { from, steps: Vec::new(), ending }), cut_off)
    }

    fn eventually(&self, misses: &impl Fn(u32) -> bool) -> Decision {
        let initial: Vec<u32> = self.all().take(self.initial_states).filter(|&at| misses(at)).collect();
        let (mut is_fair, mut cut_off) = (vec![false; self.edges.len()], 0);
        let component = self.components(initial.iter().copied(), misses, |members, is_inside| {
            cut_off += members.iter().filter(|&&at| self.is_cut_off(at)).count();
            let is_served = |class| {
                members.iter().any(|&at| {
                    let is_taken = |edge: &Edge| edge.class == class && is_inside(edge.to);
                    !self.is_enabled(at, class) || self.of(at).iter().any(is_taken)
                })
            };
            if self.enabled(members[0]).all(is_served) {
                for &at in members {
                    is_fair[at as usize] = true;
                }
            }
        });
        if !is_fair.contains(&true) {
            return (None, cut_off);
        }
        let (from, mut steps) = match initial.iter().find(|&&at| is_fair[at as usize]) {
            Some(&at) => (at, Vec::new()),
            None => self.shortest(&initial, misses, &|edge| is_fair[edge.to as usize]),
        };
        let entry = steps.last().map_or(from, |edge| edge.to);
        let cycle = self.fair_cycle(entry, &|at| component[at as usize] == component[entry as usize]);
        let ending = if cycle.is_empty() { Ending::Stop } else { Ending::Loop { start: steps.len() } };
        steps.extend(cycle);
        (Some(Counterexample { from, steps, ending }), cut_off)
    }

    /// Returns a fair cycle through `entry` in a fair component. It is empty if an execution may end there.
    fn fair_cycle(&self, entry: u32, is_inside: &dyn Fn(u32) -> bool) -> Vec<Edge> {
        let serves = |edge: &Edge, class| edge.class == class || !self.is_enabled(edge.to, class);
        let (mut waiting, mut cycle, mut at) = (self.enabled(entry).collect::<Vec<_>>(), Vec::new(), entry);
        while !waiting.is_empty() || at != entry {
            let is_wanted = |edge: &Edge| match &waiting[..] {
                [] => edge.to == entry,
                classes => classes.iter().any(|&class| serves(edge, class)),
            };
            cycle.extend(self.shortest(&[at], is_inside, &is_wanted).1);
            let last = &cycle[cycle.len() - 1];
            waiting.retain(|&class| !serves(last, class));
            at = last.to;
        }
        cycle
    }

    /// Returns the first state that leads neither to the goal nor to a bound.
    fn trap(&self, misses: &impl Fn(u32) -> bool) -> Option<u32> {
        let mut is_trap = vec![false; self.edges.len()];
        self.components(self.all().filter(|&at| misses(at)), misses, |members, is_inside| {
            let mut steps = members.iter().flat_map(|&at| self.of(at));
            let has_no_exit =
                steps.all(|edge| is_inside(edge.to) || is_trap.get(edge.to as usize) == Some(&true));
            for &at in members {
                is_trap[at as usize] = has_no_exit;
            }
        });
        self.all().find(|&at| is_trap[at as usize])
    }

    /// Finds the strongly connected components of the `allowed` states that `roots` lead to, with Gabow's path-based
    /// algorithm (2000). Returns a number for each state, which only the members of its component share.
    ///
    /// `each` gets the members of a component and a test for membership, after all components that it leads to.
    fn components(
        &self,
        roots: impl Iterator<Item = u32>,
        allowed: &impl Fn(u32) -> bool,
        mut each: impl FnMut(&[u32], &dyn Fn(u32) -> bool),
    ) -> Vec<u32> {
        // A mark is 0 at first, then the state's position in `open` from 1, and then its component, from the top down.
        let (mut marks, mut component) = (vec![0; self.edges.len()], NONE);
        let (mut open, mut starts, mut path) = (Vec::new(), Vec::new(), Vec::new());
        for root in roots {
            path.extend((marks[root as usize] == 0).then(|| (root, self.of(root).iter())));
            while let Some((at, edges)) = path.last_mut() {
                let at = *at;
                if marks[at as usize] == 0 {
                    open.push(at);
                    marks[at as usize] = u32::try_from(open.len()).expect("states have 32-bit numbers");
                    starts.push(marks[at as usize]);
                }
                if let Some(edge) = edges.next() {
                    match marks.get(edge.to as usize) {
                        Some(0) if allowed(edge.to) => path.push((edge.to, self.of(edge.to).iter())),
                        None | Some(0) => {}
                        Some(&mark) => while starts.pop_if(|start| *start > mark).is_some() {},
                    }
                    continue;
                }
                path.pop();
                if let Some(start) = starts.pop_if(|start| *start == marks[at as usize]) {
                    let members = open.drain(start as usize - 1..);
                    component -= 1;
                    members.as_slice().iter().for_each(|&member| marks[member as usize] = component);
                    each(members.as_slice(), &|other| marks.get(other as usize) == Some(&component));
                }
            }
        }
        marks
    }

    /// Returns the first state and the steps of a shortest path through `allowed` states, from one of the `starts`, that
    /// ends with a wanted step. There must be one.
    fn shortest(
        &self,
        starts: &[u32],
        allowed: &dyn Fn(u32) -> bool,
        is_wanted: &dyn Fn(&Edge) -> bool,
    ) -> (u32, Vec<Edge>) {
        let mut parents: HashMap<u32, Option<(u32, Edge)>> = starts.iter().map(|&at| (at, None)).collect();
        let mut queue: VecDeque<u32> = starts.iter().copied().collect();
        loop {
            let at = queue.pop_front().expect("a path to a wanted step");
            for &edge in self.of(at).iter().filter(|edge| edge.to != NONE && allowed(edge.to)) {
                if is_wanted(&edge) {
                    let back: Vec<_> =
                        std::iter::successors(Some((at, edge)), |(at, _)| parents[at]).collect();
                    return (back[back.len() - 1].0, back.iter().rev().map(|(_, edge)| *edge).collect());
                }
                parents.entry(edge.to).or_insert_with(|| {
                    queue.push_back(edge.to);
                    Some((at, edge))
                });
            }
        }
    }

    fn all(&self) -> impl Iterator<Item = u32> {
        self.states.iter().cloned().flatten()
    }

    fn of(&self, at: u32) -> &'a [Edge] {
        self.edges[at as usize]
    }

    /// Returns the classes that are enabled in a state, some of them several times.
    fn enabled(&self, at: u32) -> impl Iterator<Item = u32> {
        self.of(at).iter().map(|edge| edge.class).filter(|&class| class != UNFAIR)
    }

    fn is_enabled(&self, at: u32, class: u32) -> bool {
        self.of(at).iter().any(|edge| edge.class == class)
    }

    fn is_cut_off(&self, at: u32) -> bool {
        self.of(at).iter().any(|edge| edge.to == NONE)
    }
}
