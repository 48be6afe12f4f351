// Renders the advice in errors, explanations and health conditions. Its actions become buttons and links.

import { html } from "./ui.js";
import { hasPermission } from "./access.js";
import { Actions } from "./action.js";
import { adviceText, offers } from "./advice-kinds.js";
import { get, namespace, path, request } from "./api.js";
import { Sentence } from "./format.js";
import { describeFailures, jobWarnings } from "./job-warnings.js";
import { Link } from "./link.js";
import { currentRoute, link, parseRoute } from "./router.js";

/** @import { Api } from "./api_gen.js" */

/**
 * Describes a job that another page suggests cancelling.
 * @param {string} id
 */
async function reviewCancellation(id) {
  const job = await get(path("/v1/jobs/{id}", id));
  const sentences = [`Job ${id} has the type ${job.type}.`, ...jobWarnings("cancel", job), describeFailures(job)];
  // With a call, the user is not asked again after each further attempt.
  return { confirm: sentences.join(" "), call: request("POST", path("/v1/jobs/{id}/cancel", id)) };
}

/**
 * Renders a button or a link for each action, except those that belong to the open page, which has its own.
 * @param {{parts: Api<"AdvicePart">[] | undefined}} props
 */
export function AdviceActions({ parts = [] }) {
  const buttons = new Map();
  /** @type {Map<string, string>} */
  const links = new Map();
  for (const { action } of parts) {
    if (!action || !(action.kind in offers)) continue; // a newer leader may know more kinds
    const { view, page, filter = {}, button } = offers[action.kind](action.subject ?? "", action.args ?? {});
    const terms = Object.entries(filter).map(([name, value]) => `${name}=${value}`);
    const href = link(page, { filter: terms.join(" ") }, action.namespace);
    const inNamespace = !action.namespace || action.namespace === namespace.value;
    if (inNamespace && !terms.length && parseRoute(href).path === currentRoute.value.path) continue;
    const needs = button?.needs ?? "operate";
    if (button && inNamespace && !action.placeholders && hasPermission(needs, button.on)) {
      const call = { method: action.method, path: action.path, body: action.body && JSON.parse(action.body) };
      const review = action.kind === "cancel_job" ? () => reviewCancellation(action.subject ?? "") : undefined;
      buttons.set(button.label, { ...button, needs, call, cli: action.command, review });
    } else if (!terms.length || hasPermission("view")) {
      links.set(href, view);
    }
  }
  return html`${[...links].map(([href, label]) => html`<p><${Link} optional href=${href}>${label}</></p>`)}
  ${buttons.size > 0 && html`<${Actions} about="Suggested" of=${[...buttons.values()]} />`}`;
}

/**
 * Renders an explanation. A suggestion that starts with an action only says what the action does, so its
 * button or link replaces it.
 * @param {{reasons: Api<"Reason">[], suggestions?: Api<"Advice">[]}} props
 */
export function Reasons({ reasons, suggestions = [] }) {
  const sentences = new Set(suggestions.filter((s) => !s.parts?.[0]?.action).map(adviceText));
  return html`${reasons.map((r) => html`<p><${Sentence} text=${adviceText(r)} /></p>`)}
    ${[...sentences].map((text) => html`<p class="next"><${Sentence} text=${text} /></p>`)}
    <${AdviceActions} parts=${[...reasons, ...suggestions].flatMap((s) => s.parts ?? [])} />`;
}
