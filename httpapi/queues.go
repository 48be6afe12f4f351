package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/scheduler"
)

// Queue is a queue with how many jobs it has in each state.
type Queue struct {
	job.Queue
	Counts map[string]int64 `json:"counts" doc:"How many jobs there are in each state; states without any are left out."`
	Flow
	Types     []TypeStats `json:"types,omitempty" doc:"By type, those first of which most are waiting or running; 100 at most. Lists of queues leave them out."`
	MoreTypes int         `json:"more_types,omitempty" doc:"How many types are left out."`
	// Turns are there when jobs of the queue have fairness keys, and somebody leads.
	Turns     []scheduler.Turn `json:"turns,omitempty" doc:"The tenants of the queue, in the order in which they have their turns; 100 at most. Lists of queues leave them out."`
	MoreTurns int              `json:"more_turns,omitempty" doc:"How many tenants are left out."`
}

// mostTurns is how many tenants an answer has.
const mostTurns = 100

// QueueList is all queues, by name.
type QueueList struct {
	Queues []Queue `json:"queues"`
}

// queueResource is all of the API that is about queues.
func (a *API) queueResource() resource {
	return resource{
		tag: "queues", doc: "What waits where; pause and resume.",
		routes: append(a.queueRoutes(), a.queueRetentionRoutes()...),
		fields: fieldDocs{"Turn": {
			"tenant":  "The fairness key; empty for all jobs without one.",
			"weight":  "How many turns it has where others have one.",
			"running": "How many of its jobs agents have.",
			"waiting": "How many others are ready.",
			"more":    "There are more of these than that.",
		}},
	}
}

