// How the dashboard offers each kind of action that a node can suggest.

/** @import { Api } from "./api_gen.js" */

/**
 * @typedef {object} Offer
 * @property {string} view  The text of the link to the page that shows the subject, or has the action's form.
 * @property {string} [control]  The label of the control on that page that performs the action.
 * @property {string[]} page
 * @property {Record<string, string>} [filter]
 * @property {{label: string, done: string, confirm?: string, danger?: boolean, needs?: string,
 *   on?: import("./roles.js").Target}} [button]  Set if the action needs no input or preview.
 *
 * @typedef {(subject: string, args: Record<string, string>) => Offer} OfferFor
 */

/** @type {(page: string, noun?: string) => OfferFor} */
const list =
  (page, noun = page) =>
  (_, filter) => {
    const states = filter["state"]?.replaceAll(",", ", ").replaceAll("_", " ");
    return { view: states ? `View ${noun}: ${states}` : `View ${noun}`, page: [page], filter };
  };

/** @type {(page: string) => OfferFor} */
const whole = (page) => () => ({ view: `View ${page}`, page: [page] });

/** @type {(page: string, noun: string) => OfferFor} */
const one = (page, noun) => (name, args) =>
  name ? { view: `View ${noun} ${name}`, page: [page, name] } : whole(page)(name, args);

/** @type {(offer: OfferFor, button: (subject: string) => NonNullable<Offer["button"]>) => OfferFor} */
const withButton = (offer, button) => (subject, args) => ({ ...offer(subject, args), button: button(subject) });

/** @type {(offer: OfferFor, control: string) => OfferFor} */
const withControl = (offer, control) => (subject, args) => ({ ...offer(subject, args), control });

const job = one("jobs", "job");
const run = one("runs", "run");
const agent = one("agents", "agent");
const limit = one("limits", "limit");
const schedule = one("schedules", "schedule");
const alert = one("alerts", "alert");
const deadLetters = list("dead-letters", "dead letters");

