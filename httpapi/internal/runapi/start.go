package runapi

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/scheduler/runs"
)

func (h *Handler) runWriteRoutes() []rest.Route {
	return []rest.Route{
		h.bulkStartRoute(), h.webhookRoute(),
		{
			Pattern:     "POST /v1/workflows/{name}/runs",
			OperationID: "startRun",
			Permission:  access.Submit,
			Summary:     "Start a run",
			Params: []rest.Param{
				rest.WaitParam,
				rest.PreferWaitParam,
				{Name: "Idempotency-Key", In: "header", Doc: "A request that repeats this key with the same input and version returns the original run, for as long as that run is retained.", Example: "order-17"},
				{Name: "traceparent", In: "header", Doc: "The W3C trace context, which is stored with the run and passed on to its steps."},
			},
			MaxBodyBytes: rest.MaxSubmissionBodyBytes,
			BodyOptional: true,
			Returns:      "The existing run with the same idempotency key.",
			Created:      "The run was created. The Location header contains its URL.",
			CurlExample:  `$ORRERY/v1/workflows/deploy-app/runs --json '{"input":{"version":"1.4.2"}}'`,
			Handler:      rest.InOut(h.startRun),
		},
		{
			Pattern:     "DELETE /v1/runs/{id}",
			OperationID: "deleteRun",
			Permission:  access.Operate,
			Summary:     "Delete a finished run",
			Description: "The run's child runs and their descendants are deleted in the background. The run's jobs are kept. A child run cannot be deleted while its parent exists.",
			Returns:     "The run was deleted.",
			CurlExample: `-X DELETE $ORRERY/v1/runs/42`,
			Handler:     rest.Do(h.deleteRun),
		},
	}
}

// decodeStartRun decodes and validates a request to start a workflow run. An empty request is
// treated as an empty JSON object. The path p gives the request's location in the HTTP body, for
// error messages.
//
// The workflow may have been changed or deleted before a client resends its request. If findExisting is
// set and a run has the request's idempotency key, that is not an error. The command then has no spec,
// so it finds the existing run and cannot start a new one.
func (h *Handler) decodeStartRun(x *rest.Exchange, p rest.FieldPath, raw []byte, findExisting bool) (*command.StartRun, error) {
	start := new(command.StartRun)
	version := 0
	parent := p.String()
	var input job.JSON
	var tags []string
	var d rest.Decoder
	if len(raw) > 0 {
		d.Object(p, raw, rest.Fields{
			rest.RawJSONField("input", &input),
			rest.IntField("version", &version, 1, job.HighestWorkflowVersion),
			rest.StringsField("tags", &tags, job.MaxTags),
			rest.StringField("idempotency_key", &start.IdempotencyKey),
		})
	}

	d.AddInvalid(p, model.ValidateTags(tags))
	if err := d.Err(); err != nil {
		return nil, err
	}
	if err := CheckIdempotencyKey(parent, start.IdempotencyKey); err != nil {
		return nil, err
	}

	// Hash the requested version, not the resolved one, so that a retry still matches after the workflow changes.
	if start.IdempotencyKey != "" {
		prefix := x.Name + "\n" + strconv.Itoa(version) + "\n"
		hash := sha256.Sum256(append([]byte(prefix), jsonscan.Canonical(input)...))
		start.BodyHash = hash[:]
	}

	spec, err := h.Definitions.NewRunSpecWithin(x.Context(), x.Namespace, x.Name, version, input, x.AdmissionWorkBudget)
	if err != nil && findExisting {
		started, lookupErr := h.RunAlreadyStarted(x, start.IdempotencyKey)
		if lookupErr != nil {
			return nil, lookupErr
		}
		if started {
			return start, nil
		}
	}
	if err != nil {
		return nil, InputError(p, err)
	}

	otherTags := slices.DeleteFunc(spec.Tags, func(tag string) bool { return slices.Contains(tags, tag) })
	spec.Tags = append(tags, otherTags...)
	start.Spec = *spec
	return start, nil
}

// CheckIdempotencyKey validates the idempotency key of a run. The parent argument is the JSON
// pointer of the object that contains the key.
func CheckIdempotencyKey(parent, key string) error {
	if len(key) > job.MaxKeyBytes {
		return rest.InvalidField("invalid_value", parent+"/idempotency_key",
			"is too long; the limit is "+strconv.Itoa(job.MaxKeyBytes)+" bytes")
	}
	if model.IsTriggerIdempotencyKey(key) {
		// A client could otherwise take the key of a future delivery or event, and so block its run.
		return rest.InvalidField("invalid_value", parent+"/idempotency_key",
			`cannot start with "webhook/" or "trigger/", which are reserved for runs that triggers start`)
	}
	return nil
}

