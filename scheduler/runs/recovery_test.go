package runs

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// abortTransition makes the log reject the nth transition from now on permanently, so that the
// leader aborts its run. The result is set once that has happened.
func (h *harness) abortTransition(n int) *atomic.Bool {
	type key struct {
		run   job.ID
		count any
	}
	var mu sync.Mutex
	var seen []key
	aborted := new(atomic.Bool)
	h.SetRejectHook(func(items []command.Item) error {
		mu.Lock()
		defer mu.Unlock()
		for _, it := range items {
			c, ok := it.Command.(*command.AdvanceRun)
			if !ok {
				continue
			}
			k := key{c.Run, c.ExpectedTransitionCount}
			if !slices.Contains(seen, k) {
				seen = append(seen, k)
			}
			if e := c.Transition.Status.Error; slices.Index(seen, k) == n-1 && (e == nil || e.Kind != "too_large") {
				aborted.Store(true)
				return job.Errorf(job.TooLarge, "command_too_large", "too large")
			}
		}
		return nil
	})
	return aborted
}

// The leader aborts a run at each transition in turn, while a rollback fails and is then repeated.
func TestAbortDuringRollback(t *testing.T) {
	const saga = "on_failure: compensate, steps: [{job: install, compensate: {job: uninstall}}, {job: check}]"
	for name, fields := range map[string]string{
		"own":             saga,
		"completed child": "on_failure: compensate, steps: [{workflow: plain}, {job: check}]",
		"failed child":    "steps: [{foreach: [1], steps: [{workflow: saga}]}]",
	} {
		for n, more := 1, true; more; n += testenv.ShortOrNormal(5, 1) {
			more = false
			t.Run(fmt.Sprint(name, "/", n), func(t *testing.T) {
				runTestOnce(t, "{workflow: w, "+fields+"}", false, func(h *harness) {
					h.setWorkflow("saga", saga)
					h.setWorkflow("plain", "steps: [{job: install, compensate: {job: uninstall}}]")
					aborted := h.abortTransition(n)
					h.failRollbackAndRetry()
					more = aborted.Load()
				})
			})
		}
	}
}

// failRollbackAndRetry starts a run in which "check" and "uninstall" fail. It then lets all jobs
// succeed, and retries the run until it has completed or has been rolled back.
func (h *harness) failRollbackAndRetry() {
	h.t.Helper()
	h.failingJobTypes["check"], h.failingJobTypes["uninstall"] = true, true
	id := h.startRun("{}")
	needsUninstall := slices.Contains(h.executeAllJobs(), "uninstall ")
	clear(h.failingJobTypes)
	for range 4 {
		r := h.getRun(id)
		if r.Flags.Has(model.RollbackIncomplete) {
			h.proposeAndWantRejected(&command.DeleteWorkflow{Name: "w"}, "workflow_has_active_runs")
		}
		code := h.routeErrorCode(id, model.RunMessage{Kind: model.RunRetry})
		if code == "retry_needs_force" { // an abort discards the results of running jobs
			code = h.routeErrorCode(id, model.RunMessage{Kind: model.RunRetry, Force: true})
		}
		if code != "" {
			if needsUninstall || r.State != job.RunCompleted && (code != "compensated" || r.Error.Step == "") {
				h.t.Errorf("the run is %s with %+v and a retry returns %s, want a completed run or a complete rollback with the step's error", r.State, r.Error, code)
			}
			h.MustApply(&command.DeleteWorkflow{Name: "w"}, &command.DeleteWorkflow{Name: "saga"}, &command.DeleteWorkflow{Name: "plain"})
			return
		}
		h.retryRun(id)
		for _, j := range h.executeAllJobs() {
			if needsUninstall && j != "uninstall " {
				h.t.Fatalf("the job %q ran before the failed compensation was repeated", j)
			}
			needsUninstall = false
		}
	}
	h.t.Errorf("the run still fails with %+v", h.getRun(id).Error)
}

func TestRunTerminatedDuringRollbackRetainsNoWorkflow(t *testing.T) {
	runTestOnce(t, "{workflow: w, on_failure: compensate, steps: [{job: one, compensate: {job: undo}}, {fail: x}]}", false, func(h *harness) {
		id := h.startRun("{}")
		h.executePendingJobs()
		synctest.Wait()
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel, Terminate: true}})
		h.executeJobsAndWantOutcome(id, job.RunCancelled, "terminated")
		h.MustApply(&command.DeleteWorkflow{Name: "w"})
	})
}

// executeJobsWithLeaderChanges is like executeJobsAndWant, but each leader commits only one
// proposal, and jobs finish while there is no leader.
func (h *harness) executeJobsWithLeaderChanges(want string) {
	h.t.Helper()
	var done []string
	for progress := true; progress; {
		var proposals atomic.Int32
		h.SetRejectHook(func(items []command.Item) error {
			if _, ok := items[0].Command.(*command.AdvanceRun); ok && proposals.Add(1) > 1 {
				return job.Errorf(job.Unavailable, "no_leader", "no leader")
			}
			return nil
		})
		h.startTerm()
		synctest.Wait()
		h.stopTerm()
		jobs := h.executeAllJobs()
		done, progress = append(done, jobs...), len(jobs) > 0 || proposals.Load() > 0
	}
	if got := fmt.Sprint(done); got != want {
		h.t.Errorf("executed jobs = %s, want %s", got, want)
	}
}

func TestRecoverySurvivesLeaderChanges(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{foreach: [1, 2], steps: [{workflow: inner}]}]}", false, func(h *harness) {
		id := h.startRunWithFailingChildRollback()
		h.stopTerm()
		h.retryRun(id)
		h.executeJobsWithLeaderChanges("[uninstall  uninstall ]")
		h.wantErrorKind(id, "compensation_failed")

		clear(h.failingJobTypes)
		h.retryRun(id)
		h.executeJobsWithLeaderChanges("[uninstall  uninstall ]")
		h.wantErrorKind(id, "rolled_back")

		h.retryRun(id)
		h.executeJobsWithLeaderChanges("[install  check  install  check ]")
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestMessagesDoNotShowInternalStepIDs(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{id: a, workflow: inner}]}", false, func(h *harness) {
		id := h.startRunWithFailingChildRollback()
		child := h.getRun(id).Step("a").Run
		h.retryRun(id)
		synctest.Wait()
		for _, run := range []job.ID{id, child} {
			lines, err := h.definitions.ExplainRun(h.t.Context(), h.getRun(run))
			if text := fmt.Sprint(lines); err != nil || strings.Contains(text, job.CompensationPrefix) {
				h.t.Errorf("the explanation of run %d is %q (error %v), want no internal step IDs", run, text, err)
			}
		}
		h.executeJobsAndWant("[uninstall ]")
		events, err := h.Machine.Feed().SubscribeTypes(job.EventID{}, job.RunAdvanced, job.RunNotified).Next(h.t.Context())
		if err != nil {
			h.t.Fatal(err)
		}
		var details []string
		for _, e := range events {
			details = append(details, e.Detail)
		}
		if text := strings.Join(details, "; "); strings.Contains(text, model.RecoveryStepID) || !strings.Contains(text, "child run rollback running") {
			h.t.Errorf("the event details are %q, want a readable label for the recovery step", text)
		}
	})
}
