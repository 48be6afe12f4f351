package runs

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// runChainer admits the runs that other runs start, and keeps the totals of their chains.
type runChainer struct {
	*entry.Context
	runs      *store.Runs
	quotas    *store.Quotas
	workflows *WorkflowApplier
}

// runChainLimiter enforces the limits of a chain. A chain consists of a root workflow run and all
// the workflow runs that the root starts, directly or indirectly. The chain's totals are stored in
// the root's row, so the totals survive leader changes and restores.
type runChainLimiter struct {
	causingRun *model.Run
	// childPosition is the chain position to assign to each workflow run that causingRun starts.
	childPosition *model.RunChain
	totals        model.ChainTotals
}

// newRunChainLimiter returns the limiter to use when the run "origin" starts other workflow runs. The limiter
// starts with the totals stored in the chain's root run. If the root run has been deleted, origin
// becomes the new root. findRun must return nil for a run that does not exist.
func newRunChainLimiter(origin *model.Run, findRun func(job.ID) (*model.Run, error)) (*runChainLimiter, error) {
	root := origin
	link := entry.CopyOrZero(origin.Chain)
	if link.Root != 0 {
		stored, err := findRun(link.Root)
		if err != nil {
			return nil, err
		}
		if stored != nil {
			root = stored
		}
	}

	link.Root = root.ID
	link.Depth++
	if !slices.Contains(link.AncestorWorkflows, origin.Workflow) {
		link.AncestorWorkflows = append(slices.Clip(link.AncestorWorkflows), origin.Workflow)
	}
	return &runChainLimiter{causingRun: origin, childPosition: link, totals: *entry.CopyOrZero(root.ChainTotals)}, nil
}

// admit adds a new workflow run to the chain's totals and returns the run's position in the chain.
// It returns an error if the new run would exceed one of the chain's limits.
func (c *runChainLimiter) admit(spec *model.RunSpec, now job.Time) (*model.RunChain, *job.Error) {
	if c.startsNewChain(spec, now) {
		// After this increment, startsNewChain returns false, so no second run can start a new chain.
		c.totals.RecursiveRuns++
		return c.causingRun.Chain, nil
	}

	root := c.childPosition.Root
	recursive := spec.LoopStep == "" && slices.Contains(c.childPosition.AncestorWorkflows, spec.Workflow)
	switch {
	case c.childPosition.Depth > job.MaxChainDepth:
		return nil, fact.ChainTooDeep.Reject(spec.Workflow, root, job.MaxChainDepth)
	case recursive && c.totals.RecursiveRuns >= job.MaxChainRecursion:
		return nil, fact.ChainTooRecursive.Reject(spec.Workflow, root, job.MaxChainRecursion)
	case c.totals.Runs >= job.MaxChainRuns:
		return nil, fact.ChainTooLong.Reject(spec.Workflow, root, job.MaxChainRuns)
	case c.totals.OpenRuns >= job.MaxChainOpenRuns:
		return nil, fact.ChainTooManyOpenRuns.Reject(spec.Workflow, root, job.MaxChainOpenRuns)
	case c.totals.OpenSteps+spec.StepCount > job.MaxChainOpenSteps:
		return nil, fact.ChainTooManyOpenSteps.Reject(spec.Workflow, root, job.MaxChainOpenSteps)
	}

	c.totals.Runs++
	// The open counts are only for later calls to admit. Runs.Store updates the counts in the root run's row.
	c.totals.OpenRuns++
	c.totals.OpenSteps += spec.StepCount
	if recursive {
		c.totals.RecursiveRuns++
	}
	return c.childPosition, nil
}

// startsNewChain reports whether the run described by spec becomes the root of a new chain instead
// of joining the current chain. This lets a long-running workflow restart itself without reaching
// the chain's limits. All of these conditions must hold:
//   - The chain's root run is starting its own workflow again, without waiting for the result.
//   - The root run started at least job.ChainRestartAfter ago.
//   - The chain has no earlier recursive run or restart.
func (c *runChainLimiter) startsNewChain(spec *model.RunSpec, now job.Time) bool {
	restartsRoot := c.childPosition.Depth == 1 &&
		spec.Cause.Kind == causeKindDetachedRun && spec.Workflow == c.causingRun.Workflow
	return restartsRoot && c.totals.RecursiveRuns == 0 && now.Sub(c.causingRun.StartedAt) >= job.ChainRestartAfter
}

// causeKindDetachedRun is the Cause.Kind of a detached workflow run. A step starts such a run but
// does not wait for it to finish.
const causeKindDetachedRun = "run"

// saveChainTotals stores the chain's run counts, which admit has updated, in the row of the
// chain's root run. It does nothing if chain is nil.
func (a *runChainer) saveChainTotals(chain *runChainLimiter) {
	if chain != nil {
		a.updateChainTotals(chain.childPosition.Root, func(t *model.ChainTotals) {
			t.Runs = chain.totals.Runs
			t.RecursiveRuns = chain.totals.RecursiveRuns
		})
	}
}

