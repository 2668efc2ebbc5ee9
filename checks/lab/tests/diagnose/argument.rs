//! Scores of evidence for and against a cause.

use raftlab_lab::diagnose::argument::{Argument, Confidence, NAMED};
use raftlab_lab::diagnose::weight::{DECISIVE, STRONG, WEAK};

#[test]
fn evidence_against_a_cause_lowers_its_score() {
    let mut argument = Argument::default();
    assert_eq!(argument.confidence(), Confidence::RuledOut);
    argument.pro(STRONG, "a");
    assert_eq!(argument.confidence(), Confidence::Possible);
    argument.pro(STRONG, "b");
    assert_eq!((argument.score(), argument.confidence()), (NAMED, Confidence::Likely));
    argument.pro(STRONG, "c");
    assert_eq!(argument.confidence(), Confidence::AlmostCertain);
    argument.contra(WEAK, "d");
    assert_eq!((argument.score(), argument.confidence()), (11, Confidence::Likely));
    argument.contra(DECISIVE, "e");
    assert_eq!(argument.confidence(), Confidence::RuledOut);
}
