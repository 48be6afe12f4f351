package httpapi

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// maxReasonBytes bounds a reason, in bytes.
const maxReasonBytes = 500

// keyFromDoc documents key_from.
const keyFromDoc = "An expression (CEL) that key is computed from when the request is taken, such as \"tenant:\" + payload.tenant. " +
	"It may name type, queue, priority, payload, tags and metadata. Jobs show the key alone."

// jobResource is all of the API that is about jobs.
func (a *API) jobResource() resource {
	return resource{
		tag: "jobs", doc: "Submit, watch and control jobs. " + builtinHandlersDoc,
		routes: slices.Concat(a.submitRoutes(), a.jobRoutes(), a.jobEditRoutes(), a.jobPauseRoutes(), a.explainRoutes(), a.dryRunRoutes(), a.logRoutes(), a.blobRoutes(), a.signalRoutes()),
		schemaAliases: map[reflect.Type]reflect.Type{
			typeOf[job.State]():    typeOf[jobStateSchema](),
			typeOf[job.Outcome]():  typeOf[outcomeSchema](),
			typeOf[job.Retry]():    typeOf[api.RetryPolicy](),
			typeOf[job.WhenFull](): typeOf[whenFullSchema](),

			typeOf[job.Unique]():    typeOf[api.UniquePolicy](),
			typeOf[job.Debounce]():  typeOf[api.DebouncePolicy](),
			typeOf[job.Collect]():   typeOf[api.CollectPolicy](),
			typeOf[job.DependsOn](): typeOf[Dependencies](),
		},
		fieldDocs: jobDocs(),
	}
}

// jobDocs documents the fields of a job.
func jobDocs() fieldDocs {
	docs := fieldDocs{
		"Job": submissionDocs(false, map[string]string{
			"id":               "Ids grow in the order in which jobs were recorded.",
			"namespace":        "Where it is, with its queue, agent and schedule; absent for the default one.",
			"payload":          "What the handler gets, as it was submitted.",
			"payload_bytes":    "What the handler gets, in base64.",
			"expires_at":       "The job ends as expired when it was not started by then.",
			"state":            "Where the job stands.",
			"revision":         "Grows with every recorded change. The ETag begins with it.",
			"created_at":       "When the submission was recorded.",
			"ready_at":         "When a waiting job may run; absent while it waits for other jobs.",
			"started_at":       "The dispatch of the newest attempt.",
			"finished_at":      "When the job reached its end state.",
			"fence":            "Names the newest attempt; it only grows, and what carries an older one is refused.",
			"agent":            "The agent that has the job, or had it last.",
			"failures":         "Attempts that failed or timed out: what max_attempts bounds.",
			"lost":             "Attempts whose agent vanished.",
			"snoozed":          "Attempts that were put off: by the handler, or by what is said of the type's errors.",
			"paused":           "Why it is kept from being started; absent when it isn't.",
			"attempts":         "The newest attempts, oldest first. The last one is open while an agent has the job.",
			"attempts_dropped": "How many older attempts are no longer kept.",
			"result":           "What the handler returned.",
			"result_bytes":     "What the handler returned, in base64.",
			"error":            "Why the job did not end well, or why its last attempt did not.",
			"error_group":      "Names the dead letters that failed alike; absent for other jobs.",
			"checkpoint":       "What an attempt has stored for the next one, which gets it; GET /v1/jobs/{id}/checkpoint has the data.",
			"progress":         "How far the handler says it is.",
			"cancel_requested": "The job was asked to stop and has not yet.",
			"cancel_reason":    "Why it was asked to.",
			"schedule":         "The schedule that made the job.",
			"tick":             "The planned time of its schedule that the job stands for; absent for one made by hand.",
			"steps":            "How far the handler has come in its steps; absent for one without.",
			"waiting_for":      "The jobs that it still waits for, or waited for when it ended.",
			"collected":        "What a job that collects has gathered so far; it becomes its payload.",
			"callback_of":      "The batch whose end has made the job.",
		}),
		"Spec":      submissionDocs(false, map[string]string{"expires_at": "The job would end as expired when it was not started by then."}),
		"Collected": {"payloads": "In the order in which they were recorded."},
		"Attempt": {
			"number":        "Counts from 1.",
			"fence":         "The log index of the dispatch.",
			"agent":         "Which agent executed it.",
			"node":          "Which node the agent was connected to.",
			"dispatched_at": "When it was given to the agent.",
			"finished_at":   "When it ended; absent while it is open.",
			"outcome":       "How it ended; absent while it is open.",
			"sent":          "How long the output was that its handler has sent, in bytes.",
		},
		"Failure": {
			"kind":      "Groups failures: error, panic, timeout, exit, lost, no_handler, dependency, or a word of the handler's own.",
			"message":   "What went wrong.",
			"stack":     "Where, for panics.",
			"exit_code": "Of a process.",
			"permanent": "The handler said not to retry.",
		},
		"Checkpoint": {
			"fence": "Which attempt has stored it.",
			"at":    "When.",
			"bytes": "How long the data is.",
		},
		"Paused": pauseDocs(),
		"Progress": {
			"percent": "0 to 100.",
			"step":    "Which step it is in.",
			"steps":   "Of how many.",
			"message": "In words.",
			"at":      "When this was reported.",
		},
	}
	maps.Copy(docs, stepDocs())
	return docs
}

