//! The worlds that an Explorer offers.

use raftlab_actors::main_properties::ELECTION_SAFETY;
use raftlab_actors::{Bounds, Property, RaftModel, Setup};
use raftlab_common::Failure;
use raftlab_common::format::counted;
use raftlab_suites::main_checks::MAIN_CHECKS;
use raftlab_traces::browse;
use raftlab_traces::gallery::{self, Counterexample};
use raftlab_traces::trace::{Trace, TraceError};
use serde::Serialize;

use crate::plan::{can_show, disable};

/// Name of the world for free play. With a disabled rule, a hyphen and the name of that rule follow.
const FREE_PLAY: &str = "play";

/// Start of the name of a world with a rule's counterexample ahead. The name of the rule follows.
pub const RULE: &str = "rule-";

/// Start of the name of a world that opens at the end of an annotated counterexample. Its name follows.
pub const STORY: &str = "story-";

/// A world as the Explorer offers it.
pub struct World {
    /// Name in [addresses](super::address).
    pub name: String,
    /// Name of the world with the same bounds and all rules, unless these bounds are built in. Choosing a rule keeps them.
    pub own_name: Option<String>,
    /// Name in the page's list of worlds.
    pub label: String,
    /// Sentences above the picture, which say what the world is about.
    pub about: String,
    /// The disabled rule, under the name by which the user has chosen it. The gallery has two entries for some rules.
    pub disabled: Option<&'static Counterexample>,
    /// The world as a search visits it, with its reductions.
    pub setup: Setup,
    /// The world as a person browses it, with every step that changes something.
    pub model: RaftModel,
    /// [Path](browse::path) at which the page opens.
    pub start: String,
    /// True if that path is a recorded counterexample.
    pub is_violated: bool,
    /// The trace whose steps that path has.
    pub trace: Option<Trace>,
    /// True if the page opens before the first step of that path, and leaves all choices to the user.
    pub is_free: bool,
    /// The answer for which this path is the example.
    pub answer: Option<Answered>,
}

/// An answer, as the page expects it. It gets no reply without its question.
#[derive(Serialize)]
pub struct Answered {
    /// The expression that was asked.
    pub question: String,
    /// The reply to it.
    #[serde(flatten)]
    pub reply: Reply,
}

/// The reply to a question.
#[derive(Clone, Default, Serialize)]
pub struct Reply {
    /// The answer in one or two words.
    pub headline: &'static str,
    /// The sentences that follow the headline.
    pub text: String,
    /// If the question has a mistake: the question on one line, and the start and the end of the wrong part.
    pub mistake: Option<(String, usize, usize)>,
}

impl World {
    /// Returns a world with all rules, which opens in its initial state.
    pub(super) fn new(setup: Setup) -> World {
        World::disabling(None, setup)
    }

    /// Returns a world whose `setup` has the weakening of this entry of the gallery.
    fn disabling(disabled: Option<&'static Counterexample>, setup: Setup) -> World {
        let about = match disabled {
            Some(entry) => format!("Disabled: {}", rule(entry)),
            None => "All rules of Raft are on.".to_string(),
        };
        World {
            name: String::new(),
            own_name: None,
            label: String::new(),
            about,
            disabled,
            model: browse::model(setup.clone()),
            setup,
            start: "/0".into(),
            is_violated: false,
            trace: None,
            is_free: false,
            answer: None,
        }
    }

    /// Returns the worlds of the four main properties, each with its rule off and on.
    ///
    /// # Errors
    ///
    /// If the gallery lacks one of the rules.
    pub(crate) fn of_main_properties() -> Result<Vec<World>, Failure> {
        let mut worlds = Vec::new();
        for check in &MAIN_CHECKS {
            let entry = gallery::find(check.rule)?;
            let both = [
                (World::without(entry, entry.setup()), "without", "off"),
                (World::with(entry), "with", "on"),
            ];
            for (world, prefix, switch) in both {
                worlds.push(World {
                    name: format!("{prefix}-{}", entry.name),
                    label: format!("{}, rule {switch}", check.property.name),
                    ..world
                });
            }
        }
        Ok(worlds)
    }

