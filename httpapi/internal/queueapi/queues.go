package queueapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

// Scheduler is the part of the scheduler that this package uses.
type Scheduler interface {
	// Tenants returns at most limit tenants of a queue, starting with the tenant that is next in
	// dispatch order. It also returns the total number of tenants.
	Tenants(ctx context.Context, queue model.Key, limit int) (tenants []api.TenantStatus, all int, err error)
}

// Handler serves /v1/queues and /v1/stats.
type Handler struct {
	Backend   *backend.Backend
	Machine   *fsm.Machine
	Scheduler Scheduler
}

// maxTenantsInResponse limits the number of tenants in one response.
const maxTenantsInResponse = 100

// Resource returns the routes and documentation for queues.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "queues", Doc: "Inspect, pause and resume queues.",
		Routes: append(h.queueRoutes(), h.queueRetentionRoutes()...),
	}
}

func (h *Handler) queueRoutes() []rest.Route {
	okResponses := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The queue.", JSONBodyType: reflect.TypeFor[api.Queue]()}}
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/queues", OperationID: "listQueues", Tag: "queues", Permission: access.View,
			Summary:          "List queues",
			Params:           backend.ConsistencyParams(),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "All queues with their job counts, sorted by name.", JSONBodyType: reflect.TypeFor[api.QueueList]()}},
			CurlExample:      `$ORRERY/v1/queues`,
			Handle:           h.listQueues,
		},
		{
			Method: http.MethodGet, Path: "/v1/queues/{name}", OperationID: "getQueue", Tag: "queues", Permission: access.View,
			Summary:          "Get a queue",
			Params:           backend.ConsistencyParams(),
			SuccessResponses: okResponses, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `$ORRERY/v1/queues/default`,
			Handle:      rest.WithPathParam(pathQueueName, h.getQueue),
		},
		{
			Method: http.MethodPost, Path: "/v1/queues/{name}/pause", OperationID: "pauseQueue", Tag: "queues", Permission: access.Operate,
			Summary: "Pause a queue",
			Description: "Stops dispatching the queue's jobs until you resume it or the pause expires. Running jobs continue. " +
				"You can pause a queue that does not exist yet. If the queue is already paused, the request replaces the reason and expiry.",
			Params:          []rest.Param{rest.RequestIDParam()},
			RequestBodyType: reflect.TypeFor[api.PauseRequest](), BodyOptional: true,
			SuccessResponses: okResponses,
			CurlExample:      `$ORRERY/v1/queues/default/pause --json '{"reason":"maintenance","for":"2h"}'`,
			Handle:           h.queuePauseHandler(true),
		},
		{
			Method: http.MethodPost, Path: "/v1/queues/{name}/resume", OperationID: "resumeQueue", Tag: "queues", Permission: access.Operate,
			Summary:          "Resume a queue",
			Params:           []rest.Param{rest.RequestIDParam()},
			SuccessResponses: okResponses, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `-X POST $ORRERY/v1/queues/default/resume`,
			Handle:      h.queuePauseHandler(false),
		},
		{
			Method: http.MethodDelete, Path: "/v1/queues/{name}", OperationID: "deleteQueue", Tag: "queues", Permission: access.Operate,
			Summary: "Delete an empty queue",
			Description: "A queue is empty when all of its jobs have finished and none is in the dead-letter queue. Completed, cancelled and expired " +
				"jobs remain until their retention ends. Deleting a queue removes it from lists and metrics and clears its pause. " +
				"The queue is created again when a client or a schedule submits a job to it.",
			Params:           []rest.Param{rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The queue was deleted."}}, ErrorStatuses: []int{http.StatusNotFound, http.StatusConflict},
			CurlExample: `-X DELETE $ORRERY/v1/queues/default`,
			Handle:      rest.WithPathParam(pathQueueName, h.deleteQueue),
		},
	}
}

func queueView(info *record.QueueInfo) api.Queue {
	return api.Queue{Queue: *info.Queue.Public(), Counts: stateCountsToMap(&info.CountsByState)}
}

// queueDetailView returns the API form of a queue, including its job types, tenants and throughput.
func (h *Handler) queueDetailView(ctx context.Context, info *record.QueueInfo) (api.Queue, error) {
	q := queueView(info)
	finder := &oldestPendingJobFinder{h: h, lookupsLeft: maxOldestJobLookups}
	q.OldestWaitingAt = finder.oldestReadyTimeInQueue(ctx, info)
	types := slices.DeleteFunc(h.Machine.JobCountsByQueueAndType(info.Namespace), func(c record.JobTypeCounts) bool { return c.Queue != info.Name })
	q.Types, q.OmittedTypeCount, q.QueueActivity = h.typeStats(ctx, types, finder, q.QueueActivity)
	// Tenant data comes from the leader, so it is omitted if there is no leader.
	if tenants, all, err := h.Scheduler.Tenants(ctx, model.KeyOf(info.Namespace, info.Name), maxTenantsInResponse); err == nil {
		q.Tenants, q.OmittedTenantCount = tenants, all-len(tenants)
	}
	return q, finder.firstErr
}

