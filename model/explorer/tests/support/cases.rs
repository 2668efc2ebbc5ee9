//! The exact number of states of each protocol model. Where a number was published, it is the published one.
//! `protocols_equal.rs` and `registers_equal.rs` compare the explorer with them.

use std::fmt::Debug;
use std::hash::Hash;

use crate::protocols::paxos::paxos;
use crate::protocols::raft::raft;
use crate::protocols::single_copy::single_copy;
use stateright::actor::{Actor, ActorModel, LossyNetwork, Network};

/// Number of distinct states, number of generated states, and depth. The initial state is generated once and has
/// depth 1.
pub type Count = (usize, usize, usize);

/// Part of a state space, and its size.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// Maximum number of states on a path, or `None` for the whole state space.
    pub within: Option<usize>,
    /// Expected size.
    pub count: Count,
}

/// A test that is run for each model.
pub trait Visitor {
    /// Tests one model.
    fn visit<A, C, H>(&mut self, case: Case, model: ActorModel<A, C, H>)
    where
        A: Actor<
                Msg: Ord + Send + Sync,
                Timer: Ord + Send + Sync,
                State: Send + Sync,
                Storage: Send + Sync,
                Random: Send + Sync,
            > + Send
            + Sync
            + 'static,
        C: Send + Sync + 'static,
        H: Clone + Debug + Hash + PartialEq + Send + Sync + 'static;
}

/// Returns an unordered network that does not duplicate messages.
pub fn bag<M: Eq + Hash>() -> Network<M> {
    Network::new_unordered_nonduplicating([])
}

/// Returns an unordered network that duplicates messages.
pub fn set<M: Eq + Hash>() -> Network<M> {
    Network::new_unordered_duplicating([])
}

/// Returns an ordered network.
pub fn queues<M: Eq + Hash>() -> Network<M> {
    Network::new_ordered([])
}

/// Describes a whole state space.
fn whole(count: Count) -> Case {
    Case { within: None, count }
}

/// Describes the paths up to the depth in `count`.
fn within(count: Count) -> Case {
    Case { within: Some(count.2), count }
}

/// Visits small register models.
pub fn registers(visitor: &mut impl Visitor) {
    visitor.visit(whole((16_668, 32_971, 21)), paxos(2, 3, bag()));
    visitor.visit(whole((265, 482, 14)), paxos(1, 3, bag()));
    visitor.visit(whole((111, 137, 14)), paxos(2, 2, bag()));
    visitor.visit(whole((1_169, 2_742, 19)), paxos(1, 4, bag()));
    visitor.visit(whole((34_521, 112_970, 25)), paxos(2, 3, queues()));
    visitor.visit(within((966, 1_932, 8)), paxos(2, 3, set()));
    visitor.visit(whole((93, 121, 9)), single_copy(2, 1, bag()));
    visitor.visit(whole((62, 81, 9)), single_copy(2, 2, bag()));
    visitor.visit(whole((2_519, 4_085, 13)), single_copy(3, 2, bag()));
}

/// Visits register models with a crash.
pub fn crashes_of_registers(visitor: &mut impl Visitor) {
    visitor.visit(within((4_509, 9_980, 11)), paxos(1, 3, bag()).max_crashes(1));
    visitor.visit(within((2_578, 4_971, 9)), single_copy(2, 2, bag()).max_crashes(1));
}

/// Visits Raft, counted with a complete hash.
pub fn rafts(visitor: &mut impl Visitor) {
    visitor.visit(within((5_332, 14_470, 6)), raft(3, bag()));
    visitor.visit(within((73_408, 211_510, 8)), raft(3, bag()));
    visitor.visit(within((277_096, 815_296, 9)), raft(3, bag()));
    visitor.visit(within((35_743, 104_077, 7)), raft(3, set()));
    visitor.visit(within((58_288, 174_040, 8)), raft(3, queues()));
    visitor.visit(within((194_374, 481_949, 12)), raft(2, bag()).max_crashes(1));
    visitor.visit(within((67_849, 233_433, 6)), raft(4, bag()).lossy_network(LossyNetwork::Yes));
}

/// Visits a Paxos model that takes stateright half a minute and a gigabyte.
pub fn large_paxos(visitor: &mut impl Visitor) {
    visitor.visit(whole((1_194_428, 2_420_477, 28)), paxos(3, 3, bag()));
}

/// Visits a Raft model that takes stateright 15 seconds and two gigabytes.
pub fn large_raft(visitor: &mut impl Visitor) {
    visitor.visit(within((1_062_112, 3_184_717, 10)), raft(3, bag()));
}

/// Visits the same model one step deeper.
pub fn larger_raft(visitor: &mut impl Visitor) {
    visitor.visit(within((4_134_934, 12_636_751, 11)), raft(3, bag()));
}

/// Visits the same model two steps deeper.
pub fn largest_raft(visitor: &mut impl Visitor) {
    visitor.visit(within((16_322_366, 50_912_728, 12)), raft(3, bag()));
}
