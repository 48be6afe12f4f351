// Sends every write of the dashboard, and reports its outcome in the words of the screen.

import { fetchResponse, namespace, newRequestId, Problem, readJson } from "./api.js";
import { refreshAll } from "./changes.js";
import { operationOf } from "./openapi.js";
import { toast } from "./toast.js";

/** @import { ApiRequest } from "./routes.js" */

const requestIdHeader = "Orrery-Request-Id";

// These times are in milliseconds. retryTimeout is long enough for the cluster to elect a new leader.
const retryTimeout = 15_000;
const responseTimeout = 30_000;
const noticeDelay = 1000;

/** The latest write, if its outcome is unknown. If the user repeats it, the repetition has the same request ID. */
let unconfirmed = /** @type {{key: string, id: string, form: object | undefined} | null} */ (null);

/** The Orrery-Deduplication header of each response body that had one. */
const deduplications = /** @type {WeakMap<object, string>} */ (new WeakMap());

/**
 * Returns how a submission was merged into an existing job, such as "debounced", or undefined if it created the job.
 * @param {object} job  A result of mutate.
 */
export const deduplicationOf = (job) => deduplications.get(job);

/**
 * Returns the request with the condition that its resource has a revision.
 * @template R
 * @param {ApiRequest<R>} call
 * @param {number | undefined} revision  Undefined if the resource does not exist.
 * @returns {ApiRequest<R>}
 */
export const atRevision = (call, revision) =>
  revision === undefined ? call : { ...call, headers: { ...call.headers, "If-Match": `"${revision}"` } };

/**
 * Makes a PUT that names no revision create its resource, and never replace it. A file is exempt, because its
 * path is the hash of its content.
 * @template R
 * @param {ApiRequest<R>} call
 * @returns {ApiRequest<R>}
 */
export const withoutOverwrite = (call) =>
  call.method !== "PUT" || call.headers?.["If-Match"] || call.file
    ? call
    : { ...call, headers: { ...call.headers, "If-None-Match": "*" } };

/**
 * Reports whether the cluster applies a request only once for each request ID. It resolves to undefined if the
 * node cannot be asked.
 * @param {ApiRequest} call
 */
const isDeduplicated = (call) =>
  Promise.race([
    operationOf(call).then((operation) => !!operation?.parameters?.some((p) => p.name === requestIdHeader)),
    new Promise((resolve) => setTimeout(resolve, retryTimeout)),
  ]).catch(() => undefined);

/**
 * Sends a write request and returns the response body. It retries after a temporary failure, unless that could
 * apply the write twice. If an attempt may have taken effect and none succeeds, the error has the code
 * "outcome_unknown".
 * @template R
 * @param {ApiRequest<R>} request
 * @param {object} [form]  Identifies the open form that sends the request. Only there is a repetition certainly meant
 *   as the same write.
 */
export async function mutate(request, form) {
  // The user may select another namespace between attempts.
  const call = { namespace: namespace.value, ...withoutOverwrite(request) };
  const key = JSON.stringify(call);
  const repeated = unconfirmed?.key === key ? unconfirmed : null;
  const id = repeated?.id ?? newRequestId();

  /** @type {ReturnType<typeof toast> | undefined} */
  let notice;
  /** @type {import("./toast.js").Toast} */
  let status = { kind: "busy", text: "Waiting for the cluster to confirm your change…" };
  const timer = setTimeout(() => (notice = toast(status)), noticeDelay);
  const onProgress = (/** @type {number} */ progress) => {
    status = { kind: "busy", text: `Uploading ${call.file?.name}…`, progress };
    notice?.(status);
  };
  try {
    const { body, isReplayed } = await sendWithRetries(
      { ...call, headers: { ...call.headers, [requestIdHeader]: id } },
      !!repeated,
      onProgress,
    );
    if (repeated && isReplayed && !(form && form === repeated.form)) throw alreadyApplied();
    unconfirmed = null;
    if (call.method !== "DELETE") refreshAll();
    return body;
  } catch (err) {
    unconfirmed = /** @type {Problem} */ (err).code === "outcome_unknown" ? { key, id, form } : null;
    refreshAll();
    throw err;
  } finally {
    clearTimeout(timer);
    notice?.(null);
  }
}

/**
 * @template R
 * @param {ApiRequest<R>} call
 * @param {boolean} isRepetition  Whether the user is repeating a write whose outcome is unknown.
 * @param {(fraction: number) => void} onProgress
 */
async function sendWithRetries(call, isRepetition, onProgress) {
  const end = Date.now() + retryTimeout;
  const mayTakeLong = !!call.file || call.path.startsWith("/v1/cluster/");
  let isUnknown = false;
  for (;;) {
    try {
      const timeout = mayTakeLong ? undefined : AbortSignal.timeout(responseTimeout);
      const response = await fetchResponse(call, timeout, onProgress);
      const body = /** @type {R} */ (await readJson(response));
      const deduplication = response.headers.get("Orrery-Deduplication");
      if (body && deduplication) deduplications.set(body, deduplication);
      return { body, isReplayed: response.headers.has("Orrery-Replayed") };
    } catch (err) {
      const problem = err instanceof Problem ? err : new Problem({ status: 0 });
      isUnknown ||= problem.mayHaveTakenEffect || (isRepetition && problem.temporary);

      const mayRetry = problem.temporary && Date.now() + problem.retryAfter < end;
      const delay = mayRetry ? Math.max(problem.retryAfter, 500) : 500;

      /** @type {unknown} */
      let isSafe;
      do {
        if (problem.temporary) await new Promise((go) => setTimeout(go, delay));
        isSafe = !isUnknown || (await isDeduplicated(call));
      } while (isSafe === undefined && Date.now() < end);

      if (mayRetry && isSafe && Date.now() < end) continue;
      throw isUnknown ? unknownOutcome(!!isSafe) : describeConflict(problem, call);
    }
  }
}

const alreadyApplied = () =>
  new Problem({
    status: 409,
    code: "already_applied",
    detail: "Nothing was changed now, because your earlier, unconfirmed request had been applied.",
    hint: "To make the change a second time, repeat it.",
  });

/** @param {boolean} isSafeToRepeat */
const unknownOutcome = (isSafeToRepeat) =>
  new Problem({
    status: 504,
    code: "outcome_unknown",
    detail: "The cluster did not confirm the change. It may have been saved, or may still be.",
    hint: isSafeToRepeat
      ? "If you try the same change again now, it is applied only once."
      : "Check whether it was saved before you try again, or it may be applied twice.",
  });

/**
 * Rewords a failed precondition, and returns any other problem unchanged.
 * @param {Problem} problem
 * @param {ApiRequest} call
 */
function describeConflict(problem, call) {
  const { status, code } = problem;
  if (status !== 412) return problem;
  if (call.headers?.["If-Match"]) {
    const hint = "Nothing was changed. Check the current state, and try again.";
    return new Problem({ status, code, detail: "This has changed since the page loaded it.", hint });
  }
  const name = decodeURIComponent(call.path.split("/").at(-1) ?? "");
  const hint = "Choose another name, or edit the existing one.";
  return new Problem({ status, code, detail: `${name} already exists.`, hint });
}
