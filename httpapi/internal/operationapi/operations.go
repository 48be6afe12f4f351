package operationapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"reflect"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// Handler serves /v1/operations and /v1/dead-letters.
type Handler struct {
	*backend.Backend
	Admitter *admission.Admitter
}

// Resource returns the routes and documentation for bulk operations.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "operations",
		Doc: "Change many jobs in the background and track the progress.",
		Routes: []rest.Route{
			{
				Pattern:     "GET /v1/operations",
				OperationID: "listOperations",
				Permission:  access.View,
				Summary:     "List bulk operations",
				Description: "Returns operations newest first. Each namespace retains up to 1,000 finished operations for up to one week. " +
					"The list omits `set.payload`.",
				Returns:     "All operations in the namespace.",
				CurlExample: `$ORRERY/v1/operations`,
				Handler:     rest.Out(h.listOperations),
			},
			{
				Pattern:     "POST /v1/operations",
				OperationID: "startOperation",
				Permission:  access.Operate,
				Summary:     "Start a bulk operation",
				Description: "Applies an action to every job that matches a filter. The request returns immediately, and the leader " +
					"runs the operation in the background, resuming it after a failover. The operation covers only jobs that already exist. " +
					"It changes each job at most once, and only if the job still matches when the operation reaches it. " +
					"If the schema of a job's type rejects the new payload, the job is left unchanged and counted as failed.",
				RequestBodyType: reflect.TypeFor[api.OperationRequest](),
				Status:          http.StatusAccepted,
				Returns:         "The operation was started. The Location header contains its URL.",
				CurlExample:     `$ORRERY/v1/operations --json '{"action":"cancel","filter":{"type":"newsletter","state":"pending"}}'`,
				Handler:         rest.Out(h.startOperation),
			},
			{
				Pattern:         "POST /v1/operations/preview",
				OperationID:     "previewOperation",
				Permission:      access.Operate,
				Summary:         "Preview a bulk operation",
				NoRequestID:     true,
				RequestBodyType: reflect.TypeFor[api.OperationRequest](),
				Returns:         "The number of jobs that the operation would change. Nothing is changed.",
				CurlExample:     `$ORRERY/v1/operations/preview --json '{"action":"cancel","filter":{"type":"newsletter","state":"pending"}}'`,
				Handler:         rest.Out(h.previewOperation),
			},
			{
				Pattern:     "GET /v1/operations/{id}",
				OperationID: "getOperation",
				Permission:  access.View,
				Summary:     "Get a bulk operation",
				Params:      []rest.Param{rest.WaitParam},
				Returns:     "The operation.",
				CurlExample: `"$ORRERY/v1/operations/42?wait=30s"`,
				Handler:     rest.Out(h.getOperation),
			},
			{
				Pattern:     "POST /v1/operations/{id}/cancel",
				OperationID: "cancelOperation",
				Permission:  access.Operate,
				Summary:     "Cancel a bulk operation",
				Description: "Changes that the operation has already made are not rolled back.",
				Returns:     "The operation.",
				CurlExample: `-X POST $ORRERY/v1/operations/42/cancel`,
				Handler:     rest.Out(h.cancelOperation),
			},
		},
	}
}

// operationView converts an operation to its API form, with its progress in percent. If the number of jobs is
// not known exactly, the progress is estimated from how far the operation has advanced through the job IDs.
func operationView(op *model.Operation) api.Operation {
	view := api.Operation{Operation: *op.Public()}
	switch {
	case op.State == job.OperationCompleted:
		view.Progress = 100
	case op.Total > 0 && !op.TotalIsLowerBound:
		view.Progress = min(99, 100*float64(op.Done+op.Skipped+op.Failed)/float64(op.Total))
	case op.MaxJobID > 0:
		view.Progress = min(99, 100*float64(op.Position)/float64(op.MaxJobID))
	}
	view.Progress = float64(int(view.Progress*10)) / 10 // rounded down to one decimal place
	return view
}

