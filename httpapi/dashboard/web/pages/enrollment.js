// The namespace's join tokens, and the agents that have enrolled with them.

import { html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { cliFlags, nodeAddress, path, request } from "../lib/api.js";
import { Card, PageHeader, StateBadge } from "../lib/components.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { Time } from "../lib/format.js";
import { useList } from "../lib/list.js";
import { itemList, patternList, pollInterval, showOnce } from "./access-list.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {Omit<Api<"JoinTokenRequest"> & Api<"AgentGrant">, "grant" | "labels"> & {labels?: string[]}} FormValue */

const joinTokenSchema = {
  type: "object",
  properties: {
    description: { type: "string", title: "Description" },
    max_uses: { type: "integer", minimum: 1, default: 1, title: "Number of agents" },
    expires_in: { type: "string", default: "1h", title: "Expires in" },
    require_approval: { type: "boolean", title: "Require approval" },
    ids: patternList("Agent IDs", "The IDs that the agents may use. By default, any unused ID."),
    labels: patternList("Labels", "The agents' labels, as key=value. They cannot claim others."),
    group: { type: "string", title: "Group" },
    queues: patternList("Queues", "The queues that the agents may use. By default, any."),
    types: patternList("Job types", "The job types that the agents may handle. By default, any."),
  },
};

/**
 * Splits "key = value" into its two parts, without the spaces around them.
 * @param {string} label
 */
function splitLabel(label) {
  const [key = "", value = ""] = label.split(/=(.*)/);
  return [key.trim(), value.trim()];
}

/** @param {FormValue} form */
function createRequest(form) {
  const { ids, labels, group, queues, types, ...body } = form;
  const pairs = labels?.map(splitLabel);
  const grant = { ids, labels: pairs && Object.fromEntries(pairs), group, queues, types };
  return request("POST", "/v1/join-tokens", { body: { ...body, grant } });
}

/** @param {FormValue} form */
function createCommand(form) {
  const { ids, labels = [], queues, types, max_uses, require_approval, ...rest } = form;
  return [
    ...["agent", "join-token", "create"],
    ...cliFlags({ ...rest, uses: max_uses, ids: ids?.join(","), queues: queues?.join(","), types: types?.join(",") }),
    ...labels.flatMap((label) => ["--label", splitLabel(label).join("=")]),
    ...(require_approval ? ["--require-approval"] : []),
  ];
}

async function createJoinToken() {
  const created = await openFormDialog({
    title: "New join token",
    schema: joinTokenSchema,
    yes: "Create",
    call: createRequest,
    cli: createCommand,
  });
  if (!created) return;
  const queues = created.grant.queues?.filter((q) => !q.endsWith("*")).join(",");
  const id = ((created.grant.ids?.length === 1 && created.grant.ids[0]) || "*").replace("*", '"$(hostname)"');
  await showOnce(
    "Run this on the new machine",
    `ORRERY_TOKEN=${created.token} orrery agent start --addr ${nodeAddress()} --id ${id} --key-file agent.key` +
      (queues ? ` --queues ${queues}` : ""),
    "Copy it now, because you cannot see the token again. Add --exec to let the agent run commands.",
  );
}

/** @param {Api<"AgentGrant">} grant */
const describeGrant = ({ ids, labels = {}, group, queues, types }) =>
  [
    Object.entries(labels)
      .map(([key, value]) => `${key}=${value}`)
      .join(" "),
    ids && `IDs ${ids.join(", ")}`,
    group && `group ${group}`,
    queues && `queues ${queues.join(", ")}`,
    types && `types ${types.join(", ")}`,
  ]
    .filter(Boolean)
    .join("; ");

/**
 * @param {Api<"Enrollment">} enrollment
 * @param {() => void} reload
 */
function enrollmentActions({ agent, state, key_id }, reload) {
  const query = { key_id }; // the agent may enroll again with another key while a dialog is open
  return [
    state === "pending" && {
      label: "Approve",
      primary: true,
      confirm: `Check that the log of ${agent} shows the key ${key_id}.`,
      call: request("POST", path("/v1/enrollments/{id}/approve", agent), { query }),
      cli: ["agent", "enrollment", "approve", agent, "--key", key_id],
      done: `Agent ${agent} approved`,
    },
    state !== "revoked" && {
      label: state === "pending" ? "Reject" : "Revoke",
      danger: true,
      confirm: `The key of ${agent} will not work, and no agent can use the ID until you delete the enrollment.`,
      call: request("POST", path("/v1/enrollments/{id}/revoke", agent), { query }),
      cli: ["agent", "enrollment", "revoke", agent],
      done: `Agent ${agent} revoked`,
    },
    state === "revoked" && {
      label: "Delete",
      confirm: `An agent with a valid join token can then enroll as ${agent} again.`,
      call: request("DELETE", path("/v1/enrollments/{id}", agent), { query }),
      seen: {},
      cli: ["agent", "enrollment", "rm", agent],
      done: `Enrollment of ${agent} deleted`,
      then: reload,
    },
  ];
}

export default function Enrollment() {
  const refresh = { kind: "agent", every: pollInterval };
  const tokens = useList("/v1/join-tokens", { items: "join_tokens", key: (t) => t.id, ...refresh });
  const agents = useList("/v1/enrollments", { items: "enrollments", key: (e) => e.agent, ...refresh });
  const create = {
    label: "New join token",
    primary: true,
    call: createRequest({}),
    cli: createCommand({}),
    run: createJoinToken,
  };
  /** @param {string} id */
  const revoke = (id) => ({
    label: "Revoke",
    danger: true,
    confirm: "No more agents can enroll with this token. Enrolled agents are not affected.",
    call: request("DELETE", path("/v1/join-tokens/{id}", id)),
    seen: {},
    cli: ["agent", "join-token", "revoke", id],
    done: "Join token revoked",
    then: tokens.reload,
  });
  return html`<${PageHeader} title="Enrollment"><${Actions} of=${[create]} /></>
    <${Card} title="Join tokens">
      ${itemList(
        tokens,
        "No join tokens.",
        (t) =>
          html`<li key=${t.id}>
            <code>${t.id}</code>
            <span class="text">${t.description} ${describeGrant(t.grant)}</span>
            <small
              >used ${t.uses} of ${t.max_uses} times, ${t.require_approval && "needs approval, "}expires${" "}
              <${Time} at=${t.expires_at} ago
            /></small>
            <${Actions} about=${`Join token ${t.id}`} of=${[revoke(t.id)]} />
          </li>`,
      )}
    </>
    <${Card} title="Enrolled agents">
      ${itemList(
        agents,
        "No agents have enrolled.",
        (e) =>
          html`<li key=${e.agent}>
            <b>${e.agent}</b> <${StateBadge} of=${e.state} />
            <span class="text">${describeGrant(e.grant)}</span>
            <small>key ${e.key_id}, ${e.address && `from ${e.address}, `}<${Time} at=${e.created_at} ago /></small>
            <${Actions} about=${e.agent} of=${enrollmentActions(e, agents.reload)} />
          </li>`,
      )}
    </>`;
}
