package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestDurableSteps(t *testing.T) {
	t.Parallel()
	h := newHarnessWithLatestSchema(t)
	id := h.mustApply(submitCommand(nil)).Job
	suspend := func(w job.StepWait) {
		t.Helper()
		h.mustApply(&command.FinishAttempt{Job: id, Fence: h.job(id).Fence, Outcome: job.OutcomeSnoozed, NextState: job.Scheduled, StepWait: &w})
	}
	again := func() {
		t.Helper()
		h.mustApply(&command.MarkPending{Jobs: []job.ID{id}})
		h.mustApply(&command.Dispatch{Job: id, Assign: testAssignment()})
	}
	h.mustApply(&command.Dispatch{Job: id, Assign: testAssignment()})
	first := h.job(id).Fence
	save := func(result string) {
		t.Helper()
		h.mustApply(&command.SaveStep{Job: id, Fence: h.job(id).Fence, Name: "charge", Result: job.JSON(result)})
	}
	save(`1`)
	save(`2`) // duplicate, ignored

	// A signal that arrives before the job waits for it is stored. When the job later waits for
	// that signal, the wait ends immediately.
	h.mustApply(&command.SignalJob{Job: id, Name: "go", Payload: job.JSON(`"one"`)})
	h.mustApply(&command.SignalJob{Job: id, Name: "go", Payload: job.JSON(`"two"`)})
	suspend(job.StepWait{Step: "w1", Signal: "go"})
	again()
	h.mustReject(&command.SaveStep{Job: id, Fence: first, Name: "late", Result: job.JSON(`1`)}, "stale_fence")

	// A wait without a timeout ends only on a signal with the right name.
	suspend(job.StepWait{Step: "w2", Signal: "stop"})
	h.mustApply(&command.SignalJob{Job: id, Name: "other", Payload: job.JSON(`0`)})
	if j := h.job(id); j.ReadyAt != 0 || !j.Steps.Waiting() {
		t.Errorf("got steps %+v, ready at %d; want the job still waiting", j.Steps, j.ReadyAt)
	}
	h.mustApply(&command.SignalJob{Job: id, Name: "stop", Payload: job.JSON(`null`)})
	again()

	// A sleep step is recorded as completed when its job is dispatched again after the sleep.
	suspend(job.StepWait{Step: "sleep", Until: h.now + 5})
	h.now += 5
	again()
	j := h.job(id)
	want := []struct{ name, result string }{{"charge", `1`}, {"w1", `"one"`}, {"w2", `null`}, {"sleep", ``}}
	if len(j.Steps.Done) != len(want) || len(j.Steps.Signals) != 2 || j.Failures+j.Snoozed != 0 {
		t.Fatalf("got steps %+v, %d failures and %d snoozes; want 4 steps, 2 signals and no failures or snoozes", j.Steps, j.Failures, j.Snoozed)
	}
	for i, w := range want {
		if s := j.Steps.Done[i]; s.Name != w.name || string(s.Result) != w.result {
			t.Errorf("wrong step %d: name %s, result %s", i, s.Name, s.Result)
		}
	}
	h.mustReject(&command.SaveStep{Job: id, Fence: j.Fence, Name: "large", Result: make(job.JSON, job.MaxStepsSize)}, "too_many_steps")
	h.mustApply(&command.FinishAttempt{Job: id, Fence: j.Fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
	if s := h.job(id).Steps; len(s.Done) != 4 || model.DurableStepsSize(s) != len("chargew1w2sleep") {
		t.Errorf("completed job has steps %+v, want names without results", s)
	}
	h.mustReject(&command.SignalJob{Job: id, Name: "go", Payload: job.JSON(`1`)}, "wrong_state")
}

func TestTwins(t *testing.T) {
	t.Parallel()
	h := newHarnessWithLatestSchema(t)
	patch := func(side model.TwinSide, text string, when command.Precondition) *command.ChangeTwin {
		return &command.ChangeTwin{Agents: []model.Key{"a"}, Side: side, Patch: job.JSON(text), Precondition: when}
	}
	h.mustApply(patch(model.TwinDesired, `{"a":1,"b":null}`, command.Precondition{}))
	first := h.machine.Twin("a").Desired.Version
	h.mustApply(patch(model.TwinDesired, `{"b":{"c":2}}`, command.Precondition{ExpectedRev: first}))
	h.mustReject(patch(model.TwinDesired, `{"b":3}`, command.Precondition{ExpectedRev: first}), "revision_conflict")
	h.mustReject(patch(model.TwinReported, `{"b":3}`, command.Precondition{MustExist: true}), "twin_not_found")
	now := h.machine.Twin("a").Desired
	h.mustApply(patch(model.TwinDesired, `{"a":1}`, command.Precondition{}))
	if twin := h.machine.Twin("a"); string(twin.Desired.State) != `{"a":1,"b":{"c":2}}` || twin.Desired.Version != now.Version {
		t.Errorf("got desired state %s at version %d, want it unchanged by a no-op patch", twin.Desired.State, twin.Desired.Version)
	}

	for _, seen := range []uint64{now.Version, 1 << 32} {
		h.mustApply(&command.ChangeTwin{Agents: []model.Key{"a"}, Side: model.TwinReported, Patch: job.JSON(`{"a":1}`), SeenDesiredVersion: seen})
		if got := h.machine.Twin("a").ObservedVersion; got != now.Version {
			t.Errorf("after the agent reported version %d: got observed version %d, want %d", seen, got, now.Version)
		}
	}

	// Deleting an agent deletes its twin, unless the twin has a desired state.
	h.mustApply(&command.ChangeTwin{Agents: []model.Key{"b"}, Side: model.TwinReported, Patch: job.JSON(`{"a":1}`)})
	for _, id := range []string{"a", "b"} {
		h.mustApply(&command.SetAgent{Agent: model.Agent{ID: id, Session: "s", Status: job.AgentReady}})
		h.mustApply(&command.EndAgentSession{AgentKey: id, Session: "s", Status: job.AgentLeft})
	}
	h.mustApply(&command.PruneAgents{IDs: []string{"a", "b"}})
	if h.machine.Twin("a") == nil || h.machine.Twin("b") != nil {
		t.Errorf("got %d twins, want only the twin of agent a", len(h.machine.Twins()))
	}
	h.mustApply(&command.DeleteTwin{Agent: "a"})
	h.mustReject(&command.DeleteTwin{Agent: "a"}, "twin_not_found")
}
