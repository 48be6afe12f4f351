// A virtualized table that renders only the visible rows. The arrow keys move between rows. The
// Enter key opens the current row, and the Space key selects it.

import { cx, html, useEffect, useId, useRef, useState } from "./ui.js";
import { ErrorMessage, Loading } from "./components.js";
import { formatNumber } from "./format.js";
import { maxSortedRows, useSort } from "./table-sort.js";
import { fieldOf } from "./json.js";

/** @import { Children } from "./ui.js" */

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => Children} cell
 * @property {(row: Row) => Children} [note]  Returns the cell's second line, which makes every row taller.
 * @property {Children} [head]  The content to show instead of the title.
 * @property {(row: Row) => string | number | null | undefined} [sort]  Returns the value to sort by. If it is
 *   omitted, the column is not sortable.
 * @property {string} [width]  A CSS grid track size, such as "7rem" or "2fr". The default is "1fr".
 * @property {boolean} [end]  Whether to align the content to the end of the cell, as for numbers.
 * @property {boolean} [wide]  Whether the column is secondary. Narrow screens show it last, if it fits.
 */

/** The heights of a row in pixels. They must match .row in style.css. */
const [lineHeight, cardHeight] = [36, 76];
const noteHeight = 18;

/** On a narrow screen, each row is a card with three lines. */
const narrowScreen = matchMedia("(max-width: 760px)");

// Until the user focuses a control, the first table on the screen receives the arrow keys and Enter.
addEventListener("keydown", (e) => {
  const idle = { ArrowDown: "body, main, a, button", ArrowUp: "body, main", Enter: "body, main" }[e.key];
  if (!idle || [e.defaultPrevented, e.altKey, e.ctrlKey, e.metaKey].includes(true)) return;
  if (!document.activeElement?.matches(idle) || document.querySelector("dialog[open]")) return;
  const first = document.querySelector("main .table:has(.rows)");
  if (!(first instanceof HTMLElement)) return;
  const { top, bottom } = first.getBoundingClientRect();
  if (bottom < 0 || top > innerHeight) return;
  e.preventDefault();
  first.focus();
  first.dispatchEvent(new KeyboardEvent("keydown", { key: e.key }));
});

/** @param {Column<never>} c */
const cellClass = (c) => cx(c.end && "end", c.wide && "wide", c.wide && /^[2-9]fr$/.test(c.width ?? "") && "long");

/** @param {Children} note */
const renderNote = (note) =>
  html`<small class="note" title=${typeof note === "string" ? note : undefined}>${note}</small>`;

/** @param {string} [width] */
const gridTrack = (width = "1fr") => (width.endsWith("fr") ? `minmax(0,${width})` : width);

/**
 * @template Row
 * @typedef {object} TableProps
 * @property {string} label  The table's accessible name.
 * @property {Column<Row>[]} columns
 * @property {Row[]} rows
 * @property {(row: Row) => string} rowKey
 * @property {(row: Row) => void} [onOpen]
 * @property {boolean} [selectable]  Whether the user can select rows, which needs a list.
 * @property {import("./list.js").List} [list]  The source of the rows, if they are paginated.
 * @property {number | undefined} [maxLength]  An upper bound on the length of a paginated list. Without it, the
 *   list is sortable only after its last page has loaded.
 * @property {Children} [empty]  The content to show when there are no rows.
 * @property {string} [sortParam]  The URL parameter for the order, if the page has several sortable tables.
 */

/**
 * Renders a table. Unlike a tag in a template, this call passes the type of the rows to the columns.
 * @template {object} Row
 * @param {TableProps<Row>} props
 */
export const table = (props) => html`<${Table} ...${props} />`;

/**
 * @template {object} Row
 * @param {TableProps<Row>} props
 */
