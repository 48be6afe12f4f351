// Finds resources by name, for the command palette and for suggestions.

import { useEffect, useState } from "./ui.js";
import { hasPermission } from "./access.js";
import { get } from "./api.js";

/** The maximum number of names of one kind. */
const limit = 50;

/**
 * Returns one field of each row in a list, or nothing if the request fails.
 * @param {string} items
 * @param {Record<string, string | number | undefined>} query
 * @returns {Promise<string[]>}
 */
const load = (items, query, field = "name", path = "/v1/" + items) =>
  get(path, query).then(
    (list) => (list[items] ?? []).map((/** @type {any} */ row) => String(row[field])),
    () => [],
  );

/**
 * Searches a list that is sorted by name. The search by prefix finds a full name that many others contain.
 * @param {string} items
 * @param {string} [text]
 */
const search = (items, text) => [load(items, { text, limit }), load(items, { prefix: text, limit })];

/** @type {Record<string, (text?: string) => Promise<string[]>[]>} */
const sources = {
  queue: () => [load("queues", {})],
  type: (text) => [load("types", { text }, "type", "/v1/stats"), ...search("types", text)],
  schedule: (text) => search("schedules", text),
  workflow: (text) => search("workflows", text),
  agent: (text = "") =>
    ["", "*"].map((start) => load("agents", { selector: `id=${text && start + text}*`, limit }, "id")),
  batch: () => [load("batches", {}, "id")],
};

/**
 * Returns the names of one kind that contain the text, shortest first.
 * @param {string} kind
 * @param {string} text
 */
export async function findNames(kind, text) {
  if (!/^[\w.:@/-]{0,200}$/.test(text) || !hasPermission("view")) return []; // a narrowed role may not read these lists
  const found = await Promise.all(sources[kind]?.(text || undefined) ?? []);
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
