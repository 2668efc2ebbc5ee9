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

use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, Hash};
use std::ops::Range;

use dashmap::{DashMap, Entry};
use foldhash::quality::FixedState;
use serde::{Deserialize, Serialize};

use crate::api::report::{Claim, Ending};
use crate::store::records::NONE;

/// Class of the steps that need never happen.
pub(crate) const UNFAIR: u32 = 0;

/// Flag in the class of a step that delivers a message again, although it was not sent again.
pub(crate) const DUPLICATE: u32 = 1 << 31;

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

/// Fairness classes by their numbers.
///
/// Different classes must not share a number. An execution in which two classes take turns to be enabled, and neither is
/// taken, is fair. If they counted as one, it would be ruled out.
pub(crate) struct Classes<C>(DashMap<u32, C, FixedState>);

impl<C: Hash + PartialEq> Classes<C> {
    pub fn new() -> Classes<C> {
        Classes(DashMap::default())
    }

    /// Returns the number of a class: its hash, so that it is the same after a checkpoint, or the next free number.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "any 32 bits of a hash are a hash"
    )]
    pub fn number(&self, class: C) -> u32 {
        let mut number = self.0.hasher().hash_one(&class) as u32;
        loop {
            number = number % (DUPLICATE - 1) + 1;
            // Most classes are known, and reading does not block other threads.
            if self.0.get(&number).is_some_and(|known| *known == class) {
                return number;
            }
            match self.0.entry(number) {
                Entry::Occupied(known) if *known.get() != class => continue,
                entry => entry.or_insert(class),
            };
            return number;
        }
    }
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
    /// Assigns the edges from index `first` on to the state `at`.
    pub fn close(&mut self, at: u32, first: usize) {
        self.states.push((
            at,
            u32::try_from(self.edges.len() - first).expect("fewer steps than states"),
        ));
    }

    pub fn bytes(&self) -> usize {
        size_of_val(&self.states[..]) + size_of_val(&self.edges[..])
    }
}

