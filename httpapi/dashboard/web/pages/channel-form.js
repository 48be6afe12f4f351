// The form that creates or edits a channel. It stores the credentials that the user enters as secrets.

import { html } from "../lib/ui.js";
import { hasPermission } from "../lib/access.js";
import { cliFlags, get, path, Problem, request, send } from "../lib/api.js";
import { openDialog } from "../lib/dialog.js";
import { openFormDialog } from "../lib/form-dialog.js";
import { atRevision, mutate } from "../lib/mutate.js";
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
 */
function fieldsOf(type, secrets) {
  const admin = hasPermission("admin");
  const secret = (/** @type {string} */ key, /** @type {string} */ purpose) =>
    (secrets.length > 0 || !admin) && { [key]: { title: `Existing secret with the ${purpose}`, enum: secrets } };
  const credential = (/** @type {string} */ key, /** @type {string} */ title) =>
    admin && { [key]: { ...text(title, "It is stored as a secret and never shown again."), format: "password" } };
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

/**
 * Splits a form's value into the channel's definition and the new secrets. By default, they are named as in the CLI.
 * @param {FormValue} value
 * @param {string} signingKey
 * @param {Map<string, string>} [renamed]  The names that replace default names.
 */
function splitCredentials(
  { name = "NAME", new_url, new_password, new_routing_key, new_key, ...spec },
  signingKey,
  renamed,
) {
  /** @type {Record<string, string>} */
  const secrets = {};
  for (const [field, suffix, value] of /** @type {const} */ ([
    ["url_secret", "URL", new_url],
    ["password_secret", "PASSWORD", new_password],
    ["routing_key_secret", "ROUTING_KEY", new_routing_key],
    ["signing_secret", "KEY", new_key && signingKey],
  ])) {
    if (!value) continue;
    const secret = `CHANNEL_${name.toUpperCase().replaceAll("-", "_")}_${suffix}`;
    spec[field] = renamed?.get(secret) ?? secret;
    secrets[secret] = value;
  }
  return { spec, secrets };
}

/**
 * Returns the names of the secrets that a channel uses.
 * @param {Channel} c
 */
export const secretsOf = (c) => [c.url_secret, c.signing_secret, c.password_secret, c.routing_key_secret];

/**
 * @typedef {object} SecretsState  What a form knows about the namespace's secrets.
 * @property {Map<string, number>} revisions  Each secret's revision when the form opened, or last wrote it.
 * @property {Map<string, string>} renamed  Where the form has stored each secret, by its default name.
 */

/**
 * Stores a channel's new secrets. They take effect immediately, so it first checks that the channel can be saved.
 * It replaces a secret only if that belongs to this channel alone and is unchanged. Otherwise it uses a new name.
 * @param {FormValue} value
 * @param {number | undefined} revision  The revision of the channel that is edited.
 * @param {Record<string, string>} secrets  The values, by default name.
 * @param {SecretsState} state
 */
async function storeSecrets(value, revision, secrets, { revisions, renamed }) {
  const { name = "" } = value;
  if (!/^[a-z\d][a-z\d-]{0,62}$/.test(name))
    throw new Error("Use up to 63 lowercase letters, digits and hyphens in the name.");
  if (!Object.keys(secrets).length) return;

  const [{ channels }, list] = await Promise.all([get("/v1/channels"), get("/v1/secrets")]);
  const current = channels.find((c) => c.name === name);
  if (current?.revision !== revision) throw new Problem({ status: 412, detail: `The channel ${name} already exists.` });
  await checkAddress(value);

  const stored = new Map(list.secrets.map((s) => [s.name, s.revision]));
  const own = [...renamed.values(), ...(current ? secretsOf(current) : [])];
  const shared = channels.filter((c) => c !== current).flatMap(secretsOf);
  const mayWrite = (/** @type {string} */ secret) =>
    !shared.includes(secret) &&
    (!stored.has(secret) || (own.includes(secret) && stored.get(secret) === revisions.get(secret)));

  for (const [defaultName, text] of Object.entries(secrets)) {
    let secret = defaultName;
    for (let n = 2; !mayWrite(secret); n++) secret = `${defaultName}_${n}`;
    const put = request("PUT", path("/v1/secrets/{name}", secret), { body: { value: text } });
    revisions.set(secret, (await mutate(atRevision(put, stored.get(secret)))).revision);
    renamed.set(defaultName, secret);
  }
}

/**
 * Throws if the node would reject the address of a channel whose new secrets are not stored yet. It
 * dry-runs a channel with the same host and port that needs none of them.
 * @param {FormValue} value
 */
async function checkAddress({ name, smtp, url, new_url, url_secret }) {
  const target = new_url || url;
  if (target) {
    if (!/^\s*https?:\/\/\S+\s*$/.test(target) || !URL.canParse(target))
      throw new Error("Enter an https:// or http:// URL.");
    const { hostname, port, protocol } = new URL(target);
    smtp = `${hostname}:${port || (protocol === "http:" ? 80 : 443)}`;
  }
  if (!smtp && !url_secret) return; // PagerDuty's own address

  // Email is the only type that accepts every host without a secret.
  const standIn = smtp
    ? { type: "email", smtp, from: "a@example.com", to: ["a@example.com"] }
    : { type: "webhook", url_secret };
  const files = [{ path: "channel.json", content: JSON.stringify({ kind: "channel", name, ...standIn }) }];
  try {
    await send(request("POST", "/v1/apply", { body: { files, dry_run: true } }));
  } catch (err) {
    // Omit the name of a file that the user never wrote.
    const detail = /** @type {import("../lib/api.js").Problem} */ (err).errors?.[0]?.detail;
    throw detail ? new Error(detail) : err;
  }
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
  const revisions = new Map((await get("/v1/secrets")).secrets.map((s) => [s.name, s.revision]));
  const state = { revisions, renamed: new Map() };
  const fields = fieldsOf(type, [...revisions.keys()]);
  const key = "whsec_" + btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(32))));
  let storedKey = false;
  const complete = (/** @type {FormValue} */ value) => ({ ...value, type, ...(channel && { name: channel.name }) });
  const load = async () => {
    const current = await get(path("/v1/channels/{name}", channel?.name ?? ""));
    if (current.type !== type) throw new Error(`The type of ${current.name} has changed. Open the form again.`);
    const value = Object.fromEntries(Object.entries(current).filter(([field]) => field in fields));
    return { value, revision: current.revision };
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
    prepare: async (/** @type {FormValue} */ value, revision) => {
      await storeSecrets(complete(value), revision, splitCredentials(complete(value), key).secrets, state);
      storedKey ||= !!value.new_key;
    },
    call: (value) =>
      request("PUT", path("/v1/channels/{name}", complete(value).name ?? "NAME"), {
        body: splitCredentials(complete(value), key, state.renamed).spec,
      }),
    cli: (value) => {
      const { spec } = splitCredentials(complete(value), key);
      return ["channel", "set", complete(value).name ?? "NAME", ...cliFlags({ ...spec, to: spec.to?.join(",") })];
    },
    done: "Channel saved",
  });
  // An existing channel uses the new key even if the rest of the form was not saved.
  if (storedKey) await showOnce("Signing key", key, "Copy it to the receiver now. You cannot see it again.");
  return saved !== undefined;
}
