package httpapi

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strconv"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/scheduler/runs"
)

var runFields = []string{"input", "version", "tags", "idempotency_key"}

func (h *runHandler) runWriteRoutes() []route {
	return []route{
		h.runBatchRoute(), h.webhookRoute(),
		{
			method: http.MethodPost, path: "/v1/workflows/{name}/runs", operationID: "startRun", tag: "runs", permission: access.Submit,
			summary: "Begin a run of a workflow",
			params: []param{
				{name: "wait", kind: "duration", doc: "Answer when the run has ended, or after this long, at most 10m.", example: "30s"},
				{name: "Prefer", in: "header", kind: "string", doc: "wait=30 is the same in seconds.", example: "wait=30"},
				{name: "Idempotency-Key", in: "header", kind: "string", doc: "The same key with the same body returns the first run for as long as that is kept.", example: "order-17"},
				requestIDParam(),
			},
			body: reflect.TypeFor[api.RunRequest](), bodyOptional: true,
			responses: []responseSpec{
				{status: http.StatusCreated, doc: "The run was recorded. Location says where it is.", body: reflect.TypeFor[api.Run]()},
				{status: http.StatusOK, doc: "The run that the idempotency key stands for.", body: reflect.TypeFor[api.Run]()},
			},
			errorStatuses: []int{http.StatusNotFound, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusGatewayTimeout},
			curl:          `$ORRERY/v1/workflows/deploy-app/runs --json '{"input":{"version":"1.4.2"}}'`,
			handle:        h.startRun,
		},
		{
			method: http.MethodDelete, path: "/v1/runs/{id}", operationID: "deleteRun", tag: "runs", permission: access.Operate,
			summary:   "Delete a run that has ended",
			doc:       "Its child runs and their descendants are deleted in the background. Its jobs stay. A child run cannot be deleted while its parent exists.",
			params:    []param{requestIDParam()},
			responses: []responseSpec{{status: http.StatusNoContent, doc: "It is there no more."}}, errorStatuses: []int{http.StatusNotFound, http.StatusConflict},
			curl:   `-X DELETE $ORRERY/v1/runs/42`,
			handle: h.deleteRun,
		},
	}
}

// decodeRun reads what a run is asked for with, at p; nothing is as good as an empty object.
func (h *runHandler) decodeRun(ctx context.Context, w *response, name string, p fieldPath, raw []byte) (*command.StartRun, error) {
	c, version, parent := new(command.StartRun), 0, p.String()
	var input job.JSON
	var tags []string
	var d decoder
	if len(raw) > 0 {
		d.object(p, raw, runFields, func(n int, value []byte) {
			switch at := fieldAt(parent, runFields[n]); runFields[n] {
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
	spec, err := h.definitions.NewRunSpecWithin(ctx, w.namespace, name, version, input, w.workBudget)
	if wrong, ok := errors.AsType[*runs.InputError](err); ok {
		return nil, errInvalidFields("invalid_input", prefixPointers(fieldAt(parent, "input"), wrong.Fields))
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
func (h *runHandler) readRun(w *response, r *http.Request, name string) (*command.StartRun, error) {
	var raw []byte
	if r.ContentLength != 0 {
		if _, err := checkContentType(r, mediaJSON); err != nil {
			return nil, err
		}
		b, err := w.readBody(r, maxSubmissionBody)
		if err != nil {
			return nil, err
		}
		defer putBuffer(b)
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
	return h.decodeRun(r.Context(), w, name, fieldPath{}, raw)
}

// prependField adds a field to an object, or makes one.
func prependField(raw []byte, name string, value []byte) []byte {
	members := bytes.TrimSpace(bytes.TrimPrefix(raw, []byte("{")))
	out := slices.Concat([]byte(`{"`), []byte(name), []byte(`":`), value)
	if len(members) == 0 || members[0] == '}' {
		return append(out, '}')
	}
	return slices.Concat(out, []byte(","), members)
}

// pathWorkflowName returns the name of the workflow that a request wants to run.
func (h *runHandler) pathWorkflowName(w *response, r *http.Request) (string, error) {
	name, err := pathName(r, "name", "a workflow")
	if err == nil && h.machine.Workflow(w.namespacedKey(name)) == nil {
		err = h.backend.catchUp(r.Context())
	}
	return name, err
}

func (h *runHandler) startRun(w *response, r *http.Request, q *query) error {
	wait, prefer := requestedWait(r, q)
	if err := q.err(); err != nil {
		return err
	}
	name, err := h.pathWorkflowName(w, r)
	if err != nil {
		return err
	}
	c, err := h.readRun(w, r, name)
	if err != nil {
		return err
	}
	res, err := h.backend.proposeCommand(w, r, c)
	if err != nil {
		return err
	}
	w.releaseBody()
	var run *job.Run
	if wait > 0 {
		run, err = h.awaitRun(r.Context(), w, res.Job, wait)
	} else {
		run, err = h.machine.WorkflowRun(r.Context(), res.Job)
	}
	if err != nil {
		return err
	}
	if prefer {
		w.confirmWait(wait)
	}
	location, status := w.namespacedURL("/v1/runs/"+res.Job.String()), http.StatusCreated
	if res.Existing {
		status = http.StatusOK
		w.Header().Set("Content-Location", location)
	} else {
		w.Header().Set("Location", location)
	}
	return h.writeRun(w, r, status, run, false)
}

func (h *runHandler) deleteRun(w *response, r *http.Request, _ *query) error {
	id, err := pathRunID(r)
	if err == nil {
		err = w.requireEmptyBody(r)
	}
	if err != nil {
		return err
	}
	res, err := h.backend.proposeCommand(w, r, &command.DeleteRuns{Runs: []job.ID{id}})
	if err != nil {
		return err
	}
	if res.Count == 0 {
		run, err := h.findRun(r.Context(), w, id)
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
