// The viewer of the lab, and the texts around it.

/** @import { ActionName } from "#viewer/introduced.js" */
/** @import { Options, Viewer } from "#viewer/main.js" */
/** @import { Stream } from "#viewer/stream.js" */
import { closeMenu } from "#page/menus.js";
import { button, find, placeNotice } from "#page/widgets.js";
import { html, withCode } from "#viewer/dom.js";
import { Introduced } from "#viewer/introduced.js";
import { mount } from "#viewer/main.js";
import { plainText } from "#viewer/words.js";

export class Screen {
  /** @type {Viewer | null} */
  viewer = null;
  /** The playback speed of the last viewer, which the next one keeps. */
  #speed = 1;

  /**
   * Removes the viewer and everything that belongs to it, and shows one of the pages.
   * @param {string} page The ID of its `main` element.
   */
  reset(page) {
    this.#closeViewer();
    for (const main of document.querySelectorAll("main")) main.hidden = main.id !== page;
    find("#lab").classList.remove("live", "ended", "choosing");
    delete find("#lab").dataset.focus;
    find("#levels").replaceChildren();
    find("#lesson").replaceChildren();
    find("#lesson").className = "";
    find("#experiment").replaceChildren();
    find("#viewer").replaceChildren();
    this.showBanner();
  }

  /**
   * Shows a stream in the lab, in a new viewer.
   * @param {Stream} stream
   * @param {Options} options
   */
  showStream(stream, options) {
    // The buttons below the stage move to the new viewer, and would lose the focus.
    const focused = /** @type {HTMLElement} */ (document.activeElement);
    this.#closeViewer();
    this.viewer = mount(find("#viewer"), stream, { isEmbedded: true, ...options });
    this.viewer.speed = this.#speed;
    find("#events .rv").append(this.viewer.lists);
    placeNotice();
    focused.focus({ preventScroll: true });
  }

  /**
   * Shows only the parts of the lab that have been introduced. The attribute `data-needs` of a part
   * has the names of which it needs any one. The part is new together with the first.
   * @param {Introduced} introduced
   */
  showIntroduced(introduced) {
    for (const part of document.querySelectorAll("[data-needs]")) {
      const names = /** @type {ActionName[]} */ (part.getAttribute("data-needs").split(" "));
      part.toggleAttribute("hidden", !names.some((name) => introduced.has(name)));
      part.classList.toggle("rv-new", part.matches("button") && introduced.isNew(names[0]));
    }
  }

  /** Plays a stream on the first page, again and again. `onClick` gets the time of a click. */
  showDemo(stream, onClick) {
    const restart = () => {
      if (this.viewer !== demo) return;
      demo.seek(demo.opening);
      demo.play();
    };
    const demo = mount(find("#demo"), stream, {
      isEmbedded: true,
      isBrief: true,
      hasNoKeys: true,
      // A visitor knows no terms and no indexes yet.
      introduced: new Introduced({ introduced: ["role"] }),
      onServerClick: () => onClick(demo.time),
      onMore: () => {
        if (demo.isAtEnd) setTimeout(restart);
      },
    });
    this.viewer = demo;
    restart();
  }

  /** Shows elements above the stage, in place of earlier ones. */
  showBanner(...elements) {
    find("#disabled").replaceChildren(...elements.filter(Boolean));
  }

  /**
   * Shows the title of a stream. The rest of its text goes into the panel "Timeline".
   * @param {Pick<Stream, "summary" | "about" | "notes">} stream
   */
  showTitle({ summary, about = "", notes = [] }) {
    const [title, ...results] = summary;
    document.title = `${title.replaceAll("`", "")} · raftlab`;
    find("#title").replaceChildren(...withCode(title));

    const text = plainText([...results, about, ...notes].join(" "));
    find("#about").replaceChildren(html("b", {}, withCode(title)), html("p", {}, withCode(text)));
  }

  /**
   * Says whether the guarantees hold at the moment on the stage. `run` is `null` for a recording.
   */
  showGuarantees(run) {
    const { viewer } = this;
    const violating = viewer.violation;
    const line = find("#guarantees");

    if (violating) {
      line.className = "broken";
      line.textContent = `“${violating.violation.property}” is violated.`;
      const show = () => viewer.seek(viewer.momentAt(violating.at));
      if (viewer.event !== violating) line.append(" ", button("Show", show));
    } else if (viewer.isAtEnd && run?.stream.verdict?.text) {
      // Some violations belong to no single event, such as those in the history of a load.
      line.className = "broken";
      line.textContent = run.stream.verdict.text;
    } else {
      const reassurance = viewer.leaders.length > 1 ? ": each term has only one leader" : "";
      line.className = "";
      line.textContent = run ? `All guarantees hold${reassurance}.` : "";
    }
  }

  #closeViewer() {
    const { viewer } = this;
    if (!viewer) return;
    closeMenu();
    this.viewer = null;
    this.#speed = viewer.speed;

    // The notice may be inside the viewer, and must outlive it.
    document.body.prepend(find("#notice"));
    viewer.destroy();
  }
}

/**
 * Returns whether a viewer that shows one stream can be updated with another one.
 * @param {Stream} shown
 * @param {Stream} next
 */
export function canUpdate(shown, next) {
  return (
    String(shown.servers) === String(next.servers) && String(shown.notes) === String(next.notes)
  );
}
