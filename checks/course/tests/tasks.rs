//! The tasks of the course: what solves them with any seed, and what comes close but does not.

use raftlab_course::lesson::{COURSE, Lesson};
use raftlab_course::seed;
use raftlab_course::session::Session;

use crate::example::{self, Example};
use crate::{play, states_after};

/// Number of learners who try each model solution.
const LEARNERS: usize = 20;

/// A partition that leaves the leader with one follower.
const SPLIT: &str =
    "partition {first-leader},{follower-1} | {follower-2},{follower-3},{follower-4}";

/// The lines that reach the first goal of Figure 8. In an attempt, `OVERWRITE` stands for them.
const OVERWRITE: &str = "start n5; start n4; start n3; wait 8s";

/// The lines that reach the first goal of the last lesson. In an attempt, `GROW` stands for them.
const GROW: &str = "propose add n4; wait 1s; propose promote n4; wait 1s; \
                    propose add n5; wait 1s; propose promote n5; wait 1s";

/// A button that a hint can quote.
pub struct Button {
    label: &'static str,
    /// Name of the action to which it belongs.
    pub action: &'static str,
    /// Start of the line that it adds.
    command: &'static str,
}

#[rustfmt::skip]
pub const BUTTONS: [Button; 12] = [
    Button { label: "Write", action: "write", command: "put" },
    Button { label: "Crash", action: "crash", command: "kill" },
    Button { label: "Restart", action: "crash", command: "start" },
    Button { label: "Isolate", action: "isolate", command: "isolate" },
    Button { label: "Heal", action: "isolate", command: "heal" },
    Button { label: "Write to it", action: "through", command: "put" },
    Button { label: "Election timeout", action: "timeout", command: "timeout" },
    Button { label: "Partition", action: "partition", command: "partition" },
    Button { label: "Split the network", action: "partition", command: "partition" },
    Button { label: "Add a server", action: "members", command: "propose add" },
    Button { label: "Promote", action: "members", command: "propose promote" },
    Button { label: "Very slow (2.5 s)", action: "slow-disk", command: "slow-disk" },
];

impl Button {
    pub fn is_quoted_in(&self, text: &str) -> bool {
        text.contains(&format!("“{}”", self.label))
    }
}

/// The task of a lesson, as one learner gets it.
struct Task {
    lesson: Lesson,
    start: String,
}

impl Task {
    fn new(name: &str, learner: usize) -> Task {
        let seed = seed::from_text(&format!("learner{learner}"));
        let lesson = Lesson::open(name).expect(name).seeded(seed);
        let start = lesson.slides.last().expect("a task").scenario.clone();
        Task { lesson, start }
    }

    /// Starts the task over with another number of servers.
    fn resized(mut self, size: u8) -> Task {
        self.start
            .replace_range(.."up 3".len(), &format!("up {size}"));
        self
    }

    /// Plays the task with these lines, which may also be separated by semicolons.
    fn attempt(&self, lines: &str) -> Session {
        let lines = lines
            .replace("OVERWRITE", OVERWRITE)
            .replace("GROW", GROW)
            .replace("; ", "\n");
        play(&example::continued(&self.start, &lines))
    }

    /// Returns the number of goals that stay open after these lines.
    fn open_goals(&self, lines: &str) -> usize {
        let reached = self.lesson.reached(&self.attempt(lines));
        reached.iter().filter(|goal| goal.is_none()).count()
    }

    /// Returns the hint that the page shows on request after these lines, or `None` if the task is solved.
    fn hint(&self, lines: &str) -> Option<String> {
        let reached = self.lesson.reached(&self.attempt(lines));
        let open_goal = &self.lesson.goals[reached.iter().position(Option::is_none)?];
        self.advice(lines).or(Some(open_goal.hint.clone()))
    }

    /// Returns the advice that the learner gets after these lines, if any.
    fn advice(&self, lines: &str) -> Option<String> {
        let session = self.attempt(lines);
        let reached = self.lesson.reached(&session);
        self.lesson.advised(&session, &reached).pop()?.text
    }
}

/// Returns the model solutions, and one of the opening task.
fn solutions() -> impl Iterator<Item = Example> {
    let opening = Example {
        lesson: "why",
        steps: vec![
            "kill n1\nput x 1 to leader\nwait 1s".into(),
            "kill n2\nput x 2\nwait 4s".into(),
        ],
    };
    std::iter::once(opening).chain(example::all())
}

