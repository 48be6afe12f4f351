// User actions. An action is a button that sends an API request, with an optional confirmation
// dialog, a success notification and equivalent CLI and curl commands.

import { cx, html, useEffect, useRef, useState } from "./ui.js";
import { hasPermission } from "./access.js";
import { cliCommand, curlCommand, namespace, shellQuote } from "./api.js";
import { CopyButton } from "./copy.js";
import { confirmDialog, openDialog } from "./dialog.js";
import { Icon } from "./icons.js";
import { fieldOf } from "./json.js";
import { atRevision, mutate, withoutOverwrite } from "./mutate.js";
import { repeatWindow } from "./repeat-guard.js";
import { ifUnchanged, readFresh } from "./recheck.js";
import { currentRoute } from "./router.js";
import { useCommands } from "./shortcuts.js";
import { docsUrl } from "./openapi.js";
import { session } from "./session.js";
import { toastError, toast } from "./toast.js";

/** @import { ApiRequest } from "./routes.js" */
/** @import { Children } from "./ui.js" */

/**
 * @template [R=unknown]
 * @typedef {object} Action
 * @property {string} label  The button text, which is a verb such as "Pause".
 * @property {ApiRequest<R>} call
 * @property {object} [seen]  Required for a DELETE: the displayed revision of its resource, or else the displayed
 *   fields that must not have changed. It is empty if the resource never changes.
 * @property {string} [needs]  The required permission. The action is hidden from users who lack it. The default
 *   is "admin", and "" means none.
 * @property {import("./roles.js").Target} [on]  What the permission is needed for. The default is set by Actions.
 * @property {(string | number)[]} [cli]  The arguments of the equivalent orrery command, such as ["queue", "pause",
 *   name].
 * @property {string} [done]  The notification to show on success, such as "Queue mail paused".
 * @property {ApiRequest} [undo]  It is offered if the response has a revision, and applies only to that revision.
 * @property {Children} [confirm]  The text of the confirmation dialog. An action also has a dialog if it
 *   is dangerous, deletes something or takes a reason.
 * @property {string} [yes]  The label of the dialog's button. The default is label.
 * @property {() => Promise<Partial<Pick<Action<R>, "confirm" | "yes" | "call">>>} [review]  Loads the current consequences before the dialog opens,
 *   and returns the fields to replace. Unless it returns a call that is limited to them, it runs again after the
 *   dialog, and the user is asked again if its confirm string has changed.
 * @property {boolean} [reason]  Whether to prompt for a reason, which is added to the request body.
 * @property {string | false} [unavailable]  Why the action cannot succeed. The button is then disabled, and pressing
 *   it shows this text.
 * @property {boolean} [danger]
 * @property {boolean} [primary]
 * @property {import("./icons.js").IconName} [icon]
 * @property {(response: R) => void} [then]
 * @property {(response: R) => void} [leave]  Opens another page after success, unless the user already has.
 * @property {(error: import("./api.js").Problem) => Action<R> | undefined} [override]  Returns the action to offer
 *   after an error, if the user may overrule it.
 * @property {() => unknown} [run]  If set, the button calls run instead of sending call, for example to open a form.
 *   An error is shown as a toast.
 */

/**
 * Performs an action. If the action requires confirmation, the user is asked first. Returns true
 * only if the action's request was sent and succeeded.
 * @template R
 * @param {Action<R>} action
 * @returns {Promise<boolean>}
 */
export async function performAction(action) {
  if (action.unavailable) {
    toast({ kind: "error", text: `${action.label} is not available`, detail: action.unavailable });
    return false;
  }
  try {
    if (!action.run) return await confirmAndSend(action);
    await action.run();
  } catch (err) {
    const override = action.override?.(/** @type {import("./api.js").Problem} */ (err));
    if (override) return performAction(override);
    toastError(err, action.label);
  }
  return false;
}

/** The reason that was entered for the latest action that did not succeed. Its next confirmation starts with it. */
let unsent = { path: "", reason: "" };

/**
 * @template R
 * @param {Action<R>} offered
 * @returns {Promise<boolean>}
 */
