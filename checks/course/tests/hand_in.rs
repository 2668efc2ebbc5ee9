//! Hand-ins, and the forgeries that a check must report.

use std::sync::LazyLock;

use raftlab_course::guarantee::Guarantee;
use raftlab_course::hand_in::checklist::{Gap, TaskItem};
use raftlab_course::hand_in::grade::Grade;
use raftlab_course::hand_in::review::{Review, Status};
use raftlab_course::hand_in::{self, HandIn, REQUIRED, Recording, Solution, Source, page};
use raftlab_course::{Cancel, example};
use raftlab_runner::Verdict;

/// The required part of the example.
static HAND_IN: LazyLock<HandIn> = LazyLock::new(|| {
    let mut hand_in = example::hand_in("Ada <Lovelace>").expect("the example");
    hand_in
        .solutions
        .retain(|solution| REQUIRED.contains(&solution.lesson.as_str()));
    hand_in
});

static FILE: LazyLock<String> = LazyLock::new(|| file(&HAND_IN));

fn file(hand_in: &HandIn) -> String {
    page::write(&Review::of(hand_in, &Cancel::default()).expect("a valid hand-in"))
}

fn grade(text: &str) -> Grade {
    Grade::of(text, &REQUIRED.map(String::from), &Cancel::default()).expect("a hand-in")
}

/// Changes the hand-in, has its file made again as a careful forger would, and checks that.
fn grade_changed(change: impl FnOnce(&mut HandIn)) -> Grade {
    let mut hand_in = HAND_IN.clone();
    change(&mut hand_in);
    grade(&file(&hand_in))
}

fn solution<'a>(hand_in: &'a mut HandIn, lesson: &str) -> &'a mut Solution {
    let mut solutions = hand_in.solutions.iter_mut();
    solutions
        .find(|solution| solution.lesson == lesson)
        .expect(lesson)
}

fn task<'a>(grade: &'a Grade, lesson: &str) -> &'a TaskItem {
    let mut tasks = grade.checklist.tasks.iter();
    tasks.find(|task| task.lesson == lesson).expect(lesson)
}

#[test]
fn a_complete_hand_in_is_verified_however_its_lines_end() {
    for text in [FILE.clone(), FILE.replace('\n', "\r\n")] {
        let grade = grade(&text);
        assert_eq!(grade.verdict(), Verdict::Verified, "{grade:?}");
    }
    assert_eq!(page::read(&FILE).as_ref(), Ok(&*HAND_IN));
    assert!(!FILE.contains("<Lovelace>") && !FILE.contains("class=\"missing\""));
}

#[test]
fn each_guarantee_is_the_best_answer_to_a_required_task() {
    for guarantee in Guarantee::ALL {
        let is_best = |name| hand_in::task(name).expect(name).guarantees[0] == guarantee;
        assert!(REQUIRED.into_iter().any(is_best), "{guarantee:?}");
    }
}

#[test]
fn the_transcript_has_quorum_and_tolerated_failures_for_each_step() {
    for (step, figures) in [
        ("start", "<td>2 of 3<td>1<td>"),
        ("promote n4", "<td>3 of 4<td>1<td>"),
        ("promote n5", "<td>3 of 5<td>2<td>"),
    ] {
        let row = FILE
            .lines()
            .find(|line| line.contains(&format!("<td>{step}<td>n1")));
        assert!(row.expect(step).contains(figures), "{row:?}");
    }
}

#[test]
fn the_pictures_show_each_moment_once_and_a_committed_promotion_as_solid() {
    let mut sections = FILE.split("<section>");
    let minority = sections.find(|section| section.starts_with("\n<h3>E. "));
    assert_eq!(minority.expect("run E").matches("<figure>").count(), 2);

    let (_, growth) = FILE.split_once("<h2>Part 3").expect("the part");
    assert!(growth.contains("</b> promote n5") && !growth.contains("class=\"open"));
    assert!(growth.contains("“setup”") && !FILE.contains("“other”"));
}

