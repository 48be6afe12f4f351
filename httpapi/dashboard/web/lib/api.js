// Sends API requests to the node that served the page, and formats requests as curl and CLI
// commands.

import { signal } from "./ui.js";
import { adviceText } from "./advice-kinds.js";
import { unwrapEnvelope } from "./envelope.js";
import { parseJson } from "./json.js";
import { uploadFile } from "./upload.js";

/** @import { ApiRequest, BodyOf, ExpandedPath, Method, Path, PathValues, Pattern, QueryOf, ResponseOf } from "./routes.js" */

/** The selected namespace, which applies to every request. */
export const namespace = signal("default");

/**
 * Counts the responses with status 401. After each one, the dashboard reloads the session, and
 * shows the sign-in page if the token is no longer valid.
 */
export const unauthorizedCount = signal(0);

/** True if the latest read may be stale, because the node cannot catch up with a leader. */
export const stale = signal(false);

/** An API error (RFC 9457 problem details). A status of 0 means that the node was unreachable. */
export class Problem extends Error {
  /** @param {Partial<import("./api_gen.js").Api<"Problem">> & {status: number, retryAfter?: number}} p */
  constructor(p) {
    super(p.detail || p.title || `The node returned HTTP status ${p.status}.`);
    this.name = "Problem";
    this.status = p.status;
    this.code = p.code || "";
    // The hint of a timeout is about request IDs, which mutate takes care of.
    this.hint = p.code === "timeout" ? "" : adviceText({ text: p.hint ?? "", parts: p.hint_parts });
    this.hintParts = p.hint_parts || [];
    this.reference = p.reference || "";
    this.errors = p.errors || [];
    /** The minimum delay before a retry, in milliseconds. */
    this.retryAfter = p.retryAfter ?? 0;
    /** True if the error is temporary because the node or the leader is unavailable. */
    this.temporary = [0, 502, 503, 504].includes(p.status);
    /** True if a write that failed with this error may still have been applied. An error with no code is a proxy's. */
    this.mayHaveTakenEffect = this.temporary && (p.status !== 503 || ["", "timeout"].includes(this.code));
  }
}

/**
 * Returns the milliseconds to wait after an error: the backoff, or a longer delay that the response requested.
 * @param {unknown} err
 * @param {number} backoff
 */
export const retryDelay = (err, backoff) => Math.max(backoff, err instanceof Problem ? err.retryAfter : 0);

/**
 * Replaces the parameters of a route's pattern with percent-encoded values, as in
 * path("/v1/jobs/{id}", 42).
 * @template {Pattern} P
 * @param {P} pattern
 * @param {PathValues<P>} values
 */
export function path(pattern, ...values) {
  const expanded = String.raw({ raw: pattern.split(/\{\w+\}/) }, ...values.map(encodeURIComponent));
  return /** @type {ExpandedPath<P>} */ (expanded);
}

/**
 * Describes a request without sending it. The route determines the types of its query, body and response.
 * @template {Method} M
 * @template {Path<M>} P
 * @param {M} method
 * @param {P} path
 * @param {{query?: QueryOf<M, P> | undefined, body?: NoInfer<BodyOf<M, P>> | undefined} & Pick<ApiRequest, "text" | "file" | "headers">} [options]
 * @returns {ApiRequest<ResponseOf<M, P>>}
 */
export const request = (method, path, options) => ({ method, path, ...options });

/** @param {ApiRequest["query"]} query */
export function queryString(query) {
  const all = Object.entries(query || {}).flatMap(([name, v]) => {
    if (v === undefined || v === null || v === "" || (Array.isArray(v) && v.length === 0)) return [];
    return `${encodeURIComponent(name)}=${encodeURIComponent(String(v)).replaceAll("%2C", ",")}`;
  });
  return all.length ? "?" + all.join("&") : "";
}

/**
 * Sends a request and returns the raw Response. Throws a Problem if the request fails or the status
 * is not 2xx.
 * @param {ApiRequest} call
 * @param {AbortSignal} [signal]
 * @param {(fraction: number) => void} [onProgress]  Receives the progress of sending call.file. signal does not abort that.
 */
export async function fetchResponse(call, signal, onProgress) {
  /** @type {RequestInit} */
  const init = {
    method: call.method,
    signal: signal ?? null,
    headers: { Accept: "application/json", ...call.headers },
  };
  const headers = /** @type {Record<string, string>} */ (init.headers);
  const selected = call.namespace ?? namespace.value;
  if (selected !== "default" && !call.query?.["namespace"]) headers["Orrery-Namespace"] = selected;
  if (call.body !== undefined) {
    headers["Content-Type"] = "application/json";
    init.body = JSON.stringify(call.body);
  }
  if (call.text !== undefined) init.body = call.text;
  if (call.method === "POST" && call.path.startsWith("/v1/cluster/")) headers["Prefer"] = "keep-alive";
  let response;
  try {
    const { method, file } = call;
    const url = call.path.slice(1) + queryString(call.query);
    response = await unwrapEnvelope(
      await (file ? uploadFile(url, { method, headers, file }, onProgress) : fetch(url, init)),
    );
  } catch (err) {
    if (signal?.aborted) throw err;
    throw new Problem({ status: 0, detail: "Cannot reach the node." });
  }
  if (response.headers.has("Orrery-Stale")) stale.value = true;
  else if (response.headers.has("Orrery-Index") && call.path !== "/v1/cluster") stale.value = false;
  if (response.ok) return response;
  const text = await response.text();
  let problem = { status: response.status };
  try {
    problem = { ...problem, ...JSON.parse(text) };
  } catch {
    // The body is not JSON, so the response probably came from a proxy.
  }
  if (response.status === 401) unauthorizedCount.value++;
  throw new Problem({ ...problem, retryAfter: retryAfterOf(response) });
}

