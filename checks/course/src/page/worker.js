// A worker that runs the WebAssembly module; `wasm.rs` is the other side. Its first message is the
// module. Each later one is a request, and gets its answer as JSON.

class Host {
  #module;
  /** The exports of the running instance, or `null` if a new one is needed. */
  #engine = null;
  /** The request that is being answered: its `id`, and its JSON as `bytes`. */
  #request;
  /** The message of the first panic during this request, if there was one. */
  #panic = null;
  /** True from a panic until its trap is caught. Any other trap means that the memory is full. */
  #isPanicking = false;

  load(bytes) {
    this.#module = new WebAssembly.Module(bytes);
  }

  answer({ id, json }) {
    this.#request = { id, bytes: new TextEncoder().encode(json) };
    this.#panic = null;
    this.#isPanicking = false;
    this.#engine ??= new WebAssembly.Instance(this.#module, { page: this.#imports() }).exports;

    // After any trap, even one that was caught, the memory of the instance may be in any state. So
    // the instance is dropped, and the next request creates a new one.
    try {
      this.#engine.answer(this.#request.bytes.length);
      if (this.#panic) this.#engine = null;
    } catch {
      this.#engine = null;
      postMessage({ id, json: JSON.stringify(this.#explainTrap()) });
    }
  }

  /** Returns the functions that `wasm.rs` imports. */
  #imports() {
    const bytesAt = (start, length) => new Uint8Array(this.#engine.memory.buffer, start, length);
    const textAt = (start, length) => new TextDecoder().decode(bytesAt(start, length));
    return {
      request: (start) => bytesAt(start, this.#request.bytes.length).set(this.#request.bytes),
      respond: (start, length) =>
        postMessage({ id: this.#request.id, json: textAt(start, length) }),
      progress: (states) => postMessage({ id: this.#request.id, states: Number(states) }),
      attempt: (pointer) => this.#attempt(pointer),
      panicked: (start, length) => {
        this.#panic ||= textAt(start, length);
        this.#isPanicking = true;
      },
    };
  }

  /** Calls a function of the module, and returns false if it panics. */
  #attempt(pointer) {
    try {
      this.#engine.invoke(pointer);
      return true;
    } catch (trap) {
      if (!this.#isPanicking) throw trap;
      this.#isPanicking = false;
      return false;
    }
  }

  /** Returns the refusal of the request that has caused a trap. */
  #explainTrap() {
    if (this.#isPanicking) {
      return {
        error:
          `An assertion in the program has failed: ${this.#panic}. ` +
          "This page cannot continue after that, but `raftlab serve` can.",
        notice:
          "The simulation cannot continue, because one of its own checks has failed. " +
          "If you have disabled a rule, enable it again. Otherwise, start a new cluster.",
      };
    }
    return {
      error: "The page has run out of memory. Try again with fewer servers, or with shorter logs.",
    };
  }
}

const host = new Host();
addEventListener("message", ({ data }) => {
  if (data.id) {
    host.answer(data);
  } else {
    host.load(data);
  }
});
