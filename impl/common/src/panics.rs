//! Panics of the code under test, which are results of a search or a run.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Mutex, Once};

/// Setting for the panics that a thread prints.
#[derive(Clone, Copy)]
pub enum Print {
    /// All of them.
    Always,
    /// Once for each place in the code. A search repeats a panic many times.
    Once,
    /// None of them.
    Never,
}

thread_local! {
    static PRINT: Cell<Print> = const { Cell::new(Print::Always) };
    /// File and line of this thread's latest panic.
    static PLACE: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// The host's way to catch a panic for [`catch_panic`] in WebAssembly, which cannot unwind. It calls its argument, and
/// returns the message of the panic, if there was one.
#[cfg(target_family = "wasm")]
pub static CATCHER: std::sync::OnceLock<fn(&mut dyn FnMut()) -> String> =
    std::sync::OnceLock::new();

/// A guard that holds the previous setting, and restores it when it is dropped.
pub struct Printing(Print);

impl Print {
    /// Applies this setting to the current thread, until the result is dropped.
    pub fn set(self) -> Printing {
        static HOOK: Once = Once::new();
        HOOK.call_once(|| {
            let default_hook = panic::take_hook();
            let printed_places = Mutex::new(BTreeSet::new());
            panic::set_hook(Box::new(move |panic| {
                let place = panic.location().map(ToString::to_string);
                // The variable is gone if the thread is ending.
                let _ = PLACE.try_with(|latest| latest.replace(place.clone()));

                let is_printed = match PRINT.get() {
                    // In WebAssembly, the hook is the only way to the message.
                    _ if cfg!(target_family = "wasm") => true,
                    Print::Always => true,
                    Print::Once => printed_places.lock().is_ok_and(|mut all| all.insert(place)),
                    Print::Never => false,
                };
                if is_printed {
                    default_hook(panic);
                }
            }));
        });
        Printing(PRINT.replace(self))
    }
}

impl Drop for Printing {
    fn drop(&mut self) {
        PRINT.set(self.0);
    }
}

/// Calls a function.
///
/// # Errors
///
/// Returns the message of its panic.
#[inline]
pub fn catch<T>(function: impl FnOnce() -> T) -> Result<T, String> {
    panic::catch_unwind(AssertUnwindSafe(function)).map_err(|panic| panic_message(&*panic))
}

/// Calls a function, and catches its panic without printing it. All other panics are printed as usual. This is for
/// models that turn a panic of the code under test into a violated property.
///
/// # Errors
///
/// Returns the payload of the panic, which the caller must report.
pub fn catch_panic<T>(function: impl FnOnce() -> T) -> std::thread::Result<T> {
    #[cfg(target_family = "wasm")]
    if let Some(catch) = CATCHER.get() {
        let mut function = Some(function);
        let mut result = None;
        let message = catch(&mut || result = function.take().map(|function| function()));
        return result.ok_or_else(|| Box::new(message) as Box<dyn Any + Send>);
    }
    let _printing = Print::Never.set();
    panic::catch_unwind(AssertUnwindSafe(function))
}

/// Returns the message of a panic.
pub fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied());
    text.unwrap_or("panic without a message").to_string()
}

/// Returns the message of the panic that [`catch_panic`] has just caught on this thread, after its file and line.
pub fn located_panic_message(panic: &(dyn Any + Send)) -> String {
    let message = panic_message(panic);
    match PLACE.take() {
        Some(place) => format!("{place}: {message}"),
        None => message,
    }
}