#[test]
fn every_task_has_a_model_solution() {
    let names = COURSE.iter().map(|(name, _)| *name);
    assert!(names.eq(solutions().map(|example| example.lesson)));
}

#[test]
#[ignore = "slow"]
fn the_examples_solve_their_tasks_for_every_learner() {
    for example in solutions() {
        for learner in 0..LEARNERS {
            let open = Task::new(example.lesson, learner).open_goals(&example.steps.join("\n"));
            assert_eq!(open, 0, "{}, learner {learner}", example.lesson);
        }
    }
}

/// So a hint never advises what was just done, and following the hints solves the task.
#[test]
#[ignore = "slow"]
fn at_each_step_of_an_example_the_hint_advises_that_step_and_no_other() {
    for Example { lesson, steps } in solutions() {
        let task = Task::new(lesson, 0);
        if task.lesson.experiment.is_some() {
            continue;
        }

        let mut done = String::new();
        for line in steps.iter().flat_map(|step| step.lines()) {
            if !line.starts_with("wait") {
                // The learner needs a moment to ask for the hint.
                done += "wait 100ms\n";
                let hint = task.hint(&done).expect(line);
                let quoted = BUTTONS.iter().filter(|button| button.is_quoted_in(&hint));
                let fits: Vec<_> = quoted
                    .map(|button| line.starts_with(button.command))
                    .collect();
                assert!(
                    !fits.is_empty() && !fits.contains(&false),
                    "{lesson}: {line}: {hint}"
                );
            }
            done = format!("{done}{line}\n");
        }
    }
}

/// The page lets 4 s pass after each click, unless the learner is quicker.
#[test]
fn the_examples_also_work_for_a_learner_who_watches_every_action_to_its_end() {
    for example in solutions() {
        let mut lines = Vec::new();
        for line in example.steps.iter().flat_map(|step| step.lines()) {
            lines.push(line);
            if !line.starts_with("wait") && !line.starts_with("skew") {
                lines.push("wait 4s");
            }
        }

        for learner in 0..3 {
            let open = Task::new(example.lesson, learner).open_goals(&lines.join("\n"));
            assert_eq!(open, 0, "{}, learner {learner}", example.lesson);
        }
    }
}

#[test]
fn every_task_can_be_solved_with_each_size_that_it_offers() {
    for example in solutions() {
        let lesson = Lesson::open(example.lesson).expect(example.lesson);
        for &size in &lesson.sizes {
            let mut lines = example.steps.join("\n");
            if size == 3 {
                let smaller_split = "partition {first-leader} | {follower-1},{follower-2}";
                lines = lines.replace(SPLIT, smaller_split);
                lines = lines.replace("kill {follower-3}", "");
            } else {
                lines = lines.replace("add n4", "add n6");
            }

            let open = Task::new(example.lesson, 0)
                .resized(size)
                .open_goals(&lines);
            assert_eq!(open, 0, "{} with {size} servers", example.lesson);
        }
    }
}

#[test]
fn an_example_solves_no_task_whose_behaviour_it_does_not_show() {
    // Many sessions apply a write everywhere, replace a leader or repair a log on their way. Near misses test these tasks.
    let tasks = || example::all().map(|example| example.lesson).skip(3);

    let mut also_solved = Vec::new();
    for example in example::all() {
        let session = play(&example.scenario(1));
        for task in tasks().filter(|task| *task != example.lesson) {
            let lesson = Lesson::open(task).expect(task);
            if !lesson.reached_from(&session.observed, 0).contains(&None) {
                also_solved.push((example.lesson, task));
            }
        }
    }

    // These examples really do contain what the other task demands.
    assert_eq!(
        also_solved,
        [
            ("figure-8", "truncated"),
            ("figure-8", "commit-index"),
            ("bypassed", "membership")
        ]
    );
}

