package operations

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

const (
	// stepJobs is how many jobs a step changes, and pageJobs how many are selected at a time:
	// each selection takes a flush.
	stepJobs = 100
	pageJobs = 5000
	// stepBytes bounds the rows that a step brings into memory.
	stepBytes = 2 << 20
	// lowDiskQueueName is the longest queue name, in bytes, that jobs are moved to while disk space is low.
	lowDiskQueueName = 32
	// lookTime bounds one selection, in which no job may fit.
	lookTime = 50 * time.Millisecond
	// restFor is how many times as long as a turn took the next one waits, and restLeast the
	// shortest wait.
	restFor   = 3
	restLeast = time.Millisecond
	// idle is the longest wait between two turns.
	idle = time.Second
	// markEvery is how often the position is recorded while no job fits.
	markEvery = 5 * time.Second
)

// work is what the leader knows of an operation under way. It is soft: a new one begins at
// what the row says.
type work struct {
	s   *Service
	key job.Key
	// filter is that of the row, once read.
	filter *job.Filter
	// rev is the revision of the row for which the rest holds.
	rev uint64
	// jobs are to be changed next; all up to reached were looked at.
	jobs    []fsm.Selected
	reached job.ID
	marked  time.Time
	// next is when the operation may go on.
	next time.Time
	// warned is true once a pause for disk space has been logged.
	warned bool
}

// turn takes an operation one step further, and returns how long to wait until its next one.
// What goes wrong is logged, and tried again: one operation must not end the service.
func (w *work) turn(ctx context.Context) time.Duration {
	if wait := time.Until(w.next); wait > 0 {
		return wait
	}
	began := time.Now()
	pace, err := w.step(ctx)
	took := time.Since(began)
	switch {
	case errors.Is(err, errGone), ctx.Err() != nil:
		return 0
	case leader.NoDiskSpace(err):
		if !w.warned {
			w.s.log.WarnContext(ctx, "operation paused until disk space is available", operation(w.key))
		}
		w.warned, pace = true, idle
	case err != nil:
		w.s.log.ErrorContext(ctx, "operation held up", operation(w.key), obs.Err(err))
		w.forget()
		pace = idle
	}
	wait := max(restLeast, restFor*took, pace-took)
	w.next = time.Now().Add(wait)
	return wait
}

// forget has the row read again.
func (w *work) forget() { w.jobs, w.rev = nil, 0 }

// step looks at the next jobs, or has some of them changed. pace is how long it is to take
// at least.
func (w *work) step(ctx context.Context) (pace time.Duration, err error) {
	o, err := w.s.machine.Operation(w.key)
	if err != nil || o.State != job.OperationRunning {
		return 0, errGone
	}
	if (o.Set.SetsPayload() || len(o.Set.Queue) > lowDiskQueueName) && w.s.diskLow != nil && w.s.diskLow() {
		return idle, nil // every job would receive a copy of the payload or queue name
	}
	if w.filter == nil {
		f, err := job.ParseFilter(o.Filter)
		if err != nil {
			return 0, w.end(ctx, o, err)
		}
		f.Namespace = o.Namespace
		w.filter = &f
	}
	if o.Rev != w.rev {
		// Somebody else has proposed a step, or this begins.
		w.jobs, w.reached, w.rev, w.marked = nil, o.Position, o.Rev, time.Now()
	}
	again, err := w.lookAgain(ctx, o)
	if err != nil {
		return 0, err
	}
	if len(w.jobs) == 0 && w.reached < o.MaxJobID {
		if err := w.look(ctx, o); err != nil {
			return 0, err
		}
	}
	last := w.reached >= o.MaxJobID
	if len(w.jobs)+len(o.Revisit) == 0 && !last && time.Since(w.marked) < markEvery {
		return 0, nil // none fits so far
	}
	return w.change(ctx, o, again)
}

// look selects the next jobs.
func (w *work) look(ctx context.Context, o *job.Operation) (err error) {
	if err := w.s.machine.Flush(ctx); err != nil {
		return err
	}
	w.jobs, w.reached, err = w.s.machine.SelectJobs(ctx, *w.filter, w.reached, o.MaxJobID, pageJobs, lookTime)
	return err
}

