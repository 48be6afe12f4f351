// The parts that the pages in the Access area share.

import { html } from "../lib/ui.js";
import { CopyableCommand } from "../lib/action.js";
import { ErrorMessage, Loading } from "../lib/components.js";
import { openDialog } from "../lib/dialog.js";

/** @import { Children } from "../lib/ui.js" */

/** How often these pages reload, in milliseconds. The change stream does not cover all of their data. */
export const pollInterval = 5000;

/**
 * Renders a paginated list whose rows wrap, so that each row can have its own buttons.
 * @template Row
 * @param {import("../lib/list.js").List<Row>} list
 * @param {string} empty  The text to show if there are no rows.
 * @param {(row: Row) => Children} render
 */
export const itemList = (list, empty, render) =>
  html`${list.error && html`<${ErrorMessage} error=${list.error} retry=${list.reload} />`}
    ${list.loading && html`<${Loading} />`} ${list.ended && !list.rows.length && html`<p class="dim">${empty}</p>`}
    <ul class="items">
      ${list.rows.map(render)}
    </ul>
    ${
      !list.ended &&
      list.rows.length > 0 &&
      html`<button type="button" onClick=${() => list.show(0, list.rows.length)}>Show more</button>`
    }`;

/**
 * Shows a credential that was just created. The dashboard does not store it.
 * @param {string} title
 * @param {string} text  The credential, or a command that contains it.
 */
export const showOnce = (
  title,
  text,
  advice = "Copy it now. The cluster stores only a hash of the token, so you cannot see it again.",
) =>
  openDialog(
    title,
    (close) =>
      html`<p>${advice}</p>
        <${CopyableCommand} text=${text} />
        <footer><button type="button" class="primary" onClick=${() => close()}>Done</button></footer>`,
    { wide: true },
  );

/**
 * Returns the schema of a list of names or prefixes.
 * @param {string} title
 * @param {string} description
 */
export const patternList = (title, description) => ({ type: "array", items: { type: "string" }, title, description });
