//! A system with many small levels.

use std::borrow::Cow;

use stateright::actor::{Actor, Id, Out, model_timeout};

/// An actor that counts to 40. Four of them have 2.8 million states, but only few actor states.
pub struct Counter;

impl Actor for Counter {
    type Msg = ();
    type State = u8;
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> u8 {
        out.set_timer((), model_timeout());
        0
    }

    fn on_timeout(&self, _: Id, count: &mut Cow<u8>, (): &(), out: &mut Out<Self>) {
        *count.to_mut() += 1;
        if **count < 40 {
            out.set_timer((), model_timeout());
        }
    }
}
