//! Writes the path to a violation as a test.

use std::fmt::Write;
use std::sync::Arc;

use raftlab_engine::Discovery;

use super::actor::actor_id;
use super::execution::{Execution, Flight, Step};
use super::{Event, Node, Nodes};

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

/// Returns the source code of a test that repeats the path to a violation. See [`Nodes::regression_tests`].
pub(super) fn write<N: Node>(
    cluster: &Nodes<N>,
    violation: &Discovery<Nodes<N>>,
    imports: &str,
    start: &str,
) -> String {
    // The first steps of the test start the nodes.
    let mut execution = Execution::start(cluster).without_properties();
    let first_views = views(&execution);
    let mut steps: Vec<_> = execution
        .ids()
        .map(|id| TestStep::new(id, String::new()))
        .collect();

    // The loss of a message needs no statement: the test simply never delivers it. Nor does a step without an effect.
    for step in violation.path.iter().filter_map(Step::of) {
        let statement = statement(&step, &execution, &mut steps);
        if execution.take(&step) != Ok(false) {
            steps.push(TestStep::new(step.server, statement));
        }
    }

    let ends_in_panic = violation.message.is_some();
    let checks = if ends_in_panic {
        Checks::of_panic()
    } else {
        Checks::of_views(&first_views, &views(&execution))
    };
    let Checks {
        before,
        after,
        helpers,
    } = checks;
    // The first `count` steps start the nodes, and the others are the events.
    let steps = steps.iter().enumerate();
    let lines: Vec<_> = steps.map(|(index, step)| step.write(index)).collect();
    let count = execution.servers.len();
    format!(
        "//! {property}: violated after {steps} steps. Found by `raftlab-node`.\n\n{imports}\n\n\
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
fn views<N: Node>(execution: &Execution<N>) -> Vec<String> {
    let states = execution.servers.iter().map(|server| &server.state);
    states.map(|state| format!("{:?}", state.view)).collect()
}

/// Returns the statement for the next step of an execution. If it delivers a message, this marks the one of the `earlier`
/// steps of the test that has sent it.
fn statement<N: Node>(
    step: &Arc<Step<N>>,
    execution: &Execution<N>,
    earlier: &mut [TestStep],
) -> String {
    let id = step.server;
    match &step.event {
        Event::Restart => format!("    n{id} = n{id}.restart();\n"),
        Event::Input(input) | Event::Read { input, .. } => {
            format!("    n{id}.input(&{input:?});\n")
        }
        Event::Deliver { from, message } => {
            let flight = execution.flight_of(step);
            let Flight {
                sent_at, position, ..
            } = flight.expect("only sent messages are delivered");
            let sender = match sent_at {
                0 => usize::from(actor_id(*from)),
                _ => execution.servers.len() + sent_at - 1,
            };

            earlier[sender].is_used = true;
            format!(
                "    // {message:?}\n    n{id}.deliver({from}, message(&sent_{sender}, {id}, {position})?);\n"
            )
        }
    }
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

impl TestStep {
    fn new(id: u64, statement: String) -> TestStep {
        TestStep {
            id,
            statement,
            is_used: false,
        }
    }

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
