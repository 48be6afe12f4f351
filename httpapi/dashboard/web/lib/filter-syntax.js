// The filter grammar of the API, as people type it: state=failed,timed_out queue=mail text="a b". Blanks stand where an
// address has &, and a word without a name is a text to search for.

/** @typedef {{name: string, value: string, from: number, to: number}} Term */

/**
 * Takes a text apart, with the place of each term in it.
 * @param {string} text
 * @returns {Term[]}
 */
export function parseTerms(text) {
  const found = [];
  for (const m of text.matchAll(/(?:([^\s=&"]+)=)?("(?:[^"]*)(?:"|$)|[^\s&"]*)/g)) {
    if (!m[0]) continue;
    const value = (m[2] ?? "").replace(/^"|"$/g, "");
    found.push({ name: m[1] ?? "", value, from: m.index, to: m.index + m[0].length });
  }
  return found;
}

/**
 * The parameters of a request for a text.
 * @param {string} text
 * @returns {Record<string, string>}
 */
export function toQuery(text) {
  /** @type {Record<string, string>} */
  const query = {};
  for (const { name, value } of parseTerms(text)) {
    const key = name || "text";
    query[key] = query[key] === undefined ? value : query[key] + (key === "text" ? " " : ",") + value;
  }
  return query;
}

/**
 * The text for one more condition, or another value of one that is there.
 * @param {string} text
 * @param {string} name
 * @param {string} value  "" takes the condition away.
 */
export function withTerm(text, name, value) {
  const rest = parseTerms(text)
    .filter((t) => t.name !== name)
    .map((t) => text.slice(t.from, t.to));
  return (value ? [...rest, `${name}=${/\s/.test(value) ? `"${value}"` : value}`] : rest).join(" ");
}
