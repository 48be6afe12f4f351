// The form fields that edit an exec job's template as a command line and a host. They change only
// payload.argv and requires, so an imported entry keeps its user, variables and standard input.

import { html } from "../lib/ui.js";
import { shellQuote } from "../lib/api.js";
import { SchemaField } from "../lib/form.js";
import { fieldOf, fieldText } from "../lib/json.js";

/** @typedef {{type?: string | undefined, payload?: unknown, requires?: string | undefined}} Template */

const defaultShell = "/bin/sh";

/**
 * Returns a template's command line, and the shell that runs it, if any, with its options.
 * @param {Template | undefined} template
 */
function commandOf(template) {
  const payload = template?.type === "exec" ? template.payload : undefined;
  const argv = fieldOf(payload, "argv");
  const words = Array.isArray(argv) ? argv.map(fieldText) : [];
  const shell = words.slice(0, -2);
  const usesShell = words.at(-2) === "-c" && /^(\S*\/)?(a|ba|c|da|fi|k|tc|z)?sh( -o pipefail)?$/.test(shell.join(" "));
  return {
    payload,
    argv,
    shell: usesShell ? shell : undefined,
    line: usesShell ? words.at(-1) : words.map(shellQuote).join(" "),
  };
}

/** @param {Template | undefined} template */
export const isBlankCommand = (template) => !commandOf(template).line?.trim();

/**
 * @param {object} props
 * @param {Template | undefined} props.value
 * @param {Template | undefined} props.saved  The template before any edits.
 * @param {import("../lib/form.js").Errors} props.errors
 * @param {(value: object) => void} props.onChange
 */
export function CommandFields({ value, saved, errors, onChange }) {
  const { payload, shell, line } = commandOf(value);
  const before = commandOf(saved);
  const setLine = (text = "") => {
    const restored = !before.shell && text === before.line;
    const argv = restored ? before.argv : [...(shell ?? [defaultShell]), "-c", text];
    onChange({ ...value, type: "exec", payload: { .../** @type {object} */ (payload), argv } });
  };
  const description =
    line && !shell
      ? `Runs without a shell. If you change it here, it runs in ${defaultShell}.`
      : `Runs in ${shell?.join(" ") ?? defaultShell}. The user and variables are in the payload, under More job options.`;
  // Any selector other than a single host is edited as it is.
  const requires = value?.requires ?? "";
  const prefix = /^(host=[^,]+)?$/.test(requires) ? "host=" : "";
  return html`<${SchemaField}
      schema=${{ type: "string", format: "code", description }}
      name="Command"
      required
      pointer="/template/payload"
      errors=${errors}
      value=${line}
      onChange=${setLine}
    />
    <${SchemaField}
      schema=${{ type: "string", description: prefix && "The host label of the agent that runs the command. Leave it empty for any agent." }}
      name=${prefix ? "Host" : "Agent selector"}
      pointer="/template/requires"
      errors=${errors}
      value=${requires.slice(prefix.length)}
      onChange=${(/** @type {string | undefined} */ text) => onChange({ ...value, requires: text && prefix + text })}
    />`;
}