// CountRun updates the ChainTotals of a run's chain, given the run's previous and new versions.
// The previous version is nil for a new run, and the new version is nil for a deleted run. It does
// not increment ChainTotals.Runs for a new run, because the admit method has already done so.
func (a *runChainer) CountRun(old, next *model.Run) {
	run := cmp.Or(next, old)
	if run.Chain == nil || run.Chain.Root == 0 {
		return
	}
	if next == nil {
		a.updateChainTotals(run.Chain.Root, func(t *model.ChainTotals) { t.Runs-- })
	}
	if store.IsOpenRun(old) == store.IsOpenRun(next) {
		return
	}

	delta := int64(1) // the run has become unfinished
	if store.IsOpenRun(old) {
		delta = -1 // the run has ended or was deleted
	}
	a.updateChainTotals(run.Chain.Root, func(t *model.ChainTotals) {
		t.OpenRuns += delta
		t.OpenSteps += delta * run.StepCount
	})
}

// updateChainTotals calls change to modify the totals stored in a chain's root run. It does nothing
// if the root run was deleted.
func (a *runChainer) updateChainTotals(root job.ID, change func(*model.ChainTotals)) {
	old := a.runs.Find(root)
	if old == nil {
		return
	}
	next := new(*old)
	next.ChainTotals = entry.CopyOrZero(old.ChainTotals)
	change(next.ChainTotals)
	a.runs.Grow(next, 0)
}

// admitRunToChain adds a new workflow run to the chain of the run that triggered it. It returns the
// new run's position in the chain, or a rejection if the chain has reached a limit.
//
// If there is no triggering run, the result is normally nil. The exception is a command with
// AfterTriggerError set. The result is then a RunChain in which only that flag is set.
func (a *runChainer) admitRunToChain(c *command.StartRun) (link *model.RunChain, err *job.Error) {
	var origin *model.Run
	if c.TriggeringRunID != 0 {
		origin = a.runs.Find(c.TriggeringRunID)
	}
	if origin == nil {
		if c.AfterTriggerError {
			link = &model.RunChain{AfterTriggerError: true}
		}
		return link, nil
	}

	chain := entry.Must(newRunChainLimiter(origin, a.runs.Read))
	link, exceeded := chain.admit(&c.Spec, a.LeaderClock)
	if exceeded != nil {
		return nil, exceeded
	}
	a.saveChainTotals(chain)
	return link, nil
}

// newChildRuns creates the child runs that the parent's transition starts, but does not store them.
// It also returns the chain's limiter with updated totals, and the step results to deliver to the
// parent.
//
// The step results are c.StepEndedMessages, plus a failure for each child that cannot start. A
// child cannot start in these cases:
//   - It would exceed a limit of the chain.
//   - It is detached, and the namespace has too many unfinished runs.
//   - The namespace is too far above its stored_bytes quota.
//   - Its workflow was deleted after the leader computed c.
func (a *runChainer) newChildRuns(
	parent *model.Run, c *command.AdvanceRun,
) (chain *runChainLimiter, children []*model.Run, stepResults []model.RunMessage) {
	if len(c.RunsToStart) == 0 {
		return nil, nil, c.StepEndedMessages
	}

	chain = entry.Must(newRunChainLimiter(parent, a.runs.Read))
	stepResults = slices.Clone(c.StepEndedMessages)
	detached := int64(0)
	for i := range c.RunsToStart {
		spec := &c.RunsToStart[i]
		if missing := a.workflows.CheckExists(parent.Namespace, spec); missing != nil {
			stepResults = appendStartFailure(stepResults, spec, "run", missing.Message)
			continue
		}

		step := spec.Cause.Name
		if spec.Parent != nil {
			step = spec.Parent.Step
		}
		exceeded := cmp.Or(a.quotas.CheckDetachedRun(parent, spec, detached), a.quotas.CheckStepStorage(parent, step))
		if exceeded != nil {
			stepResults = appendStartFailure(stepResults, spec, exceeded.Code, exceeded.Message)
			continue
		}

		link, limit := chain.admit(spec, a.LeaderClock)
		if limit != nil {
			stepResults = appendStartFailure(stepResults, spec, limit.Code, limit.Message)
			continue
		}

		if spec.Parent == nil {
			detached++
		}
		child := a.runs.NewRun(spec, "")
		child.Chain = link
		child.CreatedBy = parent.CreatedBy
		child.ReopenedBy = parent.ReopenedBy
		child.InheritSchedule(parent)
		inheritInitiators(child, parent)
		children = append(children, child)
		a.Events.EmitRun(job.RunSubmitted, child, child.Workflow)
	}
	return chain, children, stepResults
}

// appendStartFailure records that the workflow run described by spec could not start. It appends a
// failed result for the step that tried to start the run.
func appendStartFailure(ended []model.RunMessage, spec *model.RunSpec, kind, message string) []model.RunMessage {
	ref := job.StepRef{Step: spec.Cause.Name}
	if spec.Parent != nil {
		ref = *spec.Parent
	} else {
		// The step does not wait for the child run, so the leader has already added a "completed"
		// result for the step. Remove that result, because the child run failed to start.
		ended = slices.DeleteFunc(ended, func(m model.RunMessage) bool { return m.Step == ref.Step })
	}
	return append(ended, stepFailure(ref, kind, message))
}

func stepFailure(ref job.StepRef, kind, message string) model.RunMessage {
	return model.RunMessage{
		Kind:  model.RunStepEnded,
		Step:  ref.Step,
		Item:  ref.Item,
		State: job.StepFailed,
		Error: &job.RunError{Step: ref.Step, Item: ref.Item, Kind: kind, Message: message},
	}
}
