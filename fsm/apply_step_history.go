package fsm

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/expiry"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// stepHistory stores the finished steps of jobs and the records of their children. Its methods modify a
// job on which EditSteps was called, and the caller then stores that job.
type stepHistory struct {
	steps    *rowcache.Table[tables.StepKey, job.Step]
	children *rowcache.Table[tables.StepKey, job.Child]
	lookUp   func(context.Context, *model.Job, string) (*job.Step, error)
}

// maxInlineStepBytes limits the finished steps in a job's row, which travel with each dispatch.
const maxInlineStepBytes = 32 << 10

var errHistoryTooLarge = job.Errorf(job.TooLarge, model.HistoryLimitErrorKind,
	"the results of the job's steps and children would exceed the history_size limit of %d MiB; store large results elsewhere, return references, and submit a new job", job.MaxHistoryBytes>>20)

// finished returns the finished step with the given name, or nil.
func (h *stepHistory) finished(j *model.Job, name string) *job.Step {
	return must(h.lookUp(context.Background(), j, name))
}

func resultFits(j *model.Job, result job.JSON) bool {
	return j.Ledger.ResultBytes+len(result) <= job.MaxHistoryBytes
}

// checkNewStep returns an error if j cannot have another step of the given kind.
func checkNewStep(j *model.Job, kind job.StepKind) *job.Error {
	switch total := model.DurableStepCount(j.Steps); {
	case total >= job.MaxSteps:
		return job.Errorf(job.TooLarge, "too_many_steps", "the job has reached the steps limit of %d, which includes sleeps and waits; continue in a detached job", job.MaxSteps)
	case kind != job.StepFunction && total-len(j.Steps.Done)-j.Steps.More >= job.MaxPendingSteps:
		return job.Errorf(job.TooLarge, "too_many_steps", "the job has reached the pending_steps limit of %d unfinished sleeps, waits and child steps; use map to wait for many children", job.MaxPendingSteps)
	}
	return nil
}

// append adds a finished step.
func (h *stepHistory) append(j *model.Job, step job.Step) {
	s, size := j.Steps, model.StepSize(&step)
	step.Number = len(s.Done) + s.More + 1
	j.Ledger.ResultBytes += len(step.Result)
	inline := size
	for i := 0; s.More == 0 && i < len(s.Done); i++ {
		inline += model.StepSize(&s.Done[i])
	}
	if s.More == 0 && inline <= maxInlineStepBytes {
		s.Done = append(s.Done, step)
		return
	}
	s.More++
	j.Ledger.RowBytes += size
	j.Ledger.Digests = expiry.AppendDigests(j.Ledger.Digests, step.Result)
	h.steps.Insert(tables.StepKey{Job: j.ID, Step: step.Name}, &step)
}

// finalize replaces a child step with its final record.
func (h *stepHistory) finalize(j *model.Job, step job.Step) {
	i := slices.IndexFunc(j.Steps.ChildSteps, func(s job.ChildStep) bool { return s.Name == step.Name })
	j.Steps.ChildSteps = withoutElement(j.Steps.ChildSteps, i)
	h.append(j, step)
}

// finalizeHandled makes the failures of the named child steps final, because the handler has acted on them.
func (h *stepHistory) finalizeHandled(j *model.Job, names []string) {
	for _, name := range names {
		if s := j.Steps.ChildStep(name); s != nil && s.State == job.ChildStepFailed {
			h.finalize(j, s.AsStep())
		}
	}
}

// child returns the record of a child, which must exist.
func (h *stepHistory) child(parent job.ID, step string, index int) *job.Child {
	c := load(h.children.Get, tables.StepKey{Job: parent, Step: step, Index: index})
	if c == nil {
		abort(fmt.Errorf("the record of child %d in step %q of job %d is missing", index, step, parent))
	}
	return c
}

// putChild replaces the record of a child. old is nil for a new one.
func (h *stepHistory) putChild(j *model.Job, step string, old, next *job.Child) {
	j.Ledger.RowBytes += record.StoredChildSize(step, next) - record.StoredChildSize(step, old)
	j.Ledger.ResultBytes += len(next.Result) - len(copyOrZero(old).Result)
	j.Ledger.Digests = expiry.AppendDigests(j.Ledger.Digests, next.Result)
	h.children.Put(tables.StepKey{Job: j.ID, Step: step, Index: next.Index}, next)
}

// withoutElement returns a copy of list without element i. Like a list that was decoded from disk, the
// copy is nil if it is empty.
func withoutElement[T any](list []T, i int) []T { return slices.Concat(list[:i], list[i+1:]) }
