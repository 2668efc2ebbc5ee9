//! Scores of evidence for and against a cause.

use raftlab_diagnose::evidence::{Confidence, DECISIVE, Evidence, STRONG, WEAK};

#[test]
fn evidence_against_a_cause_lowers_its_score() {
    let mut evidence = Evidence::default();
    assert_eq!(evidence.confidence(), Confidence::RuledOut);
    evidence.pro(STRONG, "a");
    assert_eq!(evidence.confidence(), Confidence::Possible);
    evidence.pro(STRONG, "b");
    assert_eq!(
        (evidence.score(), evidence.confidence()),
        (DECISIVE, Confidence::Likely)
    );
    evidence.pro(STRONG, "c");
    assert_eq!(evidence.confidence(), Confidence::AlmostCertain);
    evidence.contra(WEAK, "d");
    assert_eq!(
        (evidence.score(), evidence.confidence()),
        (11, Confidence::Likely)
    );
    evidence.contra(DECISIVE, "e");
    assert_eq!(evidence.confidence(), Confidence::RuledOut);
}
