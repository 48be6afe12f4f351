// Data of the API that is on the screen, kept current by the feed.

import { useEffect, useRef, useState } from "./ui.js";
import { get, namespace } from "./api.js";
import { concerns, onChanges } from "./feed.js";

/**
 * @typedef {object} Watch
 * @property {import("./api.js").Call["query"]} [query]
 * @property {string[]} [watch]  What it is about: "schedule" for all of a kind, "job:42" for one. It is read again when that changes.
 * @property {number} [every]  Read it again after so many milliseconds, for what the feed doesn't tell.
 */

/**
 * Runs f again when something has changed: never twice at once, and the slower it is, the more seldom. What is not
 * looked at is read when it is again. Returns what ends that.
 * @param {() => Promise<void>} f
 * @param {(c: import("./feed.js").Changes) => boolean} matters
 * @param {number} [every]
 */
export function keepCurrent(f, matters, every) {
  let busy = false;
  let stale = false;
  let ended = false;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  const run = async () => {
    if (ended || busy || document.hidden) {
      stale = true;
      return;
    }
    busy = true;
    stale = false;
    clearTimeout(timer);
    const began = performance.now();
    await f();
    const took = performance.now() - began;
    setTimeout(
      () => {
        busy = false;
        if (stale) void run();
        else if (every && !ended) timer = setTimeout(run, every);
      },
      Math.min(400 + took * 5, 15_000),
    );
  };
  const forget = onChanges((c) => {
    if (matters(c)) void run();
  });
  const seen = () => {
    if (!document.hidden && stale) void run();
  };
  document.addEventListener("visibilitychange", seen);
  void run();
  return {
    again: () => void run(),
    end: () => {
      ended = true;
      clearTimeout(timer);
      forget();
      document.removeEventListener("visibilitychange", seen);
    },
  };
}

/**
 * Loads something, and again when it has changed. What was there stays while it loads.
 * @template [T=any]
 * @param {string | null} path  null loads nothing.
 * @param {Watch} [options]
 * @returns {{data: T | undefined, error: import("./api.js").Problem | undefined, loading: boolean, reload: () => void}}
 */
export function useResource(path, { query, watch = [], every } = {}) {
  const key = JSON.stringify([path, query, namespace.value]);
  const [state, set] = useState(
    /** @type {{key: string, data?: T, error?: import("./api.js").Problem}} */ ({ key: "" }),
  );
  const again = useRef(() => {});
  useEffect(() => {
    if (path === null) return;
    const end = new AbortController();
    const load = async () => {
      try {
        const data = await get(path, query, end.signal);
        if (!end.signal.aborted) set({ key, data });
      } catch (err) {
        if (end.signal.aborted) return;
        const error = /** @type {import("./api.js").Problem} */ (err);
        // An old answer is better than none while the node is away; the header says how old it is.
        set((old) => (old.key === key && old.data !== undefined && error.temporary ? old : { key, error }));
      }
    };
    const keeper = keepCurrent(load, (c) => concerns(c, watch), every);
    again.current = keeper.again;
    return () => {
      end.abort();
      keeper.end();
    };
  }, [key]);
  const mine = state.key === key;
  return {
    data: mine ? state.data : undefined,
    error: mine ? state.error : undefined,
    loading: !mine && path !== null,
    reload: () => again.current(),
  };
}
