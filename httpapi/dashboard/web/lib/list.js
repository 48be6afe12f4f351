// Paginated lists. Pages are loaded as the user scrolls, and only the visible pages are refreshed.

import { useEffect, useRef, useState } from "./ui.js";
import { getWithCost, namespace } from "./api.js";
import { autoRefresh } from "./auto-refresh.js";

/** @import { ListField, Path, QueryOf, RowOf } from "./routes.js" */

/**
 * A PageRef identifies one page of a list. `cursor` is the cursor that requests the page. `after`
 * is the key of the row just before the page, or null if no row precedes the page. `scanned` is the
 * number of rows that the node scanned for the page without an index.
 * @typedef {{after: string | null, cursor: string | undefined, scanned?: number | undefined}} PageRef
 */

/** @typedef {Record<string, unknown> & {previews?: unknown[], next_cursor?: string, scanned?: number}} Page */

/**
 * @template Row
 * @typedef {object} ListState
 * @property {string} of  Identifies the path, query and namespace. State from a different list is not displayed.
 * @property {Row[]} rows
 * @property {PageRef[]} parts
 * @property {string | undefined} next  The cursor of the page after the last row.
 * @property {boolean} ended  Whether the last page has been loaded.
 * @property {import("./api.js").Problem | undefined} error
 */

/**
 * Merges one page from the API into the list. The new page's rows replace the old rows that cover
 * the same part of the list.
 *
 * To find the last row to replace, this function looks up the new page's last row in the list. If
 * that row is not in the list, there is no way to tell where the page ends. All rows after the page
 * are then dropped, and are loaded again when needed.
 * @template Row
 * @param {ListState<Row>} s
 * @param {PageRef} part
 * @param {Page} response
 * @param {{items: string, key: (row: Row) => string}} of
 * @returns {ListState<Row>}
 */
export function mergePage(s, part, response, { items, key }) {
  const { previews } = response; // a brief list of jobs has one for each row
  const fresh = /** @type {Row[]} */ (response[items]).map((row, i) =>
    previews ? { ...row, preview: previews[i] } : row,
  );
  const keys = s.rows.map(key);
  const from = part.after === null ? 0 : keys.indexOf(part.after) + 1;
  if (from === 0 && part.after !== null) return s; // the row that preceded this page is no longer in the list, so there is no known place to insert the page
  const lastRow = fresh.at(-1);
  const to = lastRow && response.next_cursor ? keys.indexOf(key(lastRow), from) + 1 : 0;
  const known = to > 0;
  const rows = [...s.rows.slice(0, from), ...fresh, ...(known ? s.rows.slice(to) : [])];
  const at = s.parts.findIndex((p) => p.cursor === part.cursor);
  const parts = at < 0 ? [...s.parts, part] : known ? s.parts : s.parts.slice(0, at + 1);
  return {
    ...s,
    rows,
    parts: parts.map((p) => (p.cursor === part.cursor ? { ...p, scanned: response.scanned } : p)),
    next: known ? s.next : response.next_cursor,
    ended: known ? s.ended : !response.next_cursor,
    error: undefined,
  };
}

/**
 * @template [Row=unknown]
 * @typedef {object} List
 * @property {Row[]} rows
 * @property {boolean} ended
 * @property {boolean} loading
 * @property {number} scanned
 * @property {import("./api.js").Problem | undefined} error
 * @property {(first: number, last: number) => void} show  Sets the range of visible rows, and loads more pages if
 *   needed.
 * @property {() => void} reload
 * @property {Selection<Row>} selection
 */

/**
 * The selected rows of a list. It is emptied when the filter changes, and never has a row that has left the list.
 * @template Row
 * @typedef {object} Selection
 * @property {Row[]} rows
 * @property {Set<string>} keys
 * @property {boolean} all  Whether everything that matches the filter is selected instead.
 * @property {(keys: Iterable<string> | "all") => void} set
 */

/**
 * Loads an API list that is paginated with next_cursor, and keeps it up to date.
 * @template {Path<"GET">} P
 * @template {ListField<P>} F
 * @param {P | null} path  The route to load, or null to load nothing.
 * @param {{items: F, key: (row: RowOf<P, F>) => string, kind?: string, counts?: string, query?: QueryOf<"GET", P>, size?: number, every?: number}} options
 *   items is the response field that holds the rows. kind is the rows' resource kind in the change stream, and
 *   counts is a second kind whose changes also affect them. every is a polling interval, as in useResource.
 * @returns {List<RowOf<P, F>>}
 */
