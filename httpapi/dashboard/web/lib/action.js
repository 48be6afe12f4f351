// User actions. An action is a button that sends an API request, with an optional confirmation
// dialog, a success notification and equivalent CLI and curl commands.

import { cx, html, useEffect, useRef, useState } from "./ui.js";
import { hasPermission } from "./access.js";
import { cliCommand, curlCommand, shellQuote, newRequestId, send } from "./api.js";
import { CopyButton } from "./copy.js";
import { confirmDialog, openDialog } from "./dialog.js";
import { refreshAll } from "./changes.js";
import { Icon } from "./icons.js";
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
 * @property {string} [needs]  The required permission. The action is hidden from users who lack it. The default
 *   is "admin", and "" means none.
 * @property {import("./roles.js").Target} [on]  What the permission is needed for. The default is set by Actions.
 * @property {(string | number)[]} [cli]  The arguments of the equivalent orrery command, such as ["queue", "pause",
 *   name].
 * @property {string} [done]  The notification to show on success, such as "Queue mail paused".
 * @property {ApiRequest} [undo]
 * @property {Children} [confirm]  The text of the confirmation dialog. There is no dialog unless confirm or reason is
 *   set.
 * @property {boolean} [reason]  Whether to prompt for a reason, which is added to the request body.
 * @property {string | false} [unavailable]  Why the action cannot succeed. The button is then disabled, and pressing
 *   it shows this text.
 * @property {boolean} [danger]
 * @property {boolean} [primary]
 * @property {import("./icons.js").IconName} [icon]
 * @property {(response: R) => void} [then]
 * @property {() => void} [run]  If set, the button calls run instead of sending call, for example to open a form.
 */

/**
 * How long to keep retrying a write, in milliseconds. The timeout is long enough for the cluster to
 * elect a new leader.
 */
const retryTimeout = 15_000;

/**
 * Sends a write request and returns the response body.
 *
 * After a temporary failure, such as a missing leader, the request is retried. Every retry has the
 * same request ID, so the cluster applies the write at most once. Routes under /v1/cluster/ do not
 * support request IDs, so requests to those routes are not retried.
 * @template R
 * @param {ApiRequest<R>} call
 */
export async function mutate(call) {
  const headers = { "Orrery-Request-Id": newRequestId(), ...call.headers };
  const end = call.path.startsWith("/v1/cluster/") ? 0 : Date.now() + retryTimeout;
  for (;;) {
    try {
      const response = await send({ ...call, headers });
      if (call.method !== "DELETE") refreshAll();
      return response;
    } catch (err) {
      if (!(/** @type {import("./api.js").Problem} */ (err).temporary) || Date.now() > end) throw err;
      await new Promise((go) => setTimeout(go, 500));
    }
  }
}

/**
 * Performs an action. If the action requires confirmation, the user is asked first. Returns true
 * only if the action's request was sent and succeeded.
 * @template R
 * @param {Action<R>} action
 */
export async function performAction(action) {
  if (action.unavailable) {
    toast({ kind: "error", text: `${action.label} is not available`, detail: action.unavailable });
    return false;
  }
  if (action.run) {
    action.run();
    return false;
  }
  let { call } = action;
  if (action.confirm || action.reason) {
    const why = await confirmDialog({
      title: action.label,
      text: action.confirm,
      yes: action.label,
      danger: action.danger,
      reason: action.reason,
    });
    if (why === null) return false;
    if (why) call = { ...call, body: { .../** @type {object} */ (call.body ?? {}), reason: why } };
  }
  try {
    const response = await mutate(call);
    const { undo } = action;
    if (action.done) {
      toast({
        text: action.done,
        ...(undo && { action: { label: "Undo", run: () => void mutate(undo).catch((e) => toastError(e, "Undo")) } }),
      });
    }
    action.then?.(response);
    return true;
  } catch (err) {
    toastError(err, action.label);
    return false;
  }
}

/** @param {{of: Action}} props */
function ActionButton({ of }) {
  const [busy, setBusy] = useState(false);
  const run = async () => {
    if (busy) return; // ignore clicks while busy; the button stays enabled so that it keeps the focus
    setBusy(true);
    await performAction(of);
    setBusy(false);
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
              ${a.call && html`<${CopyableCommand} text=${curlCommand(a.call, !!session.value?.name)} />`}`,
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