func (h *Handler) listQueues(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	activityByQueue, now := map[string]*api.QueueActivity{}, h.Machine.Now()
	types := h.Machine.JobCountsByQueueAndType(response.Namespace)
	for i := range types {
		c := &types[i]
		if activityByQueue[c.Queue] == nil {
			activityByQueue[c.Queue] = new(api.QueueActivity)
		}
		addLastMinuteActivity(activityByQueue[c.Queue], c, now)
	}
	list := api.QueueList{Queues: []api.Queue{}}
	finder := &oldestPendingJobFinder{h: h, lookupsLeft: maxOldestJobLookups}
	for _, info := range h.Machine.Queues() {
		if info.Namespace != response.Namespace {
			continue
		}
		one := queueView(&info)
		if a := activityByQueue[info.Name]; a != nil {
			one.QueueActivity = *a
		}
		one.OldestWaitingAt = finder.oldestReadyTimeInQueue(r.Context(), &info)
		list.Queues = append(list.Queues, one)
	}
	if finder.firstErr != nil {
		return finder.firstErr
	}
	return response.WriteJSON(http.StatusOK, &list)
}

func (h *Handler) getQueue(response *rest.Response, r *http.Request, q *rest.Query, name string) error {
	if err := h.Backend.EnsureReadConsistency(r.Context(), response, q); err != nil {
		return err
	}
	info, err := h.Machine.Queue(response.NamespacedKey(name))
	if errors.Is(err, job.ErrQueueNotFound) {
		return errQueueNotFound("queue %q not found", name)
	}
	if err != nil {
		return err
	}
	view, err := h.queueDetailView(r.Context(), &info)
	if err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, &view)
}

func (h *Handler) queuePauseHandler(paused bool) rest.HandlerFunc {
	return func(response *rest.Response, r *http.Request, _ *rest.Query) error {
		name, err := pathQueueName(r)
		if err != nil {
			return err
		}
		p, err := h.Backend.ReadPauseRequest(response, r, paused)
		if err != nil {
			return err
		}
		if _, err := h.Backend.ProposeCommand(response, r, &command.PauseQueue{Queue: name, Paused: paused, Reason: p.Reason, Until: p.Until}); err != nil {
			return err
		}
		info, err := h.Machine.Queue(response.NamespacedKey(name))
		if errors.Is(err, job.ErrQueueNotFound) {
			done := "resumed"
			if paused {
				done = "paused"
			}
			return errQueueNotFound("queue %q was %s, but has since been deleted", name, done)
		}
		if err != nil {
			return err
		}
		view, err := h.queueDetailView(r.Context(), &info)
		if err != nil {
			return err
		}
		return response.WriteJSON(http.StatusOK, &view)
	}
}

func (h *Handler) deleteQueue(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	return h.Backend.ProposeAndWriteNoContent(response, r, &command.DeleteQueue{Queue: name})
}

// errQueueNotFound returns a copy of job.ErrQueueNotFound with a formatted message.
func errQueueNotFound(format string, args ...any) error {
	e := *job.ErrQueueNotFound
	e.Message = fmt.Sprintf(format, args...)
	return &e
}

func (h *Handler) queueRetentionRoutes() []rest.Route {
	return []rest.Route{{
		Method: http.MethodPut, Path: "/v1/queues/{name}/retention", OperationID: "setQueueRetention", Tag: "queues", Permission: access.Operate,
		Summary:          "Set a queue's retention policy",
		Description:      rest.RetentionDoc,
		Params:           []rest.Param{rest.RequestIDParam()},
		RequestBodyType:  reflect.TypeFor[rest.RetentionSchema](),
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The updated queue.", JSONBodyType: reflect.TypeFor[api.Queue]()}}, ErrorStatuses: []int{http.StatusNotFound},
		CurlExample: `-X PUT $ORRERY/v1/queues/default/retention --json '{"completed":"1h","failed":"90d"}'`,
		Handle:      rest.WithPathParam(pathQueueName, h.setQueueRetention),
	}}
}

func (h *Handler) setQueueRetention(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	retention, err := response.ReadRetention(r)
	if err != nil {
		return err
	}
	if _, err := h.Backend.ProposeCommand(response, r, &command.SetRetention{Queue: name, Retention: retention}); err != nil {
		return err
	}
	info, err := h.Machine.Queue(response.NamespacedKey(name))
	if err != nil {
		return errQueueNotFound("queue %q was updated, but has since been deleted", name)
	}
	return response.WriteJSON(http.StatusOK, queueView(&info))
}

func pathQueueName(r *http.Request) (string, error) { return rest.ParsePathName(r, "name", "a queue") }
