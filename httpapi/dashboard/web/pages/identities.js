// The identities and their roles.

import { h, html } from "../lib/ui.js";
import { principal } from "../lib/access.js";
import { Actions } from "../lib/action.js";
import { get, namespace, path, request } from "../lib/api.js";
import { Card, PageHeader } from "../lib/components.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { sameJson } from "../lib/json.js";
import { useList } from "../lib/list.js";
import { rolePermissions } from "../lib/roles.js";
import { link } from "../lib/router.js";
import { session } from "../lib/session.js";
import { itemList, patternList, pollInterval } from "./access-list.js";
import { createTokenAction } from "./tokens.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @typedef {import("../lib/roles.js").Binding} Binding */

const bindingProperties = {
  role: { title: "Role", enum: Object.keys(rolePermissions) },
  namespace: { type: "string", title: "Namespace", description: "Use * for all namespaces and the cluster itself." },
  queues: patternList("Queues", "Narrows the role to these queues. A trailing * matches by prefix."),
  types: patternList("Job types", "Narrows the role to these job types."),
  workflows: patternList("Workflows", "Narrows the role to these workflows."),
  secrets: patternList("Secrets", "The secrets that a submitter's jobs may request."),
};

/** @param {Binding} b */
function describeBinding(b) {
  const narrowed = Object.entries({ queues: b.queues, types: b.types, workflows: b.workflows, secrets: b.secrets })
    .filter(([, names]) => names?.length)
    .map(([kind, names]) => `${kind} ${names?.join(", ")}`);
  const where = b.namespace === "*" ? "all namespaces" : b.namespace;
  return `${b.role} in ${where}` + (narrowed.length ? ` (${narrowed.join("; ")})` : "");
}

/**
 * @param {"grant" | "revoke"} verb
 * @param {string} name
 * @param {Binding} b
 */
const roleCommand = (verb, name, b) => [
  ...["identity", verb, name, b.role],
  ...(b.namespace === "*" ? ["--all-namespaces"] : ["--namespace", b.namespace]),
  ...Object.entries({ queue: b.queues, type: b.types, workflow: b.workflows, secret: b.secrets }).flatMap(
    ([flag, names]) => (verb === "grant" && names?.length ? ["--" + flag, names.join(",")] : []),
  ),
];

/**
 * Returns the request that replaces an identity's roles, unless the identity has changed since it was loaded.
 * @param {Api<"Identity">} identity
 * @param {Binding[]} roles
 */
const setRoles = (identity, roles) =>
  request("PUT", path("/v1/identities/{name}", identity.name), {
    headers: { "If-Match": `"${identity.revision}"` },
    body: { description: identity.description, roles },
  });

const createIdentity = () =>
  openFormDialog({
    title: "New identity",
    text: "An identity is a person or a program. Name it group:NAME to grant roles to a single sign-on group.",
    schema: {
      type: "object",
      required: ["name", "role", "namespace"],
      properties: {
        name: { type: "string", title: "Name" },
        description: { type: "string", title: "Description" },
        ...bindingProperties,
      },
    },
    value: { role: "viewer", namespace: namespace.value },
    pointer: "/roles/0",
    yes: "Create",
    call: (/** @type {Binding & {name?: string, description?: string}} */ { name = "", description, ...binding }) =>
      request("PUT", path("/v1/identities/{name}", name), {
        body: { description, roles: [binding] },
      }),
    cli: (value) => roleCommand("grant", value.name ?? "NAME", value),
    done: "Identity created",
  });

/** @param {Api<"Identity">} identity */
function grantRole(identity) {
  const load = async () => {
    identity = await get(path("/v1/identities/{name}", identity.name));
    return { value: { role: "viewer", namespace: namespace.value }, revision: identity.revision };
  };
  return openFormDialog({
    title: `Grant a role to ${identity.name}`,
    schema: { type: "object", required: ["role", "namespace"], properties: bindingProperties },
    load,
    pointer: `/roles/${identity.roles?.length ?? 0}`,
    yes: "Grant",
    call: (/** @type {Binding} */ binding) => setRoles(identity, [...(identity.roles ?? []), binding]),
    cli: (binding) => roleCommand("grant", identity.name, binding),
    done: `Role granted to ${identity.name}`,
  });
}

export default function Identities() {
  const list = useList("/v1/identities", {
    items: "identities",
    key: (i) => i.name,
    kind: "identity",
    every: pollInterval,
  });
  return html`<${PageHeader} title="Identities" note="A change of roles applies to existing tokens immediately.">
      <button type="button" class="primary" onClick=${createIdentity}>New identity</button>
    </>
    <${Card} title="Identities and roles">
      ${itemList(list, "No identities yet.", (identity) => h(Identity, { key: identity.name, identity }))}
    </>`;
}

/** @param {{identity: Api<"Identity">}} props */
function Identity({ identity }) {
  const { name } = identity;
  const roles = identity.roles ?? [];
  /** @type {Binding} */
  const viewer = { role: "viewer", namespace: namespace.value };
  const me = principal.value?.identity;
  const isOwn = name === me || !!session.value?.groups?.some((group) => name === "group:" + group);
  const lockout = isOwn ? " This applies to you, and you may be unable to undo it without another administrator." : "";
  /** @param {Binding} b */
  const revoke = (b) => ({
    label: "Revoke",
    confirm: `${name} will no longer be ${describeBinding(b)}.${b.role === "admin" ? lockout : ""}`,
    call: setRoles(
      identity,
      roles.filter((other) => !sameJson(other, b)),
    ),
    cli: roleCommand("revoke", name, b),
    done: `Role revoked from ${name}`,
  });
  return html`<li>
    <b>${name}</b>
    <span class="text">${identity.description}</span>
    ${identity.groups && html`<small>Groups: ${identity.groups.join(", ")}</small>`}
    ${!name.startsWith("group:") && html`<a href=${link("tokens", { filter: "identity=" + name })}>Tokens and sessions</a>`}
    <${Actions}
      about=${name}
      of=${[
        {
          label: "Grant role",
          call: setRoles(identity, [...roles, viewer]),
          cli: roleCommand("grant", name, viewer),
          run: () => grantRole(identity),
        },
        !name.includes(":") && createTokenAction(name),
        {
          label: "Delete",
          danger: true,
          confirm: `This revokes all tokens of ${name}. Schedules and workflows that run as ${name} will stop working.${lockout}`,
          call: request("DELETE", path("/v1/identities/{name}", name)),
          seen: { revision: identity.revision },
          cli: ["identity", "rm", name],
          done: `Identity ${name} deleted`,
        },
      ]}
    />
    <ul class="roles" aria-label=${`Roles of ${name}`}>
      ${roles.map(
        (b) =>
          html`<li key=${describeBinding(b)}>
            <span>${describeBinding(b)}</span><${Actions} about=${`${name}, ${describeBinding(b)}`} of=${[revoke(b)]} />
          </li>`,
      )}
    </ul>
  </li>`;
}
