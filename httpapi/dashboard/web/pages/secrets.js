// The namespace's secrets. Their values can be set, but never read.

import { html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { path, request } from "../lib/api.js";
import { Card, loaded, PageHeader } from "../lib/components.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { Time, formatCount } from "../lib/format.js";
import { useResource } from "../lib/resource.js";
import { toast } from "../lib/toast.js";
import { pollInterval } from "./access-list.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @param {{name?: string, value?: string}} secret */
const setRequest = ({ name = "NAME", value }) => request("PUT", path("/v1/secrets/{name}", name), { body: { value } });

/** @param {string} [name]  The secret to replace. If it is omitted, the form asks for a name. */
async function setSecret(name) {
  const saved = await openFormDialog({
    title: name ? `Replace ${name}` : "New secret",
    text: "Nobody can read the value after you save it. Only the agents of jobs that request the secret receive it.",
    schema: {
      type: "object",
      required: ["name", "value"],
      properties: {
        ...(!name && { name: { type: "string", title: "Name" } }),
        value: { type: "string", title: "Value", format: "password", maxLength: 16384 },
      },
    },
    value: { name },
    yes: "Save",
    call: setRequest,
    cli: (secret) => ["secret", "set", secret.name ?? "NAME"],
  });
  if (saved !== undefined) toast({ text: "Secret saved" });
}

/** @param {string} [name] */
const setAction = (name) => ({
  label: name ? "Replace" : "New secret",
  needs: "admin",
  primary: !name,
  call: setRequest({ name: name ?? "NAME", value: "VALUE" }),
  cli: ["secret", "set", name ?? "NAME"],
  run: () => void setSecret(name),
});

/** @type {import("../lib/action.js").Action<Api<"SecretRotation">>} */
const rotateAction = {
  label: "Rotate key",
  needs: "admin",
  on: { cluster: true },
  confirm:
    "This encrypts the secrets of all namespaces with the first key in this node's key file. Every node must already have that key.",
  call: request("POST", "/v1/cluster/rotate-secrets"),
  cli: ["secret", "rotate"],
  then: ({ key_id, reencrypted, remaining }) =>
    toast({
      text: `${formatCount(reencrypted, "secret")} re-encrypted with key ${key_id}`,
      ...(remaining.length && {
        kind: "error",
        detail: `These secrets still use another key: ${remaining.join(", ")}`,
      }),
    }),
};

export default function Secrets() {
  const list = useResource("/v1/secrets", { watch: ["secret"], every: pollInterval });
  const channels = useResource("/v1/channels", { watch: ["channel"], every: pollInterval });
  /** @param {string} name */
  const channelWarnings = (name) =>
    (channels.data?.channels ?? [])
      .filter((c) => [c.url_secret, c.signing_secret, c.password_secret, c.routing_key_secret].includes(name))
      .map((c) => ` Channel ${c.name} and its alerts will stop sending messages.`)
      .join("");
  /** @param {string} name */
  const deleteAction = (name) => ({
    label: "Delete",
    needs: "admin",
    danger: true,
    confirm: `Jobs and workflows that need ${name} will no longer work.${channelWarnings(name)}`,
    call: request("DELETE", path("/v1/secrets/{name}", name)),
    cli: ["secret", "rm", name],
    done: `Secret ${name} deleted`,
    then: list.reload,
  });
  return html`<${PageHeader} title="Secrets"><${Actions} of=${[setAction(), rotateAction]} /></>
    <${Card} title="Stored secrets">
      ${loaded(
        list,
        ({ secrets }) =>
          html`${!secrets.length && html`<p class="dim">No secrets yet.</p>`}
            <ul class="items">
              ${secrets.map(
                (s) =>
                  html`<li key=${s.name}>
                    <b>${s.name}</b>
                    <span class="text">key ${s.key_id}</span>
                    <small>set <${Time} at=${s.updated_at} ago />${s.updated_by && ` by ${s.updated_by}`}</small>
                    <${Actions} about=${s.name} of=${[setAction(s.name), deleteAction(s.name)]} />
                  </li>`,
              )}
            </ul>`,
      )}
    </>`;
}