impl<'a> Graph<'a> {
    /// Creates the graph of `states`. The first of them are the `initial_states`.
    pub fn new(logs: &[&'a EdgeLog], states: &'a [Range<u32>], initial_states: usize) -> Graph<'a> {
        let mut edges =
            vec![UNEXPANDED; states.iter().map(|range| range.end).max().unwrap_or(0) as usize];
        for log in logs {
            let mut rest = &log.edges[..];
            for &(at, count) in &log.states {
                (edges[at as usize], rest) = rest.split_at(count as usize);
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
        misses: &impl Fn(u32) -> bool,
        differ: &impl Fn(u32, u32) -> bool,
    ) -> Decision {
        let can_move = |at| {
            let mut fair_steps = self.of(at).iter().filter(|edge| edge.is_fair());
            fair_steps.any(|edge| edge.to == NONE || differ(at, edge.to))
        };
        let (found, ending) = match claim {
            Claim::Eventually => return self.eventually(misses),
            Claim::AlwaysReachable => {
                (self.trap(misses, |edge| !edge.is_duplicate()), Ending::Trap)
            }
            _ => (
                self.trap(&|at| misses(at) && !can_move(at), Edge::is_fair),
                Ending::Stop,
            ),
        };
        // These two are about every state, also about those behind a bound.
        let cut_off = self.all().filter(|&at| self.is_cut_off(at)).count();
        (
            found.map(|from| Counterexample {
                from,
                steps: Vec::new(),
                ending,
            }),
            cut_off,
        )
    }

    fn eventually(&self, misses: &impl Fn(u32) -> bool) -> Decision {
        let initial: Vec<u32> = self
            .all()
            .take(self.initial_states)
            .filter(|&at| misses(at))
            .collect();
        let (mut is_fair, mut cut_off) = (vec![false; self.edges.len()], 0);
        let component = self.components(
            initial.iter().copied(),
            misses,
            |_| true,
            |members, is_inside| {
                cut_off += members.iter().filter(|&&at| self.is_cut_off(at)).count();
                let is_served = |class| {
                    members.iter().any(|&at| {
                        let is_taken = |edge: &Edge| edge.takes(class) && is_inside(edge.to);
                        !self.is_enabled(at, class) || self.of(at).iter().any(is_taken)
                    })
                };
                if self.enabled(members[0]).all(is_served) {
                    for &at in members {
                        is_fair[at as usize] = true;
                    }
                }
            },
        );
        if !is_fair.contains(&true) {
            return (None, cut_off);
        }
        let (from, mut steps) = match initial.iter().find(|&&at| is_fair[at as usize]) {
            Some(&at) => (at, Vec::new()),
            None => self.shortest(&initial, misses, &|edge| is_fair[edge.to as usize]),
        };
        let entry = steps.last().map_or(from, |edge| edge.to);
        let cycle = self.fair_cycle(entry, &|at| {
            component[at as usize] == component[entry as usize]
        });
        let ending = if cycle.is_empty() {
            Ending::Stop
        } else {
            Ending::Loop { start: steps.len() }
        };
        steps.extend(cycle);
        (
            Some(Counterexample {
                from,
                steps,
                ending,
            }),
            cut_off,
        )
    }

    /// Returns a fair cycle through `entry` in a fair component. It is empty if an execution may end there.
    fn fair_cycle(&self, entry: u32, is_inside: &dyn Fn(u32) -> bool) -> Vec<Edge> {
        let serves = |edge: &Edge, class| edge.takes(class) || !self.is_enabled(edge.to, class);
        let (mut waiting, mut cycle, mut at) =
            (self.enabled(entry).collect::<Vec<_>>(), Vec::new(), entry);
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

    /// Returns the first state from which the steps that `count` lead neither to the goal nor to a bound.
    fn trap(&self, misses: &impl Fn(u32) -> bool, counts: fn(Edge) -> bool) -> Option<u32> {
        let mut is_trap = vec![false; self.edges.len()];
        self.components(
            self.all().filter(|&at| misses(at)),
            misses,
            counts,
            |members, is_inside| {
                let mut steps = members
                    .iter()
                    .flat_map(|&at| self.of(at))
                    .filter(|edge| counts(**edge));
                let has_no_exit = steps
                    .all(|edge| is_inside(edge.to) || is_trap.get(edge.to as usize) == Some(&true));
                for &at in members {
                    is_trap[at as usize] = has_no_exit;
                }
            },
        );
        self.all().find(|&at| is_trap[at as usize])
    }

    /// Finds the strongly connected components of the `allowed` states that `roots` lead to, with Gabow's path-based
    /// algorithm (2000). Returns a number for each state, which only the members of its component share. Only the
    /// steps that `count` are followed.
    ///
    /// `each` gets the members of a component and a test for membership, after all components that it leads to.
    fn components(
        &self,
        roots: impl Iterator<Item = u32>,
        allowed: &impl Fn(u32) -> bool,
        counts: fn(Edge) -> bool,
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
                    marks[at as usize] =
                        u32::try_from(open.len()).expect("states have 32-bit numbers");
                    starts.push(marks[at as usize]);
                }
                if let Some(edge) = edges.find(|edge| counts(**edge)) {
                    match marks.get(edge.to as usize) {
                        Some(0) if allowed(edge.to) => {
                            path.push((edge.to, self.of(edge.to).iter()))
                        }
                        None | Some(0) => {}
                        Some(&mark) => while starts.pop_if(|start| *start > mark).is_some() {},
                    }
                    continue;
                }
                path.pop();
                if let Some(start) = starts.pop_if(|start| *start == marks[at as usize]) {
                    let members = open.drain(start as usize - 1..);
                    component -= 1;
                    members
                        .as_slice()
                        .iter()
                        .for_each(|&member| marks[member as usize] = component);
                    each(members.as_slice(), &|other| {
                        marks.get(other as usize) == Some(&component)
                    });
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
        let mut parents: HashMap<u32, Option<(u32, Edge)>> =
            starts.iter().map(|&at| (at, None)).collect();
        let mut queue: VecDeque<u32> = starts.iter().copied().collect();
        loop {
            let at = queue.pop_front().expect("a path to a wanted step");
            for &edge in self
                .of(at)
                .iter()
                .filter(|edge| edge.to != NONE && allowed(edge.to))
            {
                if is_wanted(&edge) {
                    let back: Vec<_> =
                        std::iter::successors(Some((at, edge)), |(at, _)| parents[at]).collect();
                    return (
                        back[back.len() - 1].0,
                        back.iter().rev().map(|(_, edge)| *edge).collect(),
                    );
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
        self.of(at)
            .iter()
            .filter(|edge| edge.is_fair())
            .map(|edge| edge.class)
    }

    fn is_enabled(&self, at: u32, class: u32) -> bool {
        self.of(at).iter().any(|edge| edge.class == class)
    }

    fn is_cut_off(&self, at: u32) -> bool {
        self.of(at).iter().any(|edge| edge.to == NONE)
    }
}
