// The action that creates a watch token, on the pages of a job and a run.

import { html } from "../lib/ui.js";
import { Actions } from "../lib/action.js";
import { cliCommand, cliFlags, request } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { showOnce } from "./access-list.js";

/** @param {{subject: {job: number} | {run: number}, on: import("../lib/roles.js").Target}} props */
export function WatchTokenAction({ subject, on }) {
  const call = (options = {}) => request("POST", "/v1/watch-tokens", { body: { ...subject, ...options } });
  const cli = (options = {}) => ["token", "watch", ...cliFlags({ ...subject, ...options })];
  const properties = {
    ttl: { type: "string", title: "Expires in" },
    ...("job" in subject && { output: { type: "boolean", title: "Include output" } }),
    result: { type: "boolean", title: "Include the result" },
  };
  const create = async () => {
    const created = await openFormDialog({
      title: "New watch token",
      text: "A web page can use this token to follow the state and progress without signing in.",
      schema: { type: "object", properties },
      value: { ttl: "1h" },
      yes: "Create",
      call,
      cli,
    });
    if (!created) return;
    const revoke = cliCommand("token", "revoke", "--watch", created.id);
    await showOnce("Watch token", created.token, `Copy it now. To revoke it, run "${revoke}".`);
  };
  const action = { label: "Watch token", needs: "submit", call: call(), cli: cli(), run: create };
  return html`<${Actions} of=${[action]} on=${on} />`;
}
