// The issued tokens. A cluster administrator sees all of them, and anyone else sees their own.

import { html } from "../lib/ui.js";
import { hasPermission } from "../lib/access.js";
import { Actions } from "../lib/action.js";
import { cliFlags, path } from "../lib/api.js";
import { Card, PageHeader } from "../lib/components.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { Time } from "../lib/format.js";
import { useList } from "../lib/list.js";
import { ItemList, pollInterval, showOnce } from "./access-list.js";

/** @param {Record<string, string>} body */
const createRequest = (body) => ({ method: "POST", path: "/v1/tokens", body });

/** @param {string} [identity] */
async function createToken(identity) {
  const created = await openFormDialog({
    title: "New token",
    schema: {
      type: "object",
      required: ["identity"],
      properties: {
        identity: { type: "string", title: "Identity" },
        description: { type: "string", title: "Description" },
        expires_in: { type: "string", title: "Expires in", description: "Leave it empty for no expiry." },
      },
    },
    value: { identity, expires_in: "90d" },
    yes: "Create",
    call: createRequest,
    cli: ({ identity = "IDENTITY", ...flags }) => ["token", "create", identity, ...cliFlags(flags)],
  });
  if (created) await showOnce(`Token for ${created.identity}`, created.token);
}

/**
 * @param {string} [identity]
 * @returns {import("../lib/action.js").Action}
 */
export const createTokenAction = (identity) => ({
  label: "New token",
  needs: "admin",
  on: { cluster: true },
  primary: !identity,
  call: createRequest({ identity: identity ?? "IDENTITY" }),
  cli: ["token", "create", identity ?? "IDENTITY"],
  run: () => void createToken(identity),
});

export default function Tokens() {
  const list = useList("/v1/tokens", { items: "tokens", key: (t) => t.id, kind: "token", every: pollInterval });
  return html`<${PageHeader} title="Tokens" note="Tokens from the token file are not listed.">
      <${Actions} of=${[createTokenAction()]} />
    </>
    <${Card} title=${hasPermission("admin", { cluster: true }) ? "All tokens" : "Your tokens"}>
      <${ItemList} list=${list} empty="No tokens.">
        ${(/** @type {any} */ t) =>
          html`<li key=${t.id}>
            <b>${t.identity}</b> <code>${t.id}</code>
            <span class="text">${t.description}</span>
            <small
              >${t.kind}, created <${Time} at=${t.created_at} ago />,${" "}
              ${t.expires_at ? html`expires <${Time} at=${t.expires_at} ago />` : "never expires"}</small
            >
            <${Actions}
              about=${`Token ${t.id}`}
              of=${[
                {
                  label: "Revoke",
                  danger: true,
                  confirm: "Clients and agents that use this token will be disconnected.",
                  call: { method: "DELETE", path: path`/v1/tokens/${t.id}` },
                  cli: ["token", "revoke", t.id],
                  done: "Token revoked",
                  then: list.reload,
                },
              ]}
            />
          </li>`}
      </>
    </>`;
}
