// The form that creates or edits a channel. It stores a credential as a new secret and never replaces one, so the
// channel's PUT is the only write that takes effect.

import { html } from "../lib/ui.js";
import { hasPermission } from "../lib/access.js";
import { cliFlags, get, path, request, send } from "../lib/api.js";
import { openDialog } from "../lib/dialog.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { atRevision, mutate } from "../lib/mutate.js";
import { link, navigate } from "../lib/router.js";
import { toast } from "../lib/toast.js";
import { patternList, showOnce } from "./access-list.js";

/** @import { Api } from "../lib/api_gen.js" */

/** @typedef {Api<"Channel">} Channel */
/** @typedef {Api<"ChannelSpec"> & {name?: string, new_url?: string, new_password?: string, new_routing_key?: string, new_key?: boolean}} FormValue */

/** @type {Record<string, string>} */
export const channelTypes = {
  slack: "Slack",
  teams: "Microsoft Teams",
  pagerduty: "PagerDuty",
  email: "Email",
  webhook: "Webhook",
};

/**
 * @param {string} title
 * @param {string} [description]
 */
const text = (title, description = "") => ({ type: "string", title, description });

/**
 * Returns the form's fields. Only an administrator can store a new credential.
 * @param {string} type
 * @param {string[]} secrets  The names of the existing secrets.
 * @param {boolean} isNew
 */
function fieldsOf(type, secrets, isNew) {
  const admin = hasPermission("admin");
  const secret = (/** @type {string} */ key, /** @type {string} */ purpose) =>
    (secrets.length > 0 || !admin || !isNew) && {
      [key]: { title: `Existing secret with the ${purpose}`, enum: secrets },
    };
  const credential = (/** @type {string} */ key, /** @type {string} */ title) =>
    admin && { [key]: { ...text(title, "It is stored as a new secret and never shown again."), format: "password" } };
  if (type === "email") {
    return {
      smtp: { ...text("Mail server"), examples: ["smtp.example.com:587"] },
      from: text("Sender"),
      to: patternList("Recipients", ""),
      tls: {
        ...text("Encryption", "The default is implicit for port 465, and otherwise starttls."),
        enum: ["starttls", "implicit", "none"],
      },
      username: text("User"),
      ...credential("new_password", "New password"),
      ...secret("password_secret", "password"),
    };
  }
  if (type === "pagerduty") {
    return {
      ...credential("new_routing_key", "Integration key"),
      ...secret("routing_key_secret", "key"),
      url: text("Events API URL", "Only for an account in the EU: https://events.eu.pagerduty.com/v2/enqueue"),
    };
  }
  if (type !== "webhook") return { ...credential("new_url", "Webhook URL"), ...secret("url_secret", "URL") };
  return {
    url: text("Webhook URL", "Viewers can read it. If it contains a token, store it in a secret instead."),
    ...secret("url_secret", "URL"),
    ...(admin && { new_key: { type: "boolean", title: "Generate a signing key" } }),
    ...secret("signing_secret", "signing key"),
  };
}

/** @typedef {readonly ["new_url" | "new_password" | "new_routing_key" | "new_key", keyof FormValue, string]} Credential */

/**
 * Each type has one credential. This lists its input, the field that names its secret, and the suffix of that name.
 * @type {Record<string, Credential>}
 */
const credentials = {
  email: ["new_password", "password_secret", "PASSWORD"],
  pagerduty: ["new_routing_key", "routing_key_secret", "ROUTING_KEY"],
  webhook: ["new_key", "signing_secret", "KEY"],
};

/**
 * Returns the names of the secrets that a channel uses.
 * @param {Channel} c
 */
export const secretsOf = (c) => [c.url_secret, c.signing_secret, c.password_secret, c.routing_key_secret];

/**
 * Stores a value as a new secret, and adds a number to the name if it is taken.
 * @param {string} preferredName
 * @param {string} value
 */
async function createSecret(preferredName, value) {
  const taken = (await get("/v1/secrets")).secrets.map((s) => s.name);
  let name = preferredName;
  for (let n = 2; taken.includes(name); n++) name = `${preferredName}_${n}`;
  return mutate(request("PUT", path("/v1/secrets/{name}", name), { body: { value } }));
}

/**
 * Names the secrets that an edit has taken out of a channel. They are not deleted, because a job or a workflow may use
 * them, and their values could not be recovered.
 * @param {Channel} before
 * @param {Channel} after
 */
