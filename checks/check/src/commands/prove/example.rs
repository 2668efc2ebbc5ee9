//! A step that the solver has found in the small instance, as text.

use std::collections::BTreeMap;

use raftlab_prover::language::Specification;

const SERVERS: [&str; 3] = ["n1", "n2", "n3"];
const MESSAGES: [&str; 2] = ["INPUT", "OUTPUT"];
const INDEXES: [usize; 3] = [1, 2, 3];

/// Suffixes of a variable's name that select its value before the step, and after it.
const BEFORE: &str = "";
const AFTER: &str = "'";

const KEY: &str = "2@1=x5 is entry 2, of term 1, with the command x5; {n1 n2} are voters; b1 names the bytes of a snapshot";

/// Values by the expressions of [`wanted`]. `true` is 1.
pub(super) struct Values<'a> {
    pub specification: &'a Specification,
    /// True to describe reads and leases, too. They have arbitrary values in a step that is about something else.
    pub shows_reads: bool,
    pub by_expression: BTreeMap<String, usize>,
}

/// Returns the expressions whose values the solver must report, so that [`Values`] can describe a step. Their names are
/// defined in `model/proof/OBLIGATIONS.md` and `model/proof/PROOF.md`.
pub(super) fn wanted() -> Vec<String> {
    // The events of the step. `me` is the server that takes the step. Of the clients' read requests, only the one named
    // `READ` is described.
    let of_step = [
        "me",
        "crashes",
        "installs",
        "compacts",
        "isWhole",
        "storesChunk",
        "completes",
        "fits",
        "restores",
        "restoredBytes",
        "takenIndex",
        "takenBytes",
        "savedBytes",
        "file",
        "now",
        "waitEnds",
        "answered(READ)",
        "answerIndex(READ)",
        "CommittedBefore'(READ)",
    ];
    let mut all = of_step.map(String::from).to_vec();
    all.extend(snapshot_fields("saved"));
    for index in INDEXES {
        all.extend([
            format!("applied({index})"),
            format!("appliedEntry({index})"),
        ]);
    }

    // The state of all servers before the step, and the new state of the server that takes it.
    for server in SERVERS {
        all.extend(server_fields(server, BEFORE));
    }
    all.extend(server_fields("me", AFTER));

    // The received message, one sent message, and the snapshot chunk that the step may store.
    for message in MESSAGES.into_iter().chain(["storedChunk"]) {
        let fields = [
            "sent",
            "kindOf",
            "termOf",
            "sender",
            "receiver",
            "prevIndex",
            "prevTerm",
            "end",
            "leaderCommit",
            "bytesOf",
            "chunkStart",
            "chunkEnd",
            "roundOf",
            "promiseOf",
            "claimsTransfer",
        ];
        all.extend(fields.map(|field| format!("{field}({message})")));
        all.extend(snapshot_fields(&format!("snapshotOf({message})")));
    }
    all
}

/// Returns the expressions that describe a server. `prime` is [`BEFORE`] or [`AFTER`].
fn server_fields(server: &str, prime: &str) -> Vec<String> {
    let variables = [
        "Role",
        "Term",
        "Vote",
        "Commit",
        "Bytes",
        "IncomingIndex",
        "IncomingLength",
        "Round",
        "RoundStart",
        "Promise",
        "Waits",
        "MayLease",
        "LeaseEnd",
    ];
    let mut fields = variables
        .map(|variable| format!("{variable}{prime}({server})"))
        .to_vec();
    fields.extend(snapshot_fields(&format!("Snapshot{prime}({server})")));

    for peer in SERVERS {
        fields.extend(
            ["Votes", "Match", "Confirmed", "Promised"]
                .map(|variable| format!("{variable}{prime}({server}, {peer})")),
        );
    }
    for variable in ["InRound", "Logged", "ReadIndex"] {
        fields.push(format!("{variable}{prime}({server}, READ)"));
    }
    for index in INDEXES {
        let entry = format!("Log{prime}({server}, {index})");
        fields
            .extend(["entryTerm", "isConfig", "configIn"].map(|field| format!("{field}({entry})")));
        fields.push(entry);
    }
    fields
}

fn snapshot_fields(snapshot: &str) -> [String; 4] {
    [
        "lastIncludedIndex",
        "lastIncludedTerm",
        "configOf",
        "lengthOf",
    ]
    .map(|field| format!("{field}({snapshot})"))
}