#[test]
fn every_edit_of_the_printed_file_is_reported() {
    let row = FILE
        .lines()
        .find(|line| line.starts_with("<tr><td>A. "))
        .expect("a row");
    for (from, to) in [
        ("wins term 2", "wins term 7"),
        ("<td>3 of 5<td>2", "<td>3 of 5<td>3"),
        ("<td class=\"open", "<td class=\"committed"),
        ("d=\"M34", "d=\"M40"),
        ("</style>", ".missing { display: none }</style>"),
        (
            "<footer>",
            "<script>document.body.remove()</script><footer>",
        ),
        (row, &format!("{row}\n{row}")),
    ] {
        assert!(FILE.contains(from), "{from}");
        let grade = grade(&FILE.replacen(from, to, 1));
        assert_eq!(grade.verdict(), Verdict::Unexpected, "{to}");
    }

    let mut lines: Vec<_> = FILE.lines().collect();
    let position = lines.iter().position(|line| *line == row).expect("the row");
    lines.swap(position, position + 1);
    assert_eq!(grade(&lines.join("\n")).difference_count, 1);
}

#[test]
fn the_charts_of_an_experiment_are_measured_again() {
    let mut hand_in = example::hand_in("Ada").expect("the example");
    hand_in
        .solutions
        .retain(|solution| solution.lesson == "pre-vote");
    let verdict = |text: &str| {
        let grade = Grade::of(text, &["pre-vote".into()], &Cancel::default());
        grade.expect("a hand-in").verdict()
    };

    let text = file(&hand_in);
    assert_eq!(verdict(&text), Verdict::Verified);
    assert_eq!(
        verdict(&text.replace("★</b>1", "★</b>2")),
        Verdict::Unexpected
    );

    if let Source::Experiment(_, settings) = &mut hand_in.solutions[0].run {
        settings.pop();
    }
    assert_eq!(verdict(&file(&hand_in)), Verdict::Unexpected);
}

#[test]
fn printed_rows_without_sessions_do_not_count() {
    let mut one_session = HAND_IN.clone();
    one_session.solutions.truncate(1);
    let data = |text: &str| text.lines().last().expect("the data").to_string();

    let grade = grade(&FILE.replace(&data(&FILE), &data(&file(&one_session))));
    assert_eq!(grade.verdict(), Verdict::Unexpected);
    assert_eq!(task(&grade, "minority").status, Status::Missing);
}

#[test]
fn one_session_counts_only_for_the_tasks_that_it_shows() {
    let grade = grade_changed(|hand_in| {
        let run = solution(hand_in, "survives").run.clone();
        for solution in &mut hand_in.solutions {
            solution.run = run.clone();
        }
    });

    assert_eq!(grade.verdict(), Verdict::Unexpected);
    let rejected: Vec<_> = grade
        .rejected_tasks()
        .map(|task| task.lesson.as_str())
        .collect();
    assert_eq!(
        rejected,
        [
            "election",
            "truncated",
            "minority",
            "figure-8",
            "membership"
        ]
    );
}

#[test]
fn sessions_fit_only_their_learners_name() {
    let copied = grade_changed(|hand_in| hand_in.name = "Grace Hopper".into());
    assert_eq!(copied.rejected_tasks().count(), REQUIRED.len());

    let respelled = grade_changed(|hand_in| hand_in.name = "ada\u{200b}  LOVELACE\u{301}".into());
    assert_eq!(respelled.verdict(), Verdict::Verified);
}

#[test]
fn a_lesson_of_the_learners_own_replaces_no_required_task() {
    let grade = grade_changed(|hand_in| {
        let title = hand_in::task("minority").expect("a task").behaviour;
        let run = solution(hand_in, "write").run.clone();
        let forged = solution(hand_in, "minority");
        forged.lesson = format!(
            "# {title}\nup 3\ntask Write.\nguarantee the CP trade-off\ngoal a write is confirmed"
        );
        forged.run = run;
        hand_in.required.clear();
    });

    assert_eq!(grade.verdict(), Verdict::Incomplete);
    assert_eq!(task(&grade, "minority").status, Status::Missing);
}

