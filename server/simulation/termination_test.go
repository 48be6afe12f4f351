package simulation

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/model"
)

// terminationChecker checks the rules for terminating a run after every log entry:
//
//   - A run ends with the first transition that is computed after the request was recorded.
//   - When a run is terminated, its jobs are cancelled, and its child runs receive the request. The
//     rules therefore apply at every depth.
//   - A terminated run starts nothing and keeps its result.
type terminationChecker struct {
	// jobs and children hold the IDs of everything that each run has started. They come from the
	// jobs and child runs themselves, so they include any that the run's steps no longer refer to.
	jobs, children map[job.ID][]job.ID
	// requested holds each run with an unprocessed request, as it was when the request arrived.
	requested map[job.ID]*model.Run
	// terminated holds the runs that have been terminated since the last restore.
	terminated map[job.ID]bool
}

func newTerminationChecker() *terminationChecker {
	return &terminationChecker{jobs: map[job.ID][]job.ID{}, children: map[job.ID][]job.ID{}, requested: map[job.ID]*model.Run{}, terminated: map[job.ID]bool{}}
}

func isTerminated(r *model.Run) bool {
	return r.State == job.RunCancelled && r.Error != nil && r.Error.Kind == model.TerminatedErrorKind && r.Error.Step == ""
}

func hasTerminationRequest(r *model.Run) bool {
	return slices.ContainsFunc(r.Inbox, func(m model.RunMessage) bool { return m.Terminate })
}

// noteRestore discards the state that a restore can revert.
func (c *terminationChecker) noteRestore() {
	clear(c.requested)
	clear(c.terminated)
}

// checkEntry checks the log entry that m has just applied, given the entry's events.
func (c *terminationChecker) checkEntry(m *fsm.Machine, events []model.Event) (err error) {
	for _, e := range events {
		if e.Type == job.JobSubmitted && e.Row != nil && e.Row.RunStep != nil {
			err = errors.Join(err, c.noteStart(c.jobs, e.Row.RunStep.Run, e.Job))
		}
		if e.Subject.Kind != job.KindRun {
			continue
		}
		r, readErr := m.WorkflowRun(context.Background(), e.Subject.ID)
		if readErr != nil {
			continue // the run was deleted
		}
		if e.Type == job.RunSubmitted && r.Parent != nil {
			err = errors.Join(err, c.noteStart(c.children, r.Parent.Run, r.ID))
		}
		err = errors.Join(err, c.checkRun(m, r))
	}
	return err
}

func (c *terminationChecker) noteStart(started map[job.ID][]job.ID, run, id job.ID) error {
	started[run] = append(started[run], id)
	if c.terminated[run] {
		return fmt.Errorf("run %d started job or run %d after it was terminated", run, id)
	}
	return nil
}

func (c *terminationChecker) checkRun(m *fsm.Machine, r *model.Run) error {
	before, waiting := c.requested[r.ID], hasTerminationRequest(r)
	switch {
	case c.terminated[r.ID] && !isTerminated(r):
		return fmt.Errorf("run %d was terminated, but is now %s with the error %v", r.ID, r.State, r.Error)
	case before == nil && waiting:
		c.requested[r.ID] = r
	case before == nil:
	case waiting:
		// One transition may have been in flight when the request arrived.
		if !r.State.Ended() && r.TransitionCount > before.TransitionCount+1 {
			return fmt.Errorf("run %d continues although it has received a termination request", r.ID)
		}
	default:
		delete(c.requested, r.ID)
		mayKeepResult := r.State.Ended() && (before.State.Ended() || r.TransitionCount > before.TransitionCount+1)
		if !isTerminated(r) && !mayKeepResult {
			return fmt.Errorf("run %d is %s with the error %v after it has processed a termination request", r.ID, r.State, r.Error)
		}
	}
	if !isTerminated(r) || c.terminated[r.ID] {
		return nil
	}
	c.terminated[r.ID] = true
	return c.checkWorkIsStopping(m, r)
}

// checkWorkIsStopping checks the steps, jobs and child runs of a run that has just been terminated.
func (c *terminationChecker) checkWorkIsStopping(m *fsm.Machine, r *model.Run) error {
	if i := slices.IndexFunc(r.Steps, func(s model.RunStep) bool { return !s.State.Ended() }); i >= 0 {
		return fmt.Errorf("run %d was terminated, but its step %s is %s", r.ID, r.Steps[i].ID, r.Steps[i].State)
	}
	for _, id := range c.jobs[r.ID] {
		if j, err := m.Job(context.Background(), id); err == nil && j.RunStep != nil && !j.State.Terminal() && !j.Stopping() {
			return fmt.Errorf("run %d was terminated, but its job %d is %s and was not cancelled", r.ID, id, j.State)
		}
	}
	for _, id := range c.children[r.ID] {
		if child, err := m.WorkflowRun(context.Background(), id); err == nil && !child.ClientView().State.Ended() && !hasTerminationRequest(child) {
			return fmt.Errorf("run %d was terminated, but its child run %d is %s and was not terminated", r.ID, id, child.State)
		}
	}
	return nil
}

// checkTerminatedRuns checks that each terminated top-level run cannot be retried, and can be
// deleted. All runs must have finished, because an unfinished run prevents the deletion of the run
// that caused it.
func (e *episode) checkTerminatedRuns() {
	for _, r := range e.loadRuns(func(r *model.Run) bool { return r.Parent == nil && isTerminated(r) }) {
		path := fmt.Sprintf("/v1/runs/%d", r.ID)
		// The response is 404 if the run's namespace or workflow is gone, or its retention has expired.
		if w := e.send(operation{MethodOrAction: http.MethodPost, Namespace: r.Namespace, Path: path + "/retry"}); w.Code != http.StatusConflict && w.Code != http.StatusNotFound {
			e.failf("retrying the terminated run %d returned %d: %s", r.ID, w.Code, w.Body)
		}
		if w := e.send(operation{MethodOrAction: http.MethodDelete, Namespace: r.Namespace, Path: path}); w.Code != http.StatusNoContent && w.Code != http.StatusNotFound {
			e.failf("deleting the terminated run %d returned %d: %s", r.ID, w.Code, w.Body)
		}
	}
}