// stepDocs are those of what belongs to the steps of a job.
func stepDocs() fieldDocs {
	return fieldDocs{
		"Steps": {
			"done":    "Those that have ended, in this order.",
			"wait":    "What the job waits for; absent when that is nothing.",
			"signals": "Signals that nobody has waited for yet.",
		},
		"Step": {
			"name":   "Its name.",
			"result": "What it returned; absent when the job has completed, and for one that only waited.",
			"at":     "When it ended.",
		},
		"StepWait": {
			"step":   "The step that waits.",
			"signal": "For which signal; absent when only for its time.",
			"until":  "When the wait ends in any case; absent when it doesn't.",
		},
		"Signal": {
			"name":    "Its name.",
			"payload": "What was sent with it.",
			"at":      "When it came.",
			"by":      "The name of the token with which it was sent.",
		},
	}
}

func (a *API) submitRoutes() []route {
	key := param{name: "Idempotency-Key", in: "header", kind: "string", doc: "The same as the field idempotency_key."}
	request := requestIDParam()
	return []route{
		{
			method: http.MethodPost, path: "/v1/jobs", operationID: "submitJob", tag: "jobs", permission: access.Submit,
			summary: "Submit a job",
			doc:     "The job is durable when the answer comes. With Prefer: wait=30, or wait=30s, the answer comes when the job has ended, or as it is when that takes longer.",
			params: []param{
				{name: "wait", kind: "duration", doc: "Wait for the end of the job for up to this long, at most 10m.", example: "30s"},
				{name: "Prefer", in: "header", kind: "string", doc: "wait=30 waits for the end of the job for up to 30 seconds.", example: "wait=30"},
				key, request,
				{name: "traceparent", in: "header", kind: "string", doc: "W3C trace context, kept with the job and given to the handler."},
			},
			body: typeOf[api.Submission](),
			responses: append([]responseSpec{
				{status: http.StatusCreated, doc: "The job was recorded. Location says where it is.", body: typeOf[job.Job]()},
			}, joinedResponses()...),
			errorStatuses: []int{http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusGatewayTimeout},
			curl:          `$ORRERY/v1/jobs -H 'Prefer: wait=30' --json '{"type":"echo","payload":{"hello":"world"}}'`,
			handle:        a.submitJob,
		},
		{
			method: http.MethodPost, path: "/v1/jobs/batch", operationID: "submitBatch", tag: "jobs", permission: access.Submit,
			summary: "Submit many jobs",
			doc:     "Send up to 10,000 jobs and 16 MiB, as an array or as NDJSON. Each job is accepted or rejected independently, and the response lists the results in request order. With atomic=true the limit is 4 MiB, and one rejected job rejects them all. With type defaults applied, the jobs may take twice these sizes. The whole request is rejected with 413 if its schemas, key expressions and selectors exceed the work limit of a request.",
			params: []param{
				{name: "atomic", kind: "boolean", defaultValue: false, doc: "All jobs or none."},
				{name: "Prefer", in: "header", kind: "string", doc: "return=representation has the jobs in the answer.", example: "return=representation"},
				request,
			},
			body: typeOf[[]api.Submission](), bodyTypes: []string{mediaJSON, mediaNDJSON},
			responses: []responseSpec{{status: http.StatusOK, doc: "What became of each job.", body: typeOf[api.BatchResult](), media: map[string]string{
				job.RowsMediaType: "Only the jobs, as the Go client reads them: when Accept lists this type first and JSON after it, Prefer asks for the jobs, and each submission has made a new one.",
			}}},
			errorStatuses: []int{http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusGatewayTimeout},
			curl:          `$ORRERY/v1/jobs/batch --json '[{"type":"echo","payload":1},{"type":"echo","payload":2}]'`,
			handle:        a.submitBatch,
		},
	}
}

