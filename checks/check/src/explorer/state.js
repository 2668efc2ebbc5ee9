// The selected state: its logs, its properties, and what can happen next.

/** The main properties, each with the step that violates it on the way to the selected state. */
let verdicts = [];
/** The status of the search of this world. Each of its `properties` has a kind, a name, a counterexample and an outcome. */
let searched = { properties: [], doubt: null };

/** Shows the `view` of the state after a `step`, on the path that ends with the step `farthest`. */
function showState(view, step, farthest) {
  const number = numberOf(step);
  const last = numberOf(farthest);
  find("#position").textContent = last > 0 ? `Step ${number} of ${last}` : "The start";
  find("#start").disabled = number === 0;
  find("#back").disabled = number === 0;
  find("#forward").disabled = number === last;
  find("#advice").textContent =
    step.nextSteps().length > 0
      ? "Click what happens next. The bounds limit this list."
      : "No action is left within the bounds of this world. Go back to try another.";

  const timeline = new viewer.Timeline(view.stream);
  const grid = new viewer.Grid(timeline, new viewer.Introduced());
  find("#logs").replaceChildren(grid.element);
  grid.draw(timeline.last, null);
  viewer.trimLegend(find("#logs"));
  showLastStep(view, timeline);

  verdicts = view.properties;
  showProperties();

  const following = farthest.pathSteps()[number + 2];
  const forward = following && { step: following, href: farthest.computeUriWithOffset(last - number - 1) };
  showActions(step.nextSteps(), timeline.serversAt(timeline.last), forward);
}

/** Describes the last step, and the events after it if they violate a liveness property. */
function showLastStep({ stream, ending, sequel, fields }, timeline) {
  const { html } = viewer;
  const box = find("#last-step");
  if (timeline.last > 0) {
    box.replaceChildren(...viewer.describeEvent(timeline, timeline.last));
  } else if (ending) {
    const text = `“${stream.verdict.text}” fails from the initial state: after these events, ${ending}.`;
    box.replaceChildren(html("p", { class: "rv-violated" }, text));
  } else {
    box.replaceChildren("Nothing has happened yet.");
  }
  box.scrollTop = box.querySelector(".rv-violated, .rv-mistake") && timeline.last > 0 ? box.scrollHeight : 0;

  find("#fields").hidden = fields.length === 0;
  find("#fields pre").textContent = fields.join("\n");
  find("#sequel").replaceChildren(...sequel.map((event) => html("li", {}, event)));
}

/** Lists the possible steps under their servers, and folds the stale messages away. `forward` is the next on the path. */
function showActions(steps, servers, forward) {
  const { html, counted } = viewer;
  const link = (step) => {
    // A click on the step that Forward would take keeps the rest of the path.
    const target = step === forward?.step ? { class: "forward", href: forward.href } : { href: `#/steps${step.path}` };
    return html("a", { title: step.action, ...target }, step.outcome.words);
  };

  const group = (server, heading) => {
    const own = steps.filter(({ outcome }) => outcome.server === server);
    const stale = own.filter(({ outcome }) => outcome.is_stale);
    const fresh = own.filter(({ outcome }) => !outcome.is_stale);
    const summary = html("summary", {}, counted(stale.length, "stale message"));
    const open = stale.includes(forward?.step);
    const folded = stale.length > 0 && html("details", { open }, summary, stale.map(link));
    return html("div", { "data-server": server }, html("h3", {}, heading), fresh.map(link), folded);
  };

  const groups = servers.map(({ name, state }) => group(name, `${name} · ${state.role}, term ${state.term}`));
  if (steps.some(({ outcome }) => outcome.server === null)) groups.push(group(null, "network"));
  find(".next-actions").replaceChildren(...groups);
}

/** Says of each main property whether it has held on the way to this state, and what the search has found. */
function showProperties() {
  const { html } = viewer;
  const row = ({ name, violated_in: step, is_liveness: isLiveness }) => {
    const [, , path, outcome = ""] = searched.properties.find((property) => property[1] === name) ?? [];
    const onPath = verdictOnPath(step, isLiveness);
    const inWorld = path ? html("a", { href: `#/steps/${path}` }, outcome) : outcome;
    const cells = [
      html("td", { class: step === null ? "holds" : "violated" }, onPath),
      html("td", { class: path && "violated" }, inWorld),
    ];
    return html("tr", {}, html("th", { scope: "row" }, name), cells);
  };

  const headings = ["property", "on this path", "in a search of this world"].map((text) => html("th", {}, text));
  find("#properties").replaceChildren(html("tr", {}, headings), ...verdicts.map(row));
  find("#doubt").textContent = searched.doubt ? `VACUOUS: ${searched.doubt}.` : "";
}

/** Describes a property that is first violated after this number of steps, or with `null` never. */
function verdictOnPath(step, isLiveness) {
  if (step === null) return "✔ holds so far";
  if (!isLiveness) return `✗ violated in step ${step}`;
  return step === 0 ? "✗ fails from the initial state" : `✗ fails after step ${step}`;
}

/** Scrolls a new picture to its end, and repeats its key and the names of the servers in a strip that stays in sight. */
function showPicture(frame) {
  const picture = frame.querySelector("svg");
  if (!picture || frame.querySelector(".names")) return;

  const { width } = picture.viewBox.baseVal;
  const height = picture.querySelector(".lane rect").getAttribute("y");
  const strip = picture.cloneNode(true);
  strip.setAttribute("viewBox", `0 0 ${width} ${height}`);
  strip.setAttribute("height", height);
  strip.classList.add("names");
  strip.ariaHidden = true;
  frame.append(strip);
  frame.scrollTop = frame.scrollHeight;
}