// lookAgain returns those jobs that fit of which the row says that somebody else has changed
// them.
func (w *work) lookAgain(ctx context.Context, o *job.Operation) (again []fsm.Selected, err error) {
	for _, id := range o.Revisit {
		j, err := w.s.machine.Job(ctx, id)
		if errors.Is(err, job.ErrJobNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if w.filter.Matches(j) {
			again = append(again, fsm.Selected{ID: id, Rev: j.Rev})
		}
	}
	return again, nil
}

// change proposes a step: the jobs that were looked at again, and the next ones.
func (w *work) change(ctx context.Context, o *job.Operation, again []fsm.Selected) (pace time.Duration, err error) {
	n := w.together(o, len(again))
	c := &command.StepOperation{Operation: o.ID, Rev: o.Rev, Position: w.reached}
	if err := w.admit(ctx, o, append(again, w.jobs[:n]...), c); err != nil {
		return 0, err
	}
	if n < len(w.jobs) {
		c.Position = max(o.Position, w.jobs[n].ID-1)
	} else {
		c.Last = w.reached >= o.MaxJobID
	}
	results, err := w.s.propose(ctx, command.Item{Namespace: o.Namespace, Command: c})
	if err == nil {
		err = results[0].Error()
	}
	if err != nil {
		// Whether it was recorded says the row.
		w.forget()
		if leader.Permanent(err) {
			return 0, w.end(ctx, o, err)
		}
		if job.KindOf(err) == job.Conflict || job.KindOf(err) == job.NotFound {
			err = nil
		}
		return 0, err
	}
	w.jobs, w.rev, w.marked = w.jobs[n:], o.Rev+1, time.Now()
	w.count(o)
	if o.PerSecond > 0 {
		pace = time.Duration(len(c.Jobs)) * time.Second / time.Duration(o.PerSecond)
	}
	return pace, nil
}

// admit adds the selected jobs to a step: to Jobs if the operation's change is admitted for them,
// and to Rejected otherwise. A new time does not depend on the job; it was validated when the
// operation started.
func (w *work) admit(ctx context.Context, o *job.Operation, selected []fsm.Selected, c *command.StepOperation) error {
	edit := w.s.admitter.Edit(&o.Set)
	for _, x := range selected {
		if o.Set.MayChangeKeys() {
			j, err := w.s.machine.Job(ctx, x.ID)
			switch {
			case errors.Is(err, job.ErrJobNotFound): // apply counts it as skipped
			case err != nil:
				return err
			default:
				if rejection := edit.Admit(j); rejection != nil {
					c.Rejected = append(c.Rejected, job.JobError{Job: x.ID, Message: rejection.Error()})
					continue
				}
			}
		}
		c.Jobs, c.Revs = append(c.Jobs, x.ID), append(c.Revs, x.Rev)
	}
	return nil
}

// together is how many of the next jobs a step changes, beside some others.
func (w *work) together(o *job.Operation, others int) int {
	most := stepJobs
	if o.PerSecond > 0 {
		most = min(most, max(1, o.PerSecond/10))
	}
	most = min(len(w.jobs), max(0, most-others))
	var weight fsm.Weight
	for i, x := range w.jobs[:most] {
		related := weight.Related
		w.s.machine.AddWeight(&weight, x.ID)
		weight.Own += len(o.Set.Payload) + len(o.Set.PayloadBytes)
		// Dependencies that the step already rewrites are no reason to end it.
		if i > 0 && (weight.Own > stepBytes || weight.Related > max(stepBytes, related)) {
			return i
		}
	}
	return most
}

// count counts what a step has done, by the row as it was before.
func (w *work) count(before *job.Operation) {
	o, err := w.s.machine.Operation(w.key)
	if err != nil {
		return
	}
	w.s.jobs.WithLabelValues("done").Add(float64(o.Done - before.Done))
	w.s.jobs.WithLabelValues("skipped").Add(float64(o.Skipped - before.Skipped))
	w.s.jobs.WithLabelValues("failed").Add(float64(o.Failed - before.Failed))
}

// end records that an operation can't go on.
func (w *work) end(ctx context.Context, o *job.Operation, why error) error {
	_, err := w.s.propose(ctx, command.Item{Namespace: o.Namespace, Command: &command.EndOperation{Operation: o.ID, Error: why.Error()}})
	return err
}
