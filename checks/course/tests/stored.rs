//! The progress that version 0.7.0 has left in a browser still means the same. `stored/` is never regenerated, and
//! `page/parts.test.js` lets the page read it.

use raftlab_course::lesson::Lesson;
use raftlab_course::level::Game;
use raftlab_course::puzzle;

#[test]
fn what_was_solved_in_version_0_7_0_still_exists() {
    let text = include_str!("stored/0.7.0/raftlab-progress.json");
    let progress: serde_json::Value = serde_json::from_str(text).unwrap();
    let solved = progress["solved"].as_object().unwrap();

    assert_eq!(solved.len(), 4);
    for name in solved.keys() {
        let is_puzzle = puzzle::all().iter().any(|puzzle| puzzle.name == *name);
        assert!(is_puzzle || Lesson::open(name).is_ok(), "{name}");
    }
    let solution = solved["level-1"].as_str().unwrap();
    assert!(Game::new("1", solution).unwrap().is_won());
}
