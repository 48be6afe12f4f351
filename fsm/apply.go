package fsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// entryApplier is one log entry being applied to the state.
type entryApplier struct {
	*state
	index uint64
	// leaderClock is what the leader's clock showed, from the entry: what comes due is compared
	// with it, and counted from it, because the leader waits by it. now is the time that
	// is recorded: that of the clock, or of the newest entry when it is later.
	leaderClock, now job.Time
	// actor and namespace are those of the command that is applied; "" for nobody, and for
	// the default one.
	actor, namespace string
	events           []job.Event
	followUps
	idleSchedules   []job.Key   // schedules with a queued tick that have no open job any more
	openBatch       *job.Batch  // see changing
	batchesToCheck  []job.ID    // batches that may have ended with the command
	fatalErr        error       // why a row can't be read; the process must stop
	verifyRequested bool        // somebody wants the hash of the state after the entry
	feedEntry       *feed.Entry // the events, once the entry is complete
	// replacedSpecBytes is how many bytes of specs only the events still keep.
	replacedSpecBytes int
}

// rejection is an error that becomes the result of a command: a precondition was
// not met, nothing was stored. Every other error stops the process.
type rejection struct{ cause *job.Error }

// Error implements error.
func (r rejection) Error() string { return r.cause.Message }

func reject(why *job.Error) error { return rejection{why} }

// applyItems applies all items, in order.
func (a *entryApplier) applyItems(items []command.Item) ([]command.Result, error) {
	results := make([]command.Result, len(items))
	for i := range items {
		if err := a.applyItem(&items[i], &results[i]); err != nil {
			return nil, fmt.Errorf("apply entry %d, item %d: %w", a.index, i, err)
		}
	}
	a.storeOpenBatch()
	return results, nil
}

// applyItem applies one command, or gives the first answer to a request again.
func (a *entryApplier) applyItem(it *command.Item, r *command.Result) error {
	if it.Request != nil {
		if known, err := a.requests.Replay(it, r, a.index, a.now); known || err != nil {
			return err
		}
	}
	r.Index = a.index
	a.actor, a.namespace = it.Actor, it.Namespace
	err := a.applyCommand(it, r)
	if fault := a.applySideEffects(); fault != nil {
		return fault
	}
	if err != nil {
		no, ok := errors.AsType[rejection](err)
		if !ok {
			return err
		}
		*r = command.Result{Index: a.index, Err: no.cause}
	}
	if it.Request != nil {
		a.requests.Add(it, r, a.now)
	}
	return nil
}

// applySideEffects does what follows from a command: the end of a job may be what others wait for, a
// queued tick of its schedule, and the end of its batch, in this order.
func (a *entryApplier) applySideEffects() error {
	if err := a.drainFollowUps(); err != nil {
		return err
	}
	if err := a.fireQueuedTicks(); err != nil {
		return err
	}
	return a.endBatches()
}

// namespacedKey is the key of a name that the command gives.
func (a *entryApplier) namespacedKey(name string) job.Key { return job.KeyOf(a.namespace, name) }

// requireJob reads a job; the error is a refusal when there is none.
func (a *entryApplier) requireJob(id job.ID) (*job.Job, error) {
	j, err := a.findJob(id)
	if err == nil && j == nil {
		err = reject(job.ErrJobNotFound)
	}
	return j, err
}

// findJob reads a job, nil when there is none.
func (a *entryApplier) findJob(id job.ID) (*job.Job, error) {
	return a.tables.Jobs.Get(context.Background(), id)
}

// requireAttempt reads a job that fence is the current attempt of; the error is a refusal
// when it is not.
func (a *entryApplier) requireAttempt(id job.ID, fence job.Fence) (*job.Job, error) {
	j, err := a.requireJob(id)
	if err == nil && (j.Fence != fence || !j.State.Active()) {
		err = reject(job.ErrStaleFence)
	}
	return j, err
}

// storeJob makes next the newest version of the job that was old.
func (a *entryApplier) storeJob(old, next *job.Job) {
	next.Rev = a.nextRev(old.ID, old.Rev)
	next.EventIndexes = appendTrail(old.EventIndexes, a.index)
	if next.State != job.Scheduled {
		next.Paused = nil
	}
	if old.Queue != next.Queue && a.schema >= schema.Policies {
		next.QueueChanged = true
	}
	if old.Spec != next.Spec {
		a.replacedSpecBytes += record.SpecSize(old.Spec)
	}
	if old.State != next.State || old.Queue != next.Queue {
		a.assignErrorGroup(next, "")
		a.updateCounters(old, next)
		a.trackScheduleJob(old, next)
		if next.Batch != 0 {
			a.countJobInBatch(old, next)
		}
	}
	if next.RunStep != nil && next.State.Terminal() && !old.State.Terminal() {
		a.notifyStepEnded(next)
	}
	if old.State != next.State && (next.Relations != nil || next.Unique != nil || len(old.WaitingFor) > 0) {
		a.updateRelations(old, next)
	}
	a.tables.Jobs.Put(next.ID, next)
}

// eventSubject is that of an event about something with a key.
func eventSubject(t job.EventType, key job.Key) job.Subject {
	namespace, name := key.Split()
	return job.Subject{Kind: t.Kind(), Namespace: cmp.Or(namespace, job.DefaultNamespace), Name: name}
}

// emit appends an event about a resource to the feed, with a sentence about it.
func (a *entryApplier) emit(t job.EventType, key job.Key, text string) *job.Event {
	a.events = append(a.events, job.Event{
		ID:      a.nextEventID(),
		Time:    a.now,
		Type:    t,
		Subject: eventSubject(t, key),
		Detail:  record.TruncateDetail(text),
	})
	return &a.events[len(a.events)-1]
}

// emitJob appends an event about a job.
func (a *entryApplier) emitJob(t job.EventType, j *job.Job) *job.Event {
	a.events = append(a.events, job.Event{
		ID:      a.nextEventID(),
		Time:    a.now,
		Type:    t,
		Subject: job.Subject{Kind: job.KindJob, Namespace: cmp.Or(j.Namespace, job.DefaultNamespace), ID: j.ID},
		Job:     j.ID,
		JobType: j.Type,
		Queue:   j.Queue,
		State:   j.State,
		Row:     j,
	})
	return &a.events[len(a.events)-1]
}

func (a *entryApplier) nextEventID() job.EventID {
	return job.EventID{Index: a.index, N: uint32(len(a.events))} //nolint:gosec // bounded by the entry
}

// emitAttempt appends an event about the newest attempt of a job.
func (a *entryApplier) emitAttempt(t job.EventType, j *job.Job) *job.Event {
	e := a.emitJob(t, j)
	e.Fence, e.Attempt, e.Agent = j.Fence, j.Attempt(), j.Agent
	return e
}