/** @type {Record<Api<"Action">["kind"], OfferFor>} */
export const offers = {
  list_jobs: list("jobs"),
  list_retrying_jobs: () => ({ view: "View retrying jobs", page: ["jobs"], filter: { retrying: "true" } }),
  show_job: job,
  explain_job: job,
  wait_for_job: job,
  promote_job: withButton(job, (id) => ({
    label: `Run job ${id} now`,
    confirm: "This overrides the job's delay and dependencies. If it waits for a signal, the wait ends without it.",
    done: `Job ${id} is ready`,
  })),
  release_job: withButton(job, (id) => ({
    label: `Release job ${id}`,
    confirm: "If its work is still running, other attempts can overlap it.",
    done: `Job ${id} released`,
  })),
  resume_job: withButton(job, (id) => ({ label: `Resume job ${id}`, done: `Job ${id} resumed` })),
  cancel_job: withButton(job, (id) => ({
    label: `Cancel job ${id}`,
    danger: true,
    confirm: "The job is stopped if it is running.",
    done: `Cancellation requested for job ${id}`,
  })),
  force_cancel_job: withControl(job, "Force cancel"),
  signal_job: withControl(job, "Send signal"),
  retry_job: withControl(job, "Retry"),
  retry_job_from: withControl(job, "Retry from step"),
  retry_job_only: withControl(job, "Retry from step"),
  retry_job_recorded: withControl(job, "Retry with recorded input"),
  roll_back_job: withControl(job, "Roll back"),
  force_delete_job: withControl(job, "Delete"),
  pin_job: withControl(job, "Change version"),
  list_dead_letters: deadLetters,
  retry_dead_letters: (_, args) => deadLetters("", Object.fromEntries(new URLSearchParams(args["filter"]))),
  list_operations: whole("operations"),

  list_batches: list("batches"),
  close_batch: one("batches", "batch"),

  list_queues: whole("queues"),
  resume_queue: withButton(one("queues", "queue"), (queue) => ({
    label: `Resume queue ${queue}`,
    on: { queue },
    done: `Queue ${queue} resumed`,
  })),
  list_types: whole("types"),
  pause_type: one("types", "type"),
  resume_type: withButton(one("types", "type"), (type) => ({
    label: `Resume type ${type}`,
    on: { type },
    done: `Job type ${type} resumed`,
  })),

  list_limits: whole("limits"),
  resume_limit: withButton(limit, (key) => ({ label: `Resume limit ${key}`, done: `Limit ${key} resumed` })),
  declare_limit: withControl(whole("limits"), "New limit"),
  set_concurrency: limit,
  set_rate: limit,
  set_weight: limit,

  list_schedules: whole("schedules"),
  show_schedule: schedule,
  list_ticks: schedule,
  run_schedule: withButton(schedule, (name) => ({
    label: `Run ${name} now`,
    confirm: "The schedule starts its work once, in addition to its regular ticks.",
    done: `Schedule ${name} started`,
  })),
  delete_schedule: schedule,

  list_agents: whole("agents"),
  label_agent: agent,
  uncordon_agent: withButton(agent, (id) => ({ label: `Uncordon ${id}`, done: `Agent ${id} uncordoned` })),
  restart_agent: withButton(agent, (id) => ({
    label: `Restart ${id}`,
    danger: true,
    confirm: "The agent restarts immediately, which interrupts all of its running jobs.",
    done: `Restart requested for agent ${id}`,
  })),
  shut_down_agent: agent,
  delete_agent: agent,
  set_twin: withControl(whole("agents"), "Set desired state"), // the agent may not have connected yet

  list_workflows: whole("workflows"),
  list_runs: list("runs"),
  show_run: run,
  explain_run: run,
  resume_run: withButton(run, (id) => ({ label: `Resume run ${id}`, done: `Run ${id} resumed` })),
  retry_run: withControl(run, "Retry"),
  retry_run_from: withControl(run, "Retry from this step"),
  force_retry_run: withControl(run, "Retry anyway"),
  force_retry_run_from: withControl(run, "Retry anyway"),
  terminate_run: withControl(run, "Terminate"),
  signal_run: withControl(run, "Send"),
  approve_step: withControl(run, "Approve"),
  approve_request: withControl(run, "Approve"),
  watch_rollout: run,

  list_alerts: whole("alerts"),
  list_deliveries: alert,
  delete_alert: alert,
  list_channels: whole("channels"),
  show_channel: whole("channels"),
  test_channel: whole("channels"),

  create_namespace: withControl(whole("settings"), "New namespace"),
  show_quotas: whole("quotas"),
  change_setting: whole("settings"),
  show_cluster: whole("cluster"),
  resume_cluster: withButton(whole("cluster"), () => ({
    label: "Resume the cluster",
    needs: "admin",
    on: { cluster: true },
    confirm: "Jobs, runs and schedules will continue in all namespaces, and retention will delete expired history.",
    done: "Cluster resumed",
  })),
};

/**
 * Returns the text of some advice. In place of each HTTP request, it has the label of the matching control.
 * @param {{text: string, parts?: Api<"AdvicePart">[] | undefined}} advice
 */
export function adviceText({ text, parts }) {
  const words = parts?.map(({ text, action }) => {
    const offer = action && offers[action.kind]?.(action.subject ?? "", action.args ?? {});
    if (!offer) return text;
    const control = offer.control ?? offer.button?.label;
    const isOpen = !offer.filter && globalThis.location?.hash.split("?")[0] === "#/" + offer.page.join("/");
    return isOpen && !control ? "this page" : `“${control ?? offer.view}”`;
  });
  // Leave out a sentence that only directs the user to the open page, or to a form that only approvers see.
  return words?.join("").replace(/ To [^.]*, use (this page|“Approve”)\./, "") ?? text;
}
