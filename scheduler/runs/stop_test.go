package runs

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// restartWith starts a new term whose configuration is changed by configure.
func (h *harness) restartWith(configure func(*Config)) {
	h.stopTerm()
	h.configure = configure
	h.startTerm()
}

// dispatchPendingJobs tries to dispatch all pending jobs, and returns how many were dispatched.
func (h *harness) dispatchPendingJobs() (dispatched int) {
	h.t.Helper()
	if err := h.Machine.Flush(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
	jobs, _, err := h.Machine.Query().ListJobsWithoutTimeout(h.t.Context(), pendingJobsFilter, 0, 10_000)
	if err != nil || len(jobs) == 0 {
		h.t.Fatalf("found %d pending jobs (error %v), want some", len(jobs), err)
	}
	var items []command.Item
	for _, j := range jobs {
		items = append(items, command.Item{Command: &command.Dispatch{Job: j.ID, Assign: command.Assignment{Agent: "a"}}})
	}
	results, err := h.Propose(h.t.Context(), items...)
	if err != nil {
		h.t.Fatal(err)
	}
	return len(slices.DeleteFunc(results, func(r command.Result) bool { return r.Err != nil }))
}

const (
	jobInIterations = "{foreach: [1, 2], limit: 2, steps: [{foreach: [1], steps: [{job: a}]}]}"
	jobInChildren   = "{foreach: [1, 2], limit: 2, workflow: child}"
)

var (
	cancelMessage    = &model.RunMessage{Kind: model.RunCancel}
	terminateMessage = &model.RunMessage{Kind: model.RunCancel, Terminate: true}
)

func TestPendingJobsAfterAnAncestorStops(t *testing.T) {
	const shielded = "steps: [{foreach: [1], steps: [{log: a, finally: [%s]}]}]"
	for name, tc := range map[string]struct {
		fields  string
		message *model.RunMessage
		// If unprocessed is set, the top-level run's transitions are delayed too.
		unprocessed    bool
		wantDispatched int
		want           job.RunState
	}{
		"cancel":                        {"steps: [%s]", cancelMessage, false, 0, job.RunCancelled},
		"unprocessed cancel":            {"steps: [%s]", cancelMessage, true, 0, job.RunCancelled},
		"terminate finally":             {shielded, terminateMessage, false, 0, job.RunCancelled},
		"unprocessed terminate":         {shielded, terminateMessage, true, 0, job.RunCancelled},
		"run timeout":                   {"timeout: 1m, steps: [%s]", nil, false, 0, job.RunTimedOut},
		"timeout in finally":            {"steps: [{log: a}], finally: [{timeout: 1m, steps: [%s]}]", nil, false, 0, job.RunFailed},
		"lost race":                     {"steps: [{mode: race, parallel: {x: [%s], y: [{delay: 1m}]}}]", nil, false, 0, job.RunCompleted},
		"cancel during finally":         {"steps: [{log: a}], finally: [%s]", cancelMessage, true, 2, job.RunFinishing},
		"cancel during finally of step": {shielded, cancelMessage, false, 2, job.RunStopping},
		"drain":                         {"steps: [{parallel: {x: [%s], y: [{delay: 1m}, {fail: x}]}}]", nil, false, 2, job.RunRunning},
	} {
		for shape, step := range map[string]string{"iterations": jobInIterations, "children": jobInChildren} {
			t.Run(name+"/"+shape, func(t *testing.T) {
				runTestOnce(t, "{workflow: w, "+fmt.Sprintf(tc.fields, step)+"}", false, func(h *harness) {
					delay := new(transitionDelay)
					h.restartWith(delay.configure)
					h.setWorkflow("child", "steps: [{job: a}]")
					id := h.startRun("{}")
					time.Sleep(10 * time.Second)
					if delay.firstRun.Store(int64(id) + 1); tc.unprocessed {
						delay.firstRun.Store(int64(id))
					}
					if tc.message != nil {
						h.MustApply(&command.SendRunMessage{Run: id, Message: *tc.message})
					}
					time.Sleep(time.Minute)
					if n := h.dispatchPendingJobs(); n != tc.wantDispatched {
						h.t.Errorf("%d jobs were dispatched, want %d", n, tc.wantDispatched)
					}
					delay.firstRun.Store(0)
					h.wantStateSoon(id, tc.want)
				})
			})
		}
	}
}

func TestCancellationDoesNotBlockCompensationOrRetry(t *testing.T) {
	const source = `{workflow: w, on_failure: %s, steps: [{foreach: [1], steps: [{job: one, compensate: {job: undo}}, {job: two}]}]}`
	for policy, want := range map[string]string{"compensate": "[undo ]", "stop": "[two ]"} {
		t.Run(policy, func(t *testing.T) {
			runTestOnce(t, fmt.Sprintf(source, policy), false, func(h *harness) {
				id := h.startRun("{}")
				h.executePendingJobs()
				synctest.Wait()
				h.sendRunMessage(id, model.RunCancel, "")
				if synctest.Wait(); policy == "stop" {
					h.retryRun(id)
				} else {
					h.stopTerm()
					h.sendRunMessage(id, model.RunCancel, "") // stays in the inbox
				}
				h.executeJobsAndWant(want)
			})
		})
	}
}

// A transition that was computed before a cancellation can be applied after it, with its job already
// assigned to an agent.
func TestAssignedJobIsNotDispatchedAfterAnAncestorStops(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{foreach: [1], steps: [{delay: 1m}, {job: a}]}]}", false, func(h *harness) {
		started := make(chan job.ID, 1)
		h.restartWith(func(c *Config) {
			c.Propose = func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
				if x, ok := items[0].Command.(*command.AdvanceRun); ok && len(x.JobsToSubmit) > 0 {
					x.JobsToSubmit[0].Assign = &command.Assignment{Agent: "a"}
					for id := range started { // cancels the run once
						h.sendRunMessage(id, model.RunCancel, "")
					}
				}
				return h.Propose(ctx, items...)
			}
		})
		id := h.startRun("{}")
		started <- id
		close(started)
		time.Sleep(time.Minute)
		h.wantStateSoon(id, job.RunCancelled) // a dispatched job would keep the run in the stopping state
	})
}

