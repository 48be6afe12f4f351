// The job submission form. The form is generated from the job type's schema. As the user types, a
// dry run shows what would happen to the job.

import { html, useEffect, useLayoutEffect, useRef, useState } from "../lib/ui.js";
import { showCommands } from "../lib/action.js";
import { get, path, request, send } from "../lib/api.js";
import { fitValue, initialValue, SchemaField, shownValue } from "../lib/form.js";
import { JsonInput, reportUnparsedText } from "../lib/form-inputs.js";
import { useForm } from "../lib/form-state.js";
import { Reasons } from "../lib/advice.js";
import { EffectiveOptions } from "../lib/effective-options.js";
import { sameJson } from "../lib/json.js";
import { toQuery, withTerm } from "../lib/filter-syntax.js";
import { mayList, narrowFilter } from "../lib/list-scope.js";
import { schemaOf } from "../lib/openapi.js";
import { useNames } from "../lib/names.js";
import { submissionFromJob } from "../lib/resubmit.js";
import { navigate, link } from "../lib/router.js";
import { Card, ErrorMessage, PageHeader } from "../lib/components.js";
import { toast } from "../lib/toast.js";
import { hasPermission } from "../lib/access.js";
import { submitCommand } from "../lib/submit-command.js";
import { deduplicationOf } from "../lib/mutate.js";

/** @import { Api } from "../lib/api_gen.js" */
/** @import { Schema } from "../lib/openapi.js" */
/** @import { FieldEvent } from "../lib/ui.js" */

/** @typedef {Api<"Submission">} Submission */

/** The most commonly used options. The others are listed under "More options". */
const commonFields = ["queue", "priority", "delay", "tags", "ordering_key"];
const hiddenOptionFields = ["type", "payload", "payload_bytes", "traceparent", "idempotency_key"];

/**
 * What became of a submission that matched an existing job, by the value of its Orrery-Deduplication header.
 * @type {Record<string, string>}
 */
const duplicateEffects = {
  replaced: "That job now has the values that you submitted.",
  debounced: "Your submission was debounced into that job.",
  collected: "Your payload was added to that job.",
};

/** @param {Api<"Job">} job */
function reportSubmission(job) {
  const deduplication = deduplicationOf(job);
  if (!deduplication) return toast({ text: `Job ${job.id} submitted` });
  const detail = duplicateEffects[deduplication];
  const text = `No job was created, because job ${job.id} already exists`;
  return toast({ kind: detail ? "done" : "error", text, detail });
}

