// The button and the dialog for saved searches.

import { html, useState } from "../lib/ui.js";
import { openDialog } from "../lib/dialog.js";
import { Icon } from "../lib/icons.js";
import { savedSearches, storeSearches } from "../lib/saved-searches.js";

/** @import { FieldEvent } from "../lib/ui.js" */

/** @param {{filter: string, onChange: (text: string) => void}} props */
export function SavedSearchesButton({ filter, onChange }) {
  const open = async () => {
    const chosen = await openDialog(
      "Saved searches",
      (close) => html`<${SavedSearchesDialog} filter=${filter} close=${close} />`,
    );
    if (chosen !== undefined) onChange(chosen);
  };
  const known = filter && savedSearches.value.find((s) => s.filter === filter);
  return html`<button type="button" aria-pressed=${!!known} onClick=${open}>
    <${Icon} name="star" />${known ? known.name : "Saved searches"}
  </button>`;
}

/** @param {{filter: string, close: (filter?: string) => void}} props */
function SavedSearchesDialog({ filter, close }) {
  const [name, setName] = useState("");
  const save = (/** @type {Event} */ e) => {
    e.preventDefault();
    storeSearches(
      [...savedSearches.value.filter((s) => s.name !== name), { name, filter }].sort((a, b) =>
        a.name.localeCompare(b.name),
      ),
    );
    close();
  };
  return html`<ul class="saved">
      ${savedSearches.value.map(
        (s) =>
          html`<li>
            <button type="button" class="plain" onClick=${() => close(s.filter)}>
              <b>${s.name}</b> <code>${s.filter}</code>
            </button>
            <button
              type="button"
              class="plain"
              aria-label=${`Delete ${s.name}`}
              onClick=${() => storeSearches(savedSearches.value.filter((x) => x !== s))}
            >
              <${Icon} name="close" />
            </button>
          </li>`,
      )}
    </ul>
    ${
      filter
        ? html`<form onSubmit=${save}>
            <label class="field">
              <span>Save <code>${filter}</code> as</span>
              <input
                required
                autofocus
                maxlength="60"
                value=${name}
                onInput=${(/** @type {FieldEvent} */ e) => setName(e.target.value)}
              />
            </label>
            <footer>
              <button class="primary">${savedSearches.value.some((s) => s.name === name) ? "Replace" : "Save"}</button>
            </footer>
          </form>`
        : html`<p class="dim">Enter a filter to save it here. Saved searches also appear in the command palette.</p>`
    }`;
}
