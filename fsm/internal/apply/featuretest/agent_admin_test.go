package featuretest

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

// Labels, cordons and stop requests set by operators survive a reconnect, and SetAgent cannot
// override them.
func TestOperatorSettingsSurviveReconnect(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	here := func(session string, status job.AgentStatus) *command.SetAgent {
		return &command.SetAgent{Agent: model.Agent{
			ID: "a", Slots: 1, Session: session, Status: status,
			Labels:       job.LabelsOf(map[string]string{"env": "dev", "own": "1", "z": "own"}),
			ServerLabels: job.LabelsOf(map[string]string{"forged": "1"}),
		}}
	}
	row := func() *model.Agent {
		t.Helper()
		a, err := h.Machine.Agent("a")
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	h.MustApply(here("1", job.AgentReady))
	if a := row(); a.HasOperatorSettings() {
		t.Fatalf("SetAgent stored server-assigned labels supplied by the agent: %+v", a)
	}
	if r := h.MustApply(&command.LabelAgents{IDs: []string{"a", "nobody"}, Set: job.LabelsOf(map[string]string{"env": "prod", "m": "1"})}); r.AffectedCount != 1 {
		t.Errorf("got %d changed agents, want 1", r.AffectedCount)
	}
	h.MustApply(&command.CordonAgents{IDs: []string{"a"}, Cordoned: true, Reason: "disk", Until: 5})
	h.MustApply(&command.RequestAgentAction{IDs: []string{"a"}, Action: job.StopRestart})
	h.MustApply(&command.EndAgentSession{AgentKey: "a", Session: "1", Status: job.AgentLost})
	h.MustApply(here("2", job.AgentReady))
	a := row()
	if got := fmt.Sprint(a.AllLabels().Map()); got != "map[env:prod m:1 own:1 z:own]" || a.Cordoned == nil || a.Cordoned.Reason != "disk" || a.PendingStop == nil {
		t.Errorf("operator settings were not preserved: labels %s, cordon %+v, pending stop %+v", got, a.Cordoned, a.PendingStop)
	}
	for key, want := range a.AllLabels().Map() {
		if got, ok := a.Label(key); !ok || got != want {
			t.Errorf("Label(%q) = %q, want %q", key, got, want)
		}
	}
	// Both commands are stale and must be ignored:
	//   - The first ends a timed cordon, but has the wrong end time.
	//   - The second marks the pending stop request as completed, but has the wrong log index.
	h.MustApply(&command.CordonAgents{IDs: []string{"a"}, Until: 4})
	h.MustApply(&command.RequestAgentAction{IDs: []string{"a"}, CompletedOrderIndex: a.PendingStop.LogIndex + 1})
	if a := row(); a.Cordoned == nil || a.PendingStop == nil {
		t.Errorf("%+v, %+v", a.Cordoned, a.PendingStop)
	}
	h.MustApply(&command.CordonAgents{IDs: []string{"a"}, Until: 5})
	if a := row(); a.Cordoned != nil || a.PendingStop == nil {
		t.Errorf("after the cordon expired: got cordon %+v and pending stop %+v, want only the pending stop", a.Cordoned, a.PendingStop)
	}
	h.MustApply(&command.EndAgentSession{AgentKey: "a", Session: "2", Status: job.AgentLeft})
	if r := h.MustApply(&command.RequestAgentAction{IDs: []string{"a"}, Action: job.StopShutdown}); r.AffectedCount != 0 || row().PendingStop != nil {
		t.Error("a shutdown was requested for an agent that has already left")
	}
	h.MustApply(&command.LabelAgents{IDs: []string{"a"}, RemoveKeys: []string{"env", "m"}})
	if a := row(); a.HasOperatorSettings() {
		t.Errorf("agent still has operator settings: %+v", a)
	}
	many := make(map[string]string)
	for i := range job.MaxLabels + 1 {
		many[fmt.Sprint(i)] = ""
	}
	h.MustReject(&command.LabelAgents{IDs: []string{"a"}, Set: job.LabelsOf(many)}, "too_many_labels")
}
