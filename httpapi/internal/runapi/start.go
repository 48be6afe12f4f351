package runapi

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
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/scheduler/runs"
)

func (h *Handler) runWriteRoutes() []rest.Route {
	return []rest.Route{
		h.bulkStartRoute(), h.webhookRoute(),
		{
			Method: http.MethodPost, Path: "/v1/workflows/{name}/runs", OperationID: "startRun", Tag: "runs", Permission: access.Submit,
			Summary: "Start a run",
			Params: []rest.Param{
				{Name: "wait", Kind: "duration", Doc: "Wait up to this long for the run to finish before responding. The maximum is 10m.", Example: "30s"},
				{Name: "Prefer", In: "header", Kind: "string", Doc: "An alternative to the wait parameter, in seconds. For example, wait=30 waits up to 30 seconds.", Example: "wait=30"},
				{Name: "Idempotency-Key", In: "header", Kind: "string", Doc: "A request that repeats this key with the same input and version returns the original run, for as long as that run is retained.", Example: "order-17"},
				{Name: "traceparent", In: "header", Kind: "string", Doc: "The W3C trace context, which is stored with the run and passed on to its steps."},
				rest.RequestIDParam(),
			},
			RequestBodyType: reflect.TypeFor[api.RunRequest](), BodyOptional: true,
			SuccessResponses: []rest.ResponseSpec{
				{Status: http.StatusCreated, Doc: "The run was created. The Location header contains its URL.", JSONBodyType: reflect.TypeFor[api.Run]()},
				{Status: http.StatusOK, Doc: "The existing run with the same idempotency key.", JSONBodyType: reflect.TypeFor[api.Run]()},
			},
			ErrorStatuses: []int{http.StatusNotFound, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusGatewayTimeout},
			CurlExample:   `$ORRERY/v1/workflows/deploy-app/runs --json '{"input":{"version":"1.4.2"}}'`,
			Handle:        h.startRun,
		},
		{
			Method: http.MethodDelete, Path: "/v1/runs/{id}", OperationID: "deleteRun", Tag: "runs", Permission: access.Operate,
			Summary:          "Delete a finished run",
			Description:      "The run's child runs and their descendants are deleted in the background. The run's jobs are kept. A child run cannot be deleted while its parent exists.",
			Params:           []rest.Param{rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The run was deleted."}}, ErrorStatuses: []int{http.StatusNotFound, http.StatusConflict},
			CurlExample: `-X DELETE $ORRERY/v1/runs/42`,
			Handle:      h.deleteRun,
		},
	}
}

// decodeStartRun decodes and validates a request to start a workflow run. An empty request is
// treated as an empty JSON object. The path p gives the request's location in the HTTP body, for
// error messages.
//
// A well-formed request can still fail, for example if its input does not match the workflow's
// schema. In that case, decodeStartRun returns both the error and a command without a spec. The
// caller can pass that command to isRepeatedStart.
func (h *Handler) decodeStartRun(ctx context.Context, r *rest.Response, name string, p rest.FieldPath, raw []byte) (*command.StartRun, error) {
	c, version, parent := new(command.StartRun), 0, p.String()
	var input job.JSON
	var tags []string
	var d rest.Decoder
	if len(raw) > 0 {
		d.Object(p, raw, rest.Fields{
			rest.RawJSONField("input", &input),
			rest.IntField("version", &version, 1, job.HighestWorkflowVersion),
			rest.StringsField("tags", &tags, job.MaxTags),
			rest.StringField("idempotency_key", &c.IdempotencyKey),
		})
	}
	for _, f := range model.ValidateTags(tags) {
		d.AddError("invalid_value", job.FieldError{Pointer: parent + f.Pointer, Detail: f.Detail})
	}
	if err := d.Err(); err != nil {
		return nil, err
	}
	if err := CheckIdempotencyKey(parent, c.IdempotencyKey); err != nil {
		return nil, err
	}
	if c.IdempotencyKey != "" {
		hash := sha256.Sum256(append([]byte(name+"\n"+strconv.Itoa(version)+"\n"), jsonscan.Canonical(input)...))
		c.BodyHash = hash[:]
	}
	spec, err := h.Definitions.NewRunSpecWithin(ctx, r.Namespace, name, version, input, r.AdmissionWorkBudget)
	if inputErr, ok := errors.AsType[*runs.RunInputError](err); ok {
		return c, rest.InvalidFields("invalid_input", rest.PrefixFieldErrorPointers(rest.FieldAt(parent, "input"), inputErr.Fields))
	}
	if err != nil {
		return c, err
	}
	spec.Tags = append(tags, slices.DeleteFunc(spec.Tags, func(tag string) bool { return slices.Contains(tags, tag) })...)
	c.Spec = *spec
	return c, nil
}

// CheckIdempotencyKey validates the idempotency key of a run. The parent argument is the JSON
// pointer of the object that contains the key.
func CheckIdempotencyKey(parent, key string) error {
	if len(key) > job.MaxKeyBytes {
		return rest.InvalidField("invalid_value", parent+"/idempotency_key", "is too long; the limit is "+strconv.Itoa(job.MaxKeyBytes)+" bytes")
	}
	if model.IsTriggerIdempotencyKey(key) {
		// A client could otherwise take the key of a future delivery or event, and so block its run.
		return rest.InvalidField("invalid_value", parent+"/idempotency_key", `cannot start with "webhook/" or "trigger/", which are reserved for runs that triggers start`)
	}
	return nil
}

// isRepeatedStart reports whether an invalid request to start a run has the idempotency key of an
// existing run. This happens if the workflow was changed or deleted before the client resent its
// request. The argument c is the command that decodeStartRun returned along with its error.
//
// If the result is true, the caller proposes c anyway to get the existing run. The command has no
// spec, so it cannot start a new run.
func (h *Handler) isRepeatedStart(response *rest.Response, r *http.Request, c *command.StartRun) bool {
	return c != nil && h.Backend.RunAlreadyStarted(response, r, c.IdempotencyKey)
}

// ReadStartRunRequest decodes the body and the idempotency key of a request to start the named workflow.
func (h *Handler) ReadStartRunRequest(response *rest.Response, r *http.Request, name string) (*command.StartRun, error) {
	var raw []byte
	if r.ContentLength != 0 {
		if _, err := rest.CheckContentType(r, rest.MediaJSON); err != nil {
			return nil, err
		}
		b, err := response.ReadBody(r, rest.MaxSubmissionBodyBytes)
		if err != nil {
			return nil, err
		}
		defer rest.PutBuffer(b)
		if raw = jsonscan.Trim(b.Bytes()); len(raw) > 0 {
			if e := rest.CheckJSON("the body", raw); e != nil {
				return nil, e
			}
		}
	}
	key := r.Header.Get("Idempotency-Key")
	if key != "" {
		text, err := json.Marshal(key)
		if err != nil || len(raw) > 0 && raw[0] != '{' {
			return nil, rest.InvalidHeader("Idempotency-Key", "requires the request body to be a JSON object")
		}
		raw = prependJSONField(raw, "idempotency_key", text)
	}
	return h.decodeStartRun(r.Context(), response, name, rest.FieldPath{}, raw)
}

// prependJSONField returns the JSON object in raw with one more field added at the front. If raw is
// empty, it is treated as an empty object.
func prependJSONField(raw []byte, name string, value []byte) []byte {
	members := bytes.TrimSpace(bytes.TrimPrefix(raw, []byte("{")))
	out := slices.Concat([]byte(`{"`), []byte(name), []byte(`":`), value)
	if len(members) == 0 || members[0] == '}' {
		return append(out, '}')
	}
	return slices.Concat(out, []byte(","), members)
}

// PathWorkflowName returns the workflow name in the URL path. If this node does not know the
// workflow, the workflow may have just been created through another node. In that case,
// PathWorkflowName catches up with the leader before returning.
func (h *Handler) PathWorkflowName(response *rest.Response, r *http.Request) (string, error) {
	name, err := rest.ParsePathName(r, "name", "a workflow")
	if err == nil && h.Machine.Workflow(response.NamespacedKey(name)) == nil {
		err = h.Backend.CatchUpWithLeader(r.Context())
	}
	return name, err
}

func (h *Handler) startRun(response *rest.Response, r *http.Request, q *rest.Query) error {
	wait, prefer := rest.RequestedWait(r, q)
	if err := q.Err(); err != nil {
		return err
	}
	name, err := h.PathWorkflowName(response, r)
	if err != nil {
		return err
	}
	c, err := h.ReadStartRunRequest(response, r, name)
	if err != nil && h.isRepeatedStart(response, r, c) {
		err = nil
	}
	res, err := h.Backend.ProposeChecked(response, r, 0, c, err)
	if err != nil {
		return err
	}
	response.Memory.Release()
	var run *model.Run
	if wait > 0 {
		run, err = h.AwaitRunFinished(r.Context(), response, res.Job, wait)
	} else {
		run, err = h.Machine.WorkflowRun(r.Context(), res.Job)
	}
	if err != nil {
		return err
	}
	if prefer {
		response.SetWaitPreferenceApplied(wait)
	}
	return h.WriteStartedRun(response, r, run, res.Existing)
}

// WriteStartedRun responds to a request that started a run. Set existing if the request's
// idempotency key matched an earlier run.
func (h *Handler) WriteStartedRun(response *rest.Response, r *http.Request, run *model.Run, existing bool) error {
	location, status := response.NamespacedURL("/v1/runs/"+run.ID.String()), http.StatusCreated
	if existing {
		status = http.StatusOK
		response.Header().Set("Content-Location", location)
	} else {
		response.Header().Set("Location", location)
	}
	return h.WriteRun(response, r, status, run, false)
}

func (h *Handler) deleteRun(response *rest.Response, r *http.Request, _ *rest.Query) error {
	id, err := pathRunID(r)
	if err == nil {
		err = response.RequireEmptyBody(r)
	}
	if err != nil {
		return err
	}
	res, err := h.Backend.ProposeCommand(response, r, &command.DeleteRuns{Runs: []job.ID{id}})
	if err != nil {
		return err
	}
	if res.AffectedCount == 0 {
		run, err := h.FindRun(r.Context(), response, id)
		if err != nil {
			return err
		}
		run = run.ClientView()
		if run.State.Ended() && run.Parent != nil {
			return job.Errorf(job.Conflict, "run_in_use", "cannot delete run %d separately, because it is part of run %d", id, run.Parent.Run).
				WithHint("delete run %d instead, which also deletes its child runs", run.Parent.Run)
		}
		if run.State.Ended() && run.ChainTotals != nil && run.ChainTotals.OpenRuns > 0 {
			return job.Errorf(job.Conflict, "run_in_use", "cannot delete run %d because it triggered %s", id, textutil.FormatCount(run.ChainTotals.OpenRuns, "unfinished run")).
				WithHint("cancel each unfinished run or wait until it finishes; terminate a run whose compensations or finally steps do not finish")
		}
		return job.Errorf(job.Conflict, "run_not_ended", "cannot delete run %d because it is %s", id, run.State).
			WithHint("wait for it to finish, or cancel it first; if its compensations or finally steps do not finish, use POST /v1/runs/%d/terminate", id)
	}
	response.WriteHeader(http.StatusNoContent)
	return nil
}