func (a *API) queueRoutes() []route {
	one := []answer{{status: http.StatusOK, doc: "The queue as it is now.", body: typeOf[Queue]()}}
	return []route{
		{
			method: http.MethodGet, path: "/v1/queues", id: "listQueues", tag: "queues", permission: access.View,
			summary: "List queues with their counts",
			params:  readParams(),
			answers: []answer{{status: http.StatusOK, doc: "All queues, by name.", body: typeOf[QueueList]()}},
			curl:    `$ORRERY/v1/queues`,
			handle:  a.listQueues,
		},
		{
			method: http.MethodGet, path: "/v1/queues/{name}", id: "getQueue", tag: "queues", permission: access.View,
			summary: "Get a queue with its counts, types and tenants",
			params:  readParams(),
			answers: one, refusals: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/queues/default`,
			handle: a.getQueue,
		},
		{
			method: http.MethodPost, path: "/v1/queues/{name}/pause", id: "pauseQueue", tag: "queues", permission: access.Operate,
			summary: "Pause a queue",
			doc:     "Nothing of the queue is given to agents until it is resumed, or until the time that is given; what runs goes on. The queue need not exist yet. Of one that is paused already, reason and end are changed.",
			params:  []param{requestParam()},
			body:    typeOf[Pause](), optional: true,
			answers: one,
			curl:    `$ORRERY/v1/queues/default/pause --json '{"reason":"maintenance","for":"2h"}'`,
			handle:  a.setQueue(true),
		},
		{
			method: http.MethodPost, path: "/v1/queues/{name}/resume", id: "resumeQueue", tag: "queues", permission: access.Operate,
			summary: "Resume a queue",
			params:  []param{requestParam()},
			answers: one, refusals: []int{http.StatusNotFound},
			curl:   `-X POST $ORRERY/v1/queues/default/resume`,
			handle: a.setQueue(false),
		},
		{
			method: http.MethodDelete, path: "/v1/queues/{name}", id: "deleteQueue", tag: "queues", permission: access.Operate,
			summary: "Remove an empty queue",
			doc: "A queue is empty when all of its jobs have ended and none is a dead letter. Those that completed, were cancelled or expired stay as long as they would have. " +
				"The queue leaves lists and metrics, and its pause ends. The next job makes it anew, also one of a schedule.",
			params:  []param{requestParam()},
			answers: []answer{{status: http.StatusNoContent, doc: "It is gone."}}, refusals: []int{http.StatusNotFound, http.StatusConflict},
			curl:   `-X DELETE $ORRERY/v1/queues/default`,
			handle: a.deleteQueue,
		},
	}
}

func showQueue(info *fsm.QueueInfo) Queue {
	return Queue{Queue: info.Queue, Counts: countsOf(&info.Counts)}
}

// showQueueWhole shows a queue with its types, its tenants, and how much gets done.
func (a *API) showQueueWhole(ctx context.Context, info *fsm.QueueInfo) (Queue, error) {
	q := showQueue(info)
	seeks := &ages{a: a, left: mostAges}
	q.OldestWaitingAt = seeks.queue(ctx, info)
	types := slices.DeleteFunc(a.machine.TypeCounts(info.Namespace), func(x fsm.TypeCounts) bool { return x.Queue != info.Name })
	q.Types, q.MoreTypes, q.Flow = a.showTypes(ctx, types, seeks, q.Flow)
	// Without a leader nobody has a turn.
	if turns, all, err := a.scheduler.Turns(ctx, job.KeyOf(info.Namespace, info.Name), mostTurns); err == nil {
		q.Turns, q.MoreTurns = turns, all-len(turns)
	}
	return q, seeks.err
}

func (a *API) listQueues(w *response, r *http.Request, q *query) error {
	if _, err := accept(r, typeJSON); err != nil {
		return err
	}
	if err := a.fresh(r.Context(), w, q, false); err != nil {
		return err
	}
	flows, now := map[string]*Flow{}, job.TimeOf(time.Now())
	types := a.machine.TypeCounts(w.namespace)
	for i := range types {
		x := &types[i]
		if flows[x.Queue] == nil {
			flows[x.Queue] = new(Flow)
		}
		flows[x.Queue].add(x, now)
	}
	list := QueueList{Queues: []Queue{}}
	seeks := &ages{a: a, left: mostAges}
	for _, info := range a.machine.Queues() {
		if info.Namespace != w.namespace {
			continue
		}
		one := showQueue(&info)
		if f := flows[info.Name]; f != nil {
			one.Flow = *f
		}
		one.OldestWaitingAt = seeks.queue(r.Context(), &info)
		list.Queues = append(list.Queues, one)
	}
	if seeks.err != nil {
		return seeks.err
	}
	return a.reply(w, http.StatusOK, &list)
}

func (a *API) getQueue(w *response, r *http.Request, q *query) error {
	name, err := pathName(r, "name", "a queue")
	if err != nil {
		return err
	}
	if err := a.fresh(r.Context(), w, q, false); err != nil {
		return err
	}
	info, err := a.machine.Queue(w.key(name))
	if errors.Is(err, job.ErrQueueNotFound) {
		return noQueue("there is no queue %q", name)
	}
	if err != nil {
		return err
	}
	whole, err := a.showQueueWhole(r.Context(), &info)
	if err != nil {
		return err
	}
	return a.reply(w, http.StatusOK, &whole)
}

func (a *API) setQueue(paused bool) handler {
	return func(w *response, r *http.Request, _ *query) error {
		name, err := pathName(r, "name", "a queue")
		if err != nil {
			return err
		}
		var p pausing
		if paused {
			p, err = a.readPause(w, r)
		} else {
			err = a.object(w, r, maxSmall, true, nil, func(*decoder, path, string, []byte) {})
		}
		if err != nil {
			return err
		}
		item, err := w.item(r, &command.SetQueue{Queue: name, Paused: paused, Reason: p.reason, Until: p.until})
		if err != nil {
			return err
		}
		if _, err := a.proposeOne(r.Context(), w, item); err != nil {
			return err
		}
		info, err := a.machine.Queue(w.key(name))
		if errors.Is(err, job.ErrQueueNotFound) {
			done := "resumed"
			if paused {
				done = "paused"
			}
			return noQueue("queue %q was %s, and has been removed since", name, done)
		}
		if err != nil {
			return err
		}
		whole, err := a.showQueueWhole(r.Context(), &info)
		if err != nil {
			return err
		}
		return a.reply(w, http.StatusOK, &whole)
	}
}

func (a *API) deleteQueue(w *response, r *http.Request, _ *query) error {
	name, err := pathName(r, "name", "a queue")
	if err != nil {
		return err
	}
	if err := a.object(w, r, maxSmall, true, nil, func(*decoder, path, string, []byte) {}); err != nil {
		return err
	}
	item, err := w.item(r, &command.DeleteQueue{Queue: name})
	if err != nil {
		return err
	}
	if _, err := a.proposeOne(r.Context(), w, item); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// noQueue is job.ErrQueueNotFound with another message.
func noQueue(format string, args ...any) error {
	e := *job.ErrQueueNotFound
	e.Message = fmt.Sprintf(format, args...)
	return &e
}
