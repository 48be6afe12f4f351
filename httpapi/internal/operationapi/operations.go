package operationapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// Handler serves /v1/operations and /v1/dead-letters.
type Handler struct {
	Backend  *backend.Backend
	Machine  *fsm.Machine
	Node     backend.Node
	Admitter *admission.Admitter
}

// Resource returns the routes and documentation for bulk operations.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "operations", Doc: "Change many jobs in the background and track the progress.",
		Routes: h.operationRoutes(),
	}
}

func (h *Handler) operationRoutes() []rest.Route {
	okResponses := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The operation.", JSONBodyType: reflect.TypeFor[api.Operation]()}}
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/operations", OperationID: "listOperations", Tag: "operations", Permission: access.View,
			Summary: "List bulk operations",
			Description: "Returns operations newest first. Each namespace retains up to 1,000 finished operations for up to one week. " +
				"The list omits `set.payload`.",
			Params:           backend.ConsistencyParams(),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "All operations in the namespace.", JSONBodyType: reflect.TypeFor[api.OperationList]()}},
			CurlExample:      `$ORRERY/v1/operations`,
			Handle:           h.listOperations,
		},
		{
			Method: http.MethodPost, Path: "/v1/operations", OperationID: "startOperation", Tag: "operations", Permission: access.Operate,
			Summary: "Start a bulk operation",
			Description: "Applies an action to every job that matches a filter. The request returns immediately, and the leader " +
				"runs the operation in the background, resuming it after a failover. The operation covers only jobs that already exist. " +
				"It changes each job at most once, and only if the job still matches when the operation reaches it. " +
				"If the schema of a job's type rejects the new payload, the job is left unchanged and counted as failed.",
			Params:          []rest.Param{{Name: "dry_run", Kind: "boolean", DefaultValue: false, Doc: "Count the matching jobs without starting the operation."}, rest.RequestIDParam()},
			RequestBodyType: reflect.TypeFor[api.OperationRequest](),
			SuccessResponses: []rest.ResponseSpec{
				{Status: http.StatusAccepted, Doc: "The operation was started. The Location header contains its URL.", JSONBodyType: reflect.TypeFor[api.Operation]()},
				{Status: http.StatusOK, Doc: "The number of matching jobs, if dry_run is true.", JSONBodyType: reflect.TypeFor[api.OperationPreview]()},
			},
			ErrorStatuses: []int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusTooManyRequests},
			CurlExample:   `"$ORRERY/v1/operations?dry_run=true" --json '{"action":"cancel","filter":{"type":"echo","state":"pending"}}'`,
			Handle:        h.startOperation,
		},
		{
			Method: http.MethodGet, Path: "/v1/operations/{id}", OperationID: "getOperation", Tag: "operations", Permission: access.View,
			Summary:          "Get a bulk operation",
			Params:           slices.Concat([]rest.Param{{Name: "wait", Kind: "duration", Doc: "Wait up to this long for the operation to finish before responding. The maximum is 10m.", Example: "30s"}}, backend.ConsistencyParams()),
			SuccessResponses: okResponses, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `"$ORRERY/v1/operations/42?wait=30s"`,
			Handle:      rest.WithPathParam(pathOperationID, h.getOperation),
		},
		{
			Method: http.MethodPost, Path: "/v1/operations/{id}/cancel", OperationID: "cancelOperation", Tag: "operations", Permission: access.Operate,
			Summary:          "Cancel a bulk operation",
			Description:      "Changes that the operation has already made are not rolled back.",
			Params:           []rest.Param{rest.RequestIDParam()},
			SuccessResponses: okResponses, ErrorStatuses: []int{http.StatusNotFound, http.StatusConflict},
			CurlExample: `-X POST $ORRERY/v1/operations/42/cancel`,
			Handle:      rest.WithPathParam(pathOperationID, h.cancelOperation),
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

func (h *Handler) listOperations(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	list, size := api.OperationList{Operations: []api.Operation{}}, 0
	for _, o := range h.Machine.Operations() {
		if o.Namespace == response.Namespace {
			shown := *o
			shown.Set.Payload, shown.Set.PayloadBytes = nil, nil
			list.Operations, size = append(list.Operations, operationView(&shown)), size+shown.Msgsize()
		}
	}
	if err := response.ReserveEncodingMemory(r, size); err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, &list)
}