/// For each lesson, lines that come close to a solution.
#[rustfmt::skip]
const NEAR_MISSES: &[(&str, &str)] = &[
    ("why", "kill {follower-1}; put x 1; wait 4s; put x 2; wait 4s"),
    ("write", "kill {follower-1}; put x 1; wait 4s"),
    ("election", "kill {first-leader}; wait 8s"),
    ("election", "kill {follower-1}; wait 4s; start all; wait 4s"),
    // The entry is truncated without a crash, or the crash comes too late.
    ("truncated", "isolate {first-leader}; put x 1 to {first-leader}; wait 8s; heal; wait 4s"),
    ("truncated", "isolate {first-leader}; put x 1 to {first-leader}; wait 8s; heal; wait 4s; kill leader; wait 4s; start all; wait 4s"),
    ("truncated", "put x 1; wait 1s; kill {first-leader}; wait 8s; start all; wait 4s"),
    ("survives", "put x 1; wait 1s; isolate {first-leader}; wait 8s"),
    ("survives", "kill {first-leader}; wait 8s; put x 1; wait 1s"),
    ("minority", "isolate {first-leader}; put x 1 to {first-leader}; wait 8s; heal; wait 2s; put x 2; wait 2s"),
    ("minority", "isolate {first-leader}; wait 8s; put x 1 to leader; wait 2s"),
    ("commit-index", "kill {follower-1}; kill {follower-2}; put x 1; wait 2s; start all; wait 2s"),
    // x=1 is committed instead, or the second write is committed in its own term.
    ("figure-8", "start n1; start n2; start n3; wait 8s; start all; wait 4s"),
    ("figure-8", "OVERWRITE; kill n3; put x 2 to n5; wait 1s; start all; wait 4s"),
    ("consistency", "kill {follower-1}; wait 1s; start all; wait 4s"),
    ("membership", "propose add n4; wait 1s; propose add n5; wait 4s"),
    ("membership", "add n4; remove {follower-1}; add n5; wait 1s"),
    ("slow-disk", "slow-disk {first-leader} 2500ms; isolate {first-leader}; put x 1 to {first-leader}; wait 8s"),
    ("slow-disk", "slow-disk {first-leader} 200ms; pause {first-leader} 4s; wait 8s"),
    ("slow-disk", "slow-disk {first-leader} 200ms; kill {first-leader}; wait 8s"),
    ("slow-disk", "slow-disk {first-leader} 200ms; put x 1; wait 8s"),
    ("flapping", "restart all --election-timeout 5s; slow-disk leader 200ms; put x 1; wait 2s; move-log leader; restart all --election-timeout 1s; put x 2; wait 2s"),
    ("flapping", "restart all --election-timeout 5s; wait 1s; slow-disk leader 2500ms; put x 1; wait 6s; heal; wait 1s; restart all --election-timeout 1s; put x 2; wait 2s"),
    ("snapshot", "kill {follower-1}; put x 1; put x 2; put x 3; put x 4; put x 5; wait 2s; start all; wait 2s"),
    ("snapshot", "kill {follower-1}; propose add n4; wait 2s; start all; wait 2s"),
    // Only one of the two settings is tried, or the leader itself is cut off.
    ("pre-vote", "isolate follower; wait 4s; heal; wait 4s"),
    ("pre-vote", "restart all --pre-vote true; wait 1s; isolate follower; wait 4s; heal; wait 4s"),
    ("pre-vote", "isolate leader; wait 8s; heal; wait 2s; restart all --pre-vote true; wait 1s; isolate follower; wait 4s; heal; wait 2s"),
    ("reads", "get x; wait 1s; restart all --read-mode index; get x; wait 1s; restart all --read-mode lease; get x; wait 1s"),
    ("reads", "measure all: 2 clients for 200ms reads 9:1 keys 1; restart all --read-mode index; restart all --read-mode lease; wait 1s"),
    ("lease", "isolate {first-leader}; wait 8s; put x 2 to leader; wait 1s; get x to {first-leader}; wait 4s"),
    ("bypassed", "partition n1 | n2,n3; put x 1 to n1; wait 4s"),
    ("bypassed", "grow 5; partition n4,n5 | n1,n2,n3; put x 1 to n4; wait 4s"),
    // The write fails in another minority than that of the first servers.
    ("bypassed", "GROW; move-leader n4; wait 1s; partition n1,n2 | n3,n4,n5; isolate n3; put x 1 to n4; wait 4s"),
];

#[test]
fn a_near_miss_solves_no_task() {
    for (name, lines) in NEAR_MISSES {
        for learner in 0..3 {
            assert_ne!(
                Task::new(name, learner).open_goals(lines),
                0,
                "{name}: {lines}"
            );
        }
    }
}

