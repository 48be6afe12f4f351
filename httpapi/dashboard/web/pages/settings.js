// The settings page, which manages cluster settings and namespaces.

import { html, useRef, useState } from "../lib/ui.js";
import { Actions, performAction } from "../lib/action.js";
import { get, namespace, path, request } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { atRevision, mutate } from "../lib/mutate.js";
import { readFresh } from "../lib/recheck.js";
import { useResource } from "../lib/resource.js";
import { hasPermission } from "../lib/access.js";
import { Card, PageHeader, loaded } from "../lib/components.js";
import { toast, toastError } from "../lib/toast.js";
import { useUnsavedChanges } from "../lib/unsaved.js";
import { formatCount } from "../lib/format.js";
import { switchNamespace } from "../lib/router.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { FieldEvent } from "../lib/ui.js" */

export default function Settings() {
  const settings = useResource("/v1/settings", { watch: ["settings"] });
  const [find, setFind] = useState("");
  const fits = (/** @type {Api<"Setting">} */ s) =>
    !find || `${s.name} ${s.description}`.toLowerCase().includes(find.toLowerCase());
  return html`<${PageHeader} title="Settings" />
    <${Namespaces} />
    <${Card}
      title="Cluster settings"
      actions=${html`<input type="search" aria-label="Search settings" placeholder="Search settings" value=${find} onInput=${(/** @type {FieldEvent} */ e) => setFind(e.target.value)} />`}
    >
      ${loaded(
        settings,
        (all) =>
          html`<ul class="settings">
            ${all.settings.map((s) => html`<${Setting} key=${s.name} of=${s} revision=${all.revision} matches=${fits(s)} />`)}
          </ul>`,
      )}
    </>`;
}

/** @param {string} name @param {string | null} value  null resets the setting. */
const setRequest = (name, value) => request("PATCH", "/v1/settings", { body: { [name]: value } });

/**
 * Reports that a setting was changed, and offers to restore it. All settings share one revision, so Undo compares
 * this setting's value instead.
 * @param {string} text
 * @param {Api<"Setting">} before
 * @param {Api<"Settings">} after
 */
function offerUndo(text, before, after) {
  const valueIn = (/** @type {Api<"Settings">} */ all) => all.settings.find((s) => s.name === before.name)?.value;
  const undo = async () => {
    const current = await readFresh(() => get("/v1/settings"));
    if (valueIn(current) !== valueIn(after)) throw new Error(`${before.name} has changed since you saved it.`);
    await mutate(atRevision(setRequest(before.name, before.overridden ? before.value : null), current.revision));
    toast({ text: "Undone" });
  };
  toast({ text, action: { label: "Undo", run: () => void undo().catch((err) => toastError(err, "Undo")) } });
}

/** @param {{of: Api<"Setting">, revision: number, matches: boolean}} props  matches is false if the search excludes it. */
function Setting({ of: s, revision, matches }) {
  const [typed, setTyped] = useState(/** @type {string | null} */ (null));
  const value = typed?.trim() ?? null;
  useUnsavedChanges(typed !== null);
  const [before, setBefore] = useState(s.value);
  const edit = (/** @type {string} */ text) => {
    if (value === null) setBefore(s.value);
    setTyped(text === s.value ? null : text);
  };
  const set = {
    label: "Save",
    needs: "admin",
    on: { cluster: true },
    primary: true,
    confirm: ![before, value].includes(s.value) && `${s.name} was changed to ${s.value} while you were editing it.`,
    call: atRevision(setRequest(s.name, value), revision),
    cli: ["settings", "set", `${s.name}=${value}`],
    then: (/** @type {Api<"Settings">} */ saved) => {
      offerUndo(`${s.name} set to ${value}`, s, saved);
      setBefore(value ?? "");
      setTyped((latest) => (latest === typed ? null : latest)); // the user may have continued to type
    },
  };
  const reset = {
    label: "Reset",
    needs: "admin",
    on: { cluster: true },
    confirm: `This changes ${s.name} from ${s.value} to its default, ${s.default}.`,
    call: atRevision(setRequest(s.name, null), revision),
    cli: ["settings", "reset", s.name],
    then: (/** @type {Api<"Settings">} */ saved) => offerUndo(`${s.name} reset to ${s.default}`, s, saved),
  };
  const isSaving = useRef(false);
  const save = async (/** @type {Event} */ e) => {
    e.preventDefault();
    if (value === null || isSaving.current) return;
    isSaving.current = true;
    await performAction(set);
    isSaving.current = false;
  };
  if (!matches && typed === null) return null;
  return html`<li>
    <form onSubmit=${save}>
      <label for=${"set-" + s.name}><code>${s.name}</code></label>
      <small
        >${s.description} ${s.range && html`<span>Allowed: ${s.range}.</span>`}
        ${s.overridden && html`<b> Default: ${s.default}.</b>`}</small
      >
      <div class="bar">
        <input
          id=${"set-" + s.name}
          size="9"
          disabled=${!hasPermission("admin", { cluster: true })}
          value=${typed ?? s.value}
          onInput=${(/** @type {FieldEvent} */ e) => edit(e.target.value)}
        />
        <${Actions} about=${s.name} of=${[value === null ? s.overridden && reset : set]} />
      </div>
    </form>
  </li>`;
}

