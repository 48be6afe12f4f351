// Decides when the data on screen is reloaded.

import { html, signal } from "./ui.js";
import { onChanges, refreshAll } from "./changes.js";
import { Time } from "./format.js";

/**
 * The fraction of one CPU core that automatic refreshes of one search may use on the node. For
 * example, a search that takes 10 ms is repeated at most every 4 seconds.
 */
const searchCpuBudget = 1 / 400;

/**
 * If a slow search must wait longer than this many milliseconds between refreshes, the page warns
 * that the results may be stale.
 */
const staleNoticeAfter = 5000;

/**
 * Holds one date for each slow search whose refresh is being delayed: the time of its last refresh.
 * The dates are in the order in which the searches were delayed.
 */
const deferredSearches = signal(/** @type {Date[]} */ ([]));

/** Reports whether some data on screen is known to be out of date, and will not be reloaded for a while. */
export const isRefreshDelayed = () => deferredSearches.value.length > 0;

/** A reload that takes longer than this many milliseconds leaves the data on screen outdated. */
export const overdueAfter = 5000;

/** Holds the time of the last successful load of each piece of data whose reload is overdue or has failed. */
const outdated = signal(/** @type {Map<object, number>} */ (new Map()));

/** Returns the Unix time in milliseconds of the oldest data that could not be reloaded, or Infinity if there is none. */
export const outdatedSince = () => Math.min(...outdated.value.values());

/** Warns that the search results may be stale, and offers a button to refresh them. */
export function StaleSearchNotice() {
  const [oldest] = deferredSearches.value;
  if (!oldest) return null;
  return html`<p class="dim">
    Updated <${Time} at=${oldest.toISOString()} ago />. This search is slow, so it refreshes less often.${" "}
    <button type="button" onClick=${refreshAll}>Refresh</button>
  </p>`;
}

/**
 * Calls f() immediately, and again after each change for which matters() returns true. Calls to f()
 * never overlap. The more expensive a search is, the less often it is repeated. While the tab is
 * hidden, f() is not called.
 *
 * The returned object has three functions: again() requests a refresh, invalidate() reports a change
 * that the change stream does not cover, and end() stops refreshing.
 * @param {() => Promise<number | null>} f  Loads the data and returns the node's search time in milliseconds, or null
 *   if it failed and the old data remains on screen.
 * @param {(c: import("./changes.js").Changes) => boolean} matters
 * @param {number} [every]  The polling interval in milliseconds, if the data must also be reloaded without a change.
 */
export function autoRefresh(f, matters, every = Infinity) {
  /**
   * Describes the previous load:
   *   - `date` and `at` are when it finished, as a Date and as a performance.now() value.
   *   - `cost` is the node's search time, and `duration` is the response time.
   *   - `least` is the minimum delay before any further refresh.
   *   - `rest` is the minimum delay before an automatic refresh.
   */
  let last = { date: new Date(), at: 0, cost: 0, duration: 0, least: 0, rest: 0 };
  let [asked, changed, busy, ended] = [true, false, false, false];
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  const defer = (/** @type {boolean} */ is) => {
    const all = deferredSearches.peek();
    if (is !== all.includes(last.date))
      deferredSearches.value = is ? [...all, last.date] : all.filter((d) => d !== last.date);
  };
  let loadedAt = 0;
  const setOutdated = (/** @type {boolean} */ is) => {
    const all = new Map(outdated.peek());
    if (is && loadedAt && !ended) all.set(f, loadedAt);
    else all.delete(f);
    if (all.size !== outdated.peek().size) outdated.value = all;
  };
  const plan = () => {
    clearTimeout(timer);
    if (ended || busy || document.hidden) return;
    const pause = asked ? last.least : Math.max(last.rest, last.least + (changed ? 0 : every));
    const wait = last.at + pause - performance.now();
    defer((changed || asked) && pause > staleNoticeAfter && wait > 0);
    if (wait <= 0) void run();
    else if (wait < Infinity) timer = setTimeout(plan, wait);
  };
  const run = async () => {
    [asked, changed, busy] = [false, false, true];
    const began = performance.now();
    const overdue = setTimeout(setOutdated, overdueAfter, true);
    const result = await f();
    clearTimeout(overdue);
    setOutdated(result === null);
    if (result !== null) loadedAt = Date.now();

    const cost = result ?? 0;
    const at = performance.now();
    // Base the delays on the faster of the last two loads. A single slow one may only mean
    // that the node was briefly busy.
    const rest = Math.min(cost, last.cost) / searchCpuBudget;
    const duration = at - began;
    const least = Math.min(400 + Math.min(duration, last.duration) * 5, 15_000);
    last = { date: new Date(), at, cost, duration, least, rest };
    busy = false;
    plan();
  };
  const unsubscribe = onChanges((c) => {
    if (!matters(c)) return;
    changed = true;
    asked ||= !!c.all && !c.polled;
    plan();
  });
  document.addEventListener("visibilitychange", plan);
  plan();
  return {
    again: () => {
      asked = true;
      plan();
    },
    invalidate: () => {
      changed = true;
      plan();
    },
    end: () => {
      ended = true;
      clearTimeout(timer);
      defer(false);
      setOutdated(false);
      unsubscribe();
      document.removeEventListener("visibilitychange", plan);
    },
  };
}