    /// Returns the built-in world that has this `name` in addresses: that of a story, a rule, free play or a main property.
    pub(super) fn named(name: &str) -> Result<World, Failure> {
        let in_trace = |error: TraceError| Failure::data(format!("in its trace, {error}"));
        let mut stories = gallery::STORIES.iter();
        let story = stories.find(|(story, _)| name.strip_prefix(STORY) == Some(*story));
        if let Some((story, text)) = story {
            return World::of_story(story, text).map_err(in_trace);
        }
        if let Some(rule) = name.strip_prefix(RULE) {
            return World::of_rule(gallery::find(rule)?).map_err(in_trace);
        }
        if name == FREE_PLAY {
            return Ok(World::of_free_play(None));
        }
        if let Some((FREE_PLAY, rule)) = name.split_once('-') {
            return Ok(World::of_free_play(Some(gallery::find(rule)?)));
        }

        let mut worlds = World::of_main_properties()?.into_iter();
        worlds
            .find(|world| world.name == name)
            .ok_or_else(|| Failure::usage(format!("no world is called `{name}`")))
    }

    /// Returns a world that opens after the steps of a trace, with these `bounds`. All else is as in `check replay`.
    ///
    /// # Errors
    ///
    /// If the trace is invalid, or one of its steps is not possible.
    pub(super) fn of_trace(trace: Trace, bounds: Bounds) -> Result<World, TraceError> {
        let setup = Setup {
            bounds,
            ..trace.setup()?
        };
        let model = browse::model(setup.clone());
        let labels = trace.steps.iter().map(|step| step.label.clone());
        let start = browse::path(&model, labels).map_err(|index| {
            let step = &trace.steps[index];
            TraceError {
                line: step.line,
                reason: format!("`{}` is not possible here", step.label),
            }
        })?;

        let is_violated = browse::follow(&model, &start)
            .zip(trace.property().ok())
            .is_some_and(|(execution, property)| execution.violation(property).is_some());
        // The trace may need any step, but a search of its world may use the usual reductions.
        let searched = Setup {
            unreduced: false,
            ..setup
        };
        let disabled = gallery::named(trace.name("rule"));
        Ok(World {
            model,
            start,
            is_violated,
            trace: Some(trace),
            ..World::disabling(disabled, searched)
        })
    }

    fn of_story(name: &str, text: &str) -> Result<World, TraceError> {
        let trace = Trace::parse(text)?;
        let title = trace.title.clone();
        let bounds = trace.setup()?.bounds;
        let world = World::of_trace(trace, bounds)?;
        Ok(World {
            label: name.into(),
            about: format!("{title} {}", world.about),
            ..world
        })
    }

    /// Returns a world without a rule, whose counterexample lies ahead.
    fn of_rule(entry: &'static Counterexample) -> Result<World, TraceError> {
        let trace = Trace::parse(entry.trace)?;
        let own = trace.setup()?.bounds;

        // More room invites other steps, but the same ones may then be harmless.
        let mut worlds = [with_room(&own), own]
            .into_iter()
            .flat_map(|bounds| World::of_trace(trace.clone(), bounds));
        let found = worlds.find(|world| world.is_violated);
        let property = entry.property;
        let advice = match &found {
            Some(world) if world.start == "/0" => {
                format!("“{property}” fails from the initial state.")
            }
            Some(_) => "“Forward” follows its counterexample.".into(),
            None => format!(
                "No path is known to violate “{property}”: try `check weaken {}`.",
                entry.name
            ),
        };

        let world = found.unwrap_or_else(|| World::disabling(Some(entry), entry.setup()));
        Ok(World {
            label: "Without one rule".into(),
            about: format!("{} {advice}", world.about),
            is_free: true,
            ..world
        })
    }

    /// Returns the world for free play, without the rule of this entry.
    fn of_free_play(entry: Option<&'static Counterexample>) -> World {
        // A disabled rule needs the servers and the features of its counterexample.
        let mut setup = entry.map_or_else(|| Setup::new(Bounds::default()), Counterexample::setup);
        setup.bounds = with_room(&setup.bounds);
        World {
            label: "Free play".into(),
            is_free: true,
            ..World::without_stops(entry, setup)
        }
    }

