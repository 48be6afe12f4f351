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

func operationView(o *model.Operation) api.Operation {
	x := api.Operation{Operation: *o.Public()}
	switch {
	case o.State == job.OperationCompleted:
		x.Progress = 100
	case o.Total > 0 && !o.TotalIsLowerBound:
		x.Progress = min(99, 100*float64(o.Done+o.Skipped+o.Failed)/float64(o.Total))
	case o.MaxJobID > 0:
		x.Progress = min(99, 100*float64(o.Position)/float64(o.MaxJobID))
	}
	x.Progress = float64(int(x.Progress*10)) / 10
	return x
}

func (h *Handler) listOperations(x *rest.Exchange) (*api.OperationList, error) {
	list, size := api.OperationList{Operations: []api.Operation{}}, 0
	for _, o := range h.Machine.Operations() {
		if o.Namespace == x.Namespace {
			shown := *o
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
	o, err := h.Machine.Operation(model.BulkOperationKey(x.Namespace, x.ID))
	if err == nil && wait > 0 {
		o, err = h.awaitOperationFinished(x, o, wait)
	}
	if err != nil {
		return nil, err
	}
	if err := x.ReserveEncodingMemory(o.Msgsize()); err != nil {
		return nil, err
	}
	return new(operationView(o)), nil
}

// awaitOperationFinished waits for the operation o to finish, and returns the updated operation. If
// the duration d passes or the node shuts down first, it returns the operation's current state
// without an error.
func (h *Handler) awaitOperationFinished(x *rest.Exchange, o *model.Operation, d time.Duration) (*model.Operation, error) {
	ended := h.Machine.Feed().SubscribeTypes(h.Machine.Feed().LastEvent(), job.OperationEnded)
	waiting, stop, err := h.FollowChanges(x)
	if err != nil {
		return nil, err
	}
	defer stop()
	waiting, cancel := context.WithTimeout(waiting, d)
	defer cancel()
	for {
		o, err = h.Machine.Operation(o.Key())
		if err != nil || o.State != job.OperationRunning {
			return o, err
		}
		if _, err := ended.Next(waiting); err != nil {
			if x.Context().Err() != nil {
				return nil, x.Context().Err()
			}
			return h.Machine.Operation(o.Key()) // read the operation again, because a restore may have changed or deleted it
		}
	}
}

func (h *Handler) startOperation(x *rest.Exchange) (*api.Operation, error) {
	c, _, err := h.planOperation(x)
	if err != nil {
		return nil, err
	}
	return h.proposeOperation(x, c)
}

func (h *Handler) previewOperation(x *rest.Exchange) (*api.OperationPreview, error) {
	c, f, err := h.planOperation(x)
	if err != nil {
		return nil, err
	}
	p := &api.OperationPreview{Action: c.Action, Filter: c.Filter, MatchedIsLowerBound: c.TotalIsLowerBound}
	if c.Action == job.BulkRetry {
		f.Owned = true
		p.Owned, _, err = h.Machine.Query().CountJobsWithin(x.Context(), *f, countJobsTimeout)
		if err != nil {
			return nil, err
		}
	}
	p.Matched = max(0, c.MatchedJobCount-p.Owned)
	return p, nil
}

// planOperation decodes the request and counts the jobs that match its filter.
func (h *Handler) planOperation(x *rest.Exchange) (*command.StartOperation, *model.JobFilter, error) {
	c := &command.StartOperation{}
	f, err := h.readOperationRequest(x, c)
	if err != nil {
		return nil, nil, err
	}
	if err := h.countJobs(x, c, f); err != nil {
		return nil, nil, err
	}
	if len(c.Filter) > job.MaxFilterBytes {
		return nil, nil, rest.TooLarge("/filter", fmt.Sprintf("is %d bytes long; the limit is %d", len(c.Filter), job.MaxFilterBytes))
	}
	return c, f, nil
}

// countJobsTimeout limits the time spent counting the jobs that match an operation's filter.
const countJobsTimeout = 2 * time.Second

// readOperationRequest decodes the body of POST /v1/operations into c and returns the filter.
func (h *Handler) readOperationRequest(x *rest.Exchange, c *command.StartOperation) (f *model.JobFilter, err error) {
	now := h.Machine.Now()
	// A request that cancels or deletes jobs may free memory, so it is allowed even when the node
	// is out of memory. The action is not known until the body is decoded. Therefore, accept any
	// small body here, and reject the other actions below.
	limit, full := int64(rest.MaxSubmissionBodyBytes), x.HeapNearLimit()
	if full && x.Request.ContentLength <= rest.MaxSmallBodyBytes {
		limit = rest.MaxSmallBodyBytes
	}
	body, _, err := x.ReadBytes(limit, rest.MediaJSON)
	if err := cmp.Or(err, rest.CheckJSON("the body", body)); err != nil {
		return nil, err
	}
	err = rest.RawJSON(body).Decode(rest.Fields{
		rest.TextField("action", &c.Action),
		rest.FuncField("filter", func(d *rest.Decoder, p rest.FieldPath, value []byte) { f = new(jobapi.DecodeFilter(d, p, value, now)) }),
		rest.ValueField("set", &c.JobChange, jobapi.DecodeJobPatch),
		rest.ReasonField(&c.Reason),
		rest.BoolField("force", &c.Force),
		rest.IntField("per_second", &c.MaxJobsPerSecond, 1, job.MaxOperationRate),
	})
	if err != nil {
		return nil, err
	}
	if full && c.Action != job.BulkCancel && c.Action != job.BulkDelete {
		return nil, rest.ErrNoMemory
	}
	return f, validateAndRestrictOperation(c, f, x.Namespace)
}

// validateAndRestrictOperation validates c and narrows the filter f. Afterward, f matches only jobs
// that are in the given namespace and in a state that allows the action.
func validateAndRestrictOperation(c *command.StartOperation, f *model.JobFilter, namespace string) error {
	bad := func(pointer, format string, args ...any) error {
		return rest.InvalidField("invalid_value", pointer, fmt.Sprintf(format, args...))
	}
	otherChanges := c.JobChange
	otherChanges.Queue = ""
	otherChanges.Payload = nil
	switch {
	case c.Action == 0:
		return bad("/action", "is required; use cancel, retry, delete or set")
	case f == nil:
		return bad("/filter", "is required; use {} to select all jobs")
	case c.Force && c.Action != job.BulkCancel:
		return bad("/force", "is allowed only with the cancel action")
	case c.Action == job.BulkSet && c.JobChange.IsZero():
		return bad("/set", "is required for the set action; specify the fields to change")
	case c.Action == job.BulkRetry && !otherChanges.IsZero():
		return bad("/set", "may contain only payload and queue for the retry action")
	case c.Action != job.BulkSet && c.Action != job.BulkRetry && !c.JobChange.IsZero():
		return bad("/set", "is not allowed with the %s action", c.Action)
	}
	f.Namespace = namespace
	if err := model.RestrictFilterStates(c.Action, &c.JobChange, f); err != nil {
		return bad("/filter/state", "is incompatible with the %s action: %v", c.Action, err)
	}
	return nil
}

func (h *Handler) cancelOperation(x *rest.Exchange) (*api.Operation, error) {
	return backend.Change(h.Backend, x, &command.StopOperation{Operation: x.ID}, h.getOperation)
}

// countJobs sets the filter of c, and the number of jobs that currently match it.
func (h *Handler) countJobs(x *rest.Exchange, c *command.StartOperation, f *model.JobFilter) error {
	if err := cmp.Or(h.CatchUpOnce(x), h.FlushForRead(x)); err != nil {
		return err
	}
	n, all, err := h.Machine.Query().CountJobsWithin(x.Context(), *f, countJobsTimeout)
	c.Filter = f.String()
	c.MatchedJobCount = n
	c.TotalIsLowerBound = !all
	return err
}

// proposeOperation starts an operation and returns it.
func (h *Handler) proposeOperation(x *rest.Exchange, c *command.StartOperation) (*api.Operation, error) {
	res, err := h.Propose(x, c)
	if err != nil {
		return nil, err
	}
	x.ID = res.Job
	x.Header().Set("Location", x.NamespacedURL("/v1/operations/"+x.ID.String()))
	return h.getOperation(x)
}