func TestDescendantsStartNothingAfterAnAncestorIsPaused(t *testing.T) {
	const source = `{workflow: w, steps: [{id: outer, foreach: [1], steps: [{foreach: [1], steps: [{job: one}, {job: two}]}]}]}`
	for _, slowRun := range []string{"root", "iteration"} {
		t.Run(slowRun, func(t *testing.T) {
			runTestInBothModes(t, source, func(h *harness) {
				root := h.startRun("{}")
				synctest.Wait()
				slow := map[string]job.ID{"root": root, "iteration": h.getRunItem(root, "outer", 1).Child}[slowRun]
				h.delayTransitions(slow, time.Minute)
				h.sendRunMessage(root, model.RunPause, "")
				h.executeJobsAndWant("[one ]") // a job that was already submitted still runs
				time.Sleep(2 * time.Minute)
				h.executeJobsAndWant("[]")
				h.sendRunMessage(root, model.RunResume, "")
				h.executeJobsAndWant("[two ]")
				h.wantStateSoon(root, job.RunCompleted)
			})
		})
	}
}

func TestNoJobStartsWhileALargeLoopIsCancelled(t *testing.T) {
	testenv.RequireLong(t, "starts 5,000 iterations")
	const source = `{workflow: w, steps: [{foreach: "${{ range(5000) }}", limit: 5000, steps: [{job: a}, {job: b}]}], finally: [{job: cleanup}]}`
	runTestOnce(t, source, false, func(h *harness) {
		h.restartWith(func(c *Config) {
			c.Propose = func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
				time.Sleep(time.Second)
				return h.Propose(ctx, items...)
			}
		})
		id := h.startRun("{}")
		time.Sleep(10 * time.Minute)
		if n := h.Machine.Stats().Jobs[job.Pending]; n != 5000 {
			h.t.Fatalf("%d jobs are pending, want 5000", n)
		}
		h.sendRunMessage(id, model.RunCancel, "")
		for ; h.Machine.Stats().Jobs[job.Cancelled] < 2500; time.Sleep(time.Second) {
			if n := h.dispatchPendingJobs(); n != 0 {
				h.t.Fatalf("%d jobs were dispatched after the cancellation", n)
			}
		}
		time.Sleep(10 * time.Minute)
		h.executeJobsAndWant("[cleanup ]")
		h.wantStateSoon(id, job.RunCancelled)
	})
}

// delayTransitions makes the shard skip a run for d.
func (h *harness) delayTransitions(id job.ID, d time.Duration) {
	q := h.service.activeTerm.Load().shardOf(id)
	synctest.Wait()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.queuedIDs[id] = struct{}{} // the run appears to be queued already
	time.AfterFunc(d, func() {
		q.mu.Lock()
		delete(q.queuedIDs, id)
		q.mu.Unlock()
		q.enqueue(id)
	})
}
