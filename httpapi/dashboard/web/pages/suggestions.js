// Renders the suggestions of an explanation. The server writes a suggested request as "METHOD PATH
// effect", which becomes a button or a link.

import { html } from "../lib/ui.js";
import { hasPermission } from "../lib/access.js";
import { Actions } from "../lib/action.js";
import { Sentence } from "../lib/format.js";
import { Link } from "../lib/link.js";
import { link } from "../lib/router.js";

/** @typedef {Omit<import("../lib/action.js").Action, "call"> & {body?: object}} Remedy */

/**
 * The requests that are offered as buttons, by collection and verb.
 * @type {Record<string, (name: string) => Remedy>}
 */
const remedies = {
  "queues/resume": (queue) => ({
    label: `Resume queue ${queue}`,
    on: { queue },
    cli: ["queue", "resume", queue],
    done: `Queue ${queue} resumed`,
  }),
  "types/resume": (type) => ({
    label: `Resume type ${type}`,
    on: { type },
    cli: ["type", "resume", type],
    done: `Job type ${type} resumed`,
  }),
  "limits/resume": (key) => ({
    label: `Resume limit ${key}`,
    cli: ["limit", "resume", key],
    done: `Limit ${key} resumed`,
  }),
  "agents/uncordon": (id) => ({
    label: `Uncordon ${id}`,
    cli: ["agent", "uncordon", id],
    done: `Agent ${id} uncordoned`,
  }),
  "agents/restart": (id) => ({
    label: `Restart ${id}`,
    danger: true,
    confirm: "The agent restarts immediately, which interrupts all of its running jobs.",
    body: { now: true },
    cli: ["agent", "restart", id, "--now"],
    done: `Restart requested for agent ${id}`,
  }),
};

/**
 * @param {object} props
 * @param {string[]} props.of
 * @param {number} props.subject  The ID of the explained job or batch, whose page already has its actions.
 */
export function Suggestions({ of, subject }) {
  const sentences = [];
  const actions = [];
  /** @type {Map<string, string>} */
  const links = new Map();
  for (const text of new Set(of)) {
    const [, path, query, effect = ""] = text.match(/^[A-Z]+ (\/v1\/[^\s?]+)(?:\?(\S+))? (.*)/) ?? [];
    const [collection = "", name = "", verb] = path?.split("/").slice(2).map(decodeURIComponent) ?? [];
    const remedy = remedies[`${collection}/${verb}`]?.(name);
    if (!path) sentences.push(text);
    else if (remedy) actions.push({ ...remedy, needs: "operate", call: { method: "POST", path, body: remedy.body } });
    else if (query && hasPermission("view"))
      links.set(link(collection, { filter: query.replaceAll("&", " ") }), effect.replace(/^lists/, "View"));
    else if (collection === "jobs" && name && name !== String(subject))
      links.set(link(["jobs", name]), `View job ${name}`);
    else if (collection === "runs") links.set(link(["runs", name]), `View run ${name}`);
    else if (collection === "limits" && name !== "KEY") links.set(link(["limits", name]), `View limit ${name}`);
    else if (collection === "agents") links.set(link("agents"), "View agents");
  }
  return html`${sentences.map((text) => html`<p class="next"><${Sentence} text=${text} /></p>`)}
    ${[...links].map(([href, label]) => html`<p><${Link} optional href=${href}>${label}</></p>`)}
    <${Actions} about="Suggested" of=${actions} />`;
}
