// Links that never lead to a page that the user may not open.

import { html } from "./ui.js";
import { sitemap } from "./sitemap.js";
import { hasPermission } from "./access.js";
import { link, matchPage, navigate, parseRoute } from "./router.js";

/** @import { Children } from "./ui.js" */

/**
 * @param {import("./sitemap.js").Page} page
 * @param {Record<string, string>} [params]
 */
export const mayOpen = ({ needs = "view", on }, params = {}) =>
  hasPermission(needs, typeof on === "function" ? on(params) : on);

/** @param {string} href  A URL returned by link. */
export function mayFollow(href) {
  const found = matchPage(sitemap.pages, parseRoute(href).path);
  return !!found && mayOpen(found.page, found.params);
}

/**
 * Renders a link to a page. If the user may not open the page, it renders only the link's text, or
 * nothing if the link is optional.
 * @param {{href: string, optional?: boolean, children: Children}} props
 */
export function Link({ optional, children, ...attributes }) {
  if (mayFollow(attributes.href)) return html`<a ...${attributes}>${children}</a>`;
  return optional ? null : html`<span>${children}</span>`;
}

/**
 * Opens a list, such as "queues", or the start page if the user may not open the list.
 * @param {string} path
 */
export const returnToList = (path) => navigate(link(mayFollow(link(path)) ? path : ""));
