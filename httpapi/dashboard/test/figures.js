// Reads the figures on a page, and compares them with ranges of expected values.

import assert from "node:assert/strict";

/**
 * Runs in the browser. Returns the text of each row, tile or other part that has a digit, with
 * column names, and with timestamps in place of relative times.
 * @param {Element} original
 */
export function readFigures(original) {
  const main = /** @type {Element} */ (original.cloneNode(true));
  for (const label of main.querySelectorAll(".time-picker, .legend, details > p, .name, .ranks .name + .state, option"))
    label.remove();
  main.querySelector(".health.critical")?.remove(); // its problems are checked on the Overview
  for (const time of main.querySelectorAll("time")) time.replaceWith(time.dateTime);
  for (const cell of main.querySelectorAll("[data-label]")) cell.prepend(cell.getAttribute("data-label") + " ");
  for (const element of main.querySelectorAll(":not(code)")) element.append(" ");
  const parts = new Set();
  for (const walker = document.createTreeWalker(main, NodeFilter.SHOW_TEXT); walker.nextNode();) {
    const { textContent, parentElement } = walker.currentNode;
    const part = parentElement?.closest(".row, .figure, .tile, .attention li > *, li, header, button") ?? parentElement;
    if (/\d/.test(textContent ?? "")) parts.add(part);
  }
  return [...parts].map((part) => part.textContent);
}

/**
 * Runs in the browser. Returns the sum of each series of a bar chart.
 * @param {Element} chart
 */
export async function sumBars(chart) {
  /** @type {number[]} */
  const totals = [];
  for (let i = 0; i <= Number(chart.ariaValueMax); i++) {
    chart.dispatchEvent(new KeyboardEvent("keydown", { key: i ? "ArrowRight" : "Home" }));
    while (chart.ariaValueNow !== String(i)) await new Promise((rendered) => setTimeout(rendered));
    const values = chart.ariaValueText?.replace(/.*: |,/g, "").match(/\d+/g) ?? [];
    values.forEach((value, n) => (totals[n] = (totals[n] ?? 0) + Number(value)));
  }
  return totals;
}

/**
 * Returns the range of each number and timestamp in the lines. The key is the surrounding text and a position.
 * @param {string[]} lines
 */
function parseFigures(lines) {
  const number = /(\d+(?:\.\d+)?)(?:±(\d+))?/g;
  const normalize = (/** @type {string} */ line) =>
    line
      .replace(/\s+/g, " ")
      .replace(/(\d),(\d)/g, "$1$2")
      .replace(/\d{4}-[\d-]+T[\d:.]+Z/g, (time) => String(Date.parse(time)))
      .trim();
  /** @type {Map<string, {min: number, max: number}>} */
  const figures = new Map();
  for (const line of lines.map(normalize).sort()) {
    const text = line.replace(number, "#");
    let position = 1;
    for (const [, value, margin = 0] of line.matchAll(number)) {
      while (figures.has(`${text} (${position})`)) position++;
      figures.set(`${text} (${position})`, {
        min: Number(value) - Number(margin),
        max: Number(value) + Number(margin),
      });
    }
  }
  return figures;
}

/**
 * Checks that no figure is missing from the lines, and that each is within the range of the samples.
 * @param {string[]} lines
 * @param {string[][]} samples  The expected lines at different times.
 */
export function assertWithin(lines, samples) {
  const [got, want] = [parseFigures(lines), samples.map(parseFigures)];
  for (const [key, { min: value }] of got) {
    const ranges = want.flatMap((sample) => sample.get(key) ?? []);
    assert.ok(ranges.length, `"${key}" is unexpected`);
    const [min, max] = [Math.min(...ranges.map((r) => r.min)), Math.max(...ranges.map((r) => r.max))];
    assert.ok(min <= value && value <= max, `"${key}" is ${value}, want ${min} to ${max}`);
  }
  for (const key of want[0]?.keys() ?? [])
    assert.ok(got.has(key) || want.some((sample) => !sample.has(key)), `"${key}" is missing`);
}
