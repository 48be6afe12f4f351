package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestDurableSteps(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	id := b.mustApply(submitCommand(nil)).Job
	suspend := func(w job.StepWait) {
		t.Helper()
		b.mustApply(&command.Finish{Job: id, Fence: b.job(id).Fence, Outcome: job.OutcomeSnoozed, NextState: job.Scheduled, StepWait: &w})
	}
	again := func() {
		t.Helper()
		b.mustApply(&command.Ready{Jobs: []job.ID{id}})
		b.mustApply(&command.Dispatch{Job: id, Assign: testAssignment()})
	}
	b.mustApply(&command.Dispatch{Job: id, Assign: testAssignment()})
	first := b.job(id).Fence
	save := func(result string) {
		t.Helper()
		b.mustApply(&command.SaveStep{Job: id, Fence: b.job(id).Fence, Name: "charge", Result: job.JSON(result)})
	}
	save(`1`)
	save(`2`) // a repetition counts for nothing

	// A signal that nobody waits for yet is kept, and ends the wait at once that comes later.
	b.mustApply(&command.SignalJob{Job: id, Name: "go", Payload: job.JSON(`"one"`)})
	b.mustApply(&command.SignalJob{Job: id, Name: "go", Payload: job.JSON(`"two"`)})
	suspend(job.StepWait{Step: "w1", Signal: "go"})
	again()
	b.mustReject(&command.SaveStep{Job: id, Fence: first, Name: "late", Result: job.JSON(`1`)}, "stale_fence")

	// One that waits without an end goes on with a signal of the right name.
	suspend(job.StepWait{Step: "w2", Signal: "stop"})
	b.mustApply(&command.SignalJob{Job: id, Name: "other", Payload: job.JSON(`0`)})
	if j := b.job(id); j.ReadyAt != 0 || !j.Steps.Waiting() {
		t.Errorf("%+v, ready at %d", j.Steps, j.ReadyAt)
	}
	b.mustApply(&command.SignalJob{Job: id, Name: "stop", Payload: job.JSON(`null`)})
	again()

	// A sleep is over when the job is dispatched.
	suspend(job.StepWait{Step: "sleep", Until: b.now + 5})
	b.now += 5
	again()
	j := b.job(id)
	want := []struct{ name, result string }{{"charge", `1`}, {"w1", `"one"`}, {"w2", `null`}, {"sleep", ``}}
	if len(j.Steps.Done) != len(want) || len(j.Steps.Signals) != 2 || j.Failures+j.Snoozed != 0 {
		t.Fatalf("%+v, %d failures, snoozed %d times", j.Steps, j.Failures, j.Snoozed)
	}
	for i, w := range want {
		if s := j.Steps.Done[i]; s.Name != w.name || string(s.Result) != w.result {
			t.Errorf("step %d is %s with %s", i, s.Name, s.Result)
		}
	}
	b.mustReject(&command.SaveStep{Job: id, Fence: j.Fence, Name: "large", Result: make(job.JSON, job.MaxStepsSize)}, "too_many_steps")
	b.mustApply(&command.Finish{Job: id, Fence: j.Fence, Outcome: job.OutcomeCompleted, NextState: job.Completed})
	if s := b.job(id).Steps; len(s.Done) != 4 || model.DurableStepsSize(s) != len("chargew1w2sleep") {
		t.Errorf("%+v is kept", s)
	}
	b.mustReject(&command.SignalJob{Job: id, Name: "go", Payload: job.JSON(`1`)}, "wrong_state")
}

func TestTwins(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	patch := func(side job.TwinSide, text string, when command.Condition) *command.ChangeTwin {
		return &command.ChangeTwin{Agents: []job.Key{"a"}, Side: side, Patch: job.JSON(text), Precondition: when}
	}
	b.mustApply(patch(job.TwinDesired, `{"a":1,"b":null}`, command.Condition{}))
	first := b.machine.Twin("a").Desired.Version
	b.mustApply(patch(job.TwinDesired, `{"b":{"c":2}}`, command.Condition{ExpectedRev: first}))
	b.mustReject(patch(job.TwinDesired, `{"b":3}`, command.Condition{ExpectedRev: first}), "revision_conflict")
	b.mustReject(patch(job.TwinReported, `{"b":3}`, command.Condition{MustExist: true}), "twin_not_found")
	now := b.machine.Twin("a").Desired
	b.mustApply(patch(job.TwinDesired, `{"a":1}`, command.Condition{}))
	if x := b.machine.Twin("a"); string(x.Desired.State) != `{"a":1,"b":{"c":2}}` || x.Desired.Version != now.Version {
		t.Errorf("%s, version %d", x.Desired.State, x.Desired.Version)
	}

	for _, seen := range []uint64{now.Version, 1 << 32} {
		b.mustApply(&command.ChangeTwin{Agents: []job.Key{"a"}, Side: job.TwinReported, Patch: job.JSON(`{"a":1}`), SeenDesiredVersion: seen})
		if got := b.machine.Twin("a").SeenVersion; got != now.Version {
			t.Errorf("after the agent reported version %d, Seen = %d, want %d", seen, got, now.Version)
		}
	}

	// What only an agent has said goes with it; what somebody desires stays.
	b.mustApply(&command.ChangeTwin{Agents: []job.Key{"b"}, Side: job.TwinReported, Patch: job.JSON(`{"a":1}`)})
	for _, id := range []string{"a", "b"} {
		b.mustApply(&command.SetAgent{Agent: job.Agent{ID: id, Session: "s", Status: job.AgentReady}})
		b.mustApply(&command.AgentGone{AgentKey: id, Session: "s", Status: job.AgentLeft})
	}
	b.mustApply(&command.ForgetAgents{IDs: []string{"a", "b"}})
	if b.machine.Twin("a") == nil || b.machine.Twin("b") != nil {
		t.Errorf("%d twins are left", len(b.machine.Twins()))
	}
	b.mustApply(&command.DeleteTwin{Agent: "a"})
	b.mustReject(&command.DeleteTwin{Agent: "a"}, "twin_not_found")
}