#[test]
fn rejecting_an_old_leader_is_no_failed_consistency_check() {
    let deaf_leader = "partition {follower-1},{follower-2} | {first-leader} one-way";
    let lines = format!("{deaf_leader}; timeout {{follower-1}}; wait 2s");
    assert_eq!(Task::new("consistency", 0).open_goals(&lines), 2);
}

#[test]
fn a_write_fails_in_the_minority_only_at_its_leader() {
    let without_leader =
        "partition {follower-1},{follower-2} | {first-leader},{follower-3},{follower-4}";
    for (partition, write, counts) in [
        (SPLIT, "wait 4s; put x 1 to {first-leader}", true),
        (SPLIT, "put x 1 to leader", true),
        (SPLIT, "wait 4s; put x 1 to {follower-1}", false),
        (without_leader, "put x 1 to {follower-1}", false),
        (
            "isolate {follower-1}",
            "wait 4s; put x 1 to {follower-1}",
            false,
        ),
        (without_leader, "put x 1 to {follower-3}", false),
        (
            "partition {follower-1} | {follower-2},{follower-3},{follower-4}",
            "wait 2s; put x 1 to {follower-1}",
            false,
        ),
    ] {
        let open = Task::new("minority", 0).open_goals(&format!("{partition}; {write}; wait 4s"));
        assert_eq!(open == 2, counts, "{partition}; {write}");
    }
}

#[test]
fn the_two_sides_can_get_their_writes_in_either_order_but_only_in_one_partition() {
    let task = Task::new("minority", 0);
    let majority = format!("{SPLIT}; wait 4s; put x 1 to leader; wait 1s");
    assert_eq!(task.open_goals(&majority), 2);

    let both = task.attempt(&format!("{majority}; put x 2 to {{first-leader}}; wait 4s"));
    let reached = task.lesson.reached(&both).into_iter();
    let times: Vec<_> = reached.map(|goal| goal.expect("a goal").at).collect();
    assert!(times[1] < times[0] && times[0] == times[2], "{times:?}");

    let apart = "heal; wait 2s; isolate leader; put x 2 to leader; wait 4s";
    assert_eq!(task.open_goals(&format!("{majority}; {apart}")), 1);
}

#[test]
fn the_opening_task_is_solved_whichever_server_crashes_and_in_either_order() {
    for learner in 0..LEARNERS {
        for lines in [
            "kill {first-leader}; put x 1 to leader; wait 1s; kill {follower-1}; put x 2; wait 4s",
            "kill n1; kill n2; put x 1; wait 4s; start n1; put x 2 to leader; wait 1s",
        ] {
            let open = Task::new("why", learner).open_goals(lines);
            assert_eq!(open, 0, "learner {learner}: {lines}");
        }
    }
}

/// For each lesson, lines after which a learner is stuck, and words of the advice that helps. Without words, the usual
/// hint fits. `SPLIT` stands for that partition.
#[rustfmt::skip]
const DEAD_ENDS: &[(&str, &str, Option<&str>)] = &[
    ("why", "kill n1; kill n2", Some("“Restart”")),
    ("write", "kill {follower-1}; put x 1", Some("applies nothing")),
    ("truncated", "isolate {first-leader}; wait 4s; put x 1 to {first-leader}; wait 1s; kill {first-leader}", None),
    ("truncated", "isolate {first-leader}; wait 4s; put x 1 to {first-leader}; wait 1s; kill {first-leader}; start all", Some("still cut off")),
    ("truncated", "kill {follower-1}; kill {follower-2}; put x 1 to {first-leader}; wait 1s; kill {first-leader}; start {first-leader}; start {follower-1}; wait 8s", Some("Start over")),
    ("survives", "isolate {follower-1}; put x 1; wait 1s; kill {first-leader}", Some("No majority")),
    ("minority", "SPLIT; wait 4s; put x 1 to {follower-1}", Some("Only a leader")),
    ("minority", "SPLIT; wait 4s; put x 1 to {first-leader}", None),
    ("minority", "SPLIT; put x 1 to {first-leader}; wait 4s; heal", Some("partition is over")),
    ("figure-8", "start n1; start n2; start n3; wait 4s", Some("Start over")),
    ("figure-8", "OVERWRITE; kill n3; put x 2 to n5; wait 1s; start n3", None),
    ("membership", "propose add n4", Some("“Promote”")),
    ("membership", "propose add n4; wait 1s; propose promote n4", None),
    ("slow-disk", "slow-disk {first-leader} 200ms; put x 1", Some("slow enough")),
    ("snapshot", "kill {follower-1}; propose remove {follower-1}", Some("Start over")),
    ("bypassed", "propose remove {follower-1}", Some("Start over")),
    ("bypassed", "kill {follower-1}; kill {follower-2}", Some("No majority")),
    ("bypassed", "GROW; kill n1; kill n2; kill n3", Some("No leader")),
];

