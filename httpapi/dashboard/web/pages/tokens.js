// The issued tokens. A cluster administrator sees all of them, and anyone else sees their own.

import { html } from "../lib/ui.js";
import { hasPermission, principal } from "../lib/access.js";
import { Actions } from "../lib/action.js";
import { cliFlags, path, request } from "../lib/api.js";
import { Card, PageHeader } from "../lib/components.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { formatRoughDuration, now, Time } from "../lib/format.js";
import { useList } from "../lib/list.js";
import { Filter } from "../lib/filter.js";
import { toQuery } from "../lib/filter-syntax.js";
import { setQuery } from "../lib/router.js";
import { itemList, pollInterval, showOnce } from "./access-list.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @param {Api<"TokenRequest">} body */
const createRequest = (body) => request("POST", "/v1/tokens", { body });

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
  run: () => createToken(identity),
});

/**
 * Renders when a token was last used. The cluster records that at most once an hour.
 * @param {{at: string | undefined}} props
 */
function LastUse({ at }) {
  if (!at) return "never used";
  const hour = 3_600_000;
  const age = now.value - Date.parse(at);
  return age < 2 * hour ? "used within the last 2 hours" : `last used about ${formatRoughDuration(age)} ago`;
}

/** @param {{query: Record<string, string>}} props */
export default function Tokens({ query }) {
  const seesAll = hasPermission("admin", { cluster: true });
  const filter = (seesAll && query["filter"]) || "";
  const list = useList("/v1/tokens", {
    items: "tokens",
    key: (t) => t.id,
    kind: "token",
    query: toQuery(filter),
    every: pollInterval,
  });
  return html`<${PageHeader} title="Tokens" note="Tokens from the token file are not listed.">
      <${Actions} of=${[createTokenAction()]} />
    </>
    ${seesAll && html`<div class="bar"><${Filter} path="/v1/tokens" value=${filter} placeholder="identity=ann" onChange=${(/** @type {string} */ text) => setQuery({ filter: text })} /></div>`}
    <${Card} title=${seesAll ? "Tokens and sessions" : "Your tokens and sessions"}>
      ${itemList(
        list,
        "No tokens.",
        (t) =>
          html`<li key=${t.id}>
            <b>${t.identity}</b> <code>${t.id}</code>
            ${t.id === principal.value?.token?.id && html`<span class="state good">this session</span>`}
            <span class="text">${t.description}</span>
            <small
              >${t.kind}, created <${Time} at=${t.created_at} ago />,${" "} <${LastUse} at=${t.last_used_at} />,${" "}
              ${t.expires_at ? html`expires <${Time} at=${t.expires_at} ago />` : "never expires"}</small
            >
            <${Actions}
              about=${`Token ${t.id}`}
              of=${[
                {
                  label: "Revoke",
                  needs: "",
                  danger: true,
                  confirm:
                    t.kind === "session"
                      ? `This signs out the session ${t.id} of ${t.identity}.`
                      : `Clients and agents that use the token ${t.id} of ${t.identity} will be disconnected.`,
                  call: request("DELETE", path("/v1/tokens/{id}", t.id)),
                  seen: {},
                  cli: ["token", "revoke", t.id],
                  done: "Token revoked",
                  then: list.reload,
                },
              ]}
            />
          </li>`,
      )}
    </>`;
}
