// A hash-based router. The route is stored in the URL fragment, so the dashboard works even if a
// proxy serves it under a path prefix.

import { batch, effect, loadPreference, savePreference, signal, untracked } from "./ui.js";
import { namespace } from "./api.js";
import { closeDialogs } from "./dialog.js";
import { confirmLeave } from "./unsaved.js";
import { restoreScroll, scrollPositions } from "./scroll.js";
import { restoreSsoRoute } from "./sso.js";

/** @typedef {{path: string, query: Record<string, string>}} Route */

/** @returns {Route} */
export function parseRoute(hash = location.hash) {
  const [path = "", query = ""] = hash.replace(/^#\/?/, "").split("?", 2);
  return { path, query: Object.fromEntries(new URLSearchParams(query)) };
}

restoreSsoRoute();

/** Returns the namespace in the address bar, or undefined if it is missing or malformed. */
const linkedNamespace = () => parseRoute().query["namespace"]?.match(/^\w[\w.-]*$/)?.[0];
namespace.value = linkedNamespace() ?? loadPreference("namespace", "default");

/** The route in the address bar. */
export const currentRoute = signal(parseRoute());

/** The index of the displayed history entry. Each entry stores its index in history.state. */
let entryIndex = Number(history.state?.index ?? 0);
let entryHash = "";

/** The scroll positions of the history entries that the user has left, by index. */
const savedScroll = /** @type {Map<number, Map<string, number>>} */ (new Map());

/** Browsers keep at most this many history entries for a tab. */
const maxEntries = 100;

/** Writes the current route and its index to the history entry. */
function writeEntry() {
  history.replaceState({ index: entryIndex }, "", link(currentRoute.value.path, currentRoute.value.query));
  entryHash = location.hash;
}
effect(() => {
  savePreference("namespace", namespace.value);
  untracked(writeEntry);
});

// This event fires for links as well as for the Back and Forward buttons.
addEventListener("popstate", () => {
  // A link adds an entry that has no state. A link to the current URL replaces the entry instead.
  const index = history.state?.index ?? entryIndex + (location.hash === entryHash ? 0 : 1);
  if (index === entryIndex && location.hash === entryHash) return writeEntry();
  const route = parseRoute();
  const selected = linkedNamespace() ?? namespace.value;
  const leavesPage = route.path !== currentRoute.value.path || selected !== namespace.value;
  if (leavesPage && !confirmLeave()) return index === entryIndex ? writeEntry() : history.go(entryIndex - index);
  if (leavesPage) closeDialogs();
  savedScroll.set(entryIndex, scrollPositions()).delete(entryIndex - maxEntries);
  restoreScroll(history.state ? savedScroll.get(index) : undefined);
  entryIndex = index;
  batch(() => {
    currentRoute.value = route;
    namespace.value = selected;
  });
  writeEntry();
});

/**
 * Returns the URL of a page, as in link("jobs", {filter: "state=failed"}). If path is an array,
 * each segment is percent-encoded.
 * @param {string | (string | number)[]} path
 * @param {Record<string, string | undefined>} [query]
 * @param {string} [inNamespace]  The default is the selected namespace.
 */
export function link(path, query, inNamespace = namespace.value) {
  // Encode the name "new" as "%6Eew". Otherwise a link to a schedule named "new" would be
  // schedules/new, which opens the form for creating a schedule.
  const encode = (/** @type {string | number} */ p) => (p === "new" ? "%6Eew" : encodeURIComponent(p));
  const parts = Array.isArray(path) ? path.map(encode).join("/") : path;
  const given = Object.entries({ ...query, namespace: inNamespace }).filter((e) => e[1]);
  const text = new URLSearchParams(/** @type {[string, string][]} */ (given)).toString();
  return "#/" + parts + (text ? "?" + text : "");
}

/**
 * Navigates to a page.
 * @param {string} to  A URL returned by link.
 */
export function navigate(to) {
  location.hash = to;
}

/**
 * Opens the current page in another namespace.
 * @param {string} name
 */
export const switchNamespace = (name) => navigate(link(currentRoute.value.path, currentRoute.value.query, name));

/**
 * Updates the current page's query parameters without adding a history entry.
 * @param {Record<string, string | undefined>} change
 */
export function setQuery(change) {
  history.replaceState(history.state, "", link(currentRoute.value.path, { ...currentRoute.value.query, ...change }));
  entryHash = location.hash;
  currentRoute.value = parseRoute();
}

/**
 * Finds the first page whose pattern matches the path. An example of a pattern is "jobs/:id".
 * Returns the page and the path parameters, or null if no page matches.
 * @template {{path: string}} P
 * @param {P[]} pages
 * @param {string} path
 * @returns {{page: P, params: Record<string, string>} | null}
 */
export function matchPage(pages, path) {
  const parts = path.split("/");
  for (const page of pages) {
    const want = page.path.split("/");
    if (want.length !== parts.length) continue;
    /** @type {Record<string, string>} */
    const params = {};
    const fits = want.every((w, i) => {
      const part = parts[i] ?? "";
      if (!w.startsWith(":")) return w === part;
      try {
        params[w.slice(1)] = decodeURIComponent(part);
      } catch {
        return false;
      }
      return part !== "";
    });
    if (fits) return { page, params };
  }
  return null;
}
