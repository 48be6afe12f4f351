// The options that a job gets from its job type or its task.

import { html } from "./ui.js";
import { DetailList } from "./components.js";
import { fieldText } from "./json.js";

/** @import { Api } from "./api_gen.js" */

const sources = { type: "default of the job type", task: "declared by the task" };

/**
 * Renders each option with its value and its source.
 * @param {{of: Api<"EffectiveOption">[]}} props
 */
export const EffectiveOptions = ({ of }) =>
  html`<${DetailList}
    of=${of.map(({ name, value, source }) => [
      name,
      html`<code>${fieldText(value)}</code> <span class="dim">${sources[source]}</span>`,
    ])}
  />`;
