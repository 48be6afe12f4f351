package httpapi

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
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/scheduler"
)

// queueScheduler is the part of the scheduler that this package uses.
type queueScheduler interface {
	// Turns returns up to most tenants of a queue in dispatch order, and the total number of tenants.
	Turns(ctx context.Context, queue job.Key, most int) (turns []scheduler.Turn, all int, err error)
}

// queueHandler serves /v1/queues and /v1/stats.
type queueHandler struct {
	backend   *Backend
	machine   *fsm.Machine
	scheduler queueScheduler
}

// maxTenants is how many tenants an answer has.
const maxTenants = 100

// queueResource is all of the API that is about queues.
func (h *queueHandler) queueResource() resource {
	return resource{
		tag: "queues", doc: "What waits where; pause and resume.",
		routes: append(h.queueRoutes(), h.queueRetentionRoutes()...),
		fieldDocs: fieldDocs{"Turn": {
			"tenant":  "The fairness key; empty for all jobs without one.",
			"weight":  "How many turns it has where others have one.",
			"running": "How many of its jobs agents have.",
			"waiting": "How many others are ready.",
			"more":    "There are more of these than that.",
		}},
	}
}

func (h *queueHandler) queueRoutes() []route {
	one := []responseSpec{{status: http.StatusOK, doc: "The queue as it is now.", body: reflect.TypeFor[api.Queue]()}}
	return []route{
		{
			method: http.MethodGet, path: "/v1/queues", operationID: "listQueues", tag: "queues", permission: access.View,
			summary:   "List queues with their counts",
			params:    consistencyParams(),
			responses: []responseSpec{{status: http.StatusOK, doc: "All queues, by name.", body: reflect.TypeFor[api.QueueList]()}},
			curl:      `$ORRERY/v1/queues`,
			handle:    h.listQueues,
		},
		{
			method: http.MethodGet, path: "/v1/queues/{name}", operationID: "getQueue", tag: "queues", permission: access.View,
			summary:   "Get a queue with its counts, types and tenants",
			params:    consistencyParams(),
			responses: one, errorStatuses: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/queues/default`,
			handle: h.getQueue,
		},
		{
			method: http.MethodPost, path: "/v1/queues/{name}/pause", operationID: "pauseQueue", tag: "queues", permission: access.Operate,
			summary: "Pause a queue",
			doc:     "Nothing of the queue is given to agents until it is resumed, or until the time that is given; what runs goes on. The queue need not exist yet. Of one that is paused already, reason and end are changed.",
			params:  []param{requestIDParam()},
			body:    reflect.TypeFor[api.PauseRequest](), bodyOptional: true,
			responses: one,
			curl:      `$ORRERY/v1/queues/default/pause --json '{"reason":"maintenance","for":"2h"}'`,
			handle:    h.setQueuePaused(true),
		},
		{
			method: http.MethodPost, path: "/v1/queues/{name}/resume", operationID: "resumeQueue", tag: "queues", permission: access.Operate,
			summary:   "Resume a queue",
			params:    []param{requestIDParam()},
			responses: one, errorStatuses: []int{http.StatusNotFound},
			curl:   `-X POST $ORRERY/v1/queues/default/resume`,
			handle: h.setQueuePaused(false),
		},
		{
			method: http.MethodDelete, path: "/v1/queues/{name}", operationID: "deleteQueue", tag: "queues", permission: access.Operate,
			summary: "Remove an empty queue",
			doc: "A queue is empty when all of its jobs have ended and none is a dead letter. Those that completed, were cancelled or expired stay as long as they would have. " +
				"The queue leaves lists and metrics, and its pause ends. The next job makes it anew, also one of a schedule.",
			params:    []param{requestIDParam()},
			responses: []responseSpec{{status: http.StatusNoContent, doc: "It is gone."}}, errorStatuses: []int{http.StatusNotFound, http.StatusConflict},
			curl:   `-X DELETE $ORRERY/v1/queues/default`,
			handle: h.deleteQueue,
		},
	}
}

func queueView(info *record.QueueInfo) api.Queue {
	return api.Queue{Queue: info.Queue, Counts: countsByState(&info.Counts)}
}

// queueDetailView shows a queue with its types, its tenants, and how much gets done.
func (h *queueHandler) queueDetailView(ctx context.Context, info *record.QueueInfo) (api.Queue, error) {
	q := queueView(info)
	seeks := &oldestJobFinder{h: h, remaining: maxAgeLookups}
	q.OldestWaitingAt = seeks.inQueue(ctx, info)
	types := slices.DeleteFunc(h.machine.TypeCounts(info.Namespace), func(x record.TypeCounts) bool { return x.Queue != info.Name })
	q.Types, q.MoreTypes, q.QueueActivity = h.typeStats(ctx, types, seeks, q.QueueActivity)
	// Without a leader nobody has a turn.
	if turns, all, err := h.scheduler.Turns(ctx, job.KeyOf(info.Namespace, info.Name), maxTenants); err == nil {
		q.Turns, q.MoreTurns = turns, all-len(turns)
	}
	return q, seeks.err
}

func (h *queueHandler) listQueues(w *response, r *http.Request, q *query) error {
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	flows, now := map[string]*api.QueueActivity{}, job.TimeOf(time.Now())
	types := h.machine.TypeCounts(w.namespace)
	for i := range types {
		x := &types[i]
		if flows[x.Queue] == nil {
			flows[x.Queue] = new(api.QueueActivity)
		}
		addActivity(flows[x.Queue], x, now)
	}
	list := api.QueueList{Queues: []api.Queue{}}
	seeks := &oldestJobFinder{h: h, remaining: maxAgeLookups}
	for _, info := range h.machine.Queues() {
		if info.Namespace != w.namespace {
			continue
		}
		one := queueView(&info)
		if f := flows[info.Name]; f != nil {
			one.QueueActivity = *f
		}
		one.OldestWaitingAt = seeks.inQueue(r.Context(), &info)
		list.Queues = append(list.Queues, one)
	}
	if seeks.err != nil {
		return seeks.err
	}
	return w.writeJSON(http.StatusOK, &list)
}

func (h *queueHandler) getQueue(w *response, r *http.Request, q *query) error {
	name, err := pathName(r, "name", "a queue")
	if err != nil {
		return err
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	info, err := h.machine.Queue(w.namespacedKey(name))
	if errors.Is(err, job.ErrQueueNotFound) {
		return errQueueNotFound("there is no queue %q", name)
	}
	if err != nil {
		return err
	}
	whole, err := h.queueDetailView(r.Context(), &info)
	if err != nil {
		return err
	}
	return w.writeJSON(http.StatusOK, &whole)
}

func (h *queueHandler) setQueuePaused(paused bool) handlerFunc {
	return func(w *response, r *http.Request, _ *query) error {
		name, err := pathName(r, "name", "a queue")
		if err != nil {
			return err
		}
		var p pauseRequest
		if paused {
			p, err = h.backend.readPause(w, r)
		} else {
			err = w.requireEmptyBody(r)
		}
		if err != nil {
			return err
		}
		if _, err := h.backend.proposeCommand(w, r, &command.SetQueue{Queue: name, Paused: paused, Reason: p.reason, Until: p.until}); err != nil {
			return err
		}
		info, err := h.machine.Queue(w.namespacedKey(name))
		if errors.Is(err, job.ErrQueueNotFound) {
			done := "resumed"
			if paused {
				done = "paused"
			}
			return errQueueNotFound("queue %q was %s, and has been removed since", name, done)
		}
		if err != nil {
			return err
		}
		whole, err := h.queueDetailView(r.Context(), &info)
		if err != nil {
			return err
		}
		return w.writeJSON(http.StatusOK, &whole)
	}
}

func (h *queueHandler) deleteQueue(w *response, r *http.Request, _ *query) error {
	name, err := pathName(r, "name", "a queue")
	if err != nil {
		return err
	}
	if err := w.requireEmptyBody(r); err != nil {
		return err
	}
	if _, err := h.backend.proposeCommand(w, r, &command.DeleteQueue{Queue: name}); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// errQueueNotFound is job.ErrQueueNotFound with another message.
func errQueueNotFound(format string, args ...any) error {
	e := *job.ErrQueueNotFound
	e.Message = fmt.Sprintf(format, args...)
	return &e
}

func (h *queueHandler) queueRetentionRoutes() []route {
	return []route{{
		method: http.MethodPut, path: "/v1/queues/{name}/retention", operationID: "setQueueRetention", tag: "queues", permission: access.Operate,
		summary:   "Say how long jobs of a queue are kept after they ended",
		doc:       retentionDoc,
		params:    []param{requestIDParam()},
		body:      reflect.TypeFor[retentionSchema](),
		responses: []responseSpec{{status: http.StatusOK, doc: "The queue as it is now.", body: reflect.TypeFor[api.Queue]()}}, errorStatuses: []int{http.StatusNotFound},
		curl:   `-X PUT $ORRERY/v1/queues/default/retention --json '{"completed":"1h","failed":"90d"}'`,
		handle: h.setQueueRetention,
	}}
}

func (h *queueHandler) setQueueRetention(w *response, r *http.Request, _ *query) error {
	name, err := pathName(r, "name", "a queue")
	if err != nil {
		return err
	}
	keep, err := w.readRetention(r)
	if err != nil {
		return err
	}
	if _, err := h.backend.proposeCommand(w, r, &command.SetRetention{Queue: name, Retention: keep}); err != nil {
		return err
	}
	info, err := h.machine.Queue(w.namespacedKey(name))
	if err != nil {
		return errQueueNotFound("queue %q was changed, and has been removed since", name)
	}
	return w.writeJSON(http.StatusOK, queueView(&info))
}
