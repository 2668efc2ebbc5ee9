//! Built-in scenarios.

use raftlab_scenario::library::{SCENARIOS, built_in};

#[test]
fn every_built_in_scenario_can_be_parsed() {
    for (name, _) in SCENARIOS {
        let scenario = built_in(name).expect(name);
        assert_eq!(scenario.name, *name);
        assert!(!scenario.about.is_empty(), "{name} has no description");
    }
}
