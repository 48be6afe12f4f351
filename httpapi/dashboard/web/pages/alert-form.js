// The form that creates or edits an alert, and the actions that open it.

import { hasPermission } from "../lib/access.js";
import { cliFlags, get, path, request } from "../lib/api.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { parseDuration } from "../lib/format.js";
import { schemaOf } from "../lib/openapi.js";
import { link, navigate } from "../lib/router.js";
import { toast } from "../lib/toast.js";
import { editChannel } from "./channel-form.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Draft } from "../lib/routes.js" */

/** @typedef {Api<"Alert">} Alert */
/** @typedef {Draft<Api<"AlertSpec"> & {name?: string}>} FormValue */

/** The titles of an alert's settings, in the order in which they are shown. */
export const alertFields = {
  channel: "Channel",
  min_severity: "Minimum severity",
  conditions: "Conditions",
  events: "Built-in events",
  custom_events: "Custom events",
  schedule: "Schedule",
  no_success_for: "No success for",
  queue: "Queue",
  type: "Job type",
  workflow: "Workflow",
  all_namespaces: "All namespaces",
  group_wait: "Group wait",
  interval: "Interval",
  resolve_after: "Resolve after",
  remind_every: "Remind every",
  run_as: "Run as",
};

/** Only administrators can keep another identity. */
const isEditable = (/** @type {string} */ field) =>
  field in alertFields && (field !== "run_as" || hasPermission("admin"));

/**
 * Returns the fields of an alert that the user may send back.
 * @param {FormValue} alert
 * @returns {Draft<Api<"AlertSpec">>}
 */
const specOf = (alert) => ({
  channel: alert.channel,
  ...Object.fromEntries(Object.entries(alert).filter(([field]) => isEditable(field))),
});

/** @param {FormValue} alert */
const saveRequest = (alert) => request("PUT", path("/v1/alerts/{name}", alert.name ?? "NAME"), { body: specOf(alert) });

/** @param {FormValue} alert */
function command(alert) {
  const { conditions, events, custom_events, all_namespaces, ...rest } = specOf(alert);
  const lists = { condition: conditions?.join(), event: events?.join(), custom_event: custom_events?.join() };
  return [
    "alert",
    "set",
    alert.name ?? "NAME",
    ...cliFlags({ ...rest, ...lists }),
    ...(all_namespaces ? ["--all-namespaces"] : []),
  ];
}

/**
 * Removes the defaults that apply only to events or only to conditions. They would be rejected after a change from
 * one to the other.
 * @param {Alert} alert
 */
const withoutDefaults = ({ min_severity, resolve_after, ...alert }) => ({
  ...alert,
  min_severity: min_severity === (alert.conditions?.length ? "info" : "warning") ? undefined : min_severity,
  resolve_after: parseDuration(resolve_after) === parseDuration("15m") ? undefined : resolve_after,
});

const channelNames = async () => (await get("/v1/channels")).channels.map((c) => c.name);

/**
 * Opens the form. If the namespace has no channel, the user creates one first.
 * @param {{title: string, text: string, name?: string | undefined, preset?: Partial<FormValue>, fields?: string[]}} form
 *   name is the alert to edit, and preset has the values of a new alert.
 */
async function openAlertForm({ title, text, name, preset, fields = Object.keys(alertFields).filter(isEditable) }) {
  let channels = await channelNames();
  if (!channels.length) {
    if (!(await editChannel())) return;
    channels = await channelNames();
  }
  const { properties: documented = {} } = await schemaOf("AlertSpec");
  documented["channel"] = { ...documented["channel"], enum: channels };
  const shown = Object.entries(alertFields)
    .filter(([k]) => fields.includes(k) && (k !== "all_namespaces" || hasPermission("operate", { cluster: true })))
    .map(([k, title]) => [k, { ...documented[k], title, examples: [] }]);
  const properties = { ...(!name && { name: { type: "string", title: "Alert name" } }), ...Object.fromEntries(shown) };

  // The settings that the form does not show are saved as they were loaded.
  /** @type {Partial<FormValue>} */
  let others = {};
  const split = (/** @type {Partial<FormValue>} */ alert) => {
    const entries = Object.entries(alert);
    others = Object.fromEntries(entries.filter(([field]) => !(field in properties)));
    return Object.fromEntries(entries.filter(([field, v]) => field in properties && v !== undefined));
  };
  const load = async () => {
    const alert = await get(path("/v1/alerts/{name}", name ?? ""));
    // run_as cannot name a token from a token file, so the alert runs as the user who saves it.
    const run_as = alert.run_as?.startsWith("file:") ? undefined : alert.run_as;
    return { value: split({ ...withoutDefaults(alert), run_as }), revision: alert.revision };
  };

  const saved = await openFormDialog({
    title,
    text,
    schema: { type: "object", required: ["name", "channel"], properties },
    ...(name ? { load } : { value: split({ channel: channels.length === 1 ? channels[0] : undefined, ...preset }) }),
    yes: "Save",
    call: (/** @type {FormValue} */ value) => saveRequest({ ...others, ...value }),
    cli: (value) => command({ ...others, ...value }),
  });
  if (saved)
    toast({
      text: `Alert ${saved.name} saved`,
      action: { label: "View", run: () => navigate(link(["alerts", saved.name])) },
    });
}

/**
 * @param {string} label
 * @param {Partial<FormValue>} example  The alert that the equivalent commands show.
 * @param {() => Promise<void>} open
 */
const formAction = (label, example, open) => ({
  label,
  needs: "operate",
  on: { cluster: !!example.all_namespaces },
  call: saveRequest({ channel: "CHANNEL", ...example }),
  cli: command({ channel: "CHANNEL", ...example }),
  run: open,
});

/** @param {Alert} [alert]  The alert to edit. Omit it to create one. */
export const editAlertAction = (alert) =>
  formAction(alert ? "Edit" : "New alert", alert ?? {}, () =>
    openAlertForm({
      title: alert ? `Edit alert ${alert.name}` : "New alert",
      text: `With only a name and a channel, an alert reports every warning and critical health condition.${alert ? " To edit an alert that covers the cluster, you need permission to view the cluster." : ""}`,
      name: alert?.name,
    }),
  );

/**
 * Returns the action that creates an alert for a schedule. It never edits one, because an existing alert may report
 * something else, or to someone else.
 * @param {string} schedule
 */
export const scheduleAlertAction = (schedule) =>
  formAction("Alert me", { name: schedule, schedule }, async () => {
    const { alerts } = await get("/v1/alerts");
    let name = schedule;
    for (let n = 2; alerts.some((a) => a.name === name); n++) name = `${schedule}-${n}`;

    const others = alerts.filter((a) => a.schedule === schedule).map((a) => `${a.name} (to ${a.channel})`);
    const existing = others.length ? ` The schedule's other alerts stay as they are: ${others.join(", ")}.` : "";
    await openAlertForm({
      title: `Alert me about ${schedule}`,
      text: `You receive a message when the schedule fails, and another when it recovers. To detect a schedule that stops running, enter a duration that is longer than its longest gap between two ticks.${existing}`,
      preset: { name, schedule },
      fields: ["channel", "no_success_for"],
    });
  });
