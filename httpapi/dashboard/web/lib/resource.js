// Data of the API that is on the screen, kept current by the feed.

import { useEffect, useRef, useState } from "./ui.js";
import { getWithCost, namespace } from "./api.js";
import { autoRefresh } from "./auto-refresh.js";
import { affectsSubjects } from "./changes.js";

/**
 * @typedef {object} ResourceOptions
 * @property {import("./api.js").ApiRequest["query"]} [query]
 * @property {string[]} [watch]  What it is about: "schedule" for all of a kind, "job:42" for one. It is read again when that changes.
 * @property {number} [every]  Read it again after so many milliseconds, for what the feed doesn't tell.
 */

/**
 * Loads something, and again when it has changed. What was there stays while it loads.
 * @template [T=any]
 * @param {string | null} path  null loads nothing.
 * @param {ResourceOptions} [options]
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
        const { data, cost } = await getWithCost(path, query, end.signal);
        if (!end.signal.aborted) set({ key, data });
        return cost;
      } catch (err) {
        if (end.signal.aborted) return 0;
        const error = /** @type {import("./api.js").Problem} */ (err);
        // An old answer is better than none while the node is away; the header says how old it is.
        set((old) => (old.key === key && old.data !== undefined && error.temporary ? old : { key, error }));
        return 0;
      }
    };
    const keeper = autoRefresh(load, (c) => affectsSubjects(c, watch), every);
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
