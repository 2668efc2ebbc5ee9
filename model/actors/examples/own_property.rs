//! Adds a property, and lets stateright check it. `model/README.md` shows this code.

use raftlab_actors::{Check, CheckResult, Observed, Property, RaftModel, Setup, label};
use stateright::{Checker, HasDiscoveries, Model};

fn one_leader(first: Observed, second: Observed) -> CheckResult {
    let both_lead = first.raft.is_leader() && second.raft.is_leader();
    (!both_lead).then_some(()).ok_or("both lead".into())
}

fn main() {
    let mine = Property::new("mine", "", "one leader", Check::Pair(one_leader));
    let bounds = "3 servers, terms <= 2".parse().expect("valid bounds");
    let checker = RaftModel::new(Setup::new(bounds).checking(mine)).checker();
    let checker = checker.finish_when(HasDiscoveries::AnyFailures).spawn_bfs();
    for action in checker.join().assert_any_discovery("mine").into_actions() {
        println!("{}", label(&action));
    }
}

#[test]
fn the_guide_shows_this_code_which_finds_two_leaders() {
    main();
    let source = include_str!("own_property.rs").replace('\r', "");
    let shown = &source[source.find("use ").unwrap()..source.find("\n#[test]").unwrap()];
    let guide = include_str!("../../README.md").replace('\r', "");
    assert!(guide.contains(shown));
}