func (h *Handler) listOperations(x *rest.Exchange) (*api.OperationList, error) {
	list := api.OperationList{Operations: []api.Operation{}}
	size := 0
	for _, op := range h.Machine.Operations() {
		if op.Namespace == x.Namespace {
			shown := *op
			shown.Set.Payload, shown.Set.PayloadBytes = nil, nil
			list.Operations = append(list.Operations, operationView(&shown))
			size += shown.Msgsize()
		}
	}

	if err := x.ReserveEncodingMemory(size); err != nil {
		return nil, err
	}
	return &list, nil
}

func (h *Handler) getOperation(x *rest.Exchange) (*api.Operation, error) {
	wait := x.Query.WaitDuration()
	op, err := h.Machine.Operation(model.BulkOperationKey(x.Namespace, x.ID))
	if err == nil && wait > 0 {
		op, err = h.awaitOperationFinished(x, op, wait)
	}
	if err != nil {
		return nil, err
	}

	if err := x.ReserveEncodingMemory(op.Msgsize()); err != nil {
		return nil, err
	}
	return new(operationView(op)), nil
}

// awaitOperationFinished waits for op to finish, and returns the updated operation. If the timeout passes or
// the node shuts down first, it returns the operation's current state without an error.
func (h *Handler) awaitOperationFinished(x *rest.Exchange, op *model.Operation, timeout time.Duration) (*model.Operation, error) {
	// Subscribe before reading the operation, so that its end cannot be missed in between.
	ended := h.Machine.Feed().SubscribeTypes(h.Machine.Feed().LastEvent(), job.OperationEnded)
	waitCtx, stop, err := h.FollowChanges(x)
	if err != nil {
		return nil, err
	}
	defer stop()
	waitCtx, cancel := context.WithTimeout(waitCtx, timeout)
	defer cancel()

	for {
		op, err = h.Machine.Operation(op.Key())
		if err != nil || op.State != job.OperationRunning {
			return op, err
		}
		if _, err := ended.Next(waitCtx); err != nil {
			if x.Context().Err() != nil {
				return nil, x.Context().Err()
			}
			return h.Machine.Operation(op.Key()) // read the operation again, because a restore may have changed or deleted it
		}
	}
}

func (h *Handler) startOperation(x *rest.Exchange) (*api.Operation, error) {
	cmd, _, err := h.planOperation(x)
	if err != nil {
		return nil, err
	}
	return h.proposeOperation(x, cmd)
}

func (h *Handler) previewOperation(x *rest.Exchange) (*api.OperationPreview, error) {
	cmd, filter, err := h.planOperation(x)
	if err != nil {
		return nil, err
	}

	preview := &api.OperationPreview{
		Action:              cmd.Action,
		Filter:              cmd.Filter,
		Matched:             cmd.MatchedJobCount,
		MatchedIsLowerBound: cmd.TotalIsLowerBound,
	}
	if cmd.Action == job.BulkRetry {
		if err := h.subtractSkippedJobs(x.Context(), preview, *filter); err != nil {
			return nil, err
		}
	}
	return preview, nil
}

// planOperation decodes the request and counts the jobs that match its filter.
func (h *Handler) planOperation(x *rest.Exchange) (*command.StartOperation, *model.JobFilter, error) {
	cmd := &command.StartOperation{}
	filter, err := h.readOperationRequest(x, cmd)
	if err != nil {
		return nil, nil, err
	}

	if err := h.countJobs(x, cmd, filter); err != nil {
		return nil, nil, err
	}
	if len(cmd.Filter) > job.MaxFilterBytes {
		return nil, nil, rest.TooLarge("/filter", fmt.Sprintf("is %d bytes long; the limit is %d", len(cmd.Filter), job.MaxFilterBytes))
	}
	return cmd, filter, nil
}

// countJobsTimeout limits the time spent counting the jobs that match an operation's filter.
const countJobsTimeout = 2 * time.Second

