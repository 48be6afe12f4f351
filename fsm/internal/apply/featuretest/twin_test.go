package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestTwins(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	patch := func(side model.TwinSide, text string, when command.Precondition) *command.ChangeTwin {
		return &command.ChangeTwin{Agents: []model.Key{"a"}, Side: side, Patch: job.JSON(text), Precondition: when}
	}
	h.MustApply(patch(model.TwinDesired, `{"a":1,"b":null}`, command.Precondition{}))
	first := h.Machine.Twin("a").Desired.Version
	h.MustApply(patch(model.TwinDesired, `{"b":{"c":2}}`, command.Precondition{ExpectedRev: first}))
	h.MustReject(patch(model.TwinDesired, `{"b":3}`, command.Precondition{ExpectedRev: first}), "revision_conflict")
	h.MustReject(patch(model.TwinReported, `{"b":3}`, command.Precondition{MustExist: true}), "twin_not_found")
	now := h.Machine.Twin("a").Desired
	h.MustApply(patch(model.TwinDesired, `{"a":1}`, command.Precondition{}))
	if twin := h.Machine.Twin("a"); string(twin.Desired.State) != `{"a":1,"b":{"c":2}}` || twin.Desired.Version != now.Version {
		t.Errorf("got desired state %s at version %d, want it unchanged by a no-op patch", twin.Desired.State, twin.Desired.Version)
	}

	for _, seen := range []uint64{now.Version, 1 << 32} {
		h.MustApply(&command.ChangeTwin{Agents: []model.Key{"a"}, Side: model.TwinReported, Patch: job.JSON(`{"a":1}`), SeenDesiredVersion: seen})
		if got := h.Machine.Twin("a").ObservedVersion; got != now.Version {
			t.Errorf("after the agent reported version %d: got observed version %d, want %d", seen, got, now.Version)
		}
	}

	// Deleting an agent deletes its twin, unless the twin has a desired state.
	h.MustApply(&command.ChangeTwin{Agents: []model.Key{"b"}, Side: model.TwinReported, Patch: job.JSON(`{"a":1}`)})
	for _, id := range []string{"a", "b"} {
		h.MustApply(&command.SetAgent{Agent: model.Agent{ID: id, Session: "s", Status: job.AgentReady}})
		h.MustApply(&command.EndAgentSession{AgentKey: id, Session: "s", Status: job.AgentLeft})
	}
	h.MustApply(&command.PruneAgents{IDs: []string{"a", "b"}})
	if h.Machine.Twin("a") == nil || h.Machine.Twin("b") != nil {
		t.Errorf("got %d twins, want only the twin of agent a", len(h.Machine.Twins()))
	}
	h.MustApply(&command.DeleteTwin{Agent: "a"})
	h.MustReject(&command.DeleteTwin{Agent: "a"}, "twin_not_found")
}
