// The time axis of a timeline, which the user zooms by dragging.

import { html, useLayoutEffect, useRef, useState } from "../lib/ui.js";
import { now } from "../lib/format.js";

/**
 * @typedef {object} Axis
 * @property {number} depth  The indentation of a row.
 * @property {number} origin  When the job or run was created, in Unix milliseconds.
 * @property {number} begin  The start of the visible range, in Unix milliseconds.
 * @property {number} length  The length of the visible range, in milliseconds.
 * @property {boolean} isZoomed
 * @property {(range: {from: number, to: number} | null) => void} zoom  Shows a range, or everything.
 */

/** A shorter movement, in pixels, is a click. */
const minDragDistance = 5;

/** @param {string | undefined} at */
export const timeOrNow = (at) => (at ? Date.parse(at) : now.value);

/**
 * Returns an axis that covers a job or run until it is zoomed.
 * @param {{created_at: string, finished_at?: string}} work
 * @returns {Axis}
 */
export function useAxis(work) {
  const [range, zoom] = useState(/** @type {{from: number, to: number} | null} */ (null));
  const origin = Date.parse(work.created_at);
  const begin = range?.from ?? origin;
  const end = range?.to ?? timeOrNow(work.finished_at);
  return { depth: 0, origin, begin, length: Math.max(1, end - begin), isZoomed: !!range, zoom };
}

/**
 * Zooms the axis to the range that the user drags across, until Escape is pressed. The first
 * .time-axis among the children gives the position of the bars.
 * @param {{axis: Axis, children: import("../lib/ui.js").Children}} props
 */
export function DragToZoom({ axis, children }) {
  /** @typedef {PointerEvent & {currentTarget: HTMLElement, target: Element}} DragEvent */
  const drag = useRef(/** @type {{startX: number, bounds: DOMRect} | null} */ (null));
  const [brush, setBrush] = useState(/** @type {{left: number, width: number} | null} */ (null));

  useLayoutEffect(() => {
    if (!axis.isZoomed) return;
    const reset = (/** @type {KeyboardEvent} */ e) => {
      const closesSomething = e.defaultPrevented || document.querySelector("dialog[open]");
      if (e.key !== "Escape" || closesSomething) return;
      e.preventDefault(); // keeps the pane open
      axis.zoom(null);
    };
    document.addEventListener("keydown", reset);
    return () => document.removeEventListener("keydown", reset);
  }, [axis.isZoomed]);

  const start = (/** @type {DragEvent} */ e) => {
    const bounds = e.currentTarget.querySelector(".time-axis")?.getBoundingClientRect();
    const isOnBars = bounds && e.clientX >= bounds.left && e.clientX <= bounds.right && e.target.closest(".span");
    drag.current = isOnBars && e.button === 0 ? { startX: e.clientX, bounds } : null;
  };
  const cancel = () => {
    drag.current = null;
    setBrush(null);
  };

  /** Returns the left and right edges of the drag, or null if there is none. */
  const edges = (/** @type {DragEvent} */ e) => {
    if (!drag.current) return null;
    const { startX, bounds } = drag.current;
    const endX = Math.min(bounds.right, Math.max(bounds.left, e.clientX));
    const isDrag = Math.abs(endX - startX) >= minDragDistance;
    return isDrag ? { left: Math.min(startX, endX), right: Math.max(startX, endX), bounds } : null;
  };
  const move = (/** @type {DragEvent} */ e) => {
    if (!e.buttons) return cancel(); // the button was released outside the timeline
    const dragged = edges(e);
    if (!dragged) return setBrush(null);

    // Capturing the pointer also keeps the release from selecting a row.
    e.currentTarget.setPointerCapture(e.pointerId);
    const { left, right } = dragged;
    setBrush({ left: left - e.currentTarget.getBoundingClientRect().left, width: right - left });
  };
  const finish = (/** @type {DragEvent} */ e) => {
    const dragged = edges(e);
    cancel();
    if (!dragged) return;

    const { left, right, bounds } = dragged;
    const before = e.currentTarget.matches(":dir(rtl)") ? bounds.right - right : left - bounds.left;
    const msPerPixel = axis.length / bounds.width;
    const from = axis.begin + before * msPerPixel;
    axis.zoom({ from, to: from + (right - left) * msPerPixel });
  };

  return html`<div
    class="zoomable"
    onPointerDown=${start}
    onPointerMove=${move}
    onPointerUp=${finish}
    onPointerCancel=${cancel}
  >
    ${children}${brush && html`<i class="brush" style=${{ left: brush.left + "px", width: brush.width + "px" }}></i>`}
  </div>`;
}
