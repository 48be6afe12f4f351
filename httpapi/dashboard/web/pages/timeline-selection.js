// The selected row of a timeline. It is stored in the URL, and defaults to the cause of a failure.

import { createContext, useEffect, useRef, useState } from "../lib/ui.js";
import { get, path } from "../lib/api.js";
import { currentRoute, setQuery } from "../lib/router.js";

/** @import { Api } from "../lib/api_gen.js" */

/**
 * A job or a run, or one of its steps.
 * @typedef {object} Selection
 * @property {number} [job]
 * @property {number} [run]
 * @property {string | undefined} [step]
 * @property {number} [item]  The number of an execution of the step that has no job or run of its own.
 */

/** The page's own job or run, and the selection. */
export const SelectionContext = createContext(/** @type {{root: Selection, selected?: Selection}} */ ({ root: {} }));

export const hasFailed = (/** @type {{state: string}} */ work) =>
  ["failed", "timed_out", "expired"].includes(work.state);

/** Returns a string that is equal for equal selections. */
export const selectionKey = (/** @type {Selection | undefined} */ s) => [s?.job, s?.run, s?.step, s?.item].join();

/**
 * Returns the query parameters of a selection. They omit the page's own job or run.
 * @param {Selection} selection
 * @param {Selection} root
 */
export const selectionQuery = ({ job, run, step, item }, root) => ({
  job: job === root.job ? undefined : job?.toString(),
  run: run === root.run ? undefined : run?.toString(),
  step,
  item: item?.toString(),
  pane: undefined,
});

/** Scrolls to the pane if it is out of view, as it can be on a phone, where it is below the timeline. */
export function revealPane() {
  requestAnimationFrame(() => {
    const pane = document.querySelector(".pane");
    if (pane && pane.getBoundingClientRect().top > 0.8 * innerHeight) pane.scrollIntoView({ block: "start" });
  });
}

/**
 * @param {Selection} root
 * @returns {Selection | undefined}
 */
function selectionInUrl(root) {
  const { query } = currentRoute.value;
  const [job, run, item] = ["job", "run", "item"].map((name) => Number(query[name]));
  const step = query["step"];

  const owner = job ? { job } : run ? { run } : step && root;
  return owner ? { ...owner, ...(step && { step }), ...(item && { item }) } : undefined;
}

/**
 * Returns the selection in the URL, or else the deepest cause of the page's failure.
 * @param {Selection} root
 * @param {string | false | undefined} failedAt  When the root failed, if it did.
 * @returns {{selected: Selection | undefined, loading: boolean, failure: FailurePath | undefined}}
 */
export function useSelection(root, failedAt) {
  const [found, setFound] = useState(/** @type {FailurePath & {failedAt: string} | null} */ (null));
  useEffect(() => {
    if (!failedAt) return;
    const end = new AbortController();
    void followFailure(root, end.signal).then((path) => end.signal.aborted || setFound({ ...path, failedAt }));
    return () => end.abort();
  }, [failedAt]);

  // A retry can replace the selected child, whose failure is then no longer part of the timeline.
  const failedBefore = useRef(failedAt);
  useEffect(() => {
    const { query } = currentRoute.value;
    const wasRetried = failedBefore.current && failedBefore.current !== failedAt;
    if (wasRetried && (query["job"] || query["run"])) setQuery(selectionQuery(root, root));
    failedBefore.current = failedAt;
  }, [failedAt]);

  const linked = selectionInUrl(root);
  const failure = found && found.failedAt === failedAt ? found : undefined;
  return { selected: linked ?? failure?.cause, loading: !linked && !!failedAt && !failure, failure };
}

/**
 * @typedef {object} FailurePath
 * @property {Selection[]} steps  The failed steps, outermost first.
 * @property {Selection | undefined} cause  The deepest cause, unless it is the root itself.
 */

/**
 * The step in which a job or run failed, and the child that made the step fail.
 * @typedef {object} FailedStep
 * @property {Selection} step
 * @property {Selection | undefined} child
 * @property {boolean} [showsChild]  Whether the step's row also stands for the child.
 */

/**
 * Follows a failure through child jobs and runs.
 * @param {Selection} root
 * @param {AbortSignal} signal
 * @returns {Promise<FailurePath>}
 */
async function followFailure(root, signal) {
  /** @type {Selection[]} */
  const steps = [];
  /** @type {Selection | undefined} */
  let row;
  try {
    for (let work = /** @type {Selection | undefined} */ (root); work;) {
      /** @type {FailedStep | undefined} */
      const failed = await (work.job ? failedStepOfJob(work.job, signal) : failedStepOfRun(work.run ?? 0, signal));
      if (!failed) return { steps, cause: row };
      steps.push(failed.step);
      row = failed.showsChild ? failed.step : failed.child;
      work = failed.child;
    }
  } catch {
    // The child was deleted or may not be viewed, so its step is the deepest cause that can be shown.
  }
  return { steps, cause: steps.at(-1) };
}

/**
 * Reports whether a handler caught a step's error and then raised another one, with its own stack trace.
 * @param {Api<"Failure"> | undefined} jobError
 * @param {Api<"Failure"> | undefined} stepError
 */
export const isOwnError = (jobError, stepError) =>
  !!jobError?.stack && !!stepError && ![stepError.kind, "child_failed"].includes(jobError.kind);

/**
 * @param {number} job
 * @param {AbortSignal} signal
 * @returns {Promise<FailedStep | undefined>}
 */
async function failedStepOfJob(job, signal) {
  const tree = await get(path("/v1/jobs/{id}/tree", job), { children: 1 }, signal);
  if (!tree.failed_step) return undefined;

  const node = tree.nodes?.find((n) => n.name === tree.failed_step);
  if (node?.number) {
    const [{ error }, { steps }] = await Promise.all([
      get(path("/v1/jobs/{id}", job), {}, signal),
      get(path("/v1/jobs/{id}/steps", job), { number: node.number }, signal),
    ]);
    if (isOwnError(error, steps[0]?.error)) return undefined;
  }

  // The first child is the one that decided the step.
  const first = node?.nodes?.[0];
  const isCause = first?.id && !first.deleted && first.finished_at && first.state !== "completed";
  return { step: { job, step: tree.failed_step }, child: isCause ? { [first.kind]: first.id } : undefined };
}

/**
 * @param {number} run
 * @param {AbortSignal} signal
 * @returns {Promise<FailedStep | undefined>}
 */
async function failedStepOfRun(run, signal) {
  const { error, steps } = await get(path("/v1/runs/{id}", run), {}, signal);
  if (!error?.step) return undefined;

  // An error from inside a loop or a child run names the inner step, which this run does not list.
  const failures = steps.filter(hasFailed);
  const enclosing = failures.filter((s) => s.items || s.run);
  const failed =
    failures.find((s) => s.id === error.step) ?? enclosing.find((s) => s.error?.step === error.step) ?? enclosing[0];
  if (!failed) return undefined;

  const step = { run, step: failed.id };
  if (!failed.items) return { step, child: jobOrRun(failed.job, failed.run), showsChild: true };

  const query = { state: "failed", limit: 1 };
  const { items } = await get(path("/v1/runs/{id}/steps/{step}/items", run, failed.id), query, signal);
  return { step, child: jobOrRun(items[0]?.job, items[0]?.child) };
}

/**
 * @param {number | undefined} job
 * @param {number | undefined} run
 * @returns {Selection | undefined}
 */
export const jobOrRun = (job, run) => (job ? { job } : run ? { run } : undefined);
