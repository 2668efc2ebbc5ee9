// A worker that runs the WebAssembly module; `wasm.rs` is the other side. Its first message is the module. Each later
// one is a request, and gets its answer as JSON.

let [compiled, engine, current, panic] = [];
// True from the message of a panic until its trap is caught. Any other trap means that the memory is full.
let isPanicking = false;

const bytesAt = (start, length) => new Uint8Array(engine.memory.buffer, start, length);
const textAt = (start, length) => new TextDecoder().decode(bytesAt(start, length));
const page = {
  request: (start) => bytesAt(start, current.bytes.length).set(current.bytes),
  respond: (start, length) => postMessage({ id: current.id, json: textAt(start, length) }),
  panicked: (start, length) => ([panic, isPanicking] = [panic || textAt(start, length), true]),
  attempt(pointer) {
    try {
      engine.invoke(pointer);
      return true;
    } catch (trap) {
      if (!isPanicking) throw trap;
      return (isPanicking = false);
    }
  },
  progress: (states) => postMessage({ id: current.id, states: Number(states) }),
};

onmessage = ({ data }) => {
  if (!data.id) return void (compiled = new WebAssembly.Module(data));
  [current, panic, isPanicking] = [{ id: data.id, bytes: new TextEncoder().encode(data.json) }, null, false];
  engine ||= new WebAssembly.Instance(compiled, { page }).exports;
  try {
    engine.answer(current.bytes.length);
    if (panic) engine = null;
  } catch {
    // The module has aborted, so its memory may be in any state.
    engine = null;
    const error = isPanicking ? `An assertion in the program fails: ${panic}. The page cannot go past it, but \`raftlab serve\` can.`
      : "This has reached the page's limit of memory. Try it with fewer servers, or with shorter logs.";
    postMessage({ id: data.id, json: JSON.stringify({ error }) });
  }
};