#[test]
fn the_advice_fits_what_the_learner_has_done() {
    for (name, lines, words) in DEAD_ENDS {
        let advice =
            Task::new(name, 0).advice(&format!("{}; wait 4s", lines.replace("SPLIT", SPLIT)));
        let fits = match (&advice, words) {
            (Some(advice), Some(words)) => advice.contains(words),
            _ => advice.is_none() && words.is_none(),
        };
        assert!(fits, "{name}: {lines}: {advice:?}");
    }
}

#[test]
fn the_hints_of_the_last_lesson_lead_to_its_goal_if_a_new_member_leads() {
    let task = Task::new("bypassed", 0);
    for leader in ["n4", "n5"] {
        let mut done =
            format!("GROW; move-leader {leader}; wait 1s; kill n3; isolate n1; wait 100ms");
        for (button, line) in [
            ("Heal", "heal"),
            ("Restart", "start n3"),
            ("Election timeout", "timeout n2"),
            ("Partition", "partition n1,n2 | n3,n4,n5"),
            ("Write to it", "put x 1 to n2"),
        ] {
            let hint = task.hint(&done).expect(line);
            assert!(hint.contains(&format!("“{button}”")), "{done}: {hint}");
            done = format!("{done}; {line}; wait 4s");
        }
        assert_eq!(task.open_goals(&done), 0, "{done}");
    }
}

#[test]
fn only_a_member_that_joins_counts_as_new_in_a_snapshot() {
    let task = Task::new("snapshot", 0).resized(5);
    let writes = "wait 1s; put x 1; put x 2; put x 3; put x 4; put x 5; put x 6; wait 1s";
    for (lines, open_goals) in [
        ("kill {follower-1}; propose add n6", 1),
        ("kill {follower-1}; propose remove {follower-2}", 2),
        (
            "propose add n6; wait 1s; kill {follower-1}; propose promote n6",
            2,
        ),
        (
            "kill {follower-1}; propose remove {follower-1}; wait 1s; propose add n6",
            2,
        ),
    ] {
        let open = task.open_goals(&format!("{lines}; {writes}"));
        assert_eq!(open, open_goals, "{lines}");
    }
}

#[test]
fn going_from_5_to_6_voters_and_back_is_no_growth_from_3_to_5() {
    let task = Task::new("membership", 0).resized(5);
    assert_eq!(task.open_goals("add n6; wait 1s; remove n6; wait 1s"), 2);
}

#[test]
fn waiting_reaches_no_goal_and_neither_does_a_cluster_with_other_rules() {
    for example in solutions() {
        let mut task = Task::new(example.lesson, 0);
        let goals = task.lesson.goals.len();
        assert_eq!(
            task.open_goals("get y; wait 5s"),
            goals,
            "{}",
            example.lesson
        );

        task.start = task
            .start
            .replacen("--pre-vote", "--without persist-vote --pre-vote", 1);
        assert_eq!(
            task.open_goals(&example.steps.join("\n")),
            goals,
            "{}",
            example.lesson
        );
    }
}

#[test]
fn the_task_of_figure_8_starts_with_the_terms_and_indexes_of_its_slides() {
    for learner in 0..5 {
        let session = play(&Task::new("figure-8", learner).start);
        let states = states_after(&session, session.observed.stream.events.len());
        let logs = states
            .values()
            .map(|state| state.log.iter().map(|entry| entry.term).collect());
        let logs: Vec<Vec<_>> = logs.collect();
        assert_eq!(logs, [&[1, 1, 3][..], &[1, 1, 3], &[1, 1], &[1], &[1, 2]]);
    }
}