    /// Returns the property that the world is about: that of its trace, or the one that its disabled rule protects.
    pub(super) fn property(&self) -> Option<&'static Property> {
        let of_trace = self.trace.as_ref().and_then(|trace| trace.property().ok());
        let to_blame = self
            .disabled
            .filter(|entry| can_show(entry, &self.setup.bounds));
        of_trace.or(to_blame.map(Counterexample::property))
    }

    /// Returns whether a `name` without bounds, as in the links of 0.8.0, may stand for this world of a command.
    pub(super) fn is_meant_by(&self, name: &str) -> bool {
        let rule = self.disabled.map(|entry| entry.name);
        let has_rule = rule.is_some() && name.strip_prefix("without-") == rule;
        self.own_name.is_some() && (name == "world" || has_rule)
    }

    /// Returns a world whose servers keep running after a violation, so that the user can see its damage.
    pub(super) fn without_stops(disabled: Option<&'static Counterexample>, setup: Setup) -> World {
        // A server stops if it violates a step property of the focus.
        let model = browse::model(Setup {
            focus: vec![&ELECTION_SAFETY],
            ..setup.clone()
        });
        World {
            model,
            ..World::disabling(disabled, setup)
        }
    }

    /// Returns a world without the entry's rule. It opens at the violation, unless `setup` has no room for that.
    pub(super) fn without(entry: &'static Counterexample, mut setup: Setup) -> World {
        disable(entry, &mut setup);
        let can_be_blamed = can_show(entry, &setup.bounds);

        // As in `check weaken`, the steps go on until the property fails that the rule protects.
        if setup.focus.is_empty() && can_be_blamed {
            setup.focus = vec![entry.property()];
        }
        let world = World::disabling(Some(entry), setup);
        if !can_be_blamed {
            return world;
        }

        let labels = labels(entry);
        let Ok(start) = browse::path(&world.model, labels.iter().cloned()) else {
            return world;
        };

        // With other bounds, the same steps may be possible but harmless.
        let execution = browse::follow(&world.model, &start);
        if execution.is_none_or(|execution| execution.violation(entry.property()).is_none()) {
            return world;
        }

        let property = entry.property;
        let effect = match labels.len() {
            0 => format!("“{property}” fails from the initial state"),
            steps => format!("{} can violate “{property}”", counted(steps, "step")),
        };
        World {
            about: format!("{} Without it, {effect}.", world.about),
            start,
            is_violated: true,
            ..world
        }
    }

    /// Returns the entry's world with all rules. It opens after the steps of the counterexample that are still possible.
    fn with(entry: &Counterexample) -> World {
        let world = World::new(entry.with_rule());
        let labels = labels(entry);
        let path = |steps| browse::path(&world.model, labels.iter().take(steps).cloned());
        let steps = path(labels.len()).err().unwrap_or(labels.len());
        let start = path(steps);

        World {
            about: format!(
                "Enabled: {} This example starts with {steps} steps of the counterexample.",
                rule(entry)
            ),
            start: start.unwrap_or_else(|_| "/0".into()),
            ..world
        }
    }
}

/// Reads the bounds in an address.
pub fn parse_bounds(text: &str) -> Result<Bounds, Failure> {
    let bounds = text.parse::<Bounds>();
    let bounds = bounds.map_err(|error| Failure::usage(error.to_string()))?;
    match bounds.trivial() {
        Some(why) => Err(Failure::usage(format!("the world `{bounds}` has {why}"))),
        None => Ok(bounds),
    }
}

/// Returns bounds with room for several terms, writes and crashes.
fn with_room(bounds: &Bounds) -> Bounds {
    Bounds {
        max_term: bounds.max_term.max(5),
        max_timeouts: None,
        max_proposals: bounds.max_proposals.max(3),
        max_crashes: bounds.max_crashes.max(3),
        max_heartbeats: bounds.max_heartbeats.max(3),
        max_retries: bounds.max_retries.max(3),
        ..bounds.clone()
    }
}

/// Names and states the entry's rule.
fn rule(entry: &Counterexample) -> String {
    format!("{} ({}). {}", entry.name, entry.section, entry.statement)
}

/// Returns the labels of the counterexample's steps.
fn labels(entry: &Counterexample) -> Vec<String> {
    let steps = Trace::parse(entry.trace).map(|trace| trace.steps);
    let steps = steps.unwrap_or_default().into_iter();
    steps.map(|step| step.label).collect()
}
