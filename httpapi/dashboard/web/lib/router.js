// Which page is shown: the part of the address after the #, so that the page works behind any path of a proxy.

import { signal } from "./ui.js";

/** @typedef {{path: string, query: Record<string, string>}} Route */

/** @returns {Route} */
function parseLocation() {
  const [path = "", query = ""] = location.hash.replace(/^#\/?/, "").split("?", 2);
  return { path, query: Object.fromEntries(new URLSearchParams(query)) };
}

/** Where the reader is. */
export const currentRoute = signal(parseLocation());
addEventListener("hashchange", () => (currentRoute.value = parseLocation()));

/**
 * The address of a page: link("jobs", {state: "failed"}). Parts of the path are encoded when given as a list.
 * @param {string | (string | number)[]} path
 * @param {Record<string, string | undefined>} [query]
 */
export function link(path, query) {
  // What is called "new" must not lead to the form at schedules/new.
  const encode = (/** @type {string | number} */ p) => (p === "new" ? "%6Eew" : encodeURIComponent(p));
  const parts = Array.isArray(path) ? path.map(encode).join("/") : path;
  const given = Object.entries(query || {}).filter((e) => e[1]);
  const text = new URLSearchParams(/** @type {[string, string][]} */ (given)).toString();
  return "#/" + parts + (text ? "?" + text : "");
}

/**
 * Goes to a page.
 * @param {string} to  As link returns it.
 */
export function navigate(to) {
  location.hash = to;
}

/**
 * Changes the query of the page that is shown, without a new entry in the history.
 * @param {Record<string, string | undefined>} change
 */
export function setQuery(change) {
  history.replaceState(null, "", link(currentRoute.value.path, { ...currentRoute.value.query, ...change }));
  currentRoute.value = parseLocation();
}

/**
 * Finds the page for a path, with its parameters: "jobs/:id".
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
