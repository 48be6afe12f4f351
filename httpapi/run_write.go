package httpapi

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/scheduler/runs"
)

var runFields = []string{"input", "version", "tags", "idempotency_key"}

func (a *API) runWriteRoutes() []route {
	return []route{
		a.runBatchRoute(), a.webhookRoute(),
		{
			method: http.MethodPost, path: "/v1/workflows/{name}/runs", operationID: "startRun", tag: "runs", permission: access.Submit,
			summary: "Begin a run of a workflow",
			params: []param{
				{name: "wait", kind: "duration", doc: "Answer when the run has ended, or after this long, at most 10m.", example: "30s"},
				{name: "Prefer", in: "header", kind: "string", doc: "wait=30 is the same in seconds.", example: "wait=30"},
				{name: "Idempotency-Key", in: "header", kind: "string", doc: "The same key with the same body returns the first run for as long as that is kept.", example: "order-17"},
				requestIDParam(),
			},
			body: typeOf[api.RunRequest](), bodyOptional: true,
			responses: []responseSpec{
				{status: http.StatusCreated, doc: "The run was recorded. Location says where it is.", body: typeOf[api.Run]()},
				{status: http.StatusOK, doc: "The run that the idempotency key stands for.", body: typeOf[api.Run]()},
			},
			errorStatuses: []int{http.StatusNotFound, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusGatewayTimeout},
			curl:          `$ORRERY/v1/workflows/deploy-app/runs --json '{"input":{"version":"1.4.2"}}'`,
			handle:        a.startRun,
		},
		{
			method: http.MethodDelete, path: "/v1/runs/{id}", operationID: "deleteRun", tag: "runs", permission: access.Operate,
			summary:   "Delete a run that has ended",
			doc:       "Its child runs and their descendants are deleted in the background. Its jobs stay. A child run cannot be deleted while its parent exists.",
			params:    []param{requestIDParam()},
			responses: []responseSpec{{status: http.StatusNoContent, doc: "It is there no more."}}, errorStatuses: []int{http.StatusNotFound, http.StatusConflict},
			curl:   `-X DELETE $ORRERY/v1/runs/42`,
			handle: a.deleteRun,
		},
	}
}

// decodeRun reads what a run is asked for with, at p; nothing is as good as an empty object.
func (a *API) decodeRun(ctx context.Context, w *response, name string, p fieldPath, raw []byte) (*command.StartRun, error) {
	c, version, parent := new(command.StartRun), 0, p.String()
	var input job.JSON
	var tags []string
	var d decoder
	if len(raw) > 0 {
		d.object(p, raw, runFields, func(n int, value []byte) {
			switch at := (fieldPath{parent, runFields[n]}); runFields[n] {
			case "input":
				input = bytes.Clone(value)
			case "version":
				version = int(d.integer(at, value, 1, job.HighestVersion))
			case "tags":
				tags = d.strings(at, value, job.MaxTags)
			case "idempotency_key":
				c.IdempotencyKey = d.string(at, value)
			}
		})
	}
	for _, f := range job.ValidateTags(tags) {
		d.addError("invalid_value", job.FieldError{Pointer: parent + f.Pointer, Detail: f.Detail})
	}
	if err := d.err(); err != nil {
		return nil, err
	}
	spec, err := a.definitions.NewRunSpecWithin(ctx, w.namespace, name, version, input, w.workBudget)
	if wrong, ok := errors.AsType[*runs.InputError](err); ok {
		return nil, errInvalidFields("invalid_input", prefixPointers(fieldPath{parent, "input"}, wrong.Fields))
	}
	if err != nil {
		return nil, err
	}
	spec.Tags = tags
	c.Spec = *spec
	if len(c.IdempotencyKey) > job.MaxKeyBytes {
		return nil, errInvalidFields("invalid_value", []job.FieldError{{Pointer: parent + "/idempotency_key", Detail: "is too long"}})
	}
	if c.IdempotencyKey != "" {
		hash := sha256.Sum256(append([]byte(name+"\n"+strconv.Itoa(version)+"\n"), jsonscan.Canonical(input)...))
		c.BodyHash = hash[:]
	}
	return c, nil
}

