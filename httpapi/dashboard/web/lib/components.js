// Shared components: loading and error states, state badges, cards, page headers and detail lists.

import { cx, html } from "./ui.js";
import { AdviceActions } from "./advice.js";

/** @import { Children } from "./ui.js" */

export const Loading = () => html`<p class="loading" role="status">Loading…</p>`;

/**
 * Renders an error with its hint and an optional retry button.
 * @param {{error: Error, retry?: () => void}} props
 */
export function ErrorMessage({ error, retry }) {
  const { hint, hintParts, reference, status } = /** @type {import("./api.js").Problem} */ (error);
  return html`<div class="failure" role="alert">
    <p><strong>${error.message}</strong></p>
    ${hint && html`<p>${hint}</p>`}
    <${AdviceActions} parts=${hintParts} />
    ${reference && html`<p>For details, search the node's log for ${reference}.</p>`}
    ${retry && status !== 404 && html`<button type="button" onClick=${retry}>Try again</button>`}
  </div>`;
}

/**
 * Passes a resource's data to render() and renders the result. If there is no data
 * yet, renders a loading indicator instead. If there is no data and the request failed, renders the
 * error.
 * @template T
 * @param {{data: T | undefined, error: Error | undefined, reload: () => void}} of
 * @param {(data: T) => Children} render
 */
export function loaded(of, render) {
  if (of.data !== undefined) return render(of.data);
  return of.error ? html`<${ErrorMessage} error=${of.error} retry=${of.reload} />` : html`<${Loading} />`;
}

/**
 * Maps each state to a color class. States that are not listed use the class "quiet".
 * @type {Record<string, string>}
 */
const stateColors = {
  completed: "good",
  ready: "good",
  leader: "good",
  connected: "good",
  active: "good",
  succeeded: "good",
  ok: "good",
  denied: "bad",
  firing: "bad",
  delivered: "good",
  undelivered: "bad",
  critical: "bad",
  warning: "waiting",
  failed: "bad",
  timed_out: "bad",
  failing: "bad",
  hung: "bad",
  blocked: "bad",
  missed: "bad",
  overdue: "waiting",
  overrunning: "waiting",
  lost: "bad",
  offline: "bad",
  disconnected: "bad",
  run: "good",
  fail: "bad",
  maybe: "waiting",
  unreachable: "bad",
  degraded: "bad",
  running: "busy",
  dispatched: "busy",
  busy: "busy",
  stopping: "busy",
  finishing: "busy",
  compensating: "waiting",
  rolling_back: "busy",
  rolled_back: "waiting",
  rollback_incomplete: "bad",
  partly_rolled_back: "bad",
  connecting: "busy",
  pending: "waiting",
  scheduled: "waiting",
  suspended: "waiting",
  retrying: "waiting",
  held: "waiting",
  agent_lost: "waiting",
  paused: "waiting",
  draining: "waiting",
  cordoned: "waiting",
  waiting: "waiting",
  awaiting_approval: "waiting",
};

/**
 * Renders a state as a colored badge.
 * @param {{of: string, quiet?: boolean}} props
 */
export const StateBadge = ({ of, quiet }) =>
  html`<span class=${cx("state", stateColors[of] ?? "quiet", quiet && "dot")}>${of.replaceAll("_", " ")}</span>`;

/**
 * Renders a page section with a heading.
 * @param {{title: Children, actions?: Children, children: Children, class?: string}} props
 */
export const Card = ({ title, actions, children, class: name }) =>
  html`<section class=${cx("card", name)}>
    <header>
      <h2>${title}</h2>
      ${actions}
    </header>
    ${children}
  </section>`;

/**
 * Renders a page's title, subtitle and action buttons.
 * @param {{title: Children, note?: Children, children?: Children}} props
 */
export const PageHeader = ({ title, note, children }) =>
  html`<header class="page-head">
    <div>
      <h1>${title}</h1>
      ${note && html`<p>${note}</p>`}
    </div>
    ${children}
  </header>`;

/**
 * Renders a list of [label, value] pairs. A falsy entry is skipped. A pair is also skipped if its
 * value is undefined or an empty string.
 * @param {{of: ([string, Children] | false | null | undefined)[]}} props
 */
export const DetailList = ({ of }) =>
  html`<dl class="facts">
    ${of.map(
      (f) =>
        !!f &&
        f[1] !== undefined &&
        f[1] !== "" &&
        html`<div>
          <dt>${f[0]}</dt>
          <dd>${f[1]}</dd>
        </div>`,
    )}
  </dl>`;