function Table({ label, columns, rows: given, rowKey, onOpen, selectable, list, maxLength, empty, sortParam }) {
  const selection = selectable ? list?.selection : undefined;
  const isSelected = (/** @type {string} */ key) => selection && (selection.all || selection.keys.has(key));
  const sort = useSort(sortParam ?? "sort", columns, given, list, maxLength);
  const { rows } = sort;
  // Deselecting one of all matching rows selects the others, so they must have been loaded.
  const needsAllRows = sort.needsAllRows || !!selection?.all;
  const isSelectionFixed = !!selection?.all && !list?.ended;
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  const [view, setView] = useState({ top: 0, height: 800 });
  const [active, setActive] = useState(/** @type {string | null} */ (null));
  const id = useId();
  const hasNotes = columns.some((c) => c.note);
  const rowHeight = (narrowScreen.matches ? cardHeight : lineHeight) + (hasNotes ? noteHeight : 0);
  const first = Math.max(0, Math.floor(view.top / rowHeight) - 5);
  const last = Math.min(rows.length, Math.ceil((view.top + view.height) / rowHeight) + 5);

  useEffect(() => {
    const element = box.current;
    if (!element) return;
    const measure = () => setView({ top: element.scrollTop, height: element.clientHeight });
    const observer = new ResizeObserver(measure);
    observer.observe(element);
    element.addEventListener("scroll", measure, { passive: true });
    return () => {
      observer.disconnect();
      element.removeEventListener("scroll", measure);
    };
  }, []);
  useEffect(() => {
    if (needsAllRows) list?.show(0, maxSortedRows);
    else list?.show(Math.floor(view.top / rowHeight), Math.ceil((view.top + view.height) / rowHeight));
  }, [view, given, needsAllRows]);

  const toggle = (/** @type {Row} */ row) => {
    if (isSelectionFixed) return;
    const next = new Set(selection?.all ? rows.map(rowKey) : selection?.keys);
    const key = rowKey(row);
    if (!next.delete(key)) next.add(key);
    selection?.set(next);
  };
  const onKeyDown = (/** @type {KeyboardEvent} */ e) => {
    if (e.target !== box.current) return;
    const at = rows.findIndex((r) => rowKey(r) === active);
    const page = Math.floor(view.height / rowHeight) - 1;
    const to = {
      ArrowDown: at + 1,
      ArrowUp: at - 1,
      PageDown: at + page,
      PageUp: at - page,
      Home: 0,
      End: rows.length - 1,
    }[e.key];
    const i = Math.max(0, Math.min(rows.length - 1, to ?? at));
    const row = rows[i];
    if (!row) return;
    if (to !== undefined) {
      setActive(rowKey(row));
      const { top, height } = view;
      const head = lineHeight;
      if (i * rowHeight < top) box.current?.scrollTo({ top: i * rowHeight });
      else if ((i + 1) * rowHeight + head > top + height)
        box.current?.scrollTo({ top: (i + 1) * rowHeight + head - height });
    } else if (e.key === "Enter") onOpen?.(row);
    else if (e.key === " " && at >= 0 && selection) toggle(row);
    else return;
    e.preventDefault();
    e.stopPropagation();
  };
  const tick = selection ? "2.2rem " : "";
  const firstId = fieldOf(rows[0], "id");
  // IDs have 13 or more digits after a restore.
  const idWidth = `max(5rem, ${String(firstId).length * 0.65}rem)`;
  const track = (/** @type {Column<Row>} */ c) => (c.title === "ID" && Number(firstId) ? idWidth : gridTrack(c.width));
  const style = {
    "--tracks": tick + columns.map(track).join(" "),
  };
  const notice =
    (list?.error && html`<${ErrorMessage} error=${list.error} retry=${list.reload} />`) ||
    ((list?.loading || sort.loading) && html`<${Loading} />`) ||
    (!rows.length && html`<div class="empty">${list && !list.ended ? "Searching…" : (empty ?? "No results.")}</div>`);
  const activeAt = rows.findIndex((r) => rowKey(r) === active);
  const header = (/** @type {Column<Row>} */ c) =>
    html`<span role="columnheader" aria-sort=${sort.direction(c)} class=${cx(c.end && "end", c.wide && "wide")}>
      ${c.sort && sort.isSortable ? html`<button type="button" class="sort" aria-label=${"Sort by " + c.title} onClick=${() => sort.toggle(c)}>${c.title}</button>` : (c.head ?? c.title)}
    </span>`;
  const grid = html`<div
    class=${cx("table", hasNotes && "has-notes")}
    role="grid"
    tabindex="0"
    aria-label=${label}
    aria-rowcount=${rows.length + 1}
    aria-multiselectable=${!!selection}
    aria-activedescendant=${activeAt >= first && activeAt < last ? `${id}-${activeAt}` : undefined}
    ref=${box}
    style=${style}
    onKeyDown=${onKeyDown}
  >
    <div class="row head" role="row" aria-rowindex="1">
      ${tick && html`<span role="columnheader"><span class="hidden">Selected</span></span>`} ${columns.map(header)}
    </div>
    ${
      rows.length > 0 &&
      html`<div class="rows" role="rowgroup" style=${{ height: rows.length * rowHeight + "px" }}>
        ${rows.slice(first, last).map((row, n) => {
          const i = first + n;
          const key = rowKey(row);
          return html`<div
            key=${key}
            id=${`${id}-${i}`}
            class=${cx("row", key === active && "active", onOpen && "opens")}
            role="row"
            aria-rowindex=${i + 2}
            aria-selected=${isSelected(key)}
            style=${{ transform: `translateY(${i * rowHeight}px)` }}
            onClick=${(/** @type {MouseEvent} */ e) => {
              setActive(key);
              if (!(/** @type {Element} */ (e.target).closest("a, button, input")) && !getSelection()?.toString())
                onOpen?.(row);
            }}
          >
            ${
              tick &&
              html`<span role="gridcell">
                <input
                  type="checkbox"
                  tabindex="-1"
                  aria-label=${"Select " + key}
                  checked=${isSelected(key)}
                  disabled=${isSelectionFixed}
                  title=${isSelectionFixed ? "Too many rows are selected to leave one out. Narrow the filter." : undefined}
                  onChange=${() => toggle(row)}
                />
              </span>`
            }
            ${columns.map((c) => html`<span role="gridcell" class=${cellClass(c)} data-label=${c.title}>${c.cell(row)}${c.note && renderNote(c.note(row))}</span>`)}
          </div>`;
        })}
      </div>`
    }
    ${notice && html`<div role="row"><div role="gridcell">${notice}</div></div>`}
  </div>`;
  const refusal = html`<p class="card why waiting" role="status">
    ${`This list is not sorted, because it has more than ${formatNumber(maxSortedRows)} rows. Narrow it with a filter first. `}
    <button type="button" class="small" onClick=${sort.reset}>Dismiss</button>
  </p>`;
  return [sort.refused && refusal, grid];
}