func (h *Handler) getOperation(response *rest.Response, r *http.Request, q *rest.Query, id job.ID) error {
	wait := q.WaitDuration()
	if err := h.Backend.EnsureReadConsistency(r.Context(), response, q); err != nil {
		return err
	}
	o, err := h.Machine.Operation(model.BulkOperationKey(response.Namespace, id))
	if err == nil && wait > 0 {
		o, err = h.awaitOperationFinished(r.Context(), response, o, wait)
	}
	if err != nil {
		return wrapOperationNotFound(id, err)
	}
	if err := response.ReserveEncodingMemory(r, o.Msgsize()); err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, operationView(o))
}

// awaitOperationFinished waits for the operation o to finish, and returns the updated operation. If
// the duration d passes or the node shuts down first, it returns the operation's current state
// without an error.
func (h *Handler) awaitOperationFinished(ctx context.Context, r *rest.Response, o *model.Operation, d time.Duration) (*model.Operation, error) {
	ended := h.Machine.Feed().SubscribeTypes(h.Machine.Feed().LastEvent(), job.OperationEnded)
	waiting, stop, err := h.Backend.FollowChanges(ctx, r)
	if err != nil {
		return nil, err
	}
	defer stop()
	waiting, cancel := context.WithTimeout(waiting, d)
	defer cancel()
	for {
		if o, err = h.Machine.Operation(o.Key()); err != nil || o.State != job.OperationRunning {
			return o, err
		}
		if _, err := ended.Next(waiting); err != nil {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			return h.Machine.Operation(o.Key()) // read the operation again, because a restore may have changed or deleted it
		}
	}
}

// pathOperationID parses the operation ID in the path.
func pathOperationID(r *http.Request) (job.ID, error) {
	return rest.ParsePathID(r, "an operation ID")
}

// wrapOperationNotFound adds the operation's ID and a hint to job.ErrOperationNotFound. It returns
// other errors unchanged.
func wrapOperationNotFound(id job.ID, err error) error {
	if errors.Is(err, job.ErrOperationNotFound) {
		e := *job.ErrOperationNotFound
		e.Message = fmt.Sprintf("operation %d not found", id)
		return e.WithHint("operations are deleted a week after they finish; list the remaining operations with GET /v1/operations")
	}
	return err
}

func (h *Handler) startOperation(response *rest.Response, r *http.Request, q *rest.Query) error {
	c := &command.StartOperation{}
	f, dryRun, err := h.readOperationRequest(response, r, q, c)
	if err != nil {
		return err
	}
	return h.countAndStartOperation(response, r, c, f, dryRun)
}

// countJobsTimeout limits the time spent counting the jobs that match an operation's filter.
const countJobsTimeout = 2 * time.Second

// countAndStartOperation counts the jobs that match f and starts the operation. For a dry run, it
// only responds with the count.
func (h *Handler) countAndStartOperation(response *rest.Response, r *http.Request, c *command.StartOperation, f *model.JobFilter, dryRun bool) error {
	if err := h.Backend.CatchUpWithLeader(r.Context()); err != nil {
		return err
	}
	if err := h.Machine.Flush(r.Context()); err != nil {
		return err
	}
	n, all, err := h.Machine.Query().CountJobsWithin(r.Context(), *f, countJobsTimeout)
	if err != nil {
		return err
	}
	c.Filter, c.MatchedJobCount, c.TotalIsLowerBound = f.String(), n, !all
	if len(c.Filter) > job.MaxFilterBytes {
		return rest.TooLarge("/filter", fmt.Sprintf("is %d bytes long; the limit is %d", len(c.Filter), job.MaxFilterBytes))
	}
	if dryRun {
		return response.WriteJSON(http.StatusOK, &api.OperationPreview{DryRun: true, Action: c.Action, Filter: c.Filter, Matched: n, MatchedIsLowerBound: !all})
	}
	o, err := h.proposeOperation(response, r, c)
	if err != nil {
		return err
	}
	response.Header().Set("Location", response.NamespacedURL("/v1/operations/"+o.ID.String()))
	return response.WriteJSON(http.StatusAccepted, operationView(o))
}

