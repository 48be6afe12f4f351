// The state of a form that writes to the cluster. Every such form uses it, in a dialog or on a page.

import { html, useLayoutEffect, useRef, useState } from "./ui.js";
import { namespace, Problem } from "./api.js";
import { ErrorMessage } from "./components.js";
import { shownValue } from "./form.js";
import { sameJson } from "./json.js";
import { merge } from "./merge.js";
import { atRevision, mutate, withoutOverwrite } from "./mutate.js";
import { repeatWindow } from "./repeat-guard.js";
import { currentRoute } from "./router.js";
import { toastError } from "./toast.js";
import { allowLeave, useGuard } from "./unsaved.js";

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
 * @property {((unsaved?: Value) => Promise<Loaded<Value>>) | undefined} [load]  Loads the edited resource again after a conflict.
 * @property {Schema | null | undefined} [schema]  The schema from which the fields are rendered.
 * @property {(value: Value, before: Value, exists: boolean) => ApiRequest<R>} call
 * @property {((value: Value) => Promise<(() => Promise<unknown>) | void>) | undefined} [prepare]  Runs before call is
 *   sent. An error is shown in the form. The function that it returns runs if call is rejected.
 * @property {(response: R) => void} then
 * @property {((response: R) => void) | undefined} [leave]  Opens another page after success, unless the user already has.
 */

/** How often a save is repeated while only other parts of the resource change, such as a job's attempts. */
const maxResends = 3;

/**
 * @template Value, R
 * @param {FormOptions<Value, R>} options
 */
export function useForm({ title, start, load, schema, call, prepare, then, leave }) {
  const [loaded, setLoaded] = useState(start);
  const [value, setValue] = useState(start.value);
  const [problem, setProblem] = useState(/** @type {Problem | null} */ (null));
  const [busy, setBusy] = useState(false);
  const guard = useGuard();
  const life = useRef({ isMounted: true, ignoresUntil: 0, namespace: namespace.value }).current;
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  const isSending = busy && !problem;
  useLayoutEffect(() => (isSending && element.current ? freeze(element.current) : undefined), [isSending]);

  // A refresh can remove a form from its page before the user has read its error.
  const unread = useRef(/** @type {Problem | null} */ (null));
  useLayoutEffect(() => {
    const page = currentRoute.value.path;
    return () => {
      life.isMounted = false;
      if (unread.current && page === currentRoute.value.path) toastError(unread.current, title);
    };
  }, []);

  const shown = /** @type {Value} */ (schema ? shownValue(schema, value) : value);
  const requestFor = (/** @type {Value} */ sent, from = loaded) =>
    withoutOverwrite(atRevision(call(sent, from.value, from.revision !== undefined), from.revision));

  const save = async () => {
    for (let from = loaded, resends = 0; ; resends++) {
      try {
        return await mutate({ ...requestFor(shown, from), namespace: life.namespace }, life);
      } catch (err) {
        const { status } = /** @type {Problem} */ (err);
        if (!load || !life.isMounted || (status !== 412 && status !== 404)) throw err;
        /** @type {Loaded<Value>} */
        const gone = { value: from.value };
        const latest = await load(shown).catch((e) => (e.status === 404 ? gone : Promise.reject(e)));
        if (latest.revision === undefined && from.revision !== undefined && requestFor(shown, gone).method === "PUT") {
          setLoaded(gone);
          throw conflict("deleted", ["Save again to create it."]);
        }
        if (status === 404 || latest === gone) throw err;
        if (latest.isWriteOnly || !sameJson(latest.value, from.value) || resends === maxResends) {
          const merged = merge(from.value, value, latest.value);
          setLoaded(latest);
          setValue(/** @type {Value} */ (merged.value));
          throw conflict("changed", describeMerge(merged, latest));
        }
        from = latest;
      }
    }
  };

  const send = async () => {
    if (performance.now() < life.ignoresUntil) return;
    life.ignoresUntil = Infinity;
    unread.current = null;
    setBusy(true);
    setProblem(null);
    let mayRepeatAtOnce = false;
    try {
      const undo = await prepare?.(shown);
      const response = await save().catch(async (err) => {
        if (undo && !mayHaveApplied(err)) await undo();
        throw err;
      });
      guard.isActive = false;
      then(response);
      if (leave && life.isMounted) {
        allowLeave();
        leave(response);
      }
    } catch (err) {
      const failure = /** @type {Problem} */ (err);
      mayRepeatAtOnce = failure.code !== "edit_conflict" && !mayHaveApplied(failure);
      if (!element.current?.closest("dialog")) unread.current = failure;
      if (life.isMounted) setProblem(failure);
      else toastError(failure, title);
    }
    // The second half of a double click must not repeat a write, or accept a conflict that the user has not read.
    life.ignoresUntil = mayRepeatAtOnce ? 0 : performance.now() + repeatWindow;
    setTimeout(() => setBusy(false), mayRepeatAtOnce ? 0 : repeatWindow);
  };

  return {
    value,
    loaded,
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
    /** The attributes of the form element. While a form is busy, it is read-only and its dialog stays open. */
    attributes: {
      ref: element,
      "aria-busy": isSending,
      onInput: () => void (guard.isActive = true),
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

/** @param {Problem} problem */
const mayHaveApplied = ({ code }) => code === "outcome_unknown" || code === "already_applied";

/**
 * Makes a form's controls read-only, and returns a function that restores them. A text field keeps the focus, so that
 * typing triggers no shortcut.
 * @param {HTMLElement} form
 */
function freeze(form) {
  const controls = (form.closest("dialog") ?? form).querySelectorAll(
    "input, textarea, select, button:not(header *, footer *, .actions *)",
  );
  const set = (/** @type {boolean} */ isFrozen) => {
    for (const c of controls)
      c.toggleAttribute(c.matches("select, button, [type=checkbox], [type=file]") ? "inert" : "readonly", isFrozen);
  };
  set(true);
  return () => set(false);
}

/**
 * @param {import("./merge.js").Merge} merged
 * @param {Loaded} latest
 */
const describeMerge = ({ adopted, contested }, { isWriteOnly }) => [
  adopted.length > 0 && `The form now has the new value of ${adopted.join(", ")}.`,
  contested.length > 0 && `Your input would replace the new value of ${contested.join(", ")}.`,
  isWriteOnly ? "Saving again replaces the current value." : "Save again to apply your changes.",
];

/**
 * @param {"changed" | "deleted"} event
 * @param {(string | false)[]} hint
 */
function conflict(event, hint) {
  const detail = `Not saved, because this was ${event} while you were editing it.`;
  return new Problem({ status: 409, code: "edit_conflict", detail, hint: hint.filter(Boolean).join(" ") });
}
