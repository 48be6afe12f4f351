// Requests to the node that served the page, and what they are for people who would rather type them.

import { signal } from "./ui.js";
import { parseJson } from "./json.js";

/**
 * @typedef {string | number | boolean | null | undefined} QueryValue
 * @typedef {object} ApiRequest  One request.
 * @property {string} method
 * @property {string} path  With everything in it that needs it encoded: see path().
 * @property {Record<string, QueryValue | string[]>} [query]  Lists are joined by commas; "", null and undefined are left out.
 * @property {unknown} [body]  Sent as JSON.
 * @property {string} [text]  Sent as it is, instead of body; headers say what it is.
 * @property {Record<string, string>} [headers]
 */

/** The namespace that everything is about, "default" at first. */
export const namespace = signal("default");

/** Counts answers that say that nobody is signed in; the shell asks for a token then. */
export const unauthorizedCount = signal(0);

/** What went wrong, as the API says it (RFC 9457), or that the node can't be reached. */
export class Problem extends Error {
  /** @param {Partial<import("./api_gen.js").Api<"Problem">> & {status: number}} p */
  constructor(p) {
    super(p.detail || p.title || `The node has answered with ${p.status}.`);
    this.name = "Problem";
    this.status = p.status;
    this.code = p.code || "";
    this.hint = p.hint || "";
    this.reference = p.reference || "";
    this.errors = p.errors || [];
    /** The node or its leader is away: the same request may succeed later. */
    this.temporary = [0, 502, 503, 504].includes(p.status);
  }
}

/**
 * Fills a path's template: path`/v1/jobs/${id}`.
 * @param {TemplateStringsArray} parts
 * @param {...(string | number)} values
 */
export const path = (parts, ...values) => String.raw({ raw: parts }, ...values.map((v) => encodeURIComponent(v)));

/** @param {ApiRequest["query"]} query */
export function queryString(query) {
  const all = Object.entries(query || {}).flatMap(([name, v]) => {
    if (v === undefined || v === null || v === "" || (Array.isArray(v) && v.length === 0)) return [];
    return `${encodeURIComponent(name)}=${encodeURIComponent(String(v)).replaceAll("%2C", ",")}`;
  });
  return all.length ? "?" + all.join("&") : "";
}

/**
 * Sends a request and returns the answer itself.
 * @param {ApiRequest} call
 * @param {AbortSignal} [signal]
 */
export async function fetchResponse(call, signal) {
  /** @type {RequestInit} */
  const init = {
    method: call.method,
    signal: signal ?? null,
    headers: { Accept: "application/json", ...call.headers },
  };
  const headers = /** @type {Record<string, string>} */ (init.headers);
  if (namespace.value !== "default" && !call.query?.["namespace"]) headers["Orrery-Namespace"] = namespace.value;
  if (call.body !== undefined) {
    headers["Content-Type"] = "application/json";
    init.body = JSON.stringify(call.body);
  }
  if (call.text !== undefined) init.body = call.text;
  let answer;
  try {
    answer = await fetch(call.path.slice(1) + queryString(call.query), init);
  } catch (err) {
    if (signal?.aborted) throw err;
    throw new Problem({ status: 0, detail: "The node can't be reached." });
  }
  if (answer.ok) return answer;
  const text = await answer.text();
  let problem = { status: answer.status };
  try {
    problem = { ...problem, ...JSON.parse(text) };
  } catch {
    // Something between here and the node has answered.
  }
  if (answer.status === 401) unauthorizedCount.value++;
  throw new Problem(problem);
}

/**
 * Sends a request and returns the JSON of its answer, null for none.
 * @param {ApiRequest} call
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export async function send(call, signal) {
  const text = await (await fetchResponse(call, signal)).text();
  return text ? parseJson(text) : null;
}

/**
 * Sends a GET and returns the answer itself, for texts, downloads and streams.
 * @param {string} path
 * @param {ApiRequest["query"]} [query]
 * @param {{accept?: string, signal?: AbortSignal, headers?: Record<string, string>}} [options]
 */
export const getResponse = (path, query, { accept = "*/*", signal, headers } = {}) =>
  fetchResponse({ method: "GET", path, query: query ?? {}, headers: { Accept: accept, ...headers } }, signal);

/**
 * @param {string} path
 * @param {ApiRequest["query"]} [query]
 * @param {AbortSignal} [signal]
 */
export const get = (path, query, signal) => send({ method: "GET", path, query: query ?? {} }, signal);

/**
 * As get, with the milliseconds that the node has searched for the answer: 0 when it doesn't say.
 * @param {string} path
 * @param {ApiRequest["query"]} query
 * @param {AbortSignal} signal
 * @returns {Promise<{data: any, cost: number}>}
 */
export async function getWithCost(path, query, signal) {
  const answer = await getResponse(path, query, { accept: "application/json", signal });
  const cost = /\bsearch;dur=([\d.]+)/.exec(answer.headers.get("Server-Timing") ?? "")?.[1];
  return { data: parseJson(await answer.text()), cost: Number(cost ?? 0) };
}

/** @param {string} text */
export const shellQuote = (text) => (/^[\w./:=@%+,-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`);

/**
 * The same request for a terminal.
 * @param {ApiRequest} call
 * @param {boolean} token  Whether the node wants one.
 */
export function curlCommand(call, token) {
  const words = ["curl"];
  if (call.method !== "GET" && !(call.method === "POST" && call.body !== undefined)) words.push("-X", call.method);
  const query = namespace.value === "default" ? call.query : { ...call.query, namespace: namespace.value };
  words.push(shellQuote(new URL(call.path.slice(1) + queryString(query), document.baseURI).href));
  if (token) words.push("-H", '"Authorization: Bearer $ORRERY_TOKEN"');
  for (const [name, value] of Object.entries(call.headers || {})) words.push("-H", shellQuote(`${name}: ${value}`));
  if (call.body !== undefined) words.push("--json", shellQuote(JSON.stringify(call.body)));
  if (call.text !== undefined) words.push("--data-binary", shellQuote(call.text));
  return words.join(" ");
}

/**
 * A line of the command orrery, with the namespace when it needs one.
 * @param {...(string | number)} words
 */
export function cliCommand(...words) {
  const where = namespace.value === "default" ? [] : ["--namespace", namespace.value];
  return ["orrery", ...words, ...where].map((w) => shellQuote(String(w))).join(" ");
}

/**
 * Returns flags of the command orrery, without those that are empty: {run_at: "1m"} is --run-at 1m.
 * @param {Record<string, unknown>} values
 */
export const cliFlags = (values) =>
  Object.entries(values).flatMap(([name, v]) => {
    if (v === undefined || v === "") return [];
    return ["--" + name.replaceAll("_", "-"), typeof v === "string" && name !== "payload" ? v : JSON.stringify(v)];
  });

/** Returns an id by which the cluster recognises a repeated request. crypto.randomUUID is missing without TLS. */
export const newRequestId = () => crypto.getRandomValues(new Uint32Array(4)).join("-");