// proposeOperation proposes a command that starts or cancels an operation, and returns that
// operation.
func (h *Handler) proposeOperation(response *rest.Response, r *http.Request, c command.Command) (*model.Operation, error) {
	res, err := h.Backend.ProposeCommand(response, r, c)
	if err != nil {
		return nil, err
	}
	o, err := h.Machine.Operation(model.BulkOperationKey(response.Namespace, res.Job))
	return o, wrapOperationNotFound(res.Job, err)
}

// readOperationRequest decodes the body of POST /v1/operations into c and returns the filter.
func (h *Handler) readOperationRequest(response *rest.Response, r *http.Request, q *rest.Query, c *command.StartOperation) (f *model.JobFilter, dryRun bool, err error) {
	dryRun = q.Boolean("dry_run", false)
	if err := q.Err(); err != nil {
		return nil, false, err
	}
	now := h.Machine.Now()
	// A request that cancels or deletes jobs may free memory, so it is allowed even when the node
	// is out of memory. The action is not known until the body is decoded. Therefore, accept any
	// small body here, and reject the other actions below.
	limit, full := int64(rest.MaxSubmissionBodyBytes), response.MemoryExhausted()
	if full && r.ContentLength <= rest.MaxSmallBodyBytes {
		limit = rest.MaxSmallBodyBytes
	}
	err = response.DecodeBody(r, limit, false, rest.Fields{
		rest.TextField("action", &c.Action),
		rest.FuncField("filter", func(d *rest.Decoder, p rest.FieldPath, value []byte) { f = new(jobapi.DecodeFilter(d, p, value, now)) }),
		rest.ValueField("set", &c.JobChange, jobapi.DecodeJobPatch),
		rest.ReasonField(&c.Reason),
		rest.IntField("per_second", &c.MaxJobsPerSecond, 1, job.MaxOperationRate),
		dryRunField(&dryRun),
	})
	if err != nil {
		return nil, false, err
	}
	if full && c.Action != job.BulkCancel && c.Action != job.BulkDelete {
		return nil, false, rest.ErrNoMemory
	}
	return f, dryRun, validateAndRestrictOperation(c, f, response.Namespace)
}

// dryRunField returns the rest.Field that decodes dry_run in the request body. If the query string
// has already requested a dry run, "dry_run": false in the body does not override it.
func dryRunField(dryRun *bool) rest.Field {
	return rest.FuncField("dry_run", func(d *rest.Decoder, p rest.FieldPath, value []byte) { *dryRun = d.Boolean(p, value) || *dryRun })
}

// validateAndRestrictOperation validates c and narrows the filter f. Afterward, f matches only jobs
// that are in the given namespace and in a state that allows the action.
func validateAndRestrictOperation(c *command.StartOperation, f *model.JobFilter, namespace string) error {
	bad := func(pointer, format string, args ...any) error {
		return rest.InvalidField("invalid_value", pointer, fmt.Sprintf(format, args...))
	}
	redriven := c.JobChange
	redriven.Queue, redriven.Payload = "", nil
	switch {
	case c.Action == 0:
		return bad("/action", "is required; use cancel, retry, redrive, delete or set")
	case f == nil:
		return bad("/filter", "is required; use {} to select all jobs")
	case c.Action == job.BulkSet && c.JobChange.IsZero():
		return bad("/set", "is required for the set action; specify the fields to change")
	case c.Action == job.BulkRedrive && !redriven.IsZero():
		return bad("/set", "may contain only payload and queue for the redrive action")
	case c.Action != job.BulkSet && c.Action != job.BulkRedrive && !c.JobChange.IsZero():
		return bad("/set", "is not allowed with the %s action", c.Action)
	}
	f.Namespace = namespace
	if err := model.RestrictFilterStates(c.Action, f); err != nil {
		return bad("/filter/state", "is incompatible with the %s action: %v", c.Action, err)
	}
	return nil
}

func (h *Handler) cancelOperation(response *rest.Response, r *http.Request, _ *rest.Query, id job.ID) error {
	if err := response.RequireEmptyBody(r); err != nil {
		return err
	}
	o, err := h.proposeOperation(response, r, &command.StopOperation{Operation: id})
	if err != nil {
		return wrapOperationNotFound(id, err)
	}
	if err := response.ReserveEncodingMemory(r, o.Msgsize()); err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, operationView(o))
}