// readRun reads a body that asks for one run, and the header that belongs to it.
func (a *API) readRun(w *response, r *http.Request, name string) (*command.StartRun, error) {
	var raw []byte
	if r.ContentLength != 0 {
		if _, err := checkContentType(r, mediaJSON); err != nil {
			return nil, err
		}
		b, err := a.readBody(w, r, maxSubmissionBody)
		if err != nil {
			return nil, err
		}
		defer a.buffers.put(b)
		if raw = jsonscan.Trim(b.Bytes()); len(raw) > 0 {
			if f := checkJSON("the body", raw); f != nil {
				return nil, f
			}
		}
	}
	key := r.Header.Get("Idempotency-Key")
	if key != "" {
		text, err := json.Marshal(key)
		if err != nil || len(raw) > 0 && raw[0] != '{' {
			return nil, errInvalidHeader("Idempotency-Key", "goes with a body that is an object")
		}
		raw = prependField(raw, "idempotency_key", text)
	}
	return a.decodeRun(r.Context(), w, name, fieldPath{}, raw)
}

// prependField adds a field to an object, or makes one.
func prependField(raw []byte, name string, value []byte) []byte {
	rest := bytes.TrimSpace(bytes.TrimPrefix(raw, []byte("{")))
	out := slices.Concat([]byte(`{"`), []byte(name), []byte(`":`), value)
	if len(rest) == 0 || rest[0] == '}' {
		return append(out, '}')
	}
	return slices.Concat(out, []byte(","), rest)
}

// pathWorkflowName returns the name of the workflow that a request wants to run.
func (a *API) pathWorkflowName(w *response, r *http.Request) (string, error) {
	name, err := pathName(r, "name", "a workflow")
	if err == nil && a.machine.Workflow(w.namespacedKey(name)) == nil {
		err = a.catchUp(r.Context())
	}
	return name, err
}

func (a *API) startRun(w *response, r *http.Request, q *query) error {
	wait, prefer := preferredWait(r)
	if d := q.wait(); d > 0 {
		wait, prefer = d, false
	}
	if err := q.err(); err != nil {
		return err
	}
	name, err := a.pathWorkflowName(w, r)
	if err != nil {
		return err
	}
	c, err := a.readRun(w, r, name)
	if err != nil {
		return err
	}
	item, err := w.commandItem(r, c)
	if err != nil {
		return err
	}
	res, err := a.proposeOne(r.Context(), w, item)
	if err != nil {
		return err
	}
	w.releaseBody()
	var run *job.Run
	if wait > 0 {
		run, err = a.awaitRun(r.Context(), w, res.Job, wait)
	} else {
		run, err = a.machine.WorkflowRun(r.Context(), res.Job)
	}
	if err != nil {
		return err
	}
	if prefer {
		w.Header().Set("Preference-Applied", "wait="+strconv.Itoa(int(wait/time.Second)))
	}
	location, status := w.namespacedURL("/v1/runs/"+res.Job.String()), http.StatusCreated
	if res.Existing {
		status = http.StatusOK
		w.Header().Set("Content-Location", location)
	} else {
		w.Header().Set("Location", location)
	}
	return a.writeRun(w, r, status, run, false)
}

func (a *API) deleteRun(w *response, r *http.Request, _ *query) error {
	id, err := pathRunID(r)
	if err == nil {
		err = a.decodeBody(w, r, maxSmallBody, true, nil, func(*decoder, fieldPath, string, []byte) {})
	}
	if err != nil {
		return err
	}
	item, err := w.commandItem(r, &command.DeleteRuns{Runs: []job.ID{id}})
	if err != nil {
		return err
	}
	res, err := a.proposeOne(r.Context(), w, item)
	if err != nil {
		return err
	}
	if res.Count == 0 {
		run, err := a.findRun(r.Context(), w, id)
		if err != nil {
			return err
		}
		if run.State.Ended() && run.Parent != nil {
			return job.Errorf(job.Conflict, "run_needed", "run %d does a step of run %d, which may still ask it to undo that", id, run.Parent.Run).
				WithHint("delete run %d first", run.Parent.Run)
		}
		if run.State.Ended() && run.ChainTotals != nil && run.ChainTotals.Open > 0 {
			return job.Errorf(job.Conflict, "run_needed", "run %d caused %d runs that have not ended", id, run.ChainTotals.Open).
				WithHint("wait for those runs, or cancel them first")
		}
		return job.Errorf(job.Conflict, "run_not_ended", "run %d is %s", id, run.State).WithHint("wait for its end, or cancel it first")
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