/** @param {{query: Record<string, string>}} props */
export default function NewJob({ query }) {
  const form = useForm({
    title: "Submit",
    start: { value: /** @type {Submission} */ ({ type: query["type"] ?? "" }) },
    call: (body) => request("POST", "/v1/jobs", { body }),
    then: reportSubmission,
    leave: ({ id }) => navigate(link(["jobs", id])),
  });
  const { value: job, errors } = form;
  const [problem, setProblem] = useState(/** @type {import("../lib/api.js").Problem | null} */ (null));
  const [schedule, setSchedule] = useState("");
  const [originalPayload, setOriginalPayload] = useState("");
  const [hasProgress, setHasProgress] = useState(false);
  const [skippedBinary, setSkippedBinary] = useState(false);
  const [fields, setFields] = useState(/** @type {Schema | null} */ (null));
  const edit = (/** @type {Submission} */ next) => {
    form.setValue(next);
    setSkippedBinary(false);
  };
  // Each copy remounts the payload field, which would otherwise keep text that is not valid JSON.
  const [copyCount, setCopyCount] = useState(0);
  const loadJob = async (/** @type {string | number} */ id) => {
    const original = await get(path("/v1/jobs/{id}", id));
    if (original.trimmed) await get(path("/v1/jobs/{id}/payload", id)); // fails with the server's explanation
    setProblem(null);
    return original;
  };
  const duplicate = (/** @type {Api<"Job">} */ original) => {
    edit(submissionFromJob(original));
    setSchedule(original.schedule ?? "");
    setOriginalPayload(JSON.stringify(original.payload ?? null));
    setHasProgress(!!(original.steps ?? original.checkpoint));
  };
  const filled = useRef({ queue: "", hasTypedPayload: false }).current;
  // Other options are not copied, because they would apply unseen under "More options".
  const fillIn = (/** @type {Api<"Job">} */ { payload, payload_bytes: bytes, queue }) => {
    if (bytes) return setSkippedBinary(true);
    if (filled.hasTypedPayload && !confirm("Replace the payload that you entered?")) return;
    const hasOwnQueue = job.queue !== undefined && job.queue !== filled.queue;
    edit({ ...withPayload(job, payload), ...(!hasOwnQueue && { queue }) });
    filled.queue = hasOwnQueue ? "" : queue;
    filled.hasTypedPayload = false;
    setCopyCount((count) => count + 1);
  };
  useEffect(() => {
    schemaOf("Submission").then(setFields, setProblem);
    if (query["from"]) loadJob(query["from"]).then(duplicate).catch(setProblem);
  }, [query["from"]]);
  const typeField = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => typeField.current?.focus(), []); // focus manually, because the autofocus attribute works only once per page load
  const [known = []] = useNames(["type"], job.type ?? "");
  const type = useTypeSchema(job.type);
  const lastJobId = useLastJobId(job.type);
  const hasKeys = job.ordering_key || job.fairness_key || job.concurrency || job.rate;
  const hasOldKeys = hasKeys && originalPayload && originalPayload !== JSON.stringify(job.payload ?? null);
  const part = (/** @type {(name: string) => boolean} */ pick) =>
    fields && {
      type: "object",
      properties: Object.fromEntries(Object.entries(fields.properties ?? {}).filter(([name]) => pick(name))),
    };
  const fillButton =
    lastJobId &&
    html`<button type="button" class="small" onClick=${() => loadJob(lastJobId).then(fillIn).catch(setProblem)}>
      Fill in from last job
    </button>`;
  return html`<${PageHeader} title="Submit a job" />
    <form class="new-job" ...${form.attributes}>
      <${Card} title="Job" actions=${fillButton}>
        <div class="fields">
          <div class="field">
            <label for="job-type">Type</label>
            <input
              id="job-type"
              required
              ref=${typeField}
              list="job-types"
              autocomplete="off"
              spellcheck=${false}
              value=${job.type}
              onInput=${(/** @type {FieldEvent} */ e) => edit({ ...job, type: e.target.value })}
            />
            <datalist id="job-types">${known.map((t) => html`<option value=${t}></option>`)}</datalist>
            ${type?.description && html`<small>${type.description}</small>`}
          </div>
          <div class="fields" onInput=${() => (filled.hasTypedPayload = true)}>
            <${PayloadField} key=${copyCount} schema=${type?.schema} job=${job} onChange=${edit} errors=${errors} />
          </div>
          ${skippedBinary && html`<p class="warns" role="status">The last job has a binary payload, so nothing was filled in.</p>`}
          ${job.payload_bytes && html`<p class="warns">This copy has the original's binary payload. Enter JSON to replace it.</p>`}
        </div>
      </>
      <div class="fields">
        <${DryRunPreview} job=${job} />
        <${Card} title="Options">
          ${fields && html`<${SchemaField} schema=${part((n) => commonFields.includes(n))} partial value=${job} errors=${errors} onChange=${edit} />`}
          <details class="more">
            <summary>More options</summary>
            ${fields && html`<${SchemaField} schema=${part((n) => !commonFields.includes(n) && !hiddenOptionFields.includes(n))} partial value=${job} errors=${errors} onChange=${edit} />`}
          </details>
        </>
        ${problem && html`<${ErrorMessage} error=${problem} />`}
        ${form.status}
        ${schedule && html`<p class="warns">This copy ignores the overlap policy of schedule ${schedule}. To avoid an overlap, run the schedule instead.</p>`}
        ${hasOldKeys && html`<p class="warns">You changed the payload, but this copy keeps the original's ordering, fairness and limit keys. Check them under Options.</p>`}
        ${hasProgress && html`<p class="warns">This copy repeats the work that the original completed. To resume, retry the original instead.</p>`}
        <footer class="actions">
          <button class="primary" aria-disabled=${form.busy}>Submit</button>
          <button type="button" onClick=${() => showCommands([{ label: "Submit", call: form.requestFor(job), ...submitCommand(job) }])}>Show command</button>
        </footer>
      </div>
    </form>`;
}

/**
 * Returns a submission whose JSON or binary payload is replaced.
 * @param {Submission} job
 * @param {unknown} payload
 */
function withPayload(job, payload) {
  const next = { ...job, payload };
  delete next.payload_bytes;
  if (payload === undefined) delete next.payload;
  return next;
}

/**
 * Renders the payload input. If the job type has a schema, the input is a form, and the user can
 * switch to raw JSON. Otherwise the input accepts only raw JSON.
 * @param {{schema: Schema | undefined, job: Submission, onChange: (job: Submission) => void, errors: import("../lib/form.js").Errors}} props
 */
function PayloadField({ schema, job, onChange, errors }) {
  const [asJson, setAsJson] = useState(false);
  const set = (/** @type {unknown} */ payload) => onChange(withPayload(job, payload));
  const form = schema?.properties && !asJson;

  const lastSchema = useRef(schema);
  /** The payloads that were entered for other schemas, in case the user returns to one. */
  const drafts = useRef(/** @type {Map<string, unknown>} */ (new Map())).current;
  useLayoutEffect(() => {
    if (!form || job.payload_bytes) return;
    // The fields of another type's form do not belong to this type.
    const isOtherForm = lastSchema.current && !sameJson(lastSchema.current, schema);
    if (isOtherForm) drafts.set(JSON.stringify(lastSchema.current), job.payload);
    const kept = isOtherForm
      ? (drafts.get(JSON.stringify(schema)) ?? fitValue(schema, job.payload).value)
      : job.payload;
    const payload = shownValue(schema, kept ?? initialValue(schema));
    lastSchema.current = schema;
    if (!sameJson(payload, job.payload)) set(payload);
  }, [schema, asJson, job.payload]);

  return html`${schema?.properties && html`<button type="button" onClick=${(/** @type {FieldEvent} */ e) => reportUnparsedText(e.target.form) || setAsJson(!asJson)}>${asJson ? "Edit as form" : "Edit as JSON"}</button>`}
  ${
    form
      ? html`<${SchemaField}
          schema=${{ title: "Payload", ...schema }}
          name="payload"
          required
          allowsEmpty
          pointer="/payload"
          value=${job.payload}
          errors=${errors}
          onChange=${set}
        />`
      : html`<div class="field">
          <label for="job-payload">Payload <small>any JSON</small></label>
          <${JsonInput}
            id="job-payload"
            rows="8"
            placeholder='{"hello": "world"}'
            value=${job.payload}
            onChange=${set}
          />
          ${errors.filter((e) => e.pointer.startsWith("/payload")).map((e) => html`<small class="wrong">${e.pointer} ${e.detail}</small>`)}
        </div>`
  }`;
}

/**
 * Shows what would happen if the job were submitted now, using POST /v1/explain.
 * @param {{job: Submission}} props
 */
function DryRunPreview({ job }) {
  const [seen, setSeen] = useState(/** @type {Api<"SubmissionDryRun"> | null} */ (null));
  const body = JSON.stringify(job);
  useEffect(() => {
    if (!job.type) return setSeen(null);
    const end = new AbortController();
    const timer = setTimeout(() => {
      send(request("POST", "/v1/explain", { body: job }), end.signal).then(
        setSeen,
        () => end.signal.aborted || setSeen(null),
      );
    }, 400);
    return () => {
      clearTimeout(timer);
      end.abort();
    };
  }, [body]);
  if (!seen) return null;
  const look = { reject: "bad", fail: "bad", start: "good" }[/** @type {string} */ (seen.outcome)] ?? "waiting";
  const summary = {
    start: `The job would start immediately${seen.agent ? ` on agent ${seen.agent}` : ""}.`,
    wait: "The job would have to wait.",
    deduplicate: `The job would be deduplicated into job ${seen.job}.`,
    fail: "The job would fail immediately.",
    reject: "The job would be rejected.",
  }[seen.outcome];
  return html`<section class=${"card why " + look} role="status" aria-label="Dry run result">
    <p><b>${summary}</b></p>
    <${Reasons} reasons=${seen.reasons} suggestions=${seen.suggestions} />
    ${seen.inherited_options && html`<${EffectiveOptions} of=${seen.inherited_options} />`}
    ${!seen.reasons.length && seen.problem && html`<p>${seen.problem.detail}</p>`}
  </section>`;
}

/**
 * Returns the definition of a job type. Returns null while the definition is loading, or if the
 * type has no definition.
 * @param {string} name
 */
function useTypeSchema(name) {
  const [type, setType] = useState(/** @type {Api<"JobType"> | null} */ (null));
  useEffect(() => {
    setType(null);
    if (!name || !hasPermission("view", { type: name })) return;
    const end = new AbortController();
    const timer = setTimeout(() => get(path("/v1/types/{name}", name), {}, end.signal).then(setType, () => {}), 250);
    return () => {
      clearTimeout(timer);
      end.abort();
    };
  }, [name]);
  return type;
}

/**
 * Returns the ID of the newest job of a type that the user may view, or undefined if there is none.
 * @param {string} type
 */
function useLastJobId(type) {
  const [last, setLast] = useState(/** @type {Api<"Job"> | undefined} */ (undefined));
  useEffect(() => {
    const filter = narrowFilter("jobs", withTerm("", "type", type));
    if (!type || !mayList("jobs", filter)) return;

    const end = new AbortController();
    const query = { ...toQuery(filter), brief: true, limit: 1 };
    const load = () =>
      get("/v1/jobs", query, end.signal).then(
        ({ jobs }) => setLast(jobs[0]),
        () => {}, // the user may still be typing the name
      );
    const timer = setTimeout(load, 250);
    return () => {
      clearTimeout(timer);
      end.abort();
    };
  }, [type]);
  return last?.type === type ? last.id : undefined;
}
