//! A step that the solver has found in the small instance, as text.

use std::collections::BTreeMap;

use raftlab_spec::proof::TAGS;

/// Events that the states before and after a step do not show, each with its formula and its description.
const EVENTS: [(&str, &str); 4] = [
    ("crashes", "crashes"),
    ("installs", "installs a snapshot"),
    ("not chunks-in-order", "puts a snapshot together from the wrong bytes"),
    ("not snapshot-describes-log", "has a snapshot that matches neither its log nor its leader's"),
];

/// Values by the expressions of [`wanted`].
pub(super) struct Values(pub BTreeMap<String, usize>);

/// Returns the expressions whose values describe a step.
pub(super) fn wanted() -> Vec<String> {
    let mut all = ["me", "sent(INPUT)", "sent(OUTPUT)"].map(String::from).to_vec();
    all.extend(EVENTS.map(|(formula, _)| formula.into()));
    all.extend((1..=3).flat_map(|i| [format!("applied({i})"), format!("appliedEntry({i})")]));
    for (server, prime) in [("1", ""), ("2", ""), ("3", ""), ("me", "'")] {
        all.extend(["Role", "Term", "Vote", "Commit"].map(|name| format!("{name}{prime}({server})")));
        all.extend((1..=3).flat_map(|n| ["Votes", "Match"].map(|of| format!("{of}{prime}({server}, {n})"))));
        for entry in (1..=3).map(|index| format!("Log{prime}({server}, {index})")) {
            all.extend(["", "entryTerm", "isConfig", "voters"].map(|name| format!("{name}({entry})")));
        }
    }
    let fields = ["kindOf", "termOf", "sender", "receiver", "prevIndex", "prevTerm", "end", "leaderCommit"];
    all.extend(
        ["INPUT", "OUTPUT"].iter().flat_map(|message| fields.map(|name| format!("{name}({message})"))),
    );
    all
}

impl Values {
    /// Returns the servers before the step, what happens, and the server that acts after it.
    pub fn lines(&self) -> Vec<String> {
        let me = self.0["me"];
        let mut lines: Vec<_> =
            ["1", "2", "3"].map(|id| format!("before  n{id} {}", self.server(id, ""))).into();
        lines.extend(self.message("INPUT").map(|message| format!("input   {message}")));
        let events = EVENTS.iter().filter(|(formula, _)| self.0[*formula] == 1);
        lines.extend(events.map(|(_, event)| format!("step    n{me} {event}")));
        let applied = (1..=3).filter(|i| self.0[&format!("applied({i})")] == 1);
        let applied = applied.map(|i| (i, self.0[&format!("appliedEntry({i})")]));
        let wrong = applied
            .filter(|(i, entry)| *i > self.0["Commit'(me)"] || *entry != self.0[&format!("(Log'(me, {i}))")]);
        lines.extend(wrong.map(|(i, entry)| format!("step    n{me} applies x{entry} at index {i}")));
        lines.push(format!("after   n{me} {}", self.server("me", "'")));
        let sent = ["INPUT", "OUTPUT"].into_iter().filter(|message| self.0[&format!("sent({message})")] == 1);
        lines.extend(sent.filter_map(|message| Some(format!("sent    {}", self.message(message)?))));
        lines.push("key     2@1=x5 is entry 2, of term 1, with the command x5; {n1 n2} are voters".into());
        lines
    }

    fn server(&self, id: &str, prime: &str) -> String {
        let of = |name| self.0[&format!("{name}{prime}({id})")];
        let entries = (1..=3).filter_map(|index| {
            let of = |name| self.0[&format!("{name}(Log{prime}({id}, {index}))")];
            let voters: Vec<_> = (1..=3).filter(|id| of("voters") >> (id - 1) & 1 == 1).map(name).collect();
            let content = if of("isConfig") == 1 {
                format!("{{{}}}", voters.join(" "))
            } else {
                format!("x{}", of(""))
            };
            (of("") != 0).then(|| format!("{index}@{}={content}", of("entryTerm")))
        });
        let (role, log) = (TAGS[of("Role")].to_lowercase(), entries.collect::<Vec<_>>().join(" "));
        let each = |name| (1..=3).map(move |n| self.0[&format!("{name}{prime}({id}, {n})")]);
        let known = match TAGS[of("Role")] {
            "CANDIDATE" => format!(", {} of 3 votes", each("Votes").sum::<usize>()),
            "LEADER" => format!(", matchIndex {:?}", each("Match").collect::<Vec<_>>()),
            _ => String::new(),
        };
        format!(
            "{role}, term {}, vote {}, commit {}, log [{log}]{known}",
            of("Term"),
            name(of("Vote")),
            of("Commit")
        )
    }

    fn message(&self, message: &str) -> Option<String> {
        let of = |name| self.0[&format!("{name}({message})")];
        let (prev, end) = (format!("{}@{}", of("prevIndex"), of("prevTerm")), of("end"));
        let body = match TAGS[of("kindOf")] {
            "REQUEST" => format!("RequestVote last={prev}"),
            "VOTE" => "VoteReply granted".to_string(),
            "APPEND" => format!("AppendEntries prev={prev} up to {end} commit={}", of("leaderCommit")),
            "ACK" => format!("AppendReply accepted to {end}"),
            _ => return None,
        };
        Some(format!("{} → {} in term {}: {body}", name(of("sender")), name(of("receiver")), of("termOf")))
    }
}

fn name(server: usize) -> String {
    if server == 0 { "nobody".into() } else { format!("n{server}") }
}
