package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

func TestAgentHistory(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	here := func(session, node, version string, status job.AgentStatus) {
		h.MustApply(&command.SetAgent{Agent: model.Agent{ID: "a", Session: session, Node: node, Version: version, Status: status}})
	}
	here("1", "n1", "1.0", job.AgentReady)
	here("1", "n1", "1.0", job.AgentReady) // no change, so no history entry
	here("2", "n2", "1.0", job.AgentReady)
	h.MustApply(&command.CordonAgents{IDs: []string{"a"}, Cordoned: true, Reason: "disk"})
	h.MustApply(&command.EndAgentSession{AgentKey: "a", Session: "2", Status: job.AgentLost})
	here("3", "n2", "1.1", job.AgentReady)
	h.MustApply(&command.RequestAgentAction{IDs: []string{"a"}, Action: job.StopDrain, Reason: "old"})
	here("3", "n2", "1.1", job.AgentDraining)
	h.MustApply(&command.EndAgentSession{AgentKey: "a", Session: "3", Status: job.AgentLeft})
	history := func() []job.AgentChange {
		t.Helper()
		row, err := h.Machine.Agent("a")
		if err != nil {
			t.Fatal(err)
		}
		return wording.Each(row.History, wording.AgentChange)
	}
	var got []string
	for _, c := range history() {
		got = append(got, strings.TrimSpace(fmt.Sprint(c.Event, " ", c.Node, " ", c.Detail)))
	}
	want := []string{
		"connected n1 for the first time", "moved n2 from node n1", "cordoned n2 disk", "lost n2 no heartbeat before the lease expired",
		"upgraded n2 from version 1.0 to 1.1", "connected n2", "stop_requested n2 drain: old", "draining n2 reported by the agent", "left n2 the agent shut down cleanly",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
	for i := range 2 * job.MaxAgentHistory {
		here(fmt.Sprint("s", i), "n1", "1.1", job.AgentReady)
	}
	if n := len(history()); n != job.MaxAgentHistory {
		t.Errorf("got %d history entries, want %d", n, job.MaxAgentHistory)
	}
}
