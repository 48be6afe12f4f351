package health

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	// stallGraces is the multiple of the health_grace setting after which an idle lock is stalled.
	stallGraces = 30
	// maxIdleSearch limits the jobs and runs that are read for one lock. A larger tree is taken to be busy.
	maxIdleSearch = 200
)

// checkIdleLocks reports the locks that jobs wait for, while nothing runs under their holders. Unless that is a proven
// cycle, the holder may only wait for a person, so the fix is not a cancellation.
func (c *Checker) checkIdleLocks(ctx context.Context, n *namespace, leader *NodeStatus, deadlocked *api.Condition) error {
	stalled := api.Condition{Kind: api.ConditionLockStalled, Severity: api.SeverityWarning}
	for _, lock := range leader.ContendedLocks {
		namespace, name := lock.Key.Split()
		if namespace != n.storedName || isInCycle(leader.LockCycles, lock.Holder) {
			continue
		}

		search := &idleSearch{machine: c.cfg.Machine}
		isIdle := search.visit(ctx, lock.Holder)
		if search.err != nil {
			return search.err
		}
		if !isIdle {
			continue
		}

		cycle, err := search.describeSlotCycle(ctx, lock, n.now)
		switch {
		case err != nil:
			return err
		case cycle != "":
			countJob(deadlocked, lock.Holder, "Jobs are deadlocked: "+cycle+".")
		case n.now.Sub(search.lastActive) >= stallGraces*n.settings.HealthGrace:
			countJob(&stalled, lock.Holder, fmt.Sprintf("Jobs wait for concurrency limit %s, but nothing has run under its holder, job %d, for %s.",
				name, lock.Holder, n.age(search.lastActive)))
		}
	}

	if stalled.Count > 0 {
		setFix(&stalled, "See what the holder waits for with %s. If one of the waiting jobs would end that wait, give it another key.",
			n.command(job.ActionExplainJob.On(stalled.Job)))
		n.add(stalled)
	}
	return nil
}

// countJob adds a job to a condition, which describes only its first.
func countJob(found *api.Condition, id job.ID, cause string) {
	if found.Count == 0 {
		found.Job = id
		found.Cause = cause
	}
	found.Count++
}

func isInCycle(cycles []model.LockCycle, id job.ID) bool {
	return slices.ContainsFunc(slices.Concat(cycles...), func(w model.LockWait) bool { return w.Job == id })
}

// idleSearch finds when a job or one of its awaited descendants last ran.
type idleSearch struct {
	machine *fsm.Machine

	visited    int
	lastActive job.Time
	// pendingJobs are ready to run, and queuedRuns wait for a slot of their concurrency keys.
	pendingJobs []*model.Job
	queuedRuns  []*model.Run
	err         error
}

// visit reports whether nothing runs in the tree of a job or run.
func (s *idleSearch) visit(ctx context.Context, id job.ID) (isIdle bool) {
	s.visited++
	if s.visited > maxIdleSearch {
		return false
	}

	j, err := s.machine.Job(ctx, id)
	if err == nil {
		return s.visitJob(ctx, j)
	}
	if job.KindOf(err) == job.NotFound {
		var run *model.Run
		run, err = s.machine.WorkflowRun(ctx, id)
		if err == nil {
			return s.visitRun(ctx, run)
		}
	}
	if job.KindOf(err) != job.NotFound {
		s.err = err
	}
	return true
}

func (s *idleSearch) visitJob(ctx context.Context, j *model.Job) (isIdle bool) {
	s.lastActive = max(s.lastActive, j.CreatedAt, j.FinishedAt)
	if len(j.Attempts) > 0 {
		s.lastActive = max(s.lastActive, j.LastAttempt().FinishedAt)
	}
	if j.State == job.Pending {
		s.pendingJobs = append(s.pendingJobs, j)
	}

	switch {
	case j.State.Active():
		return false
	case j.KeepsKeys():
		return s.visit(ctx, j.KeepsKeysFor)
	case j.State.Terminal(), j.Steps == nil:
		return true
	}

	for _, step := range j.Steps.ChildSteps {
		children, err := s.machine.Query().JobChildren(ctx, j.ID, step.Name, 0, min(step.Children.Stored, maxIdleSearch))
		if err != nil {
			s.err = err
		}
		if slices.ContainsFunc(children, func(child job.Child) bool { return !s.visit(ctx, child.ID) }) {
			return false
		}
	}
	return true
}

func (s *idleSearch) visitRun(ctx context.Context, run *model.Run) (isIdle bool) {
	s.lastActive = max(s.lastActive, run.CreatedAt, run.FinishedAt, run.RetriedAt)
	if run.State == job.RunPending && run.ConcurrencyKey != "" && !run.AwaitsTurn {
		s.queuedRuns = append(s.queuedRuns, run)
	}
	for i := range run.Steps {
		step := &run.Steps[i]
		s.lastActive = max(s.lastActive, step.StartedAt, step.FinishedAt)
		if step.FinishedAt != 0 {
			continue
		}
		if id := max(step.Job, step.Run); step.Loop != nil || id != 0 && !s.visit(ctx, id) { // a loop is taken to be busy
			return false
		}
	}
	return true
}
