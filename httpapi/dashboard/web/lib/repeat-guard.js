// Keeps the second half of a double click or a double Enter from reaching another control, such as a button that
// has replaced the first one, or the default button of a dialog that has just opened.

/** The longest time in milliseconds between the two halves. */
export const repeatWindow = 700;

/** How far the pointer may move between the two clicks, in pixels. */
const maxMovement = 6;

let lastClick = { at: -Infinity, x: 0, y: 0, control: /** @type {Element | null} */ (null), text: "" };
let lastEnter = { at: -Infinity, target: /** @type {EventTarget | null} */ (null) };

/** @param {Event} e */
function ignore(e) {
  e.preventDefault();
  e.stopImmediatePropagation();
}

/** @param {MouseEvent} e */
function onClick(e) {
  if (!e.detail || !(e.target instanceof Element)) return; // the keyboard or a script caused the click
  lastEnter.at = -Infinity;

  const control = e.target.closest("button, a.button");
  const text = control?.textContent ?? "";
  const hasMoved = Math.hypot(e.clientX - lastClick.x, e.clientY - lastClick.y) > maxMovement;
  const isRepeat = !hasMoved && (e.detail > 1 || e.timeStamp - lastClick.at < repeatWindow);
  if (isRepeat && control && (control !== lastClick.control || text !== lastClick.text)) ignore(e);
  else lastClick = { at: e.timeStamp, x: e.clientX, y: e.clientY, control, text };
}

/** @param {KeyboardEvent} e */
function onKeyDown(e) {
  lastClick.at = -Infinity;
  if (e.key !== "Enter") return void (lastEnter.at = -Infinity);

  const isRepeat = e.repeat || e.timeStamp - lastEnter.at < repeatWindow;
  const isHeldButton = e.repeat && e.target instanceof Element && e.target.matches("button, input");
  if (isHeldButton || (isRepeat && e.target !== lastEnter.target)) ignore(e);
  else lastEnter = { at: e.timeStamp, target: e.target };
}

addEventListener("click", onClick, { capture: true });
// A table forwards Enter with an event of its own, which is not a second keystroke.
addEventListener("keydown", (e) => e.isTrusted && onKeyDown(e), { capture: true });
// Dictation and autofill press no key.
addEventListener("input", () => (lastEnter.at = lastClick.at = -Infinity), { capture: true });
