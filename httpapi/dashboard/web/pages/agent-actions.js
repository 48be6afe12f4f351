// What is done to agents: to one, or to all that fit a selector.

import { perform } from "../lib/action.js";
import { flags, path, send } from "../lib/api.js";
import { askForm } from "../lib/ask-form.js";
import { go, link } from "../lib/router.js";
import { failed, toast } from "../lib/toast.js";
import { count } from "../lib/units.js";

/** @typedef {import("../lib/action.js").Action} Action */

const verbs = [
  { verb: "cordon", label: "Cordon", will: "get no new jobs; running ones go on" },
  { verb: "uncordon", label: "Uncordon", will: "get jobs again" },
  { verb: "drain", label: "Drain", will: "finish running jobs, exit, and stay cordoned", waits: true },
  { verb: "restart", label: "Restart", will: "finish running jobs and restart", waits: true },
  { verb: "shutdown", label: "Shut down", will: "finish running jobs and exit", waits: true, danger: true },
];

const reason = { type: "string", title: "Reason" };
const within = {
  type: "string",
  title: "Deadline",
  examples: ["10m"],
  description: "Jobs that take longer go to other agents. Without it they are waited for.",
};

/**
 * Asks, and does it.
 * @param {(typeof verbs)[number]} what
 * @param {string} who
 * @param {import("../lib/api.js").Call} call
 * @param {string[]} cli
 */
async function confirm({ verb, label, will, waits }, who, call, cli) {
  const text = `${who} will ${will}.`;
  if (verb === "uncordon") return void perform({ label, confirm: text, call, done: text });
  const answer = await askForm({
    title: label,
    text,
    schema: { properties: { reason, ...(waits && { within }) } },
    yes: label,
    call: (body) => ({ ...call, body }),
    cli: (body) => [...cli, ...flags(body)],
  });
  if (answer !== undefined) toast({ text });
}

/** @param {any} agent */
export const isConnected = (agent) => agent.status === "ready" || agent.status === "draining";

/** @param {any} a @returns {(Action | false)[]} */
export function actionsOfOne(a) {
  const at = path`/v1/agents/${a.id}`;
  const offered = verbs.filter(
    (v) => v.verb !== (a.cordoned ? "cordon" : "uncordon") && !(v.waits && a.status === "left"),
  );
  return [
    ...offered.map((v) => {
      const call = { method: "POST", path: `${at}/${v.verb}` };
      const cli = ["agents", v.verb, a.id];
      return { ...v, needs: "operate", call, cli, run: () => void confirm(v, a.id, call, cli) };
    }),
    !isConnected(a) && {
      label: "Forget",
      needs: "operate",
      danger: true,
      call: { method: "DELETE", path: at },
      cli: ["agents", "rm", a.id],
      done: `${a.id} is forgotten`,
      then: () => go(link("agents")),
    },
  ];
}

/** Each counts the agents first. @param {string} selector @returns {Action[]} */
export const actionsOfMany = (selector) =>
  verbs.map((v) => {
    const call = { method: "POST", path: "/v1/agents/" + v.verb, query: { selector } };
    const cli = ["agents", v.verb, "--select", selector];
    const run = async () => {
      const { agents } = await send({ ...call, query: { selector, dry_run: true } });
      const names = agents.slice(0, 5).join(", ") + (agents.length > 5 ? " …" : "");
      await confirm(v, `${count(agents.length, "agent")} (${names})`, call, cli);
    };
    return { ...v, needs: "operate", call, cli, run: () => void run().catch((err) => failed(err, v.label)) };
  });
