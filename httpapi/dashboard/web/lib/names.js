// Finds resources by name, for the command palette and for suggestions.

import { useEffect, useState } from "./ui.js";
import { hasPermission } from "./access.js";
import { get } from "./api.js";

/** @import { ResponseOf } from "./routes.js" */

/** The maximum number of names of one kind. */
const limit = 50;

const byName = (/** @type {{name: string}} */ row) => row.name;

/**
 * Searches a list that is sorted by name. The search by prefix finds a full name that many others contain.
 * @template {"/v1/types" | "/v1/schedules" | "/v1/workflows"} P
 * @param {P} path
 * @param {string | undefined} text
 * @param {(list: ResponseOf<"GET", P>) => {name: string}[]} rowsOf
 */
const search = (path, text, rowsOf) =>
  [
    { text, limit },
    { prefix: text, limit },
  ].map(async (query) => rowsOf(await get(path, query)).map(byName));

/** @type {Record<string, (text?: string) => Promise<string[]>[]>} */
const sources = {
  queue: () => [get("/v1/queues").then((list) => list.queues.map(byName))],
  type: (text) => [
    get("/v1/stats", { text }).then((stats) => stats.types.map((t) => t.type)),
    ...search("/v1/types", text, (list) => list.types),
  ],
  schedule: (text) => search("/v1/schedules", text, (list) => list.schedules),
  workflow: (text) => search("/v1/workflows", text, (list) => list.workflows),
  agent: (text = "") =>
    ["", "*"].map(async (start) => {
      const { agents } = await get("/v1/agents", { selector: `id=${text && start + text}*`, limit });
      return agents.map((a) => a.id);
    }),
  batch: () => [get("/v1/batches").then((list) => list.batches.map((b) => String(b.id)))],
};

/**
 * Returns the names of one kind that contain the text, shortest first. A failed request adds no names.
 * @param {string} kind
 * @param {string} text
 */
export async function findNames(kind, text) {
  const mayList = hasPermission("view", kind === "workflow" ? { part: "workflows" } : {}); // a narrowed role may read no other list
  if (!/^[\w.:@/-]{0,200}$/.test(text) || !mayList) return [];
  const searches = sources[kind]?.(text || undefined) ?? [];
  const found = await Promise.all(searches.map((names) => names.catch(() => [])));
  return [...new Set(found.flat())]
    .filter((name) => name.toLowerCase().includes(text.toLowerCase()))
    .sort((a, b) => a.length - b.length)
    .slice(0, limit);
}

/**
 * Returns the result of findNames for each kind. It searches when the user pauses typing.
 * @param {string[]} kinds
 * @param {string} text
 */
export function useNames(kinds, text) {
  const [names, setNames] = useState(/** @type {string[][]} */ ([]));
  useEffect(() => {
    let current = true;
    const timer = setTimeout(async () => {
      const found = await Promise.all(kinds.map((kind) => findNames(kind, text)));
      if (current) setNames(found);
    }, 200);
    return () => {
      current = false;
      clearTimeout(timer);
    };
  }, [text]);
  return kinds.map((_, i) => (names[i] ?? []).filter((name) => name.toLowerCase().includes(text.toLowerCase())));
}
