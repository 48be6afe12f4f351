// The state of a form that writes to the cluster. Every such form uses it, in a dialog or on a page.

import { html, useLayoutEffect, useRef, useState } from "./ui.js";
import { namespace, Problem } from "./api.js";
import { ErrorMessage } from "./components.js";
import { shownValue } from "./form.js";
import { sameJson } from "./json.js";
import { merge } from "./merge.js";
import { atRevision, mutate, withoutOverwrite } from "./mutate.js";
import { repeatWindow } from "./repeat-guard.js";
import { toastError } from "./toast.js";

/** @import { Schema } from "./openapi.js" */
/** @import { ApiRequest } from "./routes.js" */

/**
 * @template [Value=unknown]
 * @typedef {object} Loaded  The value with which a form starts.
 * @property {Value} value
 * @property {number | undefined} [revision]  The revision of the edited resource, if it exists.
 * @property {boolean} [isWriteOnly]  Whether the value does not reflect the stored one, so that changes cannot be merged.
 */

/**
 * @template Value, R
 * @typedef {object} FormOptions
 * @property {string} title  Names the form in an error that arrives after the user has left it.
 * @property {Loaded<Value>} start
 * @property {(() => Promise<Loaded<Value>>) | undefined} [load]  Loads the edited resource again after a conflict.
 * @property {Schema | null | undefined} [schema]  The schema from which the fields are rendered.
 * @property {(value: Value, before: Value) => ApiRequest<R>} call
 * @property {((value: Value, revision: number | undefined) => Promise<void>) | undefined} [prepare]  Runs before call
 *   is sent. An error is shown in the form.
 * @property {(response: R) => void} then
 */

/** How often a save is repeated while only other parts of the resource change, such as a job's attempts. */
const maxResends = 3;

/**
 * @template Value, R
 * @param {FormOptions<Value, R>} options
 */
export function useForm({ title, start, load, schema, call, prepare, then }) {
  const [loaded, setLoaded] = useState(start);
  const [value, setValue] = useState(start.value);
  const [problem, setProblem] = useState(/** @type {Problem | null} */ (null));
  const [busy, setBusy] = useState(false);
  const life = useRef({ isMounted: true, ignoresUntil: 0, namespace: namespace.value }).current;
  useLayoutEffect(() => () => void (life.isMounted = false), []);

  const shown = /** @type {Value} */ (schema ? shownValue(schema, value) : value);
  const requestFor = (/** @type {Value} */ sent, from = loaded) =>
    withoutOverwrite(atRevision(call(sent, from.value), from.revision));

  const save = async () => {
    for (let from = loaded, resends = 0; ; resends++) {
      try {
        await prepare?.(shown, from.revision);
        return await mutate({ ...requestFor(shown, from), namespace: life.namespace }, life);
      } catch (err) {
        if (!load || !life.isMounted || /** @type {Problem} */ (err).status !== 412) throw err;
        const latest = await load();
        if (latest.isWriteOnly || !sameJson(latest.value, from.value) || resends === maxResends) {
          setLoaded(latest);
          setValue((mine) => /** @type {Value} */ (merge(from.value, mine, latest.value).value));
          throw conflict(merge(from.value, value, latest.value), !!latest.isWriteOnly);
        }
        from = latest;
      }
    }
  };

  const send = async () => {
    if (performance.now() < life.ignoresUntil) return;
    life.ignoresUntil = Infinity;
    setBusy(true);
    setProblem(null);
    let mayRepeatAtOnce = false;
    try {
      then(await save());
    } catch (err) {
      const failure = /** @type {Problem} */ (err);
      mayRepeatAtOnce = !["edit_conflict", "outcome_unknown", "already_applied"].includes(failure.code);
      if (life.isMounted) setProblem(failure);
      else toastError(failure, title);
    }
    // The second half of a double click must not repeat a write, or accept a conflict that the user has not read.
    life.ignoresUntil = mayRepeatAtOnce ? 0 : performance.now() + repeatWindow;
    setTimeout(() => setBusy(false), mayRepeatAtOnce ? 0 : repeatWindow);
  };

  return {
    value,
    /** The value that is sent. */
    shown,
    changed: !sameJson(value, loaded.value),
    setValue: (/** @type {Value} */ next) => {
      setValue(next);
      // An error about the previous text would be misleading. The others still apply.
      if (problem?.status === 400 || problem?.status === 422) setProblem(null);
    },
    busy,
    problem,
    errors: problem?.errors ?? [],
    requestFor,
    send,
    /** The attributes of the form element. A dialog stays open while its form is busy. */
    attributes: {
      "aria-busy": busy && !problem,
      onSubmit: (/** @type {Event} */ e) => {
        e.preventDefault();
        void send();
      },
    },
    status: problem
      ? html`<${ErrorMessage} error=${problem} />`
      : busy && html`<p class="dim saving" role="status">Sending… The request cannot be withdrawn.</p>`,
  };
}

/**
 * @param {import("./merge.js").Merge} merged
 * @param {boolean} isWriteOnly
 */
function conflict({ adopted, contested }, isWriteOnly) {
  const hint = [
    adopted.length > 0 && `The form now has the new value of ${adopted.join(", ")}.`,
    contested.length > 0 && `Your input would replace the new value of ${contested.join(", ")}.`,
    isWriteOnly ? "Saving again replaces the other change." : "Save again to apply your changes.",
  ];
  const detail = "Not saved, because this was changed while you were editing it.";
  return new Problem({ status: 409, code: "edit_conflict", detail, hint: hint.filter(Boolean).join(" ") });
}
