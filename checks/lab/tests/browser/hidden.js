// Returns the parts of the lab that are outside the window, too flat to read, or on top of the part above them.
(async () => {
  await new Promise((done) => requestAnimationFrame(() => setTimeout(done)));
  const shown = (selector) => [...document.querySelectorAll(`#lab :is(${selector})`)].filter((part) => part.checkVisibility());
  const box = (part) => part.getBoundingClientRect();
  const isOutside = ({ left, top, right, bottom }) => left < 0 || top < 0 || right > innerWidth + 1 || bottom > innerHeight + 1;
  const rows = shown("header, #lesson, #disabled, .rv-caption, .rv-scene, .rv-controls").sort((one, other) => box(one).top - box(other).top);
  return [
    ...shown("button, select, p, li, .rv-server, .rv-table, [role=rowheader]").filter((part) => isOutside(box(part))),
    ...shown(".rv-entry[title]").filter((part) => box(part).height < 20),
    ...shown(".rv-frame").filter((part) => box(part).height < 200),
    ...rows.filter((row, at) => at > 0 && box(row).top < box(rows[at - 1]).bottom - 1),
  ].map((part) => part.outerHTML.slice(0, 120));
})()