// readOperationRequest decodes the body of POST /v1/operations into cmd and returns the filter.
func (h *Handler) readOperationRequest(x *rest.Exchange, cmd *command.StartOperation) (filter *model.JobFilter, err error) {
	now := h.Machine.Now()

	// A request that cancels or deletes jobs may free memory, so it is allowed even when the node
	// is out of memory. The action is not known until the body is decoded. Therefore, accept any
	// small body here, and reject the other actions below.
	isLowOnMemory := x.HeapNearLimit()
	limit := int64(rest.MaxSubmissionBodyBytes)
	if isLowOnMemory && x.Request.ContentLength <= rest.MaxSmallBodyBytes {
		limit = rest.MaxSmallBodyBytes
	}
	body, _, err := x.ReadBytes(limit, rest.MediaJSON)
	if err := cmp.Or(err, rest.CheckJSON("the body", body)); err != nil {
		return nil, err
	}

	err = rest.RawJSON(body).Decode(rest.Fields{
		rest.TextField("action", &cmd.Action),
		rest.FuncField("filter", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			filter = new(jobapi.DecodeFilter(d, p, value, now))
		}),
		rest.ValueField("set", &cmd.JobChange, jobapi.DecodeJobPatch),
		rest.ReasonField(&cmd.Reason),
		rest.BoolField("force", &cmd.Force),
		rest.IntField("per_second", &cmd.MaxJobsPerSecond, 1, job.MaxOperationRate),
	})
	if err != nil {
		return nil, err
	}

	mayFreeMemory := cmd.Action == job.BulkCancel || cmd.Action == job.BulkDelete
	if isLowOnMemory && !mayFreeMemory {
		return nil, rest.ErrNoMemory
	}
	return filter, validateAndRestrictOperation(cmd, filter, x.Namespace)
}

// validateAndRestrictOperation validates cmd and narrows the filter. Afterward, the filter matches only jobs
// that are in the given namespace and in a state that allows the action.
func validateAndRestrictOperation(cmd *command.StartOperation, filter *model.JobFilter, namespace string) error {
	invalid := func(pointer, format string, args ...any) error {
		return rest.InvalidField("invalid_value", pointer, fmt.Sprintf(format, args...))
	}

	otherChanges := cmd.JobChange
	otherChanges.Queue = ""
	otherChanges.Payload = nil
	switch {
	case cmd.Action == 0:
		return invalid("/action", "is required; use cancel, retry, delete or set")
	case filter == nil:
		return invalid("/filter", "is required; use {} to select all jobs")
	case cmd.Force && cmd.Action != job.BulkCancel:
		return invalid("/force", "is allowed only with the cancel action")
	case cmd.Action == job.BulkSet && cmd.JobChange.IsZero():
		return invalid("/set", "is required for the set action; specify the fields to change")
	case cmd.Action == job.BulkRetry && !otherChanges.IsZero():
		return invalid("/set", "may contain only payload and queue for the retry action")
	case cmd.Action != job.BulkSet && cmd.Action != job.BulkRetry && !cmd.JobChange.IsZero():
		return invalid("/set", "is not allowed with the %s action", cmd.Action)
	}

	filter.Namespace = namespace
	if err := model.RestrictFilterStates(cmd.Action, &cmd.JobChange, filter); err != nil {
		return invalid("/filter/state", "is incompatible with the %s action: %v", cmd.Action, err)
	}
	return nil
}

func (h *Handler) cancelOperation(x *rest.Exchange) (*api.Operation, error) {
	return backend.Change(h.Backend, x, &command.StopOperation{Operation: x.ID}, h.getOperation)
}

// countJobs sets the filter of cmd, and the number of jobs that currently match it.
func (h *Handler) countJobs(x *rest.Exchange, cmd *command.StartOperation, filter *model.JobFilter) error {
	if err := cmp.Or(h.CatchUpOnce(x), h.FlushForRead(x)); err != nil {
		return err
	}

	count, isComplete, err := h.Machine.Query().CountJobsWithin(x.Context(), *filter, countJobsTimeout)
	cmd.Filter = filter.String()
	cmd.MatchedJobCount = count
	cmd.TotalIsLowerBound = !isComplete
	return err
}

// proposeOperation starts an operation and returns it.
func (h *Handler) proposeOperation(x *rest.Exchange, cmd *command.StartOperation) (*api.Operation, error) {
	res, err := h.Propose(x, cmd)
	if err != nil {
		return nil, err
	}

	x.ID = res.Job
	x.Header().Set("Location", x.NamespacedURL("/v1/operations/"+x.ID.String()))
	return h.getOperation(x)
}