// prependJSONField returns the JSON object in raw with one more field added at the front. If raw is
// empty, it is treated as an empty object.
func prependJSONField(raw []byte, name string, value []byte) []byte {
	members := bytes.TrimSpace(bytes.TrimPrefix(raw, []byte("{")))
	object := slices.Concat([]byte(`{"`), []byte(name), []byte(`":`), value)
	if len(members) == 0 || members[0] == '}' {
		return append(object, '}')
	}
	return slices.Concat(object, []byte(","), members)
}

func (h *Handler) startRun(x *rest.Exchange, body rest.Body[api.RunRequest]) (*api.Run, error) {
	wait := x.RequestedWait()
	if err := x.Query.Err(); err != nil {
		return nil, err
	}

	const findExisting = true
	start, rejection := h.DecodeStartRequest(x, body.RawJSON, findExisting)
	res, err := h.ProposeChecked(x, 0, start, rejection)
	if err != nil {
		return nil, err
	}
	return h.StartedRun(x, &res, wait)
}

func (h *Handler) deleteRun(x *rest.Exchange) error {
	res, err := h.Propose(x, &command.DeleteRuns{Runs: []job.ID{x.ID}})
	if err != nil {
		return err
	}
	if res.AffectedCount != 0 {
		return nil
	}

	// The command skips a run that it cannot delete, and gives no reason. Work out the reason from the run.
	run, err := h.FindRun(x, x.ID)
	if err != nil {
		return err
	}
	run = run.ClientView()
	if run.State.Ended() && run.Parent != nil {
		return job.Errorf(job.Conflict, "run_in_use", "cannot delete run %d separately, because it is part of run %d", x.ID, run.Parent.Run).
			WithHint("delete run %d instead, which also deletes its child runs", run.Parent.Run)
	}
	if run.State.Ended() && hasOpenTriggeredRuns(run) {
		triggered := textutil.FormatCount(run.ChainTotals.OpenRuns, "unfinished run")
		return job.Errorf(job.Conflict, "run_in_use", "cannot delete run %d because it triggered %s", x.ID, triggered).
			WithHint("cancel each unfinished run or wait until it finishes; terminate a run whose compensations or finally steps do not finish")
	}
	return job.Errorf(job.Conflict, "run_not_ended", "cannot delete run %d because it is %s", x.ID, run.State).
		WithHint("wait for it to finish, or cancel it first; if its compensations or finally steps do not finish, use %s",
			job.ActionTerminateRun.On(x.ID))
}

func hasOpenTriggeredRuns(run *model.Run) bool {
	return run.ChainTotals != nil && run.ChainTotals.OpenRuns > 0
}

// DecodeStartRequest decodes the body and the idempotency key of a request to start the workflow in the path.
// See decodeStartRun for findExisting.
func (h *Handler) DecodeStartRequest(x *rest.Exchange, raw []byte, findExisting bool) (*command.StartRun, error) {
	if err := h.awaitWorkflow(x); err != nil {
		return nil, err
	}

	// Treat the header as a field of the body. If the body has that field too, the decoder rejects the duplicate.
	if key := x.Request.Header.Get("Idempotency-Key"); key != "" {
		text, err := json.Marshal(key)
		isObject := len(raw) == 0 || raw[0] == '{'
		if err != nil || !isObject {
			return nil, rest.InvalidHeader("Idempotency-Key", "requires the request body to be a JSON object")
		}
		raw = prependJSONField(raw, "idempotency_key", text)
	}
	return h.decodeStartRun(x, rest.FieldPath{}, raw, findExisting)
}

// awaitWorkflow catches up with the leader if this node does not know the workflow in the path, which
// may have just been created through another node.
func (h *Handler) awaitWorkflow(x *rest.Exchange) error {
	if h.Machine.Workflow(x.Key()) != nil {
		return nil
	}
	return h.CatchUpOnce(x)
}

// StartedRun returns the run that a command has started or found, after waiting up to wait for it to finish.
func (h *Handler) StartedRun(x *rest.Exchange, res *command.Result, wait time.Duration) (*api.Run, error) {
	x.Memory.Release() // a long wait must not use up the memory budget of other requests
	run, err := h.Machine.WorkflowRun(x.Context(), res.Job)
	if err == nil && wait > 0 {
		run, err = h.AwaitRunFinished(x, res.Job, wait)
	}
	if err != nil {
		return nil, err
	}

	x.Locate("/v1/runs/"+res.Job.String(), res.Existing)
	const withGraph = false
	return h.runResponse(x, run, withGraph)
}

// InputError converts a *runs.RunInputError to validation errors for the input field of the object at p.
// It returns any other error unchanged.
func InputError(p rest.FieldPath, err error) error {
	if e, ok := errors.AsType[*runs.RunInputError](err); ok {
		return rest.InvalidFields("invalid_input", rest.PrefixFieldErrorPointers(rest.FieldAt(p.String(), "input"), e.Fields))
	}
	return err
}
