//! The entry point of the WebAssembly module. `page/worker.js` is the other side.
//!
//! Only texts cross the border, so the module needs no generated bindings, and no tool besides the compiler.

#![expect(unsafe_code, reason = "imports and exports of the module")]

use std::cell::RefCell;

use raftlab_common::panics::{CATCHER, panic_message};

use crate::{Call, Cancel, Question, Refused};

#[link(wasm_import_module = "page")]
unsafe extern "C" {
    /// Copies the current request to `bytes`, which must have room for it.
    fn request(bytes: *mut u8);
    safe fn respond(json: *const u8, length: usize);
    safe fn panicked(message: *const u8, length: usize);
    safe fn progress(states: u64);
    /// Passes its argument to [`invoke`]. Returns false if that panics.
    fn attempt(function: *mut ()) -> bool;
}

thread_local! {
    static LAST_PANIC: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Answers a request of `length` bytes: a [`Call`] and its [`Question`], as a JSON array.
#[unsafe(no_mangle)]
extern "C" fn answer(length: usize) {
    // Only the first request of an instance installs the hooks.
    if CATCHER.set(catch).is_ok() {
        std::panic::set_hook(Box::new(|panic| {
            let message = panic_message(panic.payload());
            panicked(message.as_ptr(), message.len());
            LAST_PANIC.set(message);
        }));
    }

    let mut bytes = vec![0; length];
    // SAFETY: the worker writes the `length` bytes that it has announced.
    unsafe { request(bytes.as_mut_ptr()) };

    let json = match try_answer(&bytes) {
        Ok(json) => json,
        Err(refused) => serde_json::json!(refused).to_string(),
    };
    respond(json.as_ptr(), json.len());
}

fn try_answer(request: &[u8]) -> Result<String, Refused> {
    let (call, question): (Call, Question) =
        serde_json::from_slice(request).map_err(Refused::new)?;
    let report = |states| progress(states);
    crate::answer(call, &question, &Cancel::default(), &report)
}

/// Calls a function, and returns the message of its panic, if any. A core without one of its rules may panic.
///
/// A panic is a trap, which only JavaScript can catch. No destructor runs, so the worker replaces the instance after this
/// request. `function` is stored in this stack frame, whose end therefore restores the stack pointer.
#[inline(never)]
fn catch(mut function: &mut dyn FnMut()) -> String {
    // SAFETY: the pointer is valid until `attempt` returns.
    if unsafe { attempt((&raw mut function).cast()) } {
        String::new()
    } else {
        LAST_PANIC.with_borrow(String::clone)
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn invoke(function: *mut ()) {
    // SAFETY: the worker passes on the pointer from `catch`.
    unsafe { (*function.cast::<&mut dyn FnMut()>())() }
}

/// Supplies the seeds of stateright's hash tables, which need not be secret here.
#[unsafe(no_mangle)]
unsafe extern "Rust" fn __getrandom_v03_custom(
    bytes: *mut u8,
    length: usize,
) -> Result<(), getrandom::Error> {
    for index in 0..length {
        let byte = (index as u8).wrapping_mul(167).wrapping_add(13);
        // SAFETY: the caller has room for `length` bytes.
        unsafe { bytes.add(index).write(byte) };
    }
    Ok(())
}
