// Formats the named resources, such as GPUs, that jobs need and agents have.

import { formatNumber } from "./format.js";

/** @import { Api } from "./api_gen.js" */

/**
 * Returns the units that each attempt of a job takes, such as "gpu=2, memory_gb=64".
 * @param {Record<string, number>} [resources]
 */
export const formatNeeds = (resources = {}) =>
  Object.entries(resources)
    .map(([name, units]) => `${name}=${units}`)
    .join(", ");

/**
 * Returns the usage of each of an agent's resources, such as "gpu 3/4 (1 held)", or "" if it has none.
 * @param {Api<"Agent">} agent
 */
export const formatUsage = ({ resources = {}, load }) =>
  Object.entries(resources)
    .filter(([, units]) => units > 0)
    .map(([name, units]) => {
      const usage = load?.resources?.find((r) => r.name === name);
      const held = usage?.held ? ` (${formatNumber(usage.held)} held)` : "";
      return `${name} ${formatNumber(usage?.used)}/${formatNumber(units)}${held}`;
    })
    .join(", ");