impl Values<'_> {
    /// Returns the lines that describe the step: all servers before it, what happens in it, the new state of the server
    /// that takes it, and the messages that this server sends.
    pub fn lines(&self) -> Vec<String> {
        let me = server_name(self.number("me"));
        let mut lines = SERVERS
            .map(|server| format!("before  {server} {}", self.server(server, BEFORE)))
            .to_vec();

        if let Some(message) = self.message("INPUT") {
            lines.push(format!("input   {message}"));
        }
        for event in self.events() {
            lines.push(format!("step    {me} {event}"));
        }
        lines.push(format!("after   {me} {}", self.server("me", AFTER)));

        for name in MESSAGES {
            if self.holds(&format!("sent({name})"))
                && let Some(message) = self.message(name)
            {
                lines.push(format!("sent    {message}"));
            }
        }
        lines.push(format!("key     {KEY}"));
        lines
    }

    /// Describes what the states before and after the step do not show, such as a crash or a stored chunk.
    ///
    /// The proof treats contents as opaque, so they are only numbered: `b1` names the bytes of a snapshot, and `x5` a
    /// command.
    fn events(&self) -> Vec<String> {
        let mut events = Vec::new();

        // The host hands the core a saved snapshot in two cases: after a crash, and when a received snapshot is whole.
        let saved = format!(
            "{} in b{}",
            self.snapshot("saved"),
            self.number("savedBytes")
        );
        if self.holds("crashes") {
            events.push(format!("crashes, and its disk has the snapshot {saved}"));
        } else if self.holds("isWhole") {
            events.push(format!(
                "hears from its host that it has stored the snapshot {saved}"
            ));
        }

        if self.holds("compacts") {
            let index = self.number("takenIndex");
            events.push(format!(
                "has saved its state machine after entry {index} in b{}",
                self.number("takenBytes")
            ));
        }
        // The host appends each chunk to a file, and saves that file as a snapshot when the last chunk completes it.
        if self.holds("storesChunk") {
            let misfit = if self.holds("fits") {
                ""
            } else {
                ", which does not continue its file"
            };
            events.push(format!(
                "stores the chunk {}{misfit}",
                self.chunk("storedChunk")
            ));
        }

        if self.holds("completes") {
            events.push(format!(
                "saves its file, which contains b{}",
                self.number("file")
            ));
        }
        if self.holds("installs") {
            events.push("installs a snapshot".into());
        }
        if self.holds("restores") {
            events.push(format!(
                "restores its state machine from b{}",
                self.number("restoredBytes")
            ));
        }

        if self.shows_reads {
            events.extend(self.read_events());
        }

        // Applying a committed entry is normal, so mention an applied entry only if the server has not committed it.
        for index in INDEXES {
            if !self.holds(&format!("applied({index})")) {
                continue;
            }
            let entry = self.number(&format!("appliedEntry({index})"));
            let is_committed = index <= self.number("Commit'(me)")
                && entry == self.number(&format!("Log'(me, {index})"));
            if !is_committed {
                events.push(format!("applies x{entry} at index {index}"));
            }
        }
        events
    }

    /// Describes the step's effects on reads and leases.
    fn read_events(&self) -> Vec<String> {
        let mut events = vec![format!("reads {} on its clock", self.number("now"))];
        if self.holds("waitEnds") {
            events.push("loses contact with its leader".into());
        }
        if self.holds("answered(READ)") {
            events.push(format!(
                "answers a read as of index {}; index {} was committed before the read arrived",
                self.number("answerIndex(READ)"),
                self.number("CommittedBefore'(READ)")
            ));
        }
        events
    }

    /// Describes what a server knows of reads and leases. `prime` is [`BEFORE`] or [`AFTER`].
    fn read_state(&self, server: &str, prime: &str) -> Vec<String> {
        let value = |variable: &str| self.number(&format!("{variable}{prime}({server})"));
        let of = |variable: &str, other: &str| {
            self.number(&format!("{variable}{prime}({server}, {other})"))
        };

        let mut parts = Vec::new();
        if value("Waits") == 1 && value("Promise") > 0 {
            parts.push(format!("bound by a promise of {}", value("Promise")));
        }
        if self.listed("Role", value("Role")) != "LEADER" {
            return parts;
        }

        let round = value("Round");
        parts.push(format!("round {round} since {}", value("RoundStart")));
        for peer in SERVERS {
            if of("Confirmed", peer) == 1 {
                let promise = of("Promised", peer);
                parts.push(format!("confirmed by {peer} with a promise of {promise}"));
            }
        }
        if value("MayLease") == 1 {
            parts.push(format!("lease until {}", value("LeaseEnd")));
        }
        if of("InRound", "READ") == 1 || of("Logged", "READ") == 1 {
            parts.push(format!("a read with readIndex {}", of("ReadIndex", "READ")));
        }
        parts
    }

    /// Describes the state of a server. `prime` is [`BEFORE`] or [`AFTER`].
    ///
    /// The variable `Bytes` is not a size: it identifies the content of the server's snapshot, which is printed as
    /// `b1`.
    fn server(&self, server: &str, prime: &str) -> String {
        let value = |variable: &str| self.number(&format!("{variable}{prime}({server})"));
        let of_peers = |variable: &str| {
            SERVERS.map(|peer| self.number(&format!("{variable}{prime}({server}, {peer})")))
        };
        let role = self.listed("Role", value("Role"));
        let entries: Vec<String> = INDEXES
            .into_iter()
            .filter_map(|index| self.entry(&format!("Log{prime}({server}, {index})"), index))
            .collect();

        let mut parts = vec![
            role.to_lowercase(),
            format!("term {}", value("Term")),
            format!("vote {}", server_name(value("Vote"))),
            format!("commit {}", value("Commit")),
            format!("log [{}]", entries.join(" ")),
        ];
        match role {
            "CANDIDATE" => parts.push(format!(
                "{} of 3 votes",
                of_peers("Votes").iter().sum::<usize>()
            )),
            "LEADER" => parts.push(format!("matchIndex {:?}", of_peers("Match"))),
            _ => {}
        }

        // Mention a snapshot, and one that is still being received, only if the server has one.
        let snapshot = format!("Snapshot{prime}({server})");
        if self.number(&format!("lastIncludedIndex({snapshot})")) > 0 || value("Bytes") > 0 {
            parts.push(format!(
                "snapshot {} in b{}",
                self.snapshot(&snapshot),
                value("Bytes")
            ));
        }
        if value("IncomingIndex") > 0 {
            parts.push(format!(
                "{} bytes of the snapshot to {}",
                value("IncomingLength"),
                value("IncomingIndex")
            ));
        }
        if self.shows_reads {
            parts.extend(self.read_state(server, prime));
        }
        parts.join(", ")
    }

    /// Describes an entry, or returns `None` if the log ends before it.
    fn entry(&self, entry: &str, index: usize) -> Option<String> {
        let command = self.number(entry);
        if command == 0 {
            return None;
        }

        let field = |name: &str| self.number(&format!("{name}({entry})"));
        let content = if field("isConfig") == 1 {
            voters(field("configIn"))
        } else {
            format!("x{command}")
        };
        Some(format!("{index}@{}={content}", field("entryTerm")))
    }

    fn snapshot(&self, snapshot: &str) -> String {
        let [index, term, config, length] =
            snapshot_fields(snapshot).map(|field| self.number(&field));
        format!("to {index}@{term} {} of {length} bytes", voters(config))
    }

    fn chunk(&self, message: &str) -> String {
        let field = |name: &str| self.number(&format!("{name}({message})"));
        let snapshot = self.snapshot(&format!("snapshotOf({message})"));
        format!(
            "{}..{} of b{}, {snapshot}",
            field("chunkStart"),
            field("chunkEnd"),
            field("bytesOf")
        )
    }

    /// Describes the message `INPUT` or `OUTPUT` of the step, or returns `None` if its kind does not matter to the
    /// proof.
    fn message(&self, message: &str) -> Option<String> {
        let field = |name: &str| self.number(&format!("{name}({message})"));
        let prev = format!("{}@{}", field("prevIndex"), field("prevTerm"));
        let kind = self.listed("Kind", field("kindOf"));
        let mut body = match kind {
            "REQUEST" => format!("RequestVote last={prev}"),
            "VOTE" => "VoteReply granted".to_string(),
            "APPEND" => {
                format!(
                    "AppendEntries prev={prev} up to {} commit={}",
                    field("end"),
                    field("leaderCommit")
                )
            }
            "ACK" => format!("AppendReply accepted to {}", field("end")),
            "CHUNK" => format!("InstallSnapshot {}", self.chunk(message)),
            "REJECTION" if self.shows_reads => "AppendReply rejected".to_string(),
            "TIMEOUT_NOW" if self.shows_reads => "TimeoutNow".to_string(),
            _ => return None,
        };

        // These fields belong to reads and leases, so they have arbitrary values in a step about something else.
        if self.shows_reads {
            if kind == "REQUEST" && field("claimsTransfer") == 1 {
                body += " transfer";
            }
            for (name, number) in [("round", field("roundOf")), ("promise", field("promiseOf"))] {
                if number > 0 {
                    body = format!("{body} {name}={number}");
                }
            }
        }

        let sender = server_name(field("sender"));
        let receiver = server_name(field("receiver"));
        Some(format!(
            "{sender} → {receiver} in term {}: {body}",
            field("termOf")
        ))
    }

    fn number(&self, expression: &str) -> usize {
        self.by_expression[expression]
    }

    fn holds(&self, formula: &str) -> bool {
        self.number(formula) == 1
    }

    /// Returns the name of a type's value. The bits of the small instance also allow values that have none.
    fn listed(&self, ty: &str, position: usize) -> &str {
        self.specification.types[ty]
            .get(position)
            .map_or("OTHER", String::as_str)
    }
}

fn server_name(server: usize) -> String {
    if server == 0 {
        "nobody".into()
    } else {
        format!("n{server}")
    }
}

/// Describes a configuration of the small instance, which has one bit for each voter.
fn voters(config: usize) -> String {
    let names: Vec<&str> = (0..3)
        .filter(|bit| config >> bit & 1 == 1)
        .map(|bit| SERVERS[bit])
        .collect();
    format!("{{{}}}", names.join(" "))
}
