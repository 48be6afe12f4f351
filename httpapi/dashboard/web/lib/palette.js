// The command palette, in which the user can search by name for pages, resources and currently available
// actions.

import { html, useEffect, useRef, useState } from "./ui.js";
import { openDialog } from "./dialog.js";
import { commands, formatShortcut } from "./shortcuts.js";
import { navigate, link } from "./router.js";
import { useNames } from "./names.js";
import { withTerm } from "./filter-syntax.js";
import { savedSearches } from "./saved-searches.js";
import { mayFollow } from "./link.js";

/** @import { FieldEvent } from "./ui.js" */

let isOpen = false;

export async function openPalette() {
  if (isOpen) return;
  isOpen = true;
  const run = await openDialog("Commands", (close) => html`<${Palette} close=${close} />`);
  isOpen = false;
  run?.();
}

/**
 * Returns the commands whose names contain every word of the text. If the text is a number, the
 * result also has a command that opens the job with that ID. Any other nonempty text adds a command
 * that searches the jobs for the text.
 * @param {string} text
 * @param {import("./shortcuts.js").Command[]} named  Commands that open the resources with matching names.
 * @returns {import("./shortcuts.js").Command[]}
 */
function matchCommands(text, named) {
  const words = text.toLowerCase().split(/\s+/).filter(Boolean);
  const search = (/** @type {string} */ filter) => () => navigate(link("jobs", { filter }));
  const saved = savedSearches.value.map((s) => ({ group: "Saved search", label: s.name, run: search(s.filter) }));
  const found = [...commands.value, ...(mayFollow(link("jobs")) ? saved : [])].filter((c) => {
    const name = `${c.group ?? ""} ${c.label}`.toLowerCase();
    return words.every((w) => name.includes(w));
  });
  found.push(...named);
  const query = text.trim();
  const id = /^(?:job )?#?(\d+)$/i.exec(query)?.[1];
  if (id && mayFollow(link(["jobs", id])))
    found.unshift({ label: `Job ${id}`, run: () => navigate(link(["jobs", id])) });
  else if (query && mayFollow(link("jobs")))
    found.push({ label: `Search jobs for “${query}”`, run: search(withTerm("", "text", query)) });
  return found;
}

/**
 * Returns commands that open the resources whose names contain the text, up to five of each kind.
 * @param {string} text
 */
function useNameCommands(text) {
  const groups = text ? ["Queue", "Type", "Schedule", "Workflow", "Agent"] : [];
  const kinds = groups.map((group) => group.toLowerCase());
  return useNames(kinds, text).flatMap((names, i) =>
    names
      .slice(0, 5)
      .map((label) => ({ group: groups[i] ?? "", label, run: () => navigate(link([kinds[i] + "s", label])) })),
  );
}

/** @param {{close: (run?: () => void) => void}} props */
function Palette({ close }) {
  const [text, setText] = useState("");
  const [at, setAt] = useState(0);
  const list = useRef(/** @type {HTMLElement | null} */ (null));
  const found = matchCommands(text, useNameCommands(text.trim()));
  useEffect(
    () => list.current?.querySelector("[aria-selected=true]")?.scrollIntoView({ block: "nearest" }),
    [at, text],
  );
  const onKeyDown = (/** @type {KeyboardEvent} */ e) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (step) setAt((at + step + found.length) % Math.max(1, found.length));
    else if (e.key === "Enter") close(found[at]?.run);
    else return;
    e.preventDefault();
  };
  return html`<div class="palette">
    <input
      autofocus
      role="combobox"
      aria-label="Search commands, pages and jobs"
      aria-expanded="true"
      aria-controls="palette-list"
      aria-activedescendant=${found.length ? "palette-" + at : undefined}
      placeholder="Type a command, page, name or job ID…"
      value=${text}
      onInput=${(/** @type {FieldEvent} */ e) => {
        setText(e.target.value);
        setAt(0);
      }}
      onKeyDown=${onKeyDown}
    />
    <ul id="palette-list" role="listbox" aria-label="Commands" ref=${list}>
      ${found.map(
        (c, i) =>
          html`<li id=${"palette-" + i} role="option" aria-selected=${i === at} onClick=${() => close(c.run)}>
            <span>${c.group && html`<small>${c.group}</small> `}${c.label}</span>
            ${c.keys && html`<span>${formatShortcut(c.keys).map((k) => html`<kbd>${k}</kbd>`)}</span>`}
          </li>`,
      )}
    </ul>
  </div>`;
}
