// Long lists: pages are loaded as the reader gets to them, and only what is on the screen is kept current.

import { useEffect, useRef, useState } from "./ui.js";
import { getWithCost, namespace } from "./api.js";
import { autoRefresh } from "./auto-refresh.js";

/**
 * A part of the list that one request has answered: it begins after the row with the key, at the cursor.
 * @typedef {{after: string | null, cursor: string | undefined}} PageRef
 *
 * @typedef {object} ListState
 * @property {string} of  What the list is of; rows of another one are not shown.
 * @property {any[]} rows
 * @property {PageRef[]} parts
 * @property {string | undefined} next  The cursor after the last row.
 * @property {boolean} ended  Whether there is nothing after the last row.
 * @property {number} scanned  How many were looked at one by one for the last answer.
 * @property {import("./api.js").Problem | undefined} error
 */

/**
 * Puts an answer in the place of what was there. The rows between its first and its last are what it says; when its last
 * one was not there before, what follows is loaded anew.
 * @param {ListState} s
 * @param {PageRef} part
 * @param {any} answer
 * @param {{items: string, key: (row: any) => string}} of
 * @returns {ListState}
 */
export function mergePage(s, part, answer, { items, key }) {
  const fresh = /** @type {any[]} */ (answer[items]);
  const keys = s.rows.map(key);
  const from = part.after === null ? 0 : keys.indexOf(part.after) + 1;
  if (from === 0 && part.after !== null) return s; // what it follows is gone
  const lastRow = fresh.at(-1);
  const to = lastRow && answer.next_cursor ? keys.indexOf(key(lastRow), from) + 1 : 0;
  const known = to > 0;
  const rows = [...s.rows.slice(0, from), ...fresh, ...(known ? s.rows.slice(to) : [])];
  const at = s.parts.findIndex((p) => p.cursor === part.cursor);
  const parts = at < 0 ? [...s.parts, part] : known ? s.parts : s.parts.slice(0, at + 1);
  return {
    ...s,
    rows,
    parts,
    next: known ? s.next : answer.next_cursor,
    ended: known ? s.ended : !answer.next_cursor,
    scanned: answer.scanned ?? 0,
    error: undefined,
  };
}

/**
 * @typedef {object} List
 * @property {any[]} rows
 * @property {boolean} ended
 * @property {boolean} loading
 * @property {number} scanned
 * @property {import("./api.js").Problem | undefined} error
 * @property {(first: number, last: number) => void} show  Says which rows are on the screen; what is missing is loaded.
 * @property {() => void} reload
 */

/**
 * A list of the API with next_cursor.
 * @param {string} path
 * @param {{items: string, key: (row: any) => string, kind?: string, counts?: string, query?: import("./api.js").ApiRequest["query"], size?: number, every?: number}} options
 *   items names the field of the answer that has the rows, kind is that of the feed that they are, counts another
 *   kind whose changes show in them; every is as for useResource.
 * @returns {List}
 */
export function useList(path, { items, key, kind, counts, query, size = 100, every }) {
  const of = JSON.stringify([path, query, namespace.value]);
  /** @type {ListState} */
  const none = { of, rows: [], parts: [], next: undefined, ended: false, scanned: 0, error: undefined };
  const [shown, set] = useState(none);
  const state = useRef(none);
  const seen = useRef({ first: 0, last: 0 });
  const more = useRef(async () => {});
  const again = useRef(() => {});
  useEffect(() => {
    state.current = none;
    const end = new AbortController();
    let loading = false;
    /** Milliseconds that the node has searched since a refresh began, also for the pages that follow from it. */
    let spent = 0;
    const load = async (/** @type {PageRef} */ part) => {
      try {
        const { data, cost } = await getWithCost(path, { ...query, limit: size, cursor: part.cursor }, end.signal);
        set((state.current = mergePage(state.current, part, data, { items, key })));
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
      await load({ after: rows.length ? key(rows[rows.length - 1]) : null, cursor: next });
      loading = false;
      await more.current(); // a page may be short, or empty, although there is more
    };
    /** Reads again what is on the screen. */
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
      return spent;
    };
    const keeper = autoRefresh(
      refresh,
      (c) => {
        if (!kind) return false;
        if (c.all || c.partial?.includes(kind) || (counts && c.changed[counts])) return true;
        const changed = c.changed[kind];
        if (!changed) return false;
        // At its top a list shows what is new; further down only what is there matters.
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
  return {
    rows: s.rows,
    ended: s.ended,
    loading: s.parts.length === 0 && !s.error,
    scanned: s.scanned,
    error: s.error,
    show: (first, last) => {
      seen.current = { first, last };
      void more.current();
    },
    reload: () => again.current(),
  };
}