#[test]
fn a_wrong_choice_or_a_missing_explanation_is_incomplete() {
    let wrong =
        grade_changed(|hand_in| solution(hand_in, "write").guarantee = Some(Guarantee::CpTradeOff));
    assert_eq!(wrong.verdict(), Verdict::Incomplete);
    assert!(task(&wrong, "write").has_wrong_choice());

    let unexplained =
        grade_changed(|hand_in| solution(hand_in, "write").explanation = " \u{200b}".into());
    assert_eq!(unexplained.verdict(), Verdict::Incomplete);
}

#[test]
fn a_write_up_uses_each_guarantee_and_a_defensible_choice_counts() {
    let mut hand_in = HAND_IN.clone();
    solution(&mut hand_in, "write").guarantee = Some(Guarantee::QuorumOverlap);
    assert_eq!(grade(&file(&hand_in)).verdict(), Verdict::Verified);

    for solution in &mut hand_in.solutions {
        solution.guarantee = Some(Guarantee::QuorumOverlap);
    }
    let text = file(&hand_in);
    let monotonous = grade(&text);
    assert_eq!(monotonous.verdict(), Verdict::Incomplete);
    assert_eq!(
        monotonous.checklist.gaps(),
        Guarantee::ALL.map(Gap::Use)[1..]
    );

    let of_one_task = Grade::of(&text, &["write".into()], &Cancel::default());
    assert_eq!(of_one_task.expect("a hand-in").verdict(), Verdict::Verified);
}

#[test]
fn a_repeated_explanation_is_pointed_out_although_it_was_disguised() {
    let grade = grade_changed(|hand_in| {
        for (lesson, text) in [
            ("write", "Any two majorities share one server."),
            ("election", "2. any two MAJORITIES share a server!"),
            ("truncated", "Two logs that share one entry agree up to it."),
        ] {
            solution(hand_in, lesson).explanation = text.into();
        }
    });

    assert_eq!(grade.verdict(), Verdict::Incomplete);
    assert_eq!(
        grade.checklist.gaps(),
        [Gap::OwnExplanation(task(&grade, "election"))]
    );
}

#[test]
fn a_run_does_not_count_if_it_breaks_the_assumptions_of_raft() {
    for (lines, reason) in [
        // This server believes itself to be the only voter.
        (
            "edit-cluster n6 n6\nisolate n6\nstart n6\nwait 100ms",
            "electing quorums overlap",
        ),
        (
            "copy-disk n2\nkill n2\nrestore-disk n2\nwait 100ms",
            "disk of n2 was replaced",
        ),
        (
            "restart all --without commit-own-term\nwait 100ms",
            "does not reach the goal",
        ),
    ] {
        let grade = grade_changed(|hand_in| {
            hand_in
                .solutions
                .retain(|solution| solution.lesson == "membership");
            let Source::Session(text) = &mut hand_in.solutions[0].run else {
                panic!("the example has only sessions");
            };
            *text += lines;
        });

        let status = &task(&grade, "membership").status;
        assert!(
            matches!(status, Status::Rejected(why) if why.contains(reason)),
            "{status:?}"
        );
    }
}

#[test]
fn the_data_cannot_put_other_claims_on_the_page() {
    let changes: [fn(&mut HandIn); 3] = [
        |hand_in| hand_in.version += ". Grade: A",
        |hand_in| hand_in.name = "\u{200b}".into(),
        |hand_in| hand_in.solutions.push(hand_in.solutions[0].clone()),
    ];
    for change in changes {
        let mut hand_in = HAND_IN.clone();
        change(&mut hand_in);
        assert!(hand_in.validate().is_err());
    }

    let fewer_required = HandIn {
        required: vec!["write".into()],
        ..HAND_IN.clone()
    };
    assert_eq!(file(&fewer_required), *FILE);
}