func (a *API) jobRoutes() []route {
	actRefusals := []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed}
	oneJob := []responseSpec{{status: http.StatusOK, doc: "The job as it is now.", body: typeOf[job.Job]()}}
	return []route{
		{
			method: http.MethodGet, path: "/v1/jobs", operationID: "listJobs", tag: "jobs", permission: access.View,
			summary: "List jobs, newest first",
			doc:     "All parameters of the filter must fit; values of one parameter, divided by commas, are alternatives.",
			params: slices.Concat(jobFilterParams(), []param{
				{name: "brief", kind: "boolean", defaultValue: false, doc: "Leave out what is long: payloads, results, attempts, steps, and where errors happened."},
			}, pageParams(), consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "One page. The Link header with rel=next is where the next one is.", body: typeOf[api.JobList]()}},
			curl:      `"$ORRERY/v1/jobs?state=failed,timed_out&created_after=24h&limit=20"`,
			handle:    a.listJobs,
		},
		{
			method: http.MethodGet, path: "/v1/jobs/{id}", operationID: "getJob", tag: "jobs", permission: access.View,
			summary: "Get a job, now or when something has happened to it",
			doc:     "With wait alone, the answer comes when the job has ended. With wait and min_index, it comes when the job has changed at that log index or later, or has ended. When the time passes, it comes with the job as it is.",
			params: slices.Concat([]param{
				{name: "wait", kind: "duration", doc: "How long to wait, at most 10m.", example: "30s"},
				ifNoneMatchParam(),
			}, consistencyParams()),
			responses: append(slices.Clone(oneJob), notModifiedResponse()), errorStatuses: []int{http.StatusNotFound},
			curl:   `"$ORRERY/v1/jobs/42?wait=30s"`,
			handle: a.getJob,
		},
		{
			method: http.MethodPost, path: "/v1/jobs/{id}/cancel", operationID: "cancelJob", tag: "jobs", permission: access.Submit,
			summary: "Cancel a job",
			doc:     "A waiting job is cancelled at once. For a running one the agent is asked to stop: cancel_requested is set, and the job ends as cancelled when the agent has stopped, or its time for that has passed.",
			params:  []param{jobIfMatchParam(), requestIDParam()},
			body:    typeOf[api.ReasonRequest](), bodyOptional: true,
			responses: oneJob, errorStatuses: actRefusals,
			curl:   `$ORRERY/v1/jobs/42/cancel --json '{"reason":"not needed any more"}'`,
			handle: a.cancelJob,
		},
		{
			method: http.MethodPost, path: "/v1/jobs/{id}/retry", operationID: "retryJob", tag: "jobs", permission: access.Submit,
			summary:   "Run an ended job again, or the next attempt now",
			doc:       "A job that has exhausted its attempts gets a full set again. Returns 409 schedule_mismatch for a job of a local schedule whose type or payload differs from the schedule's template.",
			params:    []param{jobIfMatchParam(), requestIDParam()},
			responses: oneJob, errorStatuses: actRefusals,
			curl:   `-X POST $ORRERY/v1/jobs/42/retry`,
			handle: a.jobAction(func(id job.ID, rev uint64) command.Command { return &command.Retry{Job: id, Rev: rev} }),
		},
		{
			method: http.MethodPost, path: "/v1/jobs/{id}/promote", operationID: "promoteJob", tag: "jobs", permission: access.Submit,
			summary:   "Run a delayed job now",
			params:    []param{jobIfMatchParam(), requestIDParam()},
			responses: oneJob, errorStatuses: actRefusals,
			curl:   `-X POST $ORRERY/v1/jobs/42/promote`,
			handle: a.jobAction(func(id job.ID, rev uint64) command.Command { return &command.Promote{Job: id, Rev: rev} }),
		},
	}
}

