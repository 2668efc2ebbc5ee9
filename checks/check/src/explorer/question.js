// The field for a question, and its answer.
//
// A reply has its `question`, and the `path` of the state to which it belongs, if it has one. `showAnswer` alone decides
// whether it fits what the page shows.

/** The latest reply on this page, or what stands in its place during a search. */
let latestReply = null;

/** Returns whether the field has the question of a `reply`. */
function isAsked(reply) {
  const tidy = (text) => text.replace(/\s/g, "");
  return tidy(find("#question").value) === tidy(reply.question);
}

/** Shows the reply that belongs to the question in the field and to the selected path, or none. */
function showAnswer() {
  const { html, withCode } = viewer;
  const isLatestHere = latestReply && (!latestReply.path || latestReply.path === window.app.selectedStep().path);
  const isOnExample = world.answer && window.app.farthestStep().path === world.start;
  const replies = [isLatestHere && latestReply, isOnExample && world.answer].filter(Boolean);

  // The description of a mistake stays in sight while the user corrects it.
  const reply = replies.find((reply) => isAsked(reply) || reply.mistake);
  const quote = reply && html("span", { class: "asked" }, "Question: ", html("code", {}, reply.question));
  const parts = reply ? [html("b", {}, reply.headline), " ", ...withCode(reply.text), " ", quote] : [];
  find(".ask output").replaceChildren(...parts);
  find("#restore").hidden = !isOnExample || Boolean(reply);
}

function showReply(reply) {
  latestReply = reply;
  showAnswer();
}

/** Puts a `text` into the field. It belongs to this world, and survives a reload. */
function setQuestion(text) {
  if (find("#question").value !== text) find("#question").value = text;
  sessionStorage.setItem(`/${world.name}/`, text);
  showAnswer();
}

function showSearching(isSearching) {
  for (const button of document.querySelectorAll(".ask button")) button.disabled = isSearching;
  find("#question").readOnly = isSearching;
  find("#cancel").disabled = false;
  find("#cancel").hidden = !isSearching;
  find(".ask progress").hidden = !isSearching;
  find(".ask progress").value = 0;
}

/** Shows how much of its budget the search for an answer has spent. */
async function showProgress() {
  find(".ask progress").value = await (await fetch("/.percent")).json();
}

/** Opens the world with this `name`, whose path answers the question in the field. */
function openExample(name) {
  // The question is now in that address. No earlier text may hide its answer there, or the one here after Back.
  sessionStorage.removeItem(`/${name}/`);
  latestReply = null;
  if (world.answer) setQuestion(world.answer.question);
  else showAnswer();
  location.assign(`/${name}/`);
}

/** Searches for the expression in the field, and opens the execution that is found. It begins with `path`. */
async function ask(path) {
  const field = find("#question");
  const question = field.value;
  const askedAt = location.hash;
  showReply({ question, headline: "Searching …", text: "If there is no example, this takes a minute or two." });
  showSearching(true);
  const timer = setInterval(showProgress, STATUS_INTERVAL_MS);

  const reply = await fetch(`/.ask${path}?${encodeURIComponent(question)}`, { method: "POST" })
    .then((response) => response.json())
    .catch(() => ({ question, headline: "Error:", text: "the Explorer has not answered. Ask again." }));
  clearInterval(timer);
  showSearching(false);
  if (reply.world) return openExample(reply.world);

  showReply({ ...reply, path });
  // The user may have stepped on during the search.
  if (path && path !== window.app.selectedStep().path) location.assign(askedAt);
  if (reply.mistake) {
    const [oneLine, start, end] = reply.mistake;
    setQuestion(oneLine);
    field.focus();
    field.setSelectionRange(start, end);
  }
}

function enableQuestions() {
  const field = find("#question");
  field.value = sessionStorage.getItem(`/${world.name}/`) ?? world.answer?.question ?? "";
  field.oninput = () => setQuestion(field.value);
  find("#restore").onclick = () => setQuestion(world.answer.question);
  addEventListener("hashchange", () => latestReply?.mistake && showReply(null));

  find(".ask").onsubmit = async (event) => {
    event.preventDefault();
    if (event.submitter?.id !== "ask-here") return ask("");
    await firstState.promise;
    ask(window.app.selectedStep().path);
  };
  for (const example of document.querySelectorAll(".examples [value]")) {
    example.onclick = () => {
      setQuestion(example.value);
      ask("");
    };
  }

  find("#cancel").onclick = () => {
    find("#cancel").disabled = true;
    showReply({ question: field.value, headline: "Stopping …", text: "" });
    fetch("/.cancel", { method: "POST" });
  };
  addEventListener("pagehide", () => !find("#cancel").hidden && navigator.sendBeacon(".cancel"));
}