async function confirmAndSend(offered) {
  // The user may select another namespace during the review, or before Undo.
  const where = { namespace: namespace.value };
  const page = currentRoute.value.path;
  const review = () => offered.review && readFresh(offered.review);
  const reviewed = await review();
  const action = { ...offered, ...reviewed };
  const { label, yes = label, confirm, danger, reason, undo } = action;

  let call = { ...where, ...action.call };
  if (confirm || reason || danger || call.method === "DELETE") {
    const draft = unsent.path === call.path ? unsent.reason : "";
    const why = await confirmDialog({ title: yes, text: confirm, yes, danger, reason, draft });
    unsent = { path: call.path, reason: why ?? "" };
    if (why === null) return false;
    const hasChanged = reviewed && !reviewed.call && (await review())?.confirm !== reviewed.confirm;
    if (hasChanged) {
      toast({ text: "The consequences have changed. Check them, and confirm again." });
      return confirmAndSend(offered);
    }
    if (why) call = { ...call, body: { .../** @type {object} */ (call.body ?? {}), reason: why } };
  }

  const response = await mutate(call.method === "DELETE" ? await ifUnchanged(call, action.seen) : call);
  if (unsent.path === call.path) unsent = { path: "", reason: "" };
  if (action.done) {
    const revision = fieldOf(response, "revision");
    const inverse = undo && typeof revision === "number" && atRevision({ ...where, ...undo }, revision);
    const run = () => inverse && void performAction({ label: "Undo", call: inverse, done: "Undone" });
    toast({ text: action.done, ...(inverse && { action: { label: "Undo", run } }) });
  }
  action.then?.(response);
  if (page === currentRoute.value.path && where.namespace === namespace.value) action.leave?.(response);
  return true;
}

/** @param {{of: Action}} props */
function ActionButton({ of }) {
  const [busy, setBusy] = useState(false);
  const run = async () => {
    if (busy) return; // ignore clicks while busy; the button stays enabled so that it keeps the focus
    setBusy(true);
    // The second half of a double click must not repeat a request that was quick.
    const sent = await performAction(of);
    setTimeout(() => setBusy(false), sent ? repeatWindow : 0);
  };
  const look = cx(of.danger && "danger", of.primary && "primary");
  return html`<button
    type="button"
    class=${look}
    aria-disabled=${busy || !!of.unavailable}
    title=${of.unavailable || undefined}
    onClick=${run}
  >
    ${of.icon && html`<${Icon} name=${of.icon} />`}${of.label}
  </button>`;
}

/**
 * Renders a button for each action that the user is permitted to perform. An extra button shows the
 * equivalent CLI and curl commands. Available actions are also added to the command palette.
 * @param {{of: (Action | false | null | undefined)[], about?: string, on?: import("./roles.js").Target}} props  about
 *   is the name of the actions' group in the command palette. on is their target; the default is the whole namespace.
 */
export function Actions({ of, about = "This page", on }) {
  const all = /** @type {Action[]} */ (of.filter((a) => a && hasPermission(a.needs ?? "admin", a.on ?? on)));
  const newest = useRef(all);
  newest.current = all;
  const available = all.filter((a) => !a.unavailable);
  useCommands(
    available.map(({ label }) => ({
      group: about,
      label,
      run: () => {
        const action = newest.current.find((a) => a.label === label);
        if (action) void performAction(action);
      },
    })),
    [available.map((a) => a.label).join("\n")],
  );
  if (!all.length) return null;
  return html`<div class="actions">
    ${all.map((a) => html`<${ActionButton} key=${a.label} of=${a} />`)}
    <button
      type="button"
      class="plain"
      title="Show CLI commands"
      aria-label="Show CLI commands"
      onClick=${() => showCommands(all)}
    >
      <${Icon} name="terminal" />
    </button>
  </div>`;
}

/**
 * Opens a dialog that shows the CLI and curl commands for the actions.
 * @param {{label: string, call?: ApiRequest, cli?: (string | number)[], stdin?: string}[]} actions
 */
export const showCommands = (actions) =>
  openDialog(
    "Equivalent commands",
    () =>
      html`<div class="commands">
        ${actions.map(
          (a) =>
            html`<h3>${a.label} ${a.call && html`<${DocsLink} call=${a.call} />`}</h3>
              ${a.cli && html`<${CopyableCommand} text=${(a.stdin ? `printf %s ${shellQuote(a.stdin)} | ` : "") + cliCommand(...a.cli)} />`}
              ${a.call && html`<${CopyableCommand} text=${curlCommand(withoutOverwrite(a.call), !!session.value?.name)} />`}`,
        )}
      </div>`,
    { wide: true },
  );

/** @param {{call: ApiRequest}} props */
function DocsLink({ call }) {
  const [href, setHref] = useState("docs");
  useEffect(() => void docsUrl(call).then(setHref, () => {}), [call]);
  return html`<a href=${href} target="_blank" rel="noopener">API reference</a>`;
}

/**
 * Renders a command line with a copy button.
 * @param {{text: string}} props
 */
export const CopyableCommand = ({ text }) =>
  html`<div class="command">
    <pre tabindex="0">${text}</pre>
    <${CopyButton} getText=${() => text} />
  </div>`;
