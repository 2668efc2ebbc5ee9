//! Writes the path to a violation as a test.

use std::fmt::{Debug, Write};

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
struct TestStep {
    id: u64,
    statement: String,
    /// True if a message of this step is delivered later.
    is_used: bool,
}

/// The code with which a test finds out whether the nodes still reach the violation.
struct Checks {
    /// Statements between the start of the nodes and the first event.
    before: String,
    /// Statements after the last event, with the result of the execution.
    after: String,
    /// Helper functions that the test needs.
    helpers: String,
}

/// Part of the test that is already written. The first steps start the nodes.
struct Test<M> {
    flights: Vec<Flight<M>>,
    steps: Vec<TestStep>,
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
    let first_views = views(&nodes);

    // Repeat the path, to learn which step sends each message that is delivered.
    let ends_in_panic = violation.message.is_some();
    for (position, action) in violation.path.iter().enumerate() {
        let (id, event) = match action {
            ActorModelAction::Deliver { src, dst, msg } => {
                let from = number(*src);
                let message = msg.clone();
                (*dst, Event::Deliver { from, message })
            }
            ActorModelAction::Timeout(id, event) => (*id, event.clone()),
            // The loss of a message needs no statement: the test simply never delivers it.
            _ => continue,
        };
        let statement = test.statement(number(id), &event);

        // A step that panics is written into the test, but not executed here.
        let is_last = position + 1 == violation.path.len();
        if is_last && ends_in_panic {
            test.add(number(id), statement, &[]);
        } else {
            let place = usize::from(id);
            let (node, sent) = happen(nodes.remove(place), &event);
            nodes.insert(place, node);
            test.add(number(id), statement, &sent);
        }
    }

    let checks = if ends_in_panic {
        Checks::of_panic()
    } else {
        Checks::of_views(&first_views, &views(&nodes))
    };
    let Checks {
        before,
        after,
        helpers,
    } = checks;
    // The first `count` steps start the nodes, and the others are the events.
    let steps = test.steps.iter().enumerate();
    let lines: Vec<_> = steps.map(|(index, step)| step.write(index)).collect();
    let count = nodes.len();
    format!(
        "//! {property}: violated after {steps} steps. Found by `raftlab-engine`.\n\n{imports}\n\n\
             #[test]\nfn {name}() {{\n    assert_eq!(execution(), None, \"{property}\");\n}}\n\n\
             /// Returns the views that violate the property, or `None` if the nodes no longer get there.\n\
             #[allow(unused_mut, unused_variables)]\n\
             fn execution() -> Option<[String; {count}]> {{\n    let [{names}] = [{ids}].map({start});\n\
             {starts}{before}{body}{after}}}\n{helpers}",
        property = violation.property,
        steps = violation.path.len(),
        name = test_name(violation.property),
        names = list_nodes(count, |id| format!("mut n{id}")),
        ids = list_nodes(count, |id| id.to_string()),
        starts = lines[..count].concat(),
        body = lines[count..].concat(),
    )
}

/// Returns the text of each node's view.
fn views<N: Node>(nodes: &[N]) -> Vec<String> {
    nodes
        .iter()
        .map(|node| format!("{:?}", node.view()))
        .collect()
}

/// Returns the name of a property as an identifier.
fn test_name(property: &str) -> String {
    let name = property.replace('\'', "").to_lowercase();
    name.replace(|character: char| !character.is_alphanumeric(), "_")
}

/// Returns one item for each of `count` nodes, with commas between them.
fn list_nodes(count: usize, item: impl Fn(usize) -> String) -> String {
    let items: Vec<_> = (1..=count).map(item).collect();
    items.join(", ")
}

impl Checks {
    /// Returns no checks: the test fails because its last step panics.
    fn of_panic() -> Checks {
        Checks {
            before: String::new(),
            after: "    None\n".to_string(),
            helpers: MESSAGE.to_string(),
        }
    }

    /// Returns checks that the nodes start with the views `first`, and a comparison of their final views with `last`.
    fn of_views(first: &[String], last: &[String]) -> Checks {
        let mut before = String::from("    // If this fails, explore again to renew the test.\n");
        for (id, view) in (1..).zip(first) {
            let _ = writeln!(
                before,
                "    assert_eq!(format!(\"{{:?}}\", n{id}.view()), {view:?}, \"views have other fields than before\");"
            );
        }

        let mut found = String::new();
        for view in last {
            let _ = writeln!(found, "        {view:?},");
        }
        let calls = list_nodes(last.len(), |id| format!("n{id}.view()"));
        let after = format!(
            "    let found = [\n{found}    ];\n    \
             let views = [{calls}].map(|view| format!(\"{{view:?}}\"));\n    \
             let is_same = views.iter().zip(found).all(|(view, found)| values(view) == values(found));\n    \
             is_same.then_some(views)\n"
        );

        Checks {
            before,
            after,
            helpers: [MESSAGE, VALUES].concat(),
        }
    }
}

impl<M: Clone + PartialEq + Debug> Test<M> {
    /// Adds a step of node `id`, and the messages that it sends.
    fn add(&mut self, id: u64, statement: String, sent: &[(u64, M)]) {
        let step = self.steps.len();
        for (index, (to, message)) in sent.iter().enumerate() {
            let position = sent[..index]
                .iter()
                .filter(|(other, _)| other == to)
                .count();
            self.flights.push(Flight {
                from: id,
                to: *to,
                message: message.clone(),
                step,
                position,
            });
        }
        self.steps.push(TestStep {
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
                let is_delivered = |other: &Flight<M>| {
                    (other.from, other.to) == (*from, id) && other.message == *message
                };
                let index = self
                    .flights
                    .iter()
                    .position(is_delivered)
                    .expect("only sent messages are delivered");
                let Flight { step, position, .. } = self.flights[index];

                if !self.duplicates {
                    self.flights.remove(index);
                }
                self.steps[step].is_used = true;
                format!(
                    "    // {message:?}\n    n{id}.deliver({from}, message(&sent_{step}, {id}, {position})?);\n"
                )
            }
        }
    }
}

impl TestStep {
    /// Returns the code of the step with this index.
    fn write(&self, index: usize) -> String {
        let TestStep {
            id,
            statement,
            is_used,
        } = self;
        let binding = if *is_used {
            format!("let sent_{index} = ")
        } else {
            String::new()
        };
        format!("{statement}    {binding}n{id}.take_messages();\n")
    }
}
