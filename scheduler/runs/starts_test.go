package runs

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// setWorkflow stores a new version of a workflow with the given YAML fields.
func (h *harness) setWorkflow(name, fields string) {
	h.t.Helper()
	source := "{workflow: " + name + ", " + fields + "}"
	h.MustApply(&command.SetWorkflow{Name: name, Source: []byte(source), HasTriggers: strings.Contains(fields, "triggers")})
}

func (h *harness) retryRun(id job.ID) {
	h.t.Helper()
	h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunRetry}})
}

func (h *harness) executeJobsAndWant(want string) {
	h.t.Helper()
	if got := fmt.Sprint(h.executeAllJobs()); got != want {
		h.t.Errorf("executed jobs = %s, want %s", got, want)
	}
}

// executeJobsAndWantOutcome executes all jobs, then checks that the run is in the given state and
// that its error contains the given message.
func (h *harness) executeJobsAndWantOutcome(id job.ID, state job.RunState, message string) {
	h.t.Helper()
	h.executeAllJobs()
	if r := h.getRun(id); r.State != state || !strings.Contains(fmt.Sprint(r.Error), message) {
		h.t.Fatalf("run %d is %s with %+v, want %s with %q", id, r.State, r.Error, state, message)
	}
}

func TestStepThatCannotStartFails(t *testing.T) {
	for name, fields := range map[string]string{"plain": "id: a", "items": "foreach: [1, 2]", "without waiting": "wait: false"} {
		t.Run(name, func(t *testing.T) {
			runTestInBothModes(t, "{workflow: w, steps: [{workflow: other, "+fields+"}]}", func(h *harness) {
				synctest.Wait()
				id := h.startRun("{}")
				h.executeJobsAndWantOutcome(id, job.RunFailed, `workflow "other" not found`)
				h.setWorkflow("other", "steps: [{job: one}]")
				h.retryRun(id)
				if len(h.executeAllJobs()) == 0 {
					h.t.Error("the retry created no jobs")
				}
				h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
			})
		})
	}
}

func TestItemThatFailsInTheFirstTransitionIsKept(t *testing.T) {
	runTestInBothModes(t, `{workflow: w, steps: [{id: a, foreach: [{}], job: one, with: "${{ item.x }}"}]}`, func(h *harness) {
		synctest.Wait()
		id := h.startRun("{}")
		h.executeJobsAndWantOutcome(id, job.RunFailed, "item.x")
		h.retryRun(id)
		h.executeJobsAndWantOutcome(id, job.RunFailed, "item.x")
	})
}

func TestCompensationOfADeletedWorkflowFails(t *testing.T) {
	// A terminated run does not prevent the test from deleting the workflow "other".
	runTestInBothModes(t, "{workflow: w, steps: [{id: a, workflow: middle}], finally: [{delay: 1h}]}", func(h *harness) {
		h.setWorkflow("middle", "on_failure: compensate, steps: [{workflow: other}, {job: two}]")
		h.setWorkflow("other", "steps: [{job: one, compensate: {job: undo}}]")
		h.failingJobTypes["two"], h.failingJobTypes["undo"] = true, true
		id := h.startRunOf("w", "{}")
		middle := h.getRun(id).Step("a").Run
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel, Terminate: true}})
		h.executeJobsAndWantOutcome(id, job.RunCancelled, "")
		h.MustApply(&command.DeleteWorkflow{Name: "other"})
		h.failingJobTypes["undo"] = false
		h.retryRun(middle)
		h.executeJobsAndWantOutcome(middle, job.RunFailed, "compensation failed for")
	})
}