/**
 * Throws if a namespace has resources that prevent its deletion, but that the list of namespaces does not count.
 * @param {string} name
 */
async function requireNoDefinitions(name) {
  const query = { namespace: name };
  const [{ workflows }, { artifacts }, { alerts }, { channels }] = await Promise.all([
    get("/v1/workflows", { ...query, limit: 1 }),
    get("/v1/artifacts", { ...query, limit: 1 }),
    get("/v1/alerts", query),
    get("/v1/channels", query),
  ]);
  const kinds = Object.entries({ workflows, artifacts, alerts, channels }).filter(([, all]) => all.length);
  if (kinds.length) throw new Error(`First delete the ${kinds.map(([kind]) => kind).join(", ")} of ${name}.`);
}

/** @param {Api<"Namespace">} namespace */
const removeNamespaceAction = ({ name, revision, jobs, schedules, types, agents }) => ({
  label: "Delete",
  unavailable:
    Object.keys(jobs).length + schedules + types + agents > 0 &&
    "First delete the namespace's jobs, schedules and job types, and stop its agents.",
  needs: "admin",
  on: { cluster: true },
  danger: true,
  review: async () => {
    await requireNoDefinitions(name);
    const { secrets } = await get("/v1/secrets", { namespace: name });
    const names = secrets.map((s) => s.name).join(", ");
    const warning = names && `This permanently deletes ${formatCount(secrets.length, "secret")}: ${names}. `;
    return {
      confirm: `${warning}Deleting ${name} also deletes its limits, quotas, twins, enrollments, finished runs and history, and revokes the roles that were granted in it.`,
    };
  },
  call: request("DELETE", path("/v1/namespaces/{name}", name)),
  seen: { revision },
  cli: ["namespace", "rm", name],
  done: `Namespace ${name} deleted`,
});

function Namespaces() {
  const all = useResource("/v1/namespaces", { watch: ["namespace"] });
  const create = async () => {
    const made = await openFormDialog({
      title: "New namespace",
      text: "Each namespace has its own queues, schedules, agents and limits, which are isolated from other namespaces.",
      schema: {
        type: "object",
        required: ["name"],
        properties: { name: { type: "string" }, description: { type: "string" } },
      },
      yes: "Create",
      call: (/** @type {Api<"NamespaceRequest"> & {name?: string}} */ { name, ...body }) =>
        request("PUT", path("/v1/namespaces/{name}", name ?? ""), { body }),
      cli: ({ name }) => ["namespace", "create", name ?? "NAME"],
    });
    if (made)
      toast({
        text: `Namespace ${made.name} created`,
        action: { label: "Switch", run: () => switchNamespace(made.name) },
      });
  };
  return html`<${Card} title="Namespaces" actions=${hasPermission("admin", { cluster: true }) && html`<button type="button" onClick=${create}>New namespace</button>`}>
    ${loaded(
      all,
      (l) =>
        html`<ul class="items">
          ${l.namespaces.map((n) => {
            const jobs = Object.values(n.jobs).reduce((a, b) => Number(a) + Number(b), 0);
            const here = n.name === namespace.value;
            return html`<li key=${n.name}>
              <b>${n.name}</b>
              <span class="text">${n.description}</span>
              <small
                >${formatCount(Number(jobs), "job")}, ${formatCount(n.schedules, "schedule")},${" "}
                ${formatCount(n.agents, "agent")}${n.secrets && `, ${formatCount(n.secrets, "secret")}`}</small
              >
              ${!here && html`<button type="button" onClick=${() => switchNamespace(n.name)}>Switch</button>`}
              <${Actions} about=${n.name} of=${[!here && n.name !== "default" && removeNamespaceAction(n)]} />
            </li>`;
          })}
        </ul>`,
    )}
  </>`;
}
