// Checks accessibility with axe.

import axe from "axe-core";

/**
 * Returns the accessibility violations that axe finds on the current page.
 * @param {import("playwright-core").Page} page
 * @param {object} [options]
 */
export async function violations(page, options) {
  // Inject axe through the DevTools protocol, because the page's Content Security Policy blocks
  // other scripts.
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  const run = `axe.run(${JSON.stringify({ preload: false, resultTypes: ["violations"], ...options })}).then((r) => r.violations)`;
  const found = /** @type {import("axe-core").Result[]} */ (await page.evaluate(run));
  return found.map((v) => `${page.url()} ${v.id}: ${v.nodes[0]?.html}`);
}
