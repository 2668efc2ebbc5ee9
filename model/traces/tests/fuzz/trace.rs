//! Changed counterexamples. A valid trace must be the same after it is printed and parsed again. Some are replayed.

use std::fs;
use std::path::Path;
use std::sync::OnceLock;

use raftlab_testing::fuzz::{Reached, Source};
use raftlab_traces::trace::{Recorded, Trace};

/// Maximum number of steps to replay. Longer traces take too long.
const STEPS_MAX: usize = 12;

/// Parses a randomly mutated counterexample trace. The bytes of `input` make all random choices. `reached` counts the
/// kinds of outcome, to show that the fuzzer gets past the first checks of the parser.
///
/// # Panics
///
/// Panics if the parser panics, if the printed trace is parsed differently, or if an error names a line that does not
/// exist.
pub fn run(input: &[u8], reached: &mut Reached) {
    let mut source = Source::new(input);

    // One in 16 texts is raw bytes. The others are mutations of a real trace.
    let text = if source.byte().is_multiple_of(16) {
        String::from_utf8_lossy(source.rest()).into_owned()
    } else {
        let trace = source.one_of(traces());
        source.mutate_text(trace)
    };

    match Trace::parse(&text) {
        Ok(trace) => {
            reached.note("traces");
            let again = Trace::parse(&trace.to_string());
            assert_eq!(
                again.map(without_lines),
                Ok(without_lines(trace.clone())),
                "a printed trace must be parsed unchanged"
            );

            // Building the trace's world and replaying it may fail, but must not panic. Replays are slow, so only a
            // quarter of the short traces get one.
            reached.note(if trace.setup().is_ok() {
                "traces with a valid world"
            } else {
                "traces without a valid world"
            });
            if trace.steps.len() <= STEPS_MAX && source.byte().is_multiple_of(4) {
                reached.note(if trace.replay().is_ok() {
                    "traces that replay"
                } else {
                    "traces that do not replay"
                });
            }
        }
        Err(error) => {
            reached.note(if error.line > 1 {
                "rejected after the first line"
            } else {
                "rejected in the first line"
            });
            assert!(
                error.line <= text.lines().count().max(1),
                "{error}: the text has no such line"
            );
        }
    }
}

/// Removes the line numbers, which are not part of a trace's content.
fn without_lines(trace: Trace) -> Trace {
    let steps = trace
        .steps
        .into_iter()
        .map(|step| Recorded { line: 0, ..step })
        .collect();
    Trace {
        steps,
        fact_lines: Vec::new(),
        stated_steps: None,
        ..trace
    }
}

fn traces() -> &'static [String] {
    static TRACES: OnceLock<Vec<String>> = OnceLock::new();
    TRACES.get_or_init(|| {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../counterexamples/rules");
        let files = fs::read_dir(&directory).expect("the counterexamples can be listed");
        let mut paths: Vec<_> = files
            .filter_map(|file| file.ok().map(|file| file.path()))
            .collect();
        paths.retain(|path| {
            path.extension()
                .is_some_and(|extension| extension == "trace")
        });
        paths.sort();
        paths
            .iter()
            .map(|path| fs::read_to_string(path).expect("a trace can be read"))
            .collect()
    })
}
