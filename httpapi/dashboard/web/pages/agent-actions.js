// Actions on a single agent, or on all agents that match a selector.

import { html } from "../lib/ui.js";
import { performAction } from "../lib/action.js";
import { cliFlags, get, path, request, send } from "../lib/api.js";
import { openFormDialog, rejectNewMatches } from "../lib/form-dialog.js";
import { Link } from "../lib/link.js";
import { navigate, link } from "../lib/router.js";
import { toast } from "../lib/toast.js";
import { formatCount } from "../lib/format.js";
import { fieldOf } from "../lib/json.js";

/** @import { ApiRequest } from "../lib/routes.js" */
/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {import("../lib/action.js").Action} Action */

/** @type {{verb: "cordon" | "uncordon" | "drain" | "restart" | "shutdown", label: string, will: string, waits?: boolean, danger?: boolean}[]} */
const agentCommands = [
  { verb: "cordon", label: "Cordon", will: "receive no new jobs. Running jobs will continue" },
  { verb: "uncordon", label: "Uncordon", will: "receive jobs again" },
  { verb: "drain", label: "Drain", will: "finish running jobs, exit, and stay cordoned", waits: true },
  { verb: "restart", label: "Restart", will: "finish running jobs and restart", waits: true },
  { verb: "shutdown", label: "Shut down", will: "finish running jobs and exit", waits: true, danger: true },
];

const reasonField = { type: "string", title: "Reason" };
const pinnedOnlyField = {
  type: "boolean",
  title: "Pinned jobs only",
  description: "Keep dispatching the jobs that are pinned to the agent's handler versions.",
};
const timeoutField = {
  type: "string",
  title: "Timeout",
  examples: ["10m"],
  description:
    "Jobs still running after this time are moved to other agents. Leave empty to wait for all jobs to finish.",
};

/** @param {string[]} ids */
const describeAgents = (ids) =>
  `${formatCount(ids.length, "agent")} (${ids.slice(0, 5).join(", ")}${ids.length > 5 ? " …" : ""})`;

/**
 * Returns the warning for a command to agents that are not connected, or "" if the command does not need them to be.
 * @param {(typeof agentCommands)[number]} command
 * @param {string} target
 */
const offlineWarning = ({ waits }, target) =>
  waits
    ? ` Not connected: ${target}. The request applies only if the same process reconnects. To keep a restarted agent from receiving jobs, cordon it.`
    : "";

/**
 * Asks the user to confirm an agent command, and then sends it.
 * @param {(typeof agentCommands)[number]} command
 * @param {string} target
 * @param {ApiRequest} call
 * @param {string[]} cli
 * @param {string} warning
 * @param {() => Promise<void>} [check]  Throws if the target has grown.
 */
async function confirmAndSend({ verb, label, will, waits }, target, call, cli, warning, check = async () => {}) {
  const text = `${target} will ${will}.`;
  const then = (/** @type {unknown} */ response) => {
    const agents = fieldOf(response, "agents");
    toast({ text: Array.isArray(agents) ? `${describeAgents(agents)} will ${will}.` : text, detail: warning });
  };
  if (verb === "uncordon")
    return void performAction({ label, confirm: text, review: () => check().then(() => ({})), call, then });
  const options = waits ? { timeout: timeoutField } : { pinned_only: pinnedOnlyField };
  const response = await openFormDialog({
    title: label,
    text: text + warning,
    schema: { properties: { reason: reasonField, ...options } },
    yes: label,
    prepare: check,
    call: (/** @type {Api<"CordonRequest"> | Api<"AgentStopRequest">} */ body) => ({ ...call, body }),
    cli: (body) => [...cli, ...cliFlags(body)],
  });
  if (response !== undefined) then(response);
}

/** @param {Api<"Agent">} agent */
export const isConnected = (agent) => agent.status === "ready" || agent.status === "draining";

/** @param {Api<"Agent">} a @returns {(Action | false)[]} */
export function agentActions(a) {
  const offered = agentCommands.filter(
    (v) => v.verb !== (a.cordoned ? "cordon" : "uncordon") && !(v.waits && a.status === "left"),
  );
  return [
    ...offered.map((v) => {
      const call = request("POST", path(`/v1/agents/{id}/${v.verb}`, a.id));
      const cli = ["agent", v.verb, a.id];
      const warning = isConnected(a) ? "" : offlineWarning(v, a.id);
      return { ...v, needs: "operate", call, cli, run: () => confirmAndSend(v, a.id, call, cli, warning) };
    }),
    !isConnected(a) && {
      label: "Remove",
      needs: "operate",
      danger: true,
      confirm: html`This deletes the record of ${a.id}, including its server labels and any cordon. Its twin is kept. If the agent starts again, it receives jobs and its old desired state. To keep it out, revoke its token or its <${Link} href=${link("enrollment")}>enrollment</>.`,
      call: request("DELETE", path("/v1/agents/{id}", a.id)),
      seen: { connected_at: a.connected_at, cordoned: a.cordoned, server_labels: a.server_labels },
      cli: ["agent", "rm", a.id],
      done: `Agent ${a.id} removed`,
      leave: () => navigate(link("agents")),
    },
  ];
}

/**
 * Returns the bulk actions, which apply to all agents that match a selector. Each action starts
 * with a dry run, so that the confirmation dialog can show which agents will be affected.
 * @param {string} selector
 * @returns {Action[]}
 */
export const bulkAgentActions = (selector) =>
  agentCommands.map((v) => {
    const call = request("POST", `/v1/agents/${v.verb}`, { query: { selector } });
    const cli = ["agent", v.verb, "--selector", selector];
    const run = async () => {
      const match = async () => (await send({ ...call, query: { selector, dry_run: true } })).agents;
      const agents = await match();
      if (!agents.length) throw new Error("No agent matches the selector.");
      const listed = (await get("/v1/agents", { selector, limit: 500 })).agents;
      const offline = listed.filter((a) => agents.includes(a.id) && !isConnected(a)).map((a) => a.id);
      const warning = offline.length ? offlineWarning(v, describeAgents(offline)) : "";
      const check = async () => rejectNewMatches(agents, await match());
      await confirmAndSend(v, describeAgents(agents), call, cli, warning, check);
    };
    return { ...v, needs: "operate", call, cli, run };
  });