function reportUnusedSecrets(before, after) {
  const names = secretsOf(before).filter((name) => name && !secretsOf(after).includes(name));
  if (!names.length || !hasPermission("admin")) return;
  toast({
    text: `The channel no longer uses ${names.join(" and ")}`,
    detail: "A secret is kept until you delete it.",
    action: { label: "View secrets", run: () => navigate(link("secrets")) },
  });
}

/** @returns {Promise<string | undefined>} */
const chooseType = () =>
  openDialog(
    "New channel",
    (close) =>
      html`<p>Where do you want to receive messages?</p>
        <div class="actions">
          ${Object.entries(channelTypes).map(([type, label]) => html`<button type="button" onClick=${() => close(type)}>${label}</button>`)}
        </div>`,
  );

/**
 * Opens the form, and resolves to whether the channel was saved.
 * @param {Channel} [channel]  The channel to edit. Omit it to create one.
 */
export async function editChannel(channel) {
  const type = channel?.type ?? (await chooseType());
  if (!type) return false;
  const secretNames = (await get("/v1/secrets")).secrets.map((s) => s.name);
  const fields = fieldsOf(type, secretNames, !channel);
  const [input, secretField, suffix] = credentials[type] ?? ["new_url", "url_secret", "URL"];
  const key = "whsec_" + btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(32))));

  const nameOf = (/** @type {FormValue} */ value) => channel?.name ?? value.name ?? "NAME";
  const credentialOf = (/** @type {FormValue} */ value) => (value[input] === true ? key : value[input]) || "";
  const defaultSecret = (/** @type {FormValue} */ value) =>
    `CHANNEL_${nameOf(value).toUpperCase().replaceAll("-", "_")}_${suffix}`;
  /** The secrets that the channel may use, by value. A repetition of an unconfirmed save must name the same one. */
  const stored = /** @type {Map<string, string>} */ (new Map());
  const specOf = (/** @type {FormValue} */ value) => ({
    ...value,
    ...(credentialOf(value) && { [secretField]: stored.get(credentialOf(value)) ?? defaultSecret(value) }),
    [input]: undefined,
    name: undefined,
    type,
  });

  const prepare = async (/** @type {FormValue} */ value) => {
    if (!/^[a-z\d][a-z\d-]{0,62}$/.test(nameOf(value)))
      throw new Error("Use up to 63 lowercase letters, digits and hyphens in the name.");
    if (value.new_url && !/^https?:$/.test(URL.parse(value.new_url)?.protocol ?? ""))
      throw new Error("The webhook URL must start with https:// or http://.");
    const credential = credentialOf(value);
    if (!credential || stored.has(credential)) return undefined;

    const { name, revision } = await createSecret(defaultSecret(value), credential);
    stored.set(credential, name);
    return async () => {
      stored.delete(credential);
      const remove = atRevision(request("DELETE", path("/v1/secrets/{name}", name)), revision);
      await send(remove, AbortSignal.timeout(2000)).catch(() => {}); // an unused secret does no harm
    };
  };
  const load = async (/** @type {FormValue} */ unsaved = { type }) => {
    const current = await get(path("/v1/channels/{name}", nameOf(unsaved)));
    if (current.type !== type) throw new Error(`The type of ${current.name} has changed. Open the form again.`);
    // Another user's save may have added a secret, which the form must be able to show.
    for (const name of secretsOf(current)) if (name && !secretNames.includes(name)) secretNames.push(name);
    const value = Object.fromEntries(Object.entries(current).filter(([field]) => field in fields));
    return { value, revision: current.revision, isWriteOnly: !!credentialOf(unsaved) };
  };

  const saved = await openFormDialog({
    title: channel ? `Edit channel ${channel.name}` : `New channel: ${channelTypes[type]}`,
    text: !hasPermission("admin") && "If the channel needs a credential, ask an administrator to store it as a secret.",
    schema: {
      type: "object",
      required: ["name", "smtp", "from", "to"],
      properties: { ...(!channel && { name: { ...text("Name"), examples: ["ops"] } }), ...fields },
    },
    load: channel && load,
    yes: "Save",
    prepare,
    call: (value) => request("PUT", path("/v1/channels/{name}", nameOf(value)), { body: specOf(value) }),
    cli: (value) => ["channel", "set", nameOf(value), ...cliFlags({ ...specOf(value), to: value.to?.join(",") })],
    done: "Channel saved",
  });
  if (saved && channel) reportUnusedSecrets(channel, saved);
  if (stored.has(key)) await showOnce("Signing key", key, "Copy it to the receiver now. You cannot see it again.");
  return saved !== undefined;
}
