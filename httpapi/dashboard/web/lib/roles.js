// Evaluates role bindings in the same way as the Go package internal/auth/access. The result only decides
// what the dashboard shows, because the node checks every request itself.

/** @import { Api } from "./api_gen.js" */

/**
 * @typedef {Api<"RoleBinding">} Binding
 * @typedef {Api<"WhoAmI">} Principal
 *
 * @typedef {object} Target  What an action applies to. Without any field, it is the whole namespace.
 * @property {string} [queue]
 * @property {string} [type]
 * @property {string} [workflow]
 * @property {string} [creator]  Who created the job, run or batch. For anyone else, "submit" needs "operate".
 * @property {boolean} [executes]  Whether the action runs a job of this type, which may be a privileged type.
 * @property {boolean} [call]  Whether the action calls a handler of this type.
 * @property {string[] | undefined} [secrets]  The secrets that the job requests, if the action runs it.
 * @property {boolean | "jobs" | "workflows"} [part]  Whether a permission for any part of the namespace is enough, or
 *   for any of its jobs or workflows.
 * @property {boolean} [cluster]  Whether the target is the cluster itself.
 */

/** @type {Record<string, string[]>} */
export const rolePermissions = {
  admin: ["view", "submit", "approve", "operate", "admin", "connect", "metrics", "download", "upload", "backup"],
  operator: ["view", "submit", "operate", "metrics", "download", "upload"],
  submitter: ["view", "submit", "download", "upload"],
  approver: ["view", "approve", "download"],
  viewer: ["view", "download"],
  agent: ["connect", "download", "upload"],
  metrics: ["metrics"],
  backup: ["backup"],
};

const privilegedTypes = ["exec", "http", "file.*", "service.*", "system.*", "agent.*"];

/**
 * @param {string[]} patterns
 * @param {string | undefined} name
 */
const matches = (patterns, name) =>
  !!name && patterns.some((p) => p === name || (p.endsWith("*") && name.startsWith(p.slice(0, -1))));

/**
 * @param {Binding} binding
 * @param {Target} target
 */
function covers({ queues = [], types = [], workflows = [] }, target) {
  if (target.part === true || queues.length + types.length + workflows.length === 0) return true;
  if (target.part) return (target.part === "jobs" ? queues.length + types.length : workflows.length) > 0;
  if (target.workflow) return matches(workflows, target.workflow);
  return (
    queues.length + types.length > 0 &&
    (!queues.length || matches(queues, target.queue)) &&
    (!types.length || matches(types, target.type))
  );
}

/**
 * @param {Binding} binding
 * @param {string} namespace
 * @param {Target} target
 */
export const appliesTo = (binding, namespace, target) =>
  (binding.namespace === "*" || (!target.cluster && binding.namespace === namespace)) && covers(binding, target);

/**
 * Returns the bindings that grant a permission for the target.
 * @param {Principal} principal
 * @param {string} permission
 * @param {string} namespace
 * @param {Target} target
 */
export const grantingBindings = (principal, permission, namespace, target) =>
  principal.roles.filter((b) => rolePermissions[b.role]?.includes(permission) && appliesTo(b, namespace, target));

/**
 * Reports whether the principal has a permission for the target.
 * @param {Principal} principal
 * @param {string} permission
 * @param {string} namespace
 * @param {Target} target
 */
export function isAllowed(principal, permission, namespace, target) {
  const granting = (/** @type {string} */ p) => grantingBindings(principal, p, namespace, target);
  const mayUse = (/** @type {string} */ secret) =>
    isAllowed(principal, "operate", namespace, {}) || granting("submit").some((b) => matches(b.secrets ?? [], secret));
  if (target.secrets && !target.secrets.every(mayUse)) return false;
  if (permission !== "submit") return granting(permission).length > 0;
  if (granting("operate").length) return true;
  if (target.creator !== undefined && target.creator !== principal.identity) return false;
  const privileged = target.call || (target.executes && matches(privilegedTypes, target.type));
  const namesType = (/** @type {Binding} */ b) =>
    b.types?.some((p) => p === target.type || (p.includes(".") && matches([p], target.type)));
  return granting("submit").some((b) => !privileged || namesType(b));
}
