// Returns the visible texts that are smaller than 11 px, and those that lie on top of each other.
(async () => {
  await new Promise((done) => requestAnimationFrame(() => setTimeout(done)));
  for (const animation of document.getAnimations()) if (animation instanceof CSSTransition) animation.finish();

  const common = (one, other) => ({
    left: Math.max(one.left, other.left),
    right: Math.min(one.right, other.right),
    top: Math.max(one.top, other.top),
    bottom: Math.min(one.bottom, other.bottom),
  });
  const isEmpty = ({ left, right, top, bottom }) => right - left < 2 || bottom - top < 2;

  /** Returns the part of a line that its letters fill, as far as no ancestor cuts it off. */
  function inked({ left, right, top, bottom }, size, element) {
    const middle = (top + bottom) / 2;
    let box = { left, right, top: middle - 0.36 * size, bottom: middle + 0.36 * size };
    for (let outer = element; outer !== document.body; outer = outer.parentElement) {
      if (getComputedStyle(outer).overflow !== "visible") box = common(box, outer.getBoundingClientRect());
    }
    // Columns of the logs scroll behind the heading of their row.
    const heading = element.closest("[role=row] > :not([role=rowheader])")?.parentElement.firstElementChild;
    return { ...box, left: Math.max(box.left, heading?.getBoundingClientRect().right ?? -Infinity) };
  }

  const lines = [];
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) {
    const { data, parentElement: element } = walker.currentNode;
    if (!data.trim() || !element.checkVisibility({ opacityProperty: true, visibilityProperty: true })) continue;
    const { a = 1, b = 0 } = element.getScreenCTM?.() ?? {};
    const size = parseFloat(getComputedStyle(element).fontSize) * Math.hypot(a, b);
    // Menus and controls lie on top of the page, and messages fly over the stage.
    const layer = element.closest(".menu, dialog, #notice, .rv-controls, .rv-pill");
    const range = new Range();
    range.selectNode(walker.currentNode);
    for (const line of range.getClientRects()) {
      const box = inked(line, size, element);
      if (!isEmpty(box)) lines.push({ node: walker.currentNode, text: data.trim().slice(0, 40), size, layer, box });
    }
  }

  const small = lines.filter(({ size }) => size < 10.95).map(({ text, size }) => `${size.toFixed(1)} px: ${text}`);
  const overlapping = lines.flatMap((one, at) =>
    lines
      .slice(0, at)
      .filter((other) => one.node !== other.node && one.layer === other.layer && !isEmpty(common(one.box, other.box)))
      .map((other) => `${one.text} is on top of ${other.text}`),
  );
  return [...new Set([...small, ...overlapping])];
})()