func (a *API) getJob(w *response, r *http.Request, q *query) error {
	id, err := pathJobID(r)
	if err != nil {
		return err
	}
	if _, err := negotiate(r, mediaJSON); err != nil {
		return err
	}
	wait := q.wait()
	least := uint64(q.integer("min_index", 0, 0, 1<<62)) //nolint:gosec // not negative
	if err := q.err(); err != nil {
		return err
	}
	if wait > 0 && least > 0 {
		// The wait is for the job's change, not for the node to catch up.
		delete(q.values, "min_index")
	}
	if err := a.ensureFresh(r.Context(), w, q, false); err != nil {
		return err
	}
	j, err := a.findJob(r.Context(), w, id)
	switch {
	case err != nil:
	case wait > 0 && least > 0:
		j, err = a.awaitJob(r.Context(), id, wait, false, func(j *job.Job) (bool, error) {
			return lastChangeIndex(j) >= least || j.State.Terminal(), nil
		})
	case wait > 0 && !j.State.Terminal():
		j, err = a.awaitJobEnd(r.Context(), id, wait)
	}
	if err != nil {
		return wrapJobNotFound(id, err)
	}
	if j, err = a.reserveJobResponse(r.Context(), w, j); err != nil {
		return wrapJobNotFound(id, err)
	}
	if wait > 0 {
		w.setIndex(lastChangeIndex(j))
	}
	w.setRevision(j.Rev)
	return a.writeJob(r.Context(), w, http.StatusOK, j)
}

// reserveJobResponse takes room for the answer with a row, and returns the row. While there is no
// room the row is let go, and read again: it may be newer then.
func (a *API) reserveJobResponse(ctx context.Context, w *response, j *job.Job) (*job.Job, error) {
	for {
		n := jobJSONSize(j)
		if n <= unmeteredResponseBytes {
			return j, nil
		}
		w.releaseBody()
		if w.tryReserveResponse(3 * int64(n)) {
			return j, nil
		}
		id := j.ID
		if err := w.waitForResponseMemory(ctx, 3*int64(n)); err != nil {
			return nil, err
		}
		var err error
		if j, err = a.machine.Job(ctx, id); err != nil {
			return nil, err
		}
	}
}

// writeJob answers with a row. It may be newer than the index that the answer was to
// include: whoever reads on at Orrery-Index must not see an older one.
func (a *API) writeJob(ctx context.Context, w *response, status int, j *job.Job) error {
	j, err := a.reserveJobResponse(ctx, w, j)
	if err != nil {
		return err
	}
	w.raiseIndex(lastChangeIndex(j))
	return a.writeJSON(w, status, j)
}

// lastChangeIndex is the log index at which the job changed last.
func lastChangeIndex(j *job.Job) uint64 {
	if n := len(j.EventIndexes); n > 0 {
		return j.EventIndexes[n-1]
	}
	return 0
}

func (a *API) listJobs(w *response, r *http.Request, q *query) error {
	if _, err := negotiate(r, mediaJSON); err != nil {
		return err
	}
	f := q.jobFilter(job.TimeOf(time.Now()))
	f.Namespace = w.namespace
	brief := q.boolean("brief", false)
	p := q.page("jobs")
	if err := a.ensureFresh(r.Context(), w, q, true); err != nil {
		return err
	}
	began := time.Now()
	found, err := a.machine.ListJobs(r.Context(), f, p.after, p.limit, maxScanTime)
	if err != nil {
		return err
	}
	setSearchTiming(w, began)
	list := api.JobList{Jobs: append([]*job.Job{}, found.Jobs...), Scanned: found.Scanned}
	if brief {
		for i, j := range list.Jobs {
			list.Jobs[i] = briefJob(j)
		}
	}
	if found.Next != 0 {
		list.NextCursor = encodeCursor(found.Next, p.scope)
		setNextLink(w, r, list.NextCursor)
	}
	return a.writeJSON(w, http.StatusOK, &list)
}