/**
 * Returns the milliseconds that a Retry-After header requests, as seconds or an HTTP date, up to a day.
 * @param {Response} response
 */
function retryAfterOf(response) {
  const text = response.headers.get("Retry-After") ?? "";
  const delay = /^\d+$/.test(text) ? Number(text) * 1000 : Date.parse(text) - Date.now();
  return delay > 0 ? Math.min(delay, 86_400_000) : 0;
}

/**
 * Sends a request and returns the parsed JSON response, or null if the body is empty. It fails after readTimeout.
 * @template R
 * @param {ApiRequest<R>} call
 * @param {AbortSignal} [signal]
 */
export const send = (call, signal) => withReadTimeout(signal, (signal) => sendWithoutTimeout(call, signal));

/**
 * @template R
 * @param {ApiRequest<R>} call
 * @param {AbortSignal} [signal]
 */
export const sendWithoutTimeout = async (call, signal) =>
  /** @type {R} */ (await readJson(await fetchResponse(call, signal)));

/** @param {Response} response */
export async function readJson(response) {
  const text = await response.text();
  return text ? parseJson(text) : null;
}

/**
 * Sends a GET request and returns the raw Response, for text, downloads and streams.
 * @template {Path<"GET">} P
 * @param {P} path
 * @param {QueryOf<"GET", P>} [query]
 * @param {{accept?: string, signal?: AbortSignal, headers?: Record<string, string>}} [options]
 */
export const getResponse = (path, query, { accept = "*/*", signal, headers } = {}) =>
  fetchResponse(request("GET", path, { query, headers: { Accept: accept, ...headers } }), signal);

/** How long a read may take, in milliseconds. A frozen node accepts connections and never responds. */
const readTimeout = 30_000;

/**
 * Calls read with a signal that also aborts after readTimeout, and reports that as a temporary Problem.
 * @template T
 * @param {AbortSignal | undefined} signal
 * @param {(signal: AbortSignal) => Promise<T>} read
 */
async function withReadTimeout(signal, read) {
  const timeout = AbortSignal.timeout(readTimeout);
  try {
    return await read(signal ? AbortSignal.any([signal, timeout]) : timeout);
  } catch (err) {
    throw timeout.aborted ? new Problem({ status: 0, detail: "The node is not responding." }) : err;
  }
}

/**
 * @template {Path<"GET">} P
 * @param {P} path
 * @param {QueryOf<"GET", P>} [query]
 * @param {AbortSignal} [signal]
 */
export const get = (path, query, signal) => send(request("GET", path, { query }), signal);

/**
 * Works like get(), but resolves to undefined if the resource does not exist.
 * @template {Path<"GET">} P
 * @param {P} path
 */
export const getIfExists = (path) =>
  get(path).catch((err) => {
    if (err.status !== 404) throw err;
    return undefined;
  });

/**
 * Works like get(), but returns the response as `data` together with its `cost`. The cost is the
 * number of milliseconds that the node spent searching, according to the Server-Timing header. It
 * is 0 if the header reports no search time.
 * @template {Path<"GET">} P
 * @param {P} path
 * @param {QueryOf<"GET", P> | undefined} query
 * @param {AbortSignal} signal
 */
export const getWithCost = (path, query, signal) =>
  withReadTimeout(signal, async (signal) => {
    const response = await getResponse(path, query, { accept: "application/json", signal });
    const cost = /\bsearch;dur=([\d.]+)/.exec(response.headers.get("Server-Timing") ?? "")?.[1];
    const data = /** @type {ResponseOf<"GET", P>} */ (parseJson(await response.text()));
    return { data, cost: Number(cost ?? 0) };
  });

/** @param {string} text */
export const shellQuote = (text) => (/^[\w./:=@%+,-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`);

/**
 * Formats a request as a curl command.
 * @param {ApiRequest} call
 * @param {boolean} token  Whether to include an Authorization header.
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
  if (call.file) words.push("--data-binary", shellQuote("@" + call.file.name));
  return words.join(" ");
}

/** Returns the URL at which the CLI and agents reach this node. */
export const nodeAddress = () => new URL(".", document.baseURI).href.replace(/\/$/, "");

/**
 * Formats an orrery command line. It adds --namespace and --addr, unless they have their default values
 * or the words already set them.
 * @param {...(string | number)} words
 */
export function cliCommand(...words) {
  const explicit = words.includes("--namespace") || words.includes("--all-namespaces");
  const where = namespace.value === "default" || explicit ? [] : ["--namespace", namespace.value];
  const isDefaultNode = /^http:\/\/(127\.0\.0\.1|localhost):7700$/.test(nodeAddress());
  if (!isDefaultNode) where.push("--addr", nodeAddress());
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  return ["orrery", ...words.toSpliced(end, 0, ...where)].map((w) => shellQuote(String(w))).join(" ");
}

/**
 * Converts an object to orrery flags, skipping empty values. For example, {run_at: "1m"} becomes
 * --run-at 1m.
 * @param {Record<string, unknown>} values
 */
export const cliFlags = (values) =>
  Object.entries(values).flatMap(([name, v]) => {
    if (v === undefined || v === "") return [];
    const flag = "--" + name.replaceAll("_", "-");
    if (typeof v === "boolean" && name !== "payload" && name !== "input") return [v ? flag : flag + "=false"];
    return [flag, typeof v === "string" && name !== "payload" ? v : JSON.stringify(v)];
  });

/**
 * Returns a random request ID. The cluster uses the ID to deduplicate retries. This function does
 * not use crypto.randomUUID, because browsers provide randomUUID only in secure contexts such as
 * HTTPS pages.
 */
export const newRequestId = () => crypto.getRandomValues(new Uint32Array(4)).join("-");
