// Loads an API resource, and reloads it when the change stream reports a change.

import { useEffect, useRef, useState } from "./ui.js";
import { getWithCost, namespace } from "./api.js";
import { autoRefresh, overdueAfter } from "./auto-refresh.js";
import { affectsSubjects } from "./changes.js";

/** @import { Path, QueryOf, ResponseOf } from "./routes.js" */

/**
 * @template P
 * @typedef {object} ResourceOptions
 * @property {QueryOf<"GET", P> | undefined} [query]
 * @property {string[]} [watch]  The subjects whose changes trigger a reload. A subject is a kind, such as
 *   "schedule", or a single resource, such as "job:42".
 * @property {number} [every]  A polling interval in milliseconds, for data that the change stream does not cover.
 */

/** How long to wait after a temporary error, in milliseconds. */
const retryDelay = 3000;

/**
 * Loads a resource, and reloads it when it changes. The previous data stays available during a
 * reload.
 * @template {Path<"GET">} P
 * @param {P | null} path  The route to load, or null to load nothing.
 * @param {ResourceOptions<P>} [options]
 * @returns {{data: ResponseOf<"GET", P> | undefined, error: import("./api.js").Problem | undefined, loading: boolean, isStale: boolean, reload: () => void, invalidate: () => void}}
 *   isStale is true if a reload has failed or is overdue. Unlike reload, invalidate postpones the request if it is expensive for the node.
 */
export function useResource(path, { query, watch = [], every } = {}) {
  const key = JSON.stringify([path, query, namespace.value]);
  const [state, set] = useState(
    /** @type {{key: string, data: ResponseOf<"GET", P> | undefined, error?: import("./api.js").Problem, isStale?: boolean}} */ ({
      key: "",
      data: undefined,
    }),
  );
  const refresher = useRef({ again() {}, invalidate() {} });
  useEffect(() => {
    if (path === null) return;
    const end = new AbortController();
    const load = async () => {
      const overdue = setTimeout(() => set((old) => (old.key === key ? { ...old, isStale: true } : old)), overdueAfter);
      try {
        const { data, cost } = await getWithCost(path, query, end.signal);
        if (!end.signal.aborted) set({ key, data });
        return cost;
      } catch (err) {
        if (end.signal.aborted) return 0;
        const error = /** @type {import("./api.js").Problem} */ (err);
        // If the node is temporarily unavailable, keep showing the old data instead of the error.
        // The top bar already shows the age of the data while the page is disconnected.
        set((old) =>
          old.key === key && old.data !== undefined && error.temporary
            ? { ...old, isStale: true }
            : { key, data: undefined, error },
        );
        if (error.temporary) setTimeout(() => keeper.invalidate(), Math.max(retryDelay, error.retryAfter));
        return error.temporary ? null : 0;
      } finally {
        clearTimeout(overdue);
      }
    };
    const keeper = autoRefresh(load, (c) => affectsSubjects(c, watch), every);
    refresher.current = keeper;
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
    isStale: mine && !!state.isStale,
    reload: () => refresher.current.again(),
    invalidate: () => refresher.current.invalidate(),
  };
}
