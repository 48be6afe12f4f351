// Shows the diff between a workflow version and the previous version.

import { html } from "../lib/ui.js";
import { path } from "../lib/api.js";
import { useResource } from "../lib/resource.js";
import { loaded } from "../lib/components.js";

/**
 * Maps the first character of a unified diff line to a CSS class.
 * @type {Record<string, string>}
 */
const diffLineClasses = { "+": "new", "-": "gone", "@": "dim" };

/** @param {{name: string, version: number}} props */
export function Diff({ name, version }) {
  const response = useResource(path("/v1/workflows/{name}/diff", name), { query: { to: version } });
  const line = (/** @type {string} */ text) =>
    html`<span class=${diffLineClasses[text.charAt(0)]}>${text}${"\n"}</span>`;
  return loaded(response, ({ diff }) =>
    diff
      ? html`<pre class="diff" tabindex="0">${diff.slice(diff.indexOf("@@")).split("\n").map(line)}</pre>`
      : html`<p class="dim">No changes.</p>`,
  );
}