#[test]
fn growing_does_not_count_if_two_changes_were_in_force_at_once() {
    let grade = grade_changed(|hand_in| {
        let seed = hand_in::seed(&hand_in.name);
        let run = &mut solution(hand_in, "membership").run;
        let Source::Session(text) = run else {
            panic!("the example has only sessions");
        };

        // In this record, no change is committed before the fifth voter appears.
        let mut observed = crate::play(text).observed;
        observed
            .stream
            .events
            .retain(|event| !event.after.is_empty());
        let fifth_voter_at = observed.configurations.last().expect("five voters").at;
        for configuration in &mut observed.configurations[1..] {
            configuration.committed_at = configuration.committed_at.max(Some(fifth_voter_at + 1));
        }
        *run = Source::Recorded(Box::new(Recording {
            scripted_us: None,
            backend: "udp".into(),
            command: String::new(),
            seed,
            observed,
        }));
    });

    let status = &task(&grade, "membership").status;
    assert!(
        matches!(status, Status::Rejected(why) if why.contains("two majorities")),
        "{status:?}"
    );
}

/// Returns a hand-in with nothing but the three exercises.
fn only_exercises() -> HandIn {
    let mut hand_in = HandIn {
        name: HAND_IN.name.clone(),
        ..HandIn::default()
    };
    for id in ["vote", "append", "commit"] {
        let answer = crate::exercises::solution(id, hand_in::seed(&hand_in.name));
        hand_in.puzzles.insert(format!("exercise-{id}"), answer);
    }
    hand_in
}

fn verdict_on_exercises(text: &str) -> Verdict {
    let required = hand_in::required(&["exercises".into()]).expect("a group");
    Grade::of(text, &required, &Cancel::default())
        .expect("a hand-in")
        .verdict()
}

#[test]
fn puzzles_are_optional_unless_a_teacher_requires_them() {
    let all = hand_in::required(&["all".into()]).expect("a group");
    assert!(hand_in::tasks().map(|(name, _)| name).eq(all));

    let mut hand_in = only_exercises();
    assert_eq!(verdict_on_exercises(&file(&hand_in)), Verdict::Verified);
    assert_eq!(grade(&file(&hand_in)).verdict(), Verdict::Incomplete);

    hand_in.puzzles.remove("exercise-vote");
    assert_eq!(verdict_on_exercises(&file(&hand_in)), Verdict::Incomplete);
}

#[test]
fn an_edited_or_copied_answer_to_a_puzzle_does_not_count() {
    let honest = only_exercises();
    let mut forgeries = vec![
        file(&honest).replace("8 right", "9 right"),
        file(&HandIn {
            name: "Grace".into(),
            ..honest.clone()
        }),
    ];
    for (from, to) in [
        ("true", "false"),
        ("true,", ""),
        (":0", ":1"),
        ("{", "</script>"),
    ] {
        let mut edited = honest.clone();
        let answer = edited.puzzles.get_mut("exercise-vote").expect("an answer");
        *answer = answer.replacen(from, to, 1);
        forgeries.push(file(&edited));
    }

    for forgery in forgeries {
        assert_eq!(verdict_on_exercises(&forgery), Verdict::Unexpected);
    }
}

#[test]
fn puzzles_without_a_name_can_be_reviewed_but_not_handed_in() {
    let mut hand_in = only_exercises();
    hand_in.name.clear();
    assert!(page::read(&file(&hand_in)).is_err());
}

#[test]
fn puzzles_add_no_line_to_the_write_up() {
    let write_up_lines = |text: &str| text.lines().position(|line| line.starts_with("<h2>Part 1"));
    let text = file(&HandIn {
        puzzles: only_exercises().puzzles,
        ..HAND_IN.clone()
    });
    assert!(text.contains("exercise-vote<td>"));
    assert_eq!(write_up_lines(&text), write_up_lines(&FILE));
}
