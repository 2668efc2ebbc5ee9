//! The lines that `--show` and `--verbose` add to each step of a replay.

use raftlab_ask::Shown;
use raftlab_traces::execution::Execution;
use raftlab_viewer::stream::Stream;

/// Adds to each event of a `stream` the values of the `shown` expressions after that step of its `execution`. A value that
/// the step has changed comes with the earlier one. If the stream `has_fields`, each event also lists the changed fields.
pub(crate) fn add(stream: &mut Stream, execution: &Execution, shown: &[Shown], has_fields: bool) {
    let history = execution.history();
    for expression in shown {
        let mut before = expression.values(&history[0]);
        for (event, moment) in stream.events.iter_mut().zip(&history[1..]) {
            let after = expression.values(moment);
            let cell = |(server, (old, new)): (&String, (&String, &String))| {
                if old == new {
                    format!("{server} {new}")
                } else {
                    format!("{server} {old} ⇨ {new}")
                }
            };
            let cells: Vec<_> = stream
                .servers
                .iter()
                .zip(before.iter().zip(&after))
                .map(cell)
                .collect();
            event
                .readings
                .push(format!("{}: {}", expression.text, cells.join(" · ")));
            before = after;
        }
    }

    for (index, event) in stream.events.iter_mut().enumerate().filter(|_| has_fields) {
        event.readings.extend(execution.changed_fields(index));
    }
}
