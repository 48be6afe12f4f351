// Finds queues, job types, schedules, workflows and agents by name, for the command palette.

import { useEffect, useMemo, useState } from "./ui.js";
import { hasPermission } from "./access.js";
import { get } from "./api.js";
import { link, navigate } from "./router.js";

/** The maximum number of results of each kind. */
const limit = 5;

/**
 * Each source is a list route. A source without `search` is loaded once. The others can be too large
 * for that, so the node searches them.
 * @type {{group: string, items: string, path?: string, query?: Record<string, number>, search?: (text: string) => Record<string, string>}[]}
 */
const sources = [
  { group: "Queue", items: "queues" },
  { group: "Type", items: "types", path: "/v1/stats" },
  { group: "Type", items: "types", search: (prefix) => ({ prefix }) },
  { group: "Schedule", items: "schedules", search: (prefix) => ({ prefix }) },
  { group: "Schedule", items: "schedules", search: (text) => ({ text }) },
  { group: "Workflow", items: "workflows", query: { limit: 500 } },
  { group: "Workflow", items: "workflows", search: (prefix) => ({ prefix }) },
  { group: "Agent", items: "agents", search: (text) => ({ selector: `id=*${text}*` }) },
];

/**
 * Returns the names in a source, or none if the request fails.
 * @param {(typeof sources)[number]} source
 * @param {string} text
 * @returns {Promise<string[]>}
 */
const loadNames = ({ items, path = "/v1/" + items, query, search }, text) =>
  get(path, search ? { ...search(text), limit: 10 * limit } : query).then(
    (list) =>
      (list[items] ?? []).map((/** @type {any} */ row) => (items === "agents" ? row.id : (row.name ?? row.type))),
    () => [],
  );

/**
 * Returns commands that open the resources whose names contain the text.
 * @param {string} text
 * @returns {import("./shortcuts.js").Command[]}
 */
export function useNameCommands(text) {
  const [names, setNames] = useState(/** @type {string[][]} */ ([]));
  const loadedOnce = useMemo(() => /** @type {Promise<string[]>[]} */ ([]), []);
  const isName = /^[\w.:@/-]+$/.test(text);
  useEffect(() => {
    if (!isName || !hasPermission("view")) return; // a narrowed role may not read these lists
    let current = true;
    const timer = setTimeout(async () => {
      const found = await Promise.all(
        sources.map((s, i) => (s.search ? loadNames(s, text) : (loadedOnce[i] ??= loadNames(s, text)))),
      );
      if (current) setNames(found);
    }, 200);
    return () => {
      current = false;
      clearTimeout(timer);
    };
  }, [text]);
  if (!isName) return [];
  return [...new Map(sources.map((s) => [s.group, s.items]))].flatMap(([group, items]) =>
    [...new Set(names.filter((_, i) => sources[i]?.group === group).flat())]
      .filter((name) => name.toLowerCase().includes(text.toLowerCase()))
      .sort((a, b) => a.length - b.length)
      .slice(0, limit)
      .map((label) => ({ group, label, run: () => navigate(link([items, label])) })),
  );
}
