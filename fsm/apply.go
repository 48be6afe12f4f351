package fsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// apply is one log entry being applied to the state.
type apply struct {
	*state
	index uint64
	// clock is what the leader's clock showed, from the entry: what comes due is compared
	// with it, and counted from it, because the leader waits by it. now is the time that
	// is recorded: that of the clock, or of the newest entry when it is later.
	clock, now job.Time
	// actor and namespace are those of the command that is applied; "" for nobody, and for
	// the default one.
	actor, namespace string
	events           []job.Event
	followUps
	freed  []job.Key  // schedules with a queued tick that have no open job any more
	tally  *job.Batch // see changing
	ending []job.ID   // batches that may have ended with the command
	fault  error      // why a row can't be read; the process must stop
	verify bool       // somebody wants the hash of the state after the entry
	batch  *batch     // the events, once the entry is complete
	// replaced is how many bytes of specs only the events still keep.
	replaced int
}

// refusal is an error that becomes the result of a command: a precondition was
// not met, nothing was stored. Every other error stops the process.
type refusal struct{ why *job.Error }

// Error implements error.
func (r refusal) Error() string { return r.why.Message }

func refuse(why *job.Error) error { return refusal{why} }

// run applies all items, in order.
func (a *apply) run(items []command.Item) ([]command.Result, error) {
	results := make([]command.Result, len(items))
	for i := range items {
		if err := a.item(&items[i], &results[i]); err != nil {
			return nil, fmt.Errorf("apply entry %d, item %d: %w", a.index, i, err)
		}
	}
	a.saveTally()
	return results, nil
}

// item applies one command, or gives the first answer to a request again.
func (a *apply) item(it *command.Item, r *command.Result) error {
	if it.Request != nil {
		if known, err := a.requests.recall(it, r, a.index, a.now); known || err != nil {
			return err
		}
	}
	r.Index = a.index
	a.actor, a.namespace = it.Actor, it.Namespace
	err := a.command(it, r)
	if fault := a.settle(); fault != nil {
		return fault
	}
	if err != nil {
		no, ok := errors.AsType[refusal](err)
		if !ok {
			return err
		}
		*r = command.Result{Index: a.index, Err: no.why}
	}
	if it.Request != nil {
		a.requests.add(it, r, a.now)
	}
	return nil
}

// settle does what follows from a command: the end of a job may be what others wait for, a
// queued tick of its schedule, and the end of its batch, in this order.
func (a *apply) settle() error {
	if err := a.followUp(); err != nil {
		return err
	}
	if err := a.fireQueued(); err != nil {
		return err
	}
	return a.endBatches()
}

// named is the key of a name that the command gives.
func (a *apply) named(name string) job.Key { return job.KeyOf(a.namespace, name) }

// job reads a job; the error is a refusal when there is none.
func (a *apply) job(id job.ID) (*job.Job, error) {
	j, err := a.find(id)
	if err == nil && j == nil {
		err = refuse(job.ErrJobNotFound)
	}
	return j, err
}

// find reads a job, nil when there is none.
func (a *apply) find(id job.ID) (*job.Job, error) {
	return a.jobs.Get(context.Background(), id)
}

// attempt reads a job that fence is the current attempt of; the error is a refusal
// when it is not.
func (a *apply) attempt(id job.ID, fence job.Fence) (*job.Job, error) {
	j, err := a.job(id)
	if err == nil && (j.Fence != fence || !j.State.Active()) {
		err = refuse(job.ErrStaleFence)
	}
	return j, err
}

// store makes next the newest version of the job that was old.
func (a *apply) store(old, next *job.Job) {
	next.Rev = a.nextRev(old.ID, old.Rev)
	next.EventIndexes = trail(old.EventIndexes, a.index)
	if next.State != job.Scheduled {
		next.Paused = nil
	}
	if old.Queue != next.Queue && a.schema >= schemaPolicies {
		next.QueueChanged = true
	}
	if old.Spec != next.Spec {
		a.replaced += specWeight(old.Spec)
	}
	if old.State != next.State || old.Queue != next.Queue {
		a.groupError(next, "")
		a.move(old, next)
		a.openJobs(old, next)
		if next.Batch != 0 {
			a.countJob(old, next)
		}
	}
	if next.RunStep != nil && next.State.Terminal() && !old.State.Terminal() {
		a.stepEnded(next)
	}
	if old.State != next.State && (next.Relations != nil || next.Unique != nil || len(old.WaitingFor) > 0) {
		a.retie(old, next)
	}
	a.jobs.Put(next.ID, next)
}

// subject is that of an event about something with a key.
func subject(t job.EventType, key job.Key) job.Subject {
	namespace, name := key.Split()
	return job.Subject{Kind: t.Kind(), Namespace: cmp.Or(namespace, job.DefaultNamespace), Name: name}
}

// emit appends an event about a resource to the feed, with a sentence about it.
func (a *apply) emit(t job.EventType, key job.Key, text string) *job.Event {
	a.events = append(a.events, job.Event{
		ID:      a.nextEvent(),
		Time:    a.now,
		Type:    t,
		Subject: subject(t, key),
		Detail:  detail(text),
	})
	return &a.events[len(a.events)-1]
}

// emitJob appends an event about a job.
func (a *apply) emitJob(t job.EventType, j *job.Job) *job.Event {
	a.events = append(a.events, job.Event{
		ID:      a.nextEvent(),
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

func (a *apply) nextEvent() job.EventID {
	return job.EventID{Index: a.index, N: uint32(len(a.events))} //nolint:gosec // bounded by the entry
}

// emitAttempt appends an event about the newest attempt of a job.
func (a *apply) emitAttempt(t job.EventType, j *job.Job) *job.Event {
	e := a.emitJob(t, j)
	e.Fence, e.Attempt, e.Agent = j.Fence, j.Attempt(), j.Agent
	return e
}

// most of a sentence that goes into an event; the row has all of it.
const detailBytes = 256

// detail shortens a text for an event, at a rune's boundary.
func detail(s string) string {
	if len(s) <= detailBytes {
		return s
	}
	n := detailBytes
	for n > detailBytes-4 && s[n]&0xc0 == 0x80 {
		n--
	}
	return s[:n] + "…"
}
