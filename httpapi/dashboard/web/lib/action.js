// What a person can do: a button that asks first when it must, says what was done, and shows itself as a command.

import { cx, html, useEffect, useRef, useState } from "./ui.js";
import { cliCommand, curlCommand, shellQuote, newRequestId, send } from "./api.js";
import { confirmDialog, openDialog } from "./dialog.js";
import { refreshAll } from "./changes.js";
import { Icon } from "./icons.js";
import { useCommands } from "./shortcuts.js";
import { docsUrl } from "./openapi.js";
import { hasPermission, session } from "./session.js";
import { toastError, toast } from "./toast.js";

/**
 * @typedef {object} Action
 * @property {string} label  A verb: "Pause".
 * @property {import("./api.js").ApiRequest} call
 * @property {string} [needs]  The permission; without it the action isn't offered.
 * @property {(string | number)[]} [cli]  The same for the command orrery: ["queue", "pause", name].
 * @property {string} [done]  What was done: "mail is paused".
 * @property {import("./api.js").ApiRequest} [undo]
 * @property {any} [confirm]  What to say before; without it nothing is asked.
 * @property {boolean} [reason]  Ask for a reason, which goes into the body.
 * @property {boolean} [danger]
 * @property {boolean} [primary]
 * @property {import("./icons.js").IconName} [icon]
 * @property {(answer: any) => void} [then]
 * @property {() => void} [run]  What the button does instead of call, when there is more to be said first.
 */

/** How long a change is tried again, in milliseconds: longer than an election takes. */
const retryTimeout = 15_000;

/**
 * Sends a change and returns its answer. While there is no leader it is sent again with the same request id, so that it
 * happens once. Routes about the cluster itself know no such id, and are tried once.
 * @param {import("./api.js").ApiRequest} call
 */
export async function mutate(call) {
  const headers = { "Orrery-Request-Id": newRequestId(), ...call.headers };
  const end = call.path.startsWith("/v1/cluster/") ? 0 : Date.now() + retryTimeout;
  for (;;) {
    try {
      const answer = await send({ ...call, headers });
      if (call.method !== "DELETE") refreshAll();
      return answer;
    } catch (err) {
      if (!(/** @type {import("./api.js").Problem} */ (err).temporary) || Date.now() > end) throw err;
      await new Promise((go) => setTimeout(go, 500));
    }
  }
}

/**
 * Does it, and reports whether that was done.
 * @param {Action} action
 */
export async function performAction(action) {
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
    const answer = await mutate(call);
    const { undo } = action;
    if (action.done) {
      toast({
        text: action.done,
        ...(undo && { action: { label: "Undo", run: () => void mutate(undo).catch((e) => toastError(e, "Undo")) } }),
      });
    }
    action.then?.(answer);
    return true;
  } catch (err) {
    toastError(err, action.label);
    return false;
  }
}

/** @param {{of: Action}} props */
function ActionButton({ of }) {
  const [busy, setBusy] = useState(false);
  if (!hasPermission(of.needs)) return null;
  const run = async () => {
    if (busy) return; // a disabled button would lose the focus
    setBusy(true);
    await performAction(of);
    setBusy(false);
  };
  const look = cx(of.danger && "danger", of.primary && "primary");
  return html`<button type="button" class=${look} aria-disabled=${busy} onClick=${run}>
    ${of.icon && html`<${Icon} name=${of.icon} />`}${of.label}
  </button>`;
}

/**
 * Buttons for some actions, and one that shows them all as commands. The palette has them too.
 * @param {{of: (Action | false | null | undefined)[], about?: string}} props  about tells them apart there.
 */
export function Actions({ of, about = "Here" }) {
  const all = /** @type {Action[]} */ (of.filter((a) => a && hasPermission(a.needs)));
  const newest = useRef(all);
  newest.current = all;
  useCommands(
    all.map(({ label }) => ({
      group: about,
      label,
      run: () => {
        const action = newest.current.find((a) => a.label === label);
        if (action) void performAction(action);
      },
    })),
    [all.map((a) => a.label).join("\n")],
  );
  if (!all.length) return null;
  return html`<div class="actions">
    ${all.map((a) => html`<${ActionButton} key=${a.label} of=${a} />`)}
    <button
      type="button"
      class="plain"
      title="Show as commands"
      aria-label="Show as commands"
      onClick=${() => showCommands(all)}
    >
      <${Icon} name="terminal" />
    </button>
  </div>`;
}

/**
 * Shows actions as lines for a terminal.
 * @param {{label: string, call?: import("./api.js").ApiRequest, cli?: (string | number)[], stdin?: string}[]} actions
 */
export const showCommands = (actions) =>
  openDialog(
    "The same in a terminal",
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

/** @param {{call: import("./api.js").ApiRequest}} props */
function DocsLink({ call }) {
  const [href, setHref] = useState("docs");
  useEffect(() => void docsUrl(call).then(setHref, () => {}), [call]);
  return html`<a href=${href} target="_blank" rel="noopener">API reference</a>`;
}

/**
 * A line to copy.
 * @param {{text: string}} props
 */
export function CopyableCommand({ text }) {
  const [copied, setCopied] = useState(false);
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(text);
      setCopied(true);
      setTimeout(() => setCopied(false), 1500);
    } catch {
      toast({
        kind: "error",
        text: "The browser doesn't let the page copy.",
        detail: "Mark the line, and copy it by hand.",
      });
    }
  };
  return html`<div class="command">
    <pre tabindex="0">${text}</pre>
    <button type="button" class="plain" aria-label=${copied ? "Copied" : "Copy"} title="Copy" onClick=${copy}>
      <${Icon} name=${copied ? "check" : "copy"} />
    </button>
  </div>`;
}