export function useList(path, { items, key, kind, counts, query, size = 100, every }) {
  const of = JSON.stringify([path, query, namespace.value]);
  /** @type {ListState<RowOf<P, F>>} */
  const none = { of, rows: [], parts: [], next: undefined, ended: false, error: undefined };
  const [shown, set] = useState(none);
  const state = useRef(none);
  const seen = useRef({ first: 0, last: 0 });
  const more = useRef(async () => {});
  const again = useRef(() => {});
  const nothing = { of, keys: new Set(), all: false };
  const [chosen, choose] = useState(nothing);
  useEffect(() => {
    state.current = none;
    choose(nothing);
    if (path === null) return;
    const end = new AbortController();
    let loading = false;
    /**
     * The node's total search time for the current refresh, in milliseconds. It includes any
     * additional pages that the refresh loads.
     */
    let spent = 0;
    const load = async (/** @type {PageRef} */ part) => {
      try {
        const pageQuery = { ...query, limit: size, cursor: part.cursor };
        const { data, cost } = await getWithCost(path, pageQuery, end.signal);
        set((state.current = mergePage(state.current, part, /** @type {Page} */ (data), { items, key })));
        spent += cost;
      } catch (err) {
        const error = /** @type {import("./api.js").Problem} */ (err);
        if (!end.signal.aborted) set((state.current = { ...state.current, error }));
      }
    };
    more.current = async () => {
      const { rows, next, ended, error } = state.current;
      if (loading || ended || error || !next || end.signal.aborted || seen.current.last < rows.length - size / 4)
        return;
      loading = true;
      const lastRow = rows.at(-1);
      await load({ after: lastRow ? key(lastRow) : null, cursor: next });
      loading = false;
      await more.current(); // the page may have been short or empty, so check whether another page is needed
    };
    /** Reloads the visible pages. */
    const refresh = async () => {
      spent = 0;
      const { parts, rows } = state.current;
      const keys = rows.map(key);
      const begins = parts.map((p) => (p.after === null ? 0 : keys.indexOf(p.after) + 1));
      const visible = parts.filter(
        (_, i) => (begins[i] ?? 0) <= seen.current.last && (begins[i + 1] ?? Infinity) > seen.current.first,
      );
      for (const part of visible.length ? visible : [{ after: null, cursor: undefined }]) await load(part);
      await more.current();
      return state.current.error?.temporary ? null : spent;
    };
    const keeper = autoRefresh(
      refresh,
      (c) => {
        if (!kind) return !!c.all && !c.polled; // as after the user's own change
        if (c.all || c.partial?.includes(kind) || (counts && c.changed[counts])) return true;
        const changed = c.changed[kind];
        if (!changed) return false;
        // New rows appear at the top of the list. If the top is visible, any change may add a
        // visible row, so always refresh. If the user has scrolled down, refresh only when a
        // visible row changes.
        if (seen.current.first === 0) return true;
        return state.current.rows
          .slice(seen.current.first, seen.current.last + 1)
          .some((row) => changed.includes(key(row)));
      },
      every,
    );
    again.current = () => {
      state.current = { ...state.current, error: undefined };
      keeper.again();
    };
    return () => {
      end.abort();
      keeper.end();
    };
  }, [of]);
  const s = shown.of === of ? shown : none;
  const { keys, all } = chosen.of === of ? chosen : nothing;
  const selected = keys.size ? s.rows.filter((row) => keys.has(key(row))) : [];
  return {
    selection: {
      rows: selected,
      keys: new Set(selected.map(key)),
      all,
      set: (next) => choose(next === "all" ? { ...nothing, all: true } : { ...nothing, keys: new Set(next) }),
    },
    rows: s.rows,
    ended: s.ended,
    loading: s.parts.length === 0 && !s.error,
    scanned: s.parts.reduce((sum, p) => sum + (p.scanned ?? 0), 0),
    error: s.error,
    show: (first, last) => {
      seen.current = { first, last };
      void more.current();
    },
    reload: () => again.current(),
  };
}
