// Sorts a table by the column that the URL names, as in ?sort=name, or ?sort=-name for descending order.

import { useRef } from "./ui.js";
import { currentRoute, setQuery } from "./router.js";

/**
 * The fields of a table's column that affect sorting.
 * @template [Row=never]
 * @typedef {{title: string, sort?: (row: Row) => string | number | null | undefined, end?: boolean}} Column
 */

/** The API returns each list in one order, so the browser must load a whole list to sort it. */
export const maxSortedRows = 1000;

const collator = new Intl.Collator(undefined, { numeric: true });

/** @param {Column} column */
const columnKey = (column) => column.title.toLowerCase().replace(/\W+/g, "-");

/**
 * Reports whether an order from the URL names the column.
 * @param {Column} column
 */
export const sortsBy = (column, order = "") => !!column.sort && columnKey(column) === order.replace(/^-/, "");

/**
 * Returns a sorted copy of the rows. Rows without a value come last in both directions.
 * @template Row
 * @param {Row[]} rows
 * @param {NonNullable<Column<Row>["sort"]>} valueOf
 * @param {boolean} descending
 */
function sortRows(rows, valueOf, descending) {
  const missing = (/** @type {unknown} */ v) => Number(!v && v !== 0);
  return rows
    .map((row) => ({ row, value: valueOf(row) }))
    .sort(({ value: a }, { value: b }) => {
      if (missing(a) || missing(b)) return missing(a) - missing(b);
      return (typeof a === "number" ? a - Number(b) : collator.compare(String(a), String(b))) * (descending ? -1 : 1);
    })
    .map(({ row }) => row);
}

/**
 * Returns the rows to display and the state of the column headers. A paginated list is sorted only
 * when all of its pages have loaded. A list with too many rows keeps the API's order.
 * @template Row
 * @param {string} param  The URL parameter that holds the order.
 * @param {Column<Row>[]} columns
 * @param {Row[]} rows
 * @param {import("./list.js").List} [list]
 * @param {number} [maxLength]  An upper bound on the length of the whole list.
 */
export function useSort(param, columns, rows, list, maxLength = Infinity) {
  const order = currentRoute.value.query[param] ?? "";
  const descending = order.startsWith("-");
  const chosen = columns.find((c) => sortsBy(c, order));
  // A refresh can drop later pages. Remember the list's length, so that they are not loaded again.
  const tooLong = useRef(false);
  if (!list || list.loading) tooLong.current = false;
  else if (list.ended) tooLong.current = rows.length > maxSortedRows;
  else tooLong.current ||= rows.length > maxSortedRows;
  // An order in the URL is attempted even if the list's length is unknown.
  const needsAllRows = !!chosen && !tooLong.current;
  const isKnownToFit = !tooLong.current && (!list || list.ended || maxLength <= maxSortedRows);
  const sorted = needsAllRows && (!list || list.ended);
  return {
    rows: sorted && chosen.sort ? sortRows(rows, chosen.sort, descending) : needsAllRows ? [] : rows,
    needsAllRows,
    loading: needsAllRows && !sorted,
    isSortable: isKnownToFit || needsAllRows,
    refused: !!chosen && tooLong.current,
    reset: () => setQuery({ [param]: undefined }),
    /** Returns the aria-sort value of a column. */
    direction: (/** @type {Column} */ c) =>
      sorted && c === chosen ? (descending ? "descending" : "ascending") : undefined,
    /** Cycles through both directions and the original order. Numbers and times start with the largest. */
    toggle: (/** @type {Column} */ c) => {
      const cycle = [columnKey(c), "-" + columnKey(c)];
      if (c.end) cycle.reverse();
      setQuery({ [param]: cycle[cycle.indexOf(order) + 1] });
    },
  };
}
