//! The lines that make a scenario a lesson. The course shows them; a run ignores all but `mark` and `rewind`.

/// Kind of a lesson's line. [`LINES`] describes each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "see LINES")]
pub enum Line {
    Say,
    Ask,
    Right,
    Wrong,
    Until,
    Introduce,
    Focus,
    Mark,
    Rewind,
    Conclude,
    Task,
    Sizes,
    Goal,
    Also,
    Hint,
    Then,
}

/// Kind, usage and help text of each line.
pub const LINES: [(Line, &str, &str); 16] = [
    (
        Line::Say,
        "say TEXT",
        "shows a caption, plays the commands below it, and waits for the learner",
    ),
    (
        Line::Ask,
        "ask QUESTION",
        "stops, and asks what will happen",
    ),
    (
        Line::Right,
        "right ANSWER | REASON",
        "the right answer to the question above",
    ),
    (
        Line::Wrong,
        "wrong ANSWER | REASON",
        "a wrong answer, and why it is wrong",
    ),
    (
        Line::Until,
        "until FACT, FACT",
        "ends the caption above on the event with which these facts become true; the next caption goes on from there",
    ),
    (
        Line::Introduce,
        "introduce NAME, NAME",
        "in the course, shows these symbols and offers these actions from the caption above on",
    ),
    (
        Line::Focus,
        "focus SUBJECT, AID",
        "shows only `decision`, `logs` or `time` for the caption above, and the aids `progress`, `commit`, `vote`, `quorum` or `overlap`",
    ),
    (Line::Mark, "mark", "remembers this moment"),
    (
        Line::Rewind,
        "rewind",
        "returns to the last mark to try another ending; commands between it and the next caption are not shown",
    ),
    (
        Line::Conclude,
        "conclude TEXT",
        "the lesson in one sentence",
    ),
    (
        Line::Task,
        "task TEXT",
        "gives the learner a new cluster, like the lesson's last one, and prepares it with the commands below",
    ),
    (
        Line::Sizes,
        "sizes 3, 5",
        "the numbers of servers with which the task can be started over; 3 and 5 by default",
    ),
    (
        Line::Goal,
        "goal SENTENCE | FACT, FACT",
        "facts that must be true at the same time, after the goals above are reached",
    ),
    (
        Line::Also,
        "also SENTENCE | FACT, FACT",
        "a goal that may be reached before or after the one above",
    ),
    (
        Line::Hint,
        "hint TEXT | FACT, FACT",
        "help with the goal above, or with all goals if it comes before them; with facts, it is shown unasked while they are true",
    ),
    (
        Line::Then,
        "then TEXT | FACT, FACT",
        "the next step of the hint above, which replaces it while these facts are true",
    ),
];

impl Line {
    /// Returns the kind of a line and the text after its first word, or `None` if it is not a lesson's line.
    pub fn parse(text: &str) -> Option<(Line, &str)> {
        let text = text.trim();
        let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let (line, ..) = LINES
            .iter()
            .find(|(_, usage, _)| usage.split(' ').next() == Some(word))?;
        Some((*line, rest.trim()))
    }
}
