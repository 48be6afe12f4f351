// A narrowed role may list jobs or runs only with a filter that the role covers.

import { html } from "./ui.js";
import { hasPermission, principal } from "./access.js";
import { namespace } from "./api.js";
import { toQuery, withTerm } from "./filter-syntax.js";
import { grantingBindings } from "./roles.js";

/** @typedef {"jobs" | "workflows"} Part */

/**
 * Returns each combination of filter terms that the user's roles cover.
 * @param {Part} part
 * @returns {[term: string, patterns: string[]][][]}
 */
function scopes(part) {
  const bindings = principal.value ? grantingBindings(principal.value, "view", namespace.value, { part }) : [];
  return bindings.flatMap(({ queues = [], types = [], workflows = [] }) =>
    part === "jobs"
      ? [Object.entries({ queue: queues, type: types }).filter(([, patterns]) => patterns.length)]
      : workflows.map((name) => Object.entries({ workflow: [name] })),
  );
}

/**
 * Reports whether the user may view everything that the filter selects.
 * @param {Part} part
 * @param {string} filter
 */
export function mayList(part, filter) {
  const { queue = "", type = "", workflow = "" } = toQuery(filter);
  if (part === "workflows") return hasPermission("view", { workflow });
  return queue.split(",").every((queue) => type.split(",").every((type) => hasPermission("view", { queue, type })));
}

/**
 * Adds the terms that the user's roles require to a filter. If no added terms would make the filter
 * permitted, it returns the filter unchanged.
 * @param {Part} part
 */
export function narrowFilter(part, filter = "") {
  const given = toQuery(filter);
  const narrowed = scopes(part).map((scope) =>
    scope
      .filter(([term]) => !given[term])
      .reduce(
        (text, [term, patterns]) => withTerm(text, term, patterns.filter((p) => !p.endsWith("*")).join()),
        filter,
      ),
  );
  return [filter, ...narrowed].find((text) => mayList(part, text)) ?? filter;
}

/**
 * Shows a user with narrowed roles which filters are permitted.
 * @param {{part: Part, filter: string}} props
 */
export function ScopeNotice({ part, filter }) {
  if (hasPermission("view")) return null;
  const covered = scopes(part).map((scope) => scope.map(([term, patterns]) => `${term}=${patterns.join()}`).join(" "));
  return html`<p class="dim">
    Your roles cover ${[...new Set(covered)].map((text, i) => html`${i > 0 && " or "}<code>${text}</code>`)}.
    ${!mayList(part, filter) && " Enter a filter with full names that match."}
  </p>`;
}
