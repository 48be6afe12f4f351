package fsm

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
)

// What operators say of an agent stays whatever the agent and the leader say of it.
func TestOperatorSettingsSurviveReconnect(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	b.mustApply(&command.Migrate{ToVersion: schema.NewestSupportedVersion})
	here := func(session string, status job.AgentStatus) *command.SetAgent {
		return &command.SetAgent{Agent: job.Agent{
			ID: "a", Slots: 1, Session: session, Status: status,
			Labels:       job.LabelsOf(map[string]string{"env": "dev", "own": "1", "z": "own"}),
			ServerLabels: job.LabelsOf(map[string]string{"forged": "1"}),
		}}
	}
	row := func() *job.Agent {
		t.Helper()
		x, err := b.machine.Agent("a")
		if err != nil {
			t.Fatal(err)
		}
		return x
	}
	b.mustApply(here("1", job.AgentReady))
	if x := row(); x.HasOperatorSettings() {
		t.Fatalf("an agent gives itself labels of the server: %+v", x)
	}
	if r := b.mustApply(&command.LabelAgents{IDs: []string{"a", "nobody"}, Set: job.LabelsOf(map[string]string{"env": "prod", "m": "1"})}); r.AffectedCount != 1 {
		t.Errorf("%d agents have changed", r.AffectedCount)
	}
	b.mustApply(&command.CordonAgents{IDs: []string{"a"}, Cordoned: true, Reason: "disk", Until: 5})
	b.mustApply(&command.OrderAgents{IDs: []string{"a"}, Action: job.OrderRestart})
	b.mustApply(&command.AgentGone{AgentKey: "a", Session: "1", Status: job.AgentLost})
	b.mustApply(here("2", job.AgentReady))
	x := row()
	if got := fmt.Sprint(x.AllLabels().Map()); got != "map[env:prod m:1 own:1 z:own]" || x.Cordoned == nil || x.Cordoned.Reason != "disk" || x.Order == nil {
		t.Errorf("labels %s, cordoned %+v, order %+v", got, x.Cordoned, x.Order)
	}
	for key, want := range x.AllLabels().Map() {
		if got, ok := x.Label(key); !ok || got != want {
			t.Errorf("label %s is %q", key, got)
		}
	}
	// The end of a cordon that has another one by now is passed over.
	b.mustApply(&command.CordonAgents{IDs: []string{"a"}, Until: 4})
	b.mustApply(&command.OrderAgents{IDs: []string{"a"}, CompletedOrderIndex: x.Order.LogIndex + 1})
	if x := row(); x.Cordoned == nil || x.Order == nil {
		t.Errorf("%+v, %+v", x.Cordoned, x.Order)
	}
	b.mustApply(&command.CordonAgents{IDs: []string{"a"}, Until: 5})
	if x := row(); x.Cordoned != nil || x.Order == nil {
		t.Errorf("after its end it is cordoned: %+v, and told %+v", x.Cordoned, x.Order)
	}
	b.mustApply(&command.AgentGone{AgentKey: "a", Session: "2", Status: job.AgentLeft})
	if r := b.mustApply(&command.OrderAgents{IDs: []string{"a"}, Action: job.OrderShutdown}); r.AffectedCount != 0 || row().Order != nil {
		t.Error("an agent that has left is told to go")
	}
	b.mustApply(&command.LabelAgents{IDs: []string{"a"}, RemoveKeys: []string{"env", "m"}})
	if x := row(); x.HasOperatorSettings() {
		t.Errorf("something is left: %+v", x)
	}
	many := make(map[string]string)
	for i := range job.MaxLabels + 1 {
		many[fmt.Sprint(i)] = ""
	}
	b.mustReject(&command.LabelAgents{IDs: []string{"a"}, Set: job.LabelsOf(many)}, "too_many_labels")
}
