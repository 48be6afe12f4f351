package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestTwins(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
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
