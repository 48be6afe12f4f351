// A filter input that autocompletes parameter names and values from the OpenAPI document.

import { html, useEffect, useRef, useState } from "./ui.js";
import { findNames } from "./names.js";
import { filterParameters } from "./openapi.js";
import { parseTerms } from "./filter-syntax.js";
import { Icon } from "./icons.js";
import { useCommands } from "./shortcuts.js";

/** @import { FieldEvent } from "./ui.js" */

/** @typedef {{text: string, label: string, about: string}} Suggestion */

/**
 * Returns the completions at the caret, and the range of text that they replace.
 * @param {string} path
 * @param {string} text
 * @param {number} caret
 * @returns {Promise<{from: number, to: number, offers: Suggestion[]}>}
 */
async function suggestCompletions(path, text, caret) {
  const term = parseTerms(text).find((t) => t.from <= caret && caret <= t.to) ?? {
    name: "",
    value: "",
    from: caret,
    to: caret,
  };
  const parameters = await filterParameters(path);
  if (!term.name) {
    const names = parameters
      .filter((p) => p.name.startsWith(term.value.toLowerCase()))
      .map((p) => {
        const name = p.explode && p.schema?.type === "object" ? p.name + "." : p.name + "=";
        return { text: name, label: name, about: p.description?.split(". ")[0] ?? "" };
      });
    return { from: term.from, to: term.to, offers: names };
  }
  const p = parameters.find((x) => x.name === term.name);
  // In a comma-separated list, complete only the last value before the caret.
  const start = term.from + term.name.length + 1;
  const from = start + text.slice(start, caret).lastIndexOf(",") + 1;
  const typed = text.slice(from, caret).toLowerCase();
  const values =
    p?.schema?.enum?.map(String) ??
    p?.schema?.items?.enum?.map(String) ??
    (await findNames(term.name.replace("job_", ""), text.slice(from, caret)));
  const offers = values
    .filter((v) => v.toLowerCase().includes(typed) && v.toLowerCase() !== typed)
    .slice(0, 50)
    .map((v) => ({ text: v, label: v, about: "" }));
  return { from, to: term.to, offers };
}

/**
 * @param {object} props
 * @param {string} props.path  The list route to filter, such as "/v1/jobs".
 * @param {string} props.value
 * @param {(text: string) => void} props.onChange  Called on Enter, blur or clear, not on every keystroke.
 * @param {string} [props.placeholder]
 */
export function Filter({ path, value, onChange, placeholder = "state=failed queue=mail …" }) {
  const [text, setText] = useState(value);
  const [found, setFound] = useState(/** @type {{from: number, to: number, offers: Suggestion[]} | null} */ (null));
  const [at, setAt] = useState(-1);
  const input = useRef(/** @type {HTMLInputElement | null} */ (null));
  const turn = useRef(0);
  useEffect(() => setText(value), [value]);
  useCommands([{ label: "Filter", keys: "/", run: () => input.current?.focus() }]);

  const offer = async () => {
    const mine = ++turn.current;
    const field = input.current;
    if (!field) return;
    const next = await suggestCompletions(path, field.value, field.selectionStart ?? field.value.length).catch(
      () => null,
    );
    if (mine !== turn.current || document.activeElement !== field) return;
    setFound(next);
    setAt(-1);
  };
  const close = () => {
    turn.current++;
    setFound(null);
  };
  const commit = () => {
    close();
    onChange(text.trim());
  };
  const take = (/** @type {Suggestion} */ o) => {
    if (!found) return;
    const head = text.slice(0, found.from) + o.text;
    const isName = /[=.]$/.test(o.text);
    setText(head + text.slice(found.to));
    requestAnimationFrame(() => {
      input.current?.focus();
      input.current?.setSelectionRange(head.length, head.length);
      if (isName) void offer();
      else close();
    });
  };
  const onKeyDown = (/** @type {KeyboardEvent} */ e) => {
    const offers = found?.offers ?? [];
    const chosen = offers[at];
    if (e.key === "ArrowDown" && !found) void offer();
    else if (e.key === "ArrowDown") setAt(Math.min(offers.length - 1, at + 1));
    else if (e.key === "ArrowUp") setAt(Math.max(-1, at - 1));
    else if ((e.key === "Enter" || e.key === "Tab") && chosen) take(chosen);
    else if (e.key === "Enter") commit();
    else if (e.key === "Escape" && found) close();
    else return;
    e.preventDefault();
  };
  return html`<div class="filter">
    <${Icon} name="search" />
    <input
      ref=${input}
      type="text"
      role="combobox"
      aria-label="Filter"
      aria-autocomplete="list"
      aria-expanded=${!!found?.offers.length}
      aria-controls="filter-offers"
      aria-activedescendant=${at >= 0 ? "filter-offer-" + at : undefined}
      spellcheck=${false}
      autocapitalize="off"
      autocomplete="off"
      placeholder=${placeholder}
      value=${text}
      onInput=${(/** @type {FieldEvent} */ e) => {
        setText(e.target.value);
        void offer();
      }}
      onFocus=${offer}
      onBlur=${() => {
        close();
        if (text.trim() !== value) onChange(text.trim());
      }}
      onKeyDown=${onKeyDown}
    />
    ${
      text &&
      html`<button
        type="button"
        class="plain"
        aria-label="Clear filter"
        onClick=${() => {
          setText("");
          onChange("");
        }}
      >
        <${Icon} name="close" />
      </button>`
    }
    <ul id="filter-offers" role="listbox" aria-label="Suggestions" hidden=${!found?.offers.length}>
      ${found?.offers.map(
        (o, i) =>
          html`<li
            id=${"filter-offer-" + i}
            role="option"
            aria-selected=${i === at}
            onMouseDown=${(/** @type {Event} */ e) => {
              e.preventDefault();
              take(o);
            }}
          >
            <code>${o.label}</code> <small>${o.about}</small>
          </li>`,
      )}
    </ul>
  </div>`;
}
