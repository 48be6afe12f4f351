// The pages and the menu, for the modules that link to them. Pages import those modules, so app.js
// registers the table instead of this module importing it.

/**
 * @typedef {object} Page
 * @property {string} path  The part of the URL after "#/". Segments that start with a colon are parameters.
 * @property {() => Promise<{default: (props: {params: Record<string, string>, query: Record<string, string>}) => unknown}>} load
 * @property {string} title
 * @property {string} [keys]  The keyboard shortcut that opens the page.
 * @property {string} [needs]  The permission required to open the page. The default is "view", and "" means none.
 * @property {Target | ((params: Record<string, string>) => Target)} [on]  What the permission is needed for. The
 *   default is the whole namespace.
 */
/** @typedef {import("./roles.js").Target} Target */

/**
 * An entry of the menu. It lists the paths of the pages that are its tabs.
 * @typedef {{title: string, icon: import("./icons.js").IconName, paths: string[]}} Section
 */

/** @type {{pages: Page[], sections: Section[]}} */
export let sitemap;

/**
 * Registers the pages. Call it before anything is rendered.
 * @param {typeof sitemap} all
 */
export function setSitemap(all) {
  sitemap = all;
}
