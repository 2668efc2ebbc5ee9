//! The violation that is reported for an execution.
//!
//! A search or a trace is about one property. But a broken guarantee matters more than a broken invariant or a stuck
//! cluster, so all guarantees are checked in every step, and in the fair schedule that follows the last one.

use raftlab_actors::{Allowed, BrokenGuarantee, Check, Class, Event, Property, Sequel, Violation};

use super::{Damage, Execution};

/// The violation with which an execution is shown.
#[derive(Clone, Debug)]
pub struct Ending<'a> {
    /// Violated property.
    pub property: &'a Property,
    /// Number of the step after which it is violated. `None` if the events of the `sequel` violate it.
    pub step: Option<usize>,
    /// Description of the violation.
    pub why: String,
    /// Events of the fair schedule after the last step. There are none unless the execution is about liveness.
    pub sequel: Vec<String>,
}

impl Execution {
    /// Returns what is wrong with an execution that is `about` a property: the violation of that property if it is a
    /// guarantee, or else the first broken guarantee, or else the violation of that property.
    pub fn ending<'a>(&self, about: Option<&'a Property>) -> Option<Ending<'a>> {
        let Sequel {
            events: sequel,
            failure,
            broken: in_sequel,
        } = about.map_or_default(|property| self.check_end(property));
        let own = about.zip(failure).map(|(property, why)| Ending {
            property,
            step: (!property.is_liveness()).then_some(self.step_count()),
            why,
            sequel: sequel.clone(),
        });
        if own.as_ref().is_some_and(Ending::is_of_guarantee) {
            return own;
        }

        let (step, broken) = match (self.first_broken(self.steps.len()), in_sequel) {
            (Some((step, broken)), _) => (Some(step), broken),
            (None, Some(broken)) => (None, broken),
            (None, None) => return own,
        };
        let when = step.map_or("after the last step".into(), |step| {
            format!("in step {step}")
        });
        let besides = own
            .filter(|own| own.why != broken.why)
            .map_or_default(|own| {
                format!(". “{}” is violated, too: {}", own.property.name, own.why)
            });
        Some(Ending {
            property: broken.guarantee,
            step,
            why: format!("{when}, {}{besides}", broken.why),
            sequel,
        })
    }

    /// Checks a `property` after the last step. Its violation is described by the damage to a client, if there is any.
    fn check_end(&self, property: &Property) -> Sequel {
        if let Check::Liveness(schedule) = property.check {
            let servers = self.last().servers();
            return match &self.allowed {
                Some(names) => schedule.run_marking(&servers, &Allowed::new(names.clone())),
                None => schedule.run(&servers),
            };
        }
        let failure = self.violation(property).map(|why| match self.damage() {
            Some(Damage::TwoLeaders(_)) | None => why,
            Some(damage) => damage.to_string(),
        });
        Sequel {
            failure,
            ..Sequel::default()
        }
    }

    /// Returns the first broken guarantee with the number of its step, if that is a forgotten one, or among the first
    /// `count` of the others.
    pub(super) fn first_broken(&self, count: usize) -> Option<(usize, BrokenGuarantee)> {
        let in_step = |index: usize| {
            let step = &self.steps[index];
            let (id, event) = step.at.as_ref()?;
            let before = self.before(index).server(*id);
            let restarted = matches!(event, Event::Fault(fault) if fault.is_restart());
            let broken = BrokenGuarantee::in_step(before, step.after.server(*id), restarted)
                .or_else(|| BrokenGuarantee::in_state(&step.after.servers()))?;
            Some((self.forgotten.count() + index + 1, broken))
        };
        let forgotten = self.forgotten.broken.clone();
        forgotten.or_else(|| (0..count).find_map(in_step))
    }
}

impl Ending<'_> {
    /// Returns the violation of a guarantee that the execution of a `violation` shows, whichever property it was found
    /// for.
    pub fn of_guarantee(violation: &Violation) -> Option<Ending<'static>> {
        let ending = Execution::of_violation(violation).ending(Some(violation.property));
        ending.filter(Ending::is_of_guarantee)
    }

    /// Returns whether the violated property is a guarantee.
    pub fn is_of_guarantee(&self) -> bool {
        self.property.class == Class::Guarantee
    }
}
