//! Names the model's code that does not return.
//!
//! A thread cannot be stopped from outside, and an exploration cannot return while a thread borrows the model. So the
//! watchdog ends the process.

use std::cell::RefCell;
use std::io::Write;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::time::Duration;

use parking_lot::Mutex;

use crate::api::report::Claim;
use crate::platform::HAS_THREADS;

/// Time that one call may still take after the timeout, in addition to a tenth of the timeout.
const GRACE: Duration = Duration::from_secs(3);
/// Number of looks at the threads during that time. Unlike a clock, they do not advance in a suspended process.
const LOOKS: u32 = 10;
/// Exit code of the verdict `ERROR`.
const EXIT_CODE: i32 = 70;

/// Number of explorations with a timeout in this process. Without one, calls are not recorded.
static WATCHING: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// Number of the thread's calls so far, and in the lowest 16 bits the [code](Call::code) of the running one, or 0.
    static ACTIVITY: RefCell<Option<Arc<AtomicU64>>> = const { RefCell::new(None) };
}

/// A call of the model's code.
#[derive(Clone, Copy)]
pub(crate) enum Call {
    Actions,
    NextState,
    Boundary,
    Start,
    Message,
    Timer,
    Random,
    Representative,
    /// The property with this index.
    Property(usize),
}

/// Names of the calls before the properties, in the order of their codes, from 1.
const NAMES: [&str; 8] = [
    "`actions`",
    "`next_state`",
    "`within_boundary`",
    "the handler of a start or restart (`on_start`)",
    "the handler of a message (`on_msg`, `Node::deliver`)",
    "the handler of a timer or input (`on_timeout`, `Node::input`)",
    "the handler of a random choice (`on_random`)",
    "`representative`",
];

/// The threads of one exploration, each with its activity at the last look, and the number of looks without a change.
#[derive(Default)]
pub(crate) struct Watchdog(Mutex<Vec<(Weak<AtomicU64>, u64, u32)>>);

impl Call {
    #[inline]
    fn code(self) -> u64 {
        match self {
            Call::Actions => 1,
            Call::NextState => 2,
            Call::Boundary => 3,
            Call::Start => 4,
            Call::Message => 5,
            Call::Timer => 6,
            Call::Random => 7,
            Call::Representative => 8,
            Call::Property(at) => (1 + NAMES.len() + at) as u64,
        }
    }
}

/// Runs the model's code, and records that for the watchdog.
#[inline]
pub(crate) fn during<T>(call: Call, code: impl FnOnce() -> T) -> T {
    /// Restores the code of the enclosing call, also after a panic.
    struct Return(u64);
    impl Drop for Return {
        #[inline]
        fn drop(&mut self) {
            record(self.0);
        }
    }
    let _return = (WATCHING.load(Ordering::Relaxed) > 0).then(|| Return(record(call.code())));
    code()
}

/// Sets the code of this thread's running call, and returns the previous one.
#[cold]
fn record(code: u64) -> u64 {
    ACTIVITY.with_borrow(|activity| {
        let Some(activity) = activity else { return 0 };
        let before = activity.load(Ordering::Relaxed);
        activity.store((before | 0xffff) + 1 + code, Ordering::Relaxed);
        before & 0xffff
    })
}

impl Watchdog {
    /// Watches the current thread from now on.
    pub fn add_thread(&self) {
        let (activity, mut threads) = (Arc::default(), self.0.lock());
        threads.retain(|(activity, ..)| activity.strong_count() > 0);
        threads.push((Arc::downgrade(&activity), 0, 0));
        ACTIVITY.set(Some(activity));
    }

    /// Runs an exploration with these properties. Ends the process if a call does not return after the timeout.
    pub fn guard<T>(
        &self,
        timeout: Option<Duration>,
        properties: &[(&str, Claim)],
        run: impl FnOnce() -> T,
    ) -> T {
        let Some(timeout) = timeout.filter(|_| HAS_THREADS) else {
            return run();
        };
        self.add_thread();
        WATCHING.fetch_add(1, Ordering::Relaxed);
        std::thread::scope(|scope| {
            let (_running, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                let mut wait = timeout;
                while ended.recv_timeout(wait) == Err(mpsc::RecvTimeoutError::Timeout) {
                    wait = (GRACE + timeout / 10) / LOOKS;
                    self.look(properties);
                }
                WATCHING.fetch_sub(1, Ordering::Relaxed);
            });
            run()
        })
    }

    fn look(&self, properties: &[(&str, Claim)]) {
        for (activity, last, looks) in &mut *self.0.lock() {
            let now = activity
                .upgrade()
                .map_or(0, |activity| activity.load(Ordering::Relaxed));
            *looks = if std::mem::replace(last, now) == now {
                *looks + 1
            } else {
                0
            };
            let Some(at) = ((now & 0xffff) as usize)
                .checked_sub(1)
                .filter(|_| *looks >= LOOKS)
            else {
                continue;
            };
            let properties = properties
                .iter()
                .map(|(name, _)| format!("the property `{name}`"));
            let name = NAMES
                .map(String::from)
                .into_iter()
                .chain(properties)
                .nth(at);
            let name = name.as_deref().unwrap_or("a precondition");
            // Unlike `eprintln`, this is not held back by the test harness.
            let _ = writeln!(
                std::io::stderr(),
                "\nERROR the timeout has ended, but {name} does not return\n  \
                 Look for an endless loop, such as `iter_all` on an ordered network."
            );
            std::process::exit(EXIT_CODE);
        }
    }
}
