//! Writes the path to a violation as a test.

use std::fmt::Debug;

use stateright::actor::{ActorModelAction, Network};

use super::actor::{happen, number};
use super::{Event, Node, Nodes};
use crate::api::report::Discovery;

/// Source code of the helper function `message`, which is copied into generated tests.
const MESSAGE: &str = "
/// Returns one of the messages that were sent to node `to`, or `None` if there are fewer.
fn message<M: Clone>(sent: &[(u64, M)], to: u64, position: usize) -> Option<M> {
    sent.iter().filter(|(receiver, _)| *receiver == to).nth(position).map(|(_, message)| message.clone())
}
";

/// Source code of the helper function `values`, which is copied into generated tests that compare views.
const VALUES: &str = "
/// Returns the text of a view without the names of fields, which may change.
fn values(view: &str) -> String {
    let is_name = |word: &&str| word.ends_with(':') && word.starts_with(char::is_alphabetic);
    view.split(' ').filter(|word| !is_name(word)).collect()
}
";

/// A message on its way.
struct Flight<M> {
    from: u64,
    to: u64,
    message: M,
    /// Index of the step that sent it.
    step: usize,
    /// Position among the messages of that step to the same receiver.
    position: usize,
}

/// One step of the test.
struct Step {
    id: u64,
    statement: String,
    /// True if a message of this step is delivered later.
    is_used: bool,
}

/// Part of the test that is already written. The first steps start the nodes.
struct Test<M> {
    flights: Vec<Flight<M>>,
    steps: Vec<Step>,
    duplicates: bool,
}

/// Returns the source code of a test that repeats the path to a violation. See [`Nodes::regression_tests`].
pub(super) fn write<N: Node>(
    cluster: &Nodes<N>,
    violation: &Discovery<Nodes<N>>,
    imports: &str,
    start: &str,
) -> String {
    let duplicates = matches!(
        cluster.model.init_network,
        Network::UnorderedDuplicating(..)
    );
    let mut test = Test {
        flights: Vec::new(),
        steps: Vec::new(),
        duplicates,
    };
    let mut nodes: Vec<N> = Vec::new();
    for (id, actor) in (1..).zip(&cluster.model.actors) {
        let (node, sent) = actor.start(id);
        test.add(id, String::new(), &sent);
        nodes.push(node);
    }
    let first: Vec<_> = nodes
        .iter()
        .map(|node| format!("{:?}", node.view()))
        .collect();
    for (left, action) in (0..violation.path.len()).rev().zip(&violation.path) {
        let (id, event) = match action {
            ActorModelAction::Deliver { src, dst, msg } => (
                *dst,
                Event::Deliver {
                    from: number(*src),
                    message: msg.clone(),
                },
            ),
            ActorModelAction::Timeout(id, event) => (*id, event.clone()),
            // A lost message is one that is never delivered.
            _ => continue,
        };
        let (place, statement) = (usize::from(id), test.statement(number(id), &event));
        let panics = left == 0 && violation.message.is_some();
        let sent = if panics {
            Vec::new()
        } else {
            let (node, sent) = happen(nodes.remove(place), &event);
            nodes.insert(place, node);
            sent
        };
        test.add(number(id), statement, &sent);
    }
    let ids = 1..=nodes.len();
    let list = |of: &dyn Fn(usize) -> String| ids.clone().map(of).collect::<Vec<_>>().join(", ");
    let (before, after, helpers) = if violation.message.is_some() {
        // The test fails because the last step panics.
        (String::new(), "    None\n".to_string(), MESSAGE.to_string())
    } else {
        let guard = |(id, view): (usize, &String)| {
            format!(
                "    assert_eq!(format!(\"{{:?}}\", n{id}.view()), {view:?}, \"views have other fields than before\");\n"
            )
        };
        let guards: String = ids.clone().zip(&first).map(guard).collect();
        let before = format!("    // If this fails, explore again to renew the test.\n{guards}");
        let line = |node: &N| format!("        {:?},\n", format!("{:?}", node.view()));
        let found = nodes.iter().map(line).collect::<Vec<_>>().concat();
        let after = format!(
            "    let found = [\n{found}    ];\n    \
             let views = [{}].map(|view| format!(\"{{view:?}}\"));\n    \
             let is_same = views.iter().zip(found).all(|(view, found)| values(view) == values(found));\n    \
             is_same.then_some(views)\n",
            list(&|id| format!("n{id}.view()"))
        );
        (before, after, [MESSAGE, VALUES].concat())
    };
    let lines: Vec<_> = test
        .steps
        .iter()
        .enumerate()
        .map(|(at, step)| step.write(at))
        .collect();
    let name = violation.property.replace('\'', "").to_lowercase();
    format!(
        "//! {property}: violated after {steps} steps. Found by `raftlab-explorer`.\n\n{imports}\n\n\
             #[test]\nfn {name}() {{\n    assert_eq!(execution(), None, \"{property}\");\n}}\n\n\
             /// Returns the views that violate the property, or `None` if the nodes no longer get there.\n\
             #[allow(unused_mut, unused_variables)]\n\
             fn execution() -> Option<[String; {count}]> {{\n    let [{names}] = [{ids}].map({start});\n\
             {starts}{before}{body}{after}}}\n{helpers}",
        property = violation.property,
        steps = violation.path.len(),
        name = name.replace(|c: char| !c.is_alphanumeric(), "_"),
        names = list(&|id| format!("mut n{id}")),
        ids = list(&|id| id.to_string()),
        count = nodes.len(),
        starts = lines[..nodes.len()].concat(),
        body = lines[nodes.len()..].concat(),
    )
}

impl<M: Clone + PartialEq + Debug> Test<M> {
    fn add(&mut self, id: u64, statement: String, sent: &[(u64, M)]) {
        let step = self.steps.len();
        for (at, (to, message)) in sent.iter().enumerate() {
            let position = sent[..at].iter().filter(|(other, _)| other == to).count();
            self.flights.push(Flight {
                from: id,
                to: *to,
                message: message.clone(),
                step,
                position,
            });
        }
        self.steps.push(Step {
            id,
            statement,
            is_used: false,
        });
    }

    /// Returns the statement for an event at node `id`.
    fn statement<I: Debug>(&mut self, id: u64, event: &Event<M, I>) -> String {
        match event {
            Event::Restart => format!("    n{id} = n{id}.restart();\n"),
            Event::Input(input) => format!("    n{id}.input(&{input:?});\n"),
            Event::Deliver { from, message } => {
                let is_it = |other: &Flight<M>| {
                    (other.from, other.to) == (*from, id) && other.message == *message
                };
                let at = self
                    .flights
                    .iter()
                    .position(is_it)
                    .expect("only sent messages are delivered");
                let Flight { step, position, .. } = self.flights[at];
                if !self.duplicates {
                    self.flights.remove(at);
                }
                self.steps[step].is_used = true;
                format!(
                    "    // {message:?}\n    n{id}.deliver({from}, message(&sent_{step}, {id}, {position})?);\n"
                )
            }
        }
    }
}

impl Step {
    /// Returns the code of step `at`.
    fn write(&self, at: usize) -> String {
        let Step {
            id,
            statement,
            is_used,
        } = self;
        let binding = if *is_used {
            format!("let sent_{at} = ")
        } else {
            String::new()
        };
        format!("{statement}    {binding}n{id}.take_messages();\n")
    }
}