// briefJob returns the job without what may be long.
func briefJob(j *job.Job) *job.Job {
	short, spec := *j, *j.Spec
	spec.Payload, spec.PayloadBytes = nil, nil
	short.Spec, short.Result, short.ResultBytes = &spec, nil, nil
	short.Attempts, short.Steps, short.Collected, short.WaitingFor = nil, nil, nil, nil
	if e := j.Error; e != nil && e.Stack != "" {
		without := *e
		without.Stack = ""
		short.Error = &without
	}
	return &short
}

// maxScanTime bounds how long a list looks at jobs one by one.
const maxScanTime = 500 * time.Millisecond

// setSearchTiming tells how many milliseconds a search has taken (W3C Server Timing), so that who repeats it can do so
// the more seldom the more it costs.
func setSearchTiming(w *response, began time.Time) {
	w.Header().Set("Server-Timing", fmt.Sprintf("search;dur=%.1f", time.Since(began).Seconds()*1000))
}

// maxPageBytes ends a page early, so that large payloads don't add up.
const maxPageBytes = 1 << 20

// jobJSONSize estimates the size of a job as JSON, in bytes.
func jobJSONSize(j *job.Job) int {
	n := 512 + j.VariableSize() + len(j.PayloadBytes)/3 + len(j.Result) + len(j.ResultBytes)*4/3 + failureJSONSize(j.Error)
	for i := range j.Attempts {
		n += 200 + failureJSONSize(j.Attempts[i].Error)
	}
	for i := range j.Metadata {
		n += jsonStringSize(j.Metadata[i].Value) - len(j.Metadata[i].Value) // only the escapes
	}
	if j.Checkpoint != nil {
		n += len(j.Checkpoint.Data) * 4 / 3
	}
	if j.Steps != nil {
		n += j.Steps.Msgsize()
	}
	if j.Collected != nil {
		n += j.Collected.Bytes
	}
	return n
}

// failureJSONSize estimates the size of e, which may be nil, as JSON.
func failureJSONSize(e *job.Failure) int {
	if e == nil {
		return 0
	}
	return jsonStringSize(e.Message) + jsonStringSize(e.Stack)
}

// jsonStringSize estimates the size of s as a JSON string, in which a control character takes up to six bytes.
func jsonStringSize(s string) int {
	n := len(s)
	for i := range len(s) {
		if s[i] < ' ' {
			n += 5
		}
	}
	return n
}

// readReason reads an optional body of type Reason.
func (a *API) readReason(w *response, r *http.Request) (reason string, err error) {
	err = a.decodeBody(w, r, maxSmallBody, true, []string{"reason"}, func(d *decoder, p fieldPath, _ string, value []byte) {
		reason = d.reason(p, value)
	})
	return reason, err
}

// builtinHandlersDoc tells what the handlers of the binary take, as docs/handlers.md has it.
const builtinHandlersDoc = `Agents that come with Orrery handle the type "echo", which returns its payload; "sleep", payload {"for":"2s"}; ` +
	`"fail", payload {"message":"…","kind":"…","permanent":true,"snooze":"5s","times":2}, all optional; and with --exec also ` +
	`"exec", payload {"argv":["sh","-c","…"],"env":{"A":"1"},"dir":"/tmp","stdin":"…","raw":false,"timeout":"30s","limits":{"memory":"1GiB"},"files":{"in.txt":"…"},"outputs":["out/*"]}, of which argv is required. ` +
	"Other fields fail the job. docs/handlers.md says more."

// jobStateSchema is a job's state.
type jobStateSchema struct{}

// Schema implements huma.SchemaProvider.
func (jobStateSchema) Schema(huma.Registry) *huma.Schema { return enumSchema(stateNames()) }

// outcomeSchema is how an attempt ended.
type outcomeSchema struct{}

// Schema implements huma.SchemaProvider.
func (outcomeSchema) Schema(huma.Registry) *huma.Schema {
	var names []string
	for o := job.OutcomeCompleted; o <= job.OutcomeSnoozed; o++ {
		names = append(names, o.String())
	}
	return enumSchema(names)
}