func TestLargeOutputIsStoredOutsideTheRun(t *testing.T) {
	const source = `{workflow: w, steps: [{id: a, set: "${{ range(60000) }}"}, {job: one}, {job: two, with: "${{ steps.a.output[59999] }}"}]}`
	runTestInBothModes(t, source, func(h *harness) {
		id := h.startRun("{}")
		h.executePendingJobs()
		h.executeJobsAndWant("[two 59999]")
		if r := h.getRun(id); !r.Step("a").OutputOmitted || r.Msgsize() > 10_000 {
			h.t.Errorf("the run has %d bytes, want the large output to be left out", r.Msgsize())
		}
	})
}

// A message that a run would ignore or cannot use must be rejected, not acknowledged.
func TestRouteMessage(t *testing.T) {
	source := `
workflow: w
input: {k: {type: string, default: x}, n: {type: integer, default: 1}}
concurrency: {key: "${{ input.k }}"}
on_failure: stop
steps: [{id: a, job: one, compensate: {job: undo}}]`
	in := func(state job.RunState) model.Run { return model.Run{RunStatus: model.RunStatus{State: state}} }
	compensated, full := in(job.RunFailed), in(job.RunRunning)
	compensated.Steps = []model.RunStep{{ID: "a", State: job.StepCompleted, CompensationCount: 1}, {ID: "~a", State: job.StepCompleted}}
	full.Signals = make([]job.Signal, job.MaxRunSignals)
	runTestOnce(t, source, false, func(h *harness) {
		for _, tt := range []struct {
			name    string
			run     model.Run
			message model.RunMessage
			want    string // expected substring of the error
		}{
			{"cancellation of a compensated run", compensated, model.RunMessage{Kind: model.RunCancel}, "has failed and cannot be stopped"},
			{"retry of a compensated run", compensated, model.RunMessage{Kind: model.RunRetry}, "its steps have been compensated"},
			{"pause of a finished run", in(job.RunFailed), model.RunMessage{Kind: model.RunPause}, "cannot be paused"},
			{"one signal too many", full, model.RunMessage{Kind: model.RunSignal, Name: "s"}, "100 signals"},
		} {
			tt.run.RunSpec = model.RunSpec{Workflow: "w", Version: 1, ConcurrencyKey: "x"}
			_, err := h.definitions.RouteMessage(h.t.Context(), &tt.run, &tt.message)
			if got := fmt.Sprint(err); !strings.Contains(got, tt.want) {
				h.t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
			}
		}
	})
}

func TestStepJobCannotBeRetriedDirectly(t *testing.T) {
	runTestOnce(t, "{workflow: w, steps: [{job: one}]}", false, func(h *harness) {
		h.failingJobTypes["one"] = true
		h.startRun("{}")
		id := h.executePendingJobs()[0].ID
		results, err := h.Propose(h.t.Context(), command.Item{Command: &command.Retry{Job: id}}, command.Item{Command: &command.RetryDeadLetters{Jobs: []job.ID{id}}})
		if err != nil || results[0].Err == nil || results[0].Err.Code != "job_owned_by_run" {
			h.t.Errorf("got %+v, %v; want a job_owned_by_run error", results, err)
		}
		h.executeJobsAndWant("[]")
	})
}

func TestFinishedRunHintSuggestsRetryOnlyIfAllowed(t *testing.T) {
	runTestOnce(t, "{workflow: w, on_failure: stop, steps: [{id: a, job: one, compensate: {job: undo}}]}", false, func(h *harness) {
		r := model.Run{RunSpec: model.RunSpec{Workflow: "w", Version: 1}, RunStatus: model.RunStatus{State: job.RunFailed}}
		if got := h.definitions.finishedRunHint(h.t.Context(), &r); got != "start a new run, or retry this one" {
			h.t.Errorf("failed run: got hint %q", got)
		}
		r.Steps = []model.RunStep{{ID: "a", State: job.StepCompleted, CompensationCount: 1}, {ID: "~a", State: job.StepCompleted}}
		if got := h.definitions.finishedRunHint(h.t.Context(), &r); got != "start a new run" {
			h.t.Errorf("compensated run: got hint %q", got)
		}
	})
}
