package runs

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/workflow"
)

// runEnv is what a turn reads besides its run. What can't be read is a fault, and the turn is forgotten.
type runEnv struct {
	term      *term
	ctx       context.Context //nolint:containedctx // of one turn
	loopCache *workflow.LoopCache
	run       *job.Run
	now       job.Time
	err       error
	flushed   bool
	// diskLevel is the level for which the transition is computed.
	diskLevel disk.Level
	// memoryOnly means that nothing may be read but what is in memory.
	memoryOnly bool
	// inlineBudget is the budget of a quick world.
	inlineBudget *budget.Budget
	// errorSink is the world that has asked for this one as its parent, and shares its faults; nil for none.
	errorSink *runEnv
	// hasUnregisteredWait is set if a step reached its deadline before the leader began to match its events.
	hasUnregisteredWait bool
}

// MayTimeOut implements workflow.EventEnv.
func (w *runEnv) MayTimeOut(st *job.RunStep) bool {
	if w.memoryOnly {
		w.setErr(errNeedsStorage)
		return false
	}
	ok, registered := w.term.waits.mayTimeOut(w.run.ID, st)
	w.hasUnregisteredWait = w.hasUnregisteredWait || !registered
	return ok
}

// Now implements workflow.Env.
func (w *runEnv) Now() job.Time { return w.now }

// InlineBudget implements workflow.InlineEnv.
func (w *runEnv) InlineBudget() *budget.Budget { return w.inlineBudget }

// LoopCache implements workflow.Env.
func (w *runEnv) LoopCache() *workflow.LoopCache { return w.loopCache }

// Parent implements workflow.Env.
func (w *runEnv) Parent() (*workflow.Definition, *job.Run, workflow.Env) {
	if w.memoryOnly {
		w.setErr(errNeedsStorage)
		return &workflow.Definition{}, &job.Run{}, w
	}
	r, err := w.term.Machine.WorkflowRun(w.ctx, w.run.Parent.Run)
	var d *workflow.Definition
	if err == nil {
		d, err = w.term.Definitions.ForRun(w.ctx, r)
	}
	if err != nil {
		w.setErr(err)
		r, d = &job.Run{}, &workflow.Definition{}
	}
	return d, r, &runEnv{term: w.term, ctx: w.ctx, run: r, now: w.now, errorSink: w}
}

func (w *runEnv) setErr(err error) {
	if err != nil && w.err == nil {
		w.err = err
	}
	if w.errorSink != nil {
		w.errorSink.setErr(err)
	}
}

// itemPageSize is how many items are read at once.
const itemPageSize = 1000

// forEachItem calls f for the items of a step, in their order or against it.
func (w *runEnv) forEachItem(step string, states []job.RunStepState, from int64, descending bool, f func(*job.RunItem) bool) {
	if w.memoryOnly {
		w.setErr(errNeedsStorage)
		return
	}
	if !w.flushed {
		w.setErr(w.term.Machine.Flush(w.ctx))
		w.flushed = true
	}
	for w.err == nil {
		list, more, err := w.term.Machine.Query().RunItems(w.ctx, w.run.ID, step, states, from, descending, itemPageSize)
		w.setErr(err)
		for _, x := range list {
			if from = x.Item; !f(x) {
				return
			}
		}
		if !more {
			return
		}
	}
}

// Items implements workflow.Env.
func (w *runEnv) Items(step string, state job.RunStepState, from int64, n int) (list []int64) {
	limit := max(n, -n)
	w.forEachItem(step, []job.RunStepState{state}, from, n < 0, func(x *job.RunItem) bool {
		list = append(list, x.Item)
		return len(list) < limit
	})
	return list
}

// runningItems are the items of a step that are being done.
func (w *runEnv) runningItems(step string) (list []*job.RunItem) {
	w.forEachItem(step, []job.RunStepState{job.StepRunning}, 0, false, func(x *job.RunItem) bool {
		list = append(list, x)
		return true
	})
	return list
}

// Item implements workflow.Env.
func (w *runEnv) Item(step string, item int64) *job.RunItem {
	if w.memoryOnly {
		w.setErr(errNeedsStorage)
		return nil
	}
	x, err := w.term.Machine.RunItem(w.ctx, job.StepRef{Run: w.run.ID, Step: step, Item: item})
	w.setErr(err)
	return x
}

// Outputs implements workflow.Env.
func (w *runEnv) Outputs(step string) (job.JSON, *job.RunError) {
	// The outputs are valid JSON, so joining them cannot fail. A failure here would be retried forever.
	list, count := []byte{'['}, int64(0)
	add := func(output job.JSON) {
		if count++; count > 1 {
			list = append(list, ',')
		}
		if len(output) == 0 {
			output = job.JSON("null")
		}
		list = append(list, output...)
	}
	w.forEachItem(step, nil, 0, false, func(x *job.RunItem) bool {
		for count < x.Item-1 { // items that never started
			add(nil)
		}
		add(x.Output)
		return len(list) < job.MaxStepOutputBytes
	})
	if len(list) >= job.MaxStepOutputBytes {
		return nil, workflow.OutputTooLargeError(step)
	}
	return append(list, ']'), nil
}

// Agents implements workflow.Env.
func (w *runEnv) Agents(selector string) []string {
	if w.memoryOnly {
		w.setErr(errNeedsStorage) // it evaluates the selector for every agent
		return nil
	}
	if w.term.SelectAgents == nil {
		return nil
	}
	return w.term.SelectAgents(w.run.Namespace, selector)
}

// openChildren are the runs under way that this one waits for.
func (w *runEnv) openChildren() (list []job.ID) {
	for i := range w.run.Steps {
		s := &w.run.Steps[i]
		switch {
		case s.State != job.StepRunning:
		case s.Run != 0:
			list = append(list, s.Run)
		case s.Loop != nil && s.Loop.Running > 0:
			for _, x := range w.runningItems(s.ID) {
				if x.Child != 0 {
					list = append(list, x.Child)
				}
			}
		}
	}
	return list
}
