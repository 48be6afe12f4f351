// Saves and restores scroll positions. The browser cannot do this, because the content scrolls
// inside the page and is loaded after the navigation.

/** How long to wait for a page to grow to its saved position, in milliseconds. */
const restoreTimeout = 15_000;

const scrollers = () => [...document.querySelectorAll("main, main .table")];

/** @param {Element} element */
const nameOf = (element) => element.getAttribute("aria-label") ?? element.id;

let frame = 0;
const stopRestoring = () => cancelAnimationFrame(frame);
for (const type of ["wheel", "pointerdown", "keydown"])
  addEventListener(type, stopRestoring, { capture: true, passive: true });

/** Returns the scroll positions of the page and its tables. */
export const scrollPositions = () => new Map(scrollers().map((e) => [nameOf(e), e.scrollTop]));

/**
 * Scrolls toward the positions until they are reached or the user intervenes. A paginated table
 * loads another page each time it is scrolled to its end.
 * @param {Map<string, number>} [positions]
 */
export function restoreScroll(positions) {
  stopRestoring();
  const pending = new Map(positions);
  const deadline = Date.now() + restoreTimeout;
  const step = () => {
    // When content arrives above the viewport, the browser moves the position by its height.
    const loaded = !document.querySelector("main .loading");
    for (const element of scrollers()) {
      const top = pending.get(nameOf(element));
      if (top === undefined) continue;
      element.scrollTop = top;
      if (loaded && Math.abs(element.scrollTop - top) < 1) pending.delete(nameOf(element));
    }
    if (pending.size && Date.now() < deadline) frame = requestAnimationFrame(step);
  };
  frame = requestAnimationFrame(step);
}
