// When that which is on the screen is read again.

import { html, signal } from "./ui.js";
import { onChanges, refreshAll } from "./changes.js";
import { Time } from "./format.js";

/** How much of one core a search may take of the node that is repeated without anybody asking for it. */
const searchCpuBudget = 1 / 400;

/** From a wait of so many milliseconds on the reader is told of it. */
const staleNoticeAfter = 5000;

/** When the searches were made that wait to be repeated, oldest first. */
const deferredSearches = signal(/** @type {Date[]} */ ([]));

/** Says that what is shown may be old, and offers to read it now. */
export function StaleSearchNotice() {
  const [oldest] = deferredSearches.value;
  if (!oldest) return null;
  return html`<p class="dim">
    Searched <${Time} at=${oldest.toISOString()} ago />. This search takes long, so it is seldom repeated.${" "}
    <button type="button" onClick=${refreshAll}>Search again</button>
  </p>`;
}

/**
 * Runs f again when something has changed: never twice at once, and the more it costs, the more seldom. What is not
 * looked at is read when it is again. Returns what ends that.
 * @param {() => Promise<number>} f  Returns for how many milliseconds the node has searched.
 * @param {(c: import("./changes.js").Changes) => boolean} matters
 * @param {number} [every]
 */
export function autoRefresh(f, matters, every = Infinity) {
  /** The last run: when it ended, what it cost, and the pauses after it: always, and when nobody asks. */
  let last = { date: new Date(), at: 0, cost: 0, least: 0, rest: 0 };
  let [asked, changed, busy, ended] = [true, false, false, false];
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  const defer = (/** @type {boolean} */ is) => {
    const all = deferredSearches.peek();
    if (is !== all.includes(last.date))
      deferredSearches.value = is ? [...all, last.date] : all.filter((d) => d !== last.date);
  };
  const plan = () => {
    clearTimeout(timer);
    if (ended || busy || document.hidden) return;
    const pause = asked ? last.least : Math.max(last.rest, last.least + (changed ? 0 : every));
    const wait = last.at + pause - performance.now();
    defer(changed && !asked && last.rest > staleNoticeAfter && wait > 0);
    if (wait <= 0) void run();
    else if (wait < Infinity) timer = setTimeout(plan, wait);
  };
  const run = async () => {
    [asked, changed, busy] = [false, false, true];
    const began = performance.now();
    const cost = await f();
    const at = performance.now();
    // The less of two: one slow search may have been a busy moment.
    const rest = Math.min(cost, last.cost) / searchCpuBudget;
    last = { date: new Date(), at, cost, least: Math.min(400 + (at - began) * 5, 15_000), rest };
    busy = false;
    plan();
  };
  const forget = onChanges((c) => {
    if (!matters(c)) return;
    changed = true;
    asked ||= !!c.all;
    plan();
  });
  document.addEventListener("visibilitychange", plan);
  plan();
  return {
    again: () => {
      asked = true;
      plan();
    },
    end: () => {
      ended = true;
      clearTimeout(timer);
      defer(false);
      forget();
      document.removeEventListener("visibilitychange", plan);
    },
  };
}
