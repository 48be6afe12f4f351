package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestResidentMemoryFull(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{MaxResidentBytes: 20_000})
	agent := func(id string, bytes int) *command.SetAgent {
		return &command.SetAgent{Agent: model.Agent{ID: id, Session: "s", Status: job.AgentLost, Labels: job.Labels{{Key: "k", Value: strings.Repeat("x", bytes)}}}}
	}
	h.mustApply(agent("a", 9_000))
	h.mustApply(&command.PauseQueue{Queue: "q", Paused: true})
	if h.machine.ResidentMemoryFull() {
		t.Error("ResidentMemoryFull = true at half of the limit")
	}
	h.mustApply(agent("b", 17_000))
	if !h.machine.ResidentMemoryFull() {
		t.Error("ResidentMemoryFull = false above the limit")
	}
	for c, want := range map[command.Command]bool{
		agent("a", 1): false, agent("c", 1): true,
		&command.SetAgent{Agent: model.Agent{ID: "a", Queues: []string{strings.Repeat("q", 10_000)}}}:            true,
		&command.CreateBatch{Spec: model.BatchSpec{OnComplete: &model.Template{Spec: model.Spec{Queue: "new"}}}}: true,
		&command.PauseQueue{Queue: "q"}: false, &command.PauseQueue{Queue: "new", Paused: true}: true,
		&command.SetNamespace{Name: "new"}: true, &command.SetWorkflow{Name: "new"}: true,
		&command.EditJob{Change: job.JobChange{Queue: "new"}}: true, &command.EditJob{Change: job.JobChange{Queue: "q"}}: false,
		&command.StartOperation{JobChange: job.JobChange{Queue: "new"}}: true, &command.StartOperation{}: false,
		&command.AdvanceRun{JobsToSubmit: []command.Submit{{Spec: model.Spec{Queue: "new"}}}}: true, &command.AdvanceRun{}: false,
		&command.LabelAgents{Set: job.Labels{{Key: "k"}}}: true, &command.LabelAgents{RemoveKeys: []string{"k"}}: false,
		&command.SetSchedule{}:                        true,
		&command.Submit{Spec: model.Spec{Queue: "q"}}: false, &command.Submit{Spec: model.Spec{Queue: "new"}}: true,
		&command.SubmitAll{Jobs: []command.Submit{{Spec: model.Spec{Queue: "q"}}, {Spec: model.Spec{Queue: "new"}}}}: true,
		&command.Submit{Spec: model.Spec{Queue: job.DefaultQueue}}:                                                   false,
		&command.CreateBatch{Jobs: []command.Submit{{Spec: model.Spec{Queue: "new"}}}}:                               true,
	} {
		if got := h.machine.CheckResidentMemory(&command.Item{Command: c}) != nil; got != want {
			t.Errorf("%s: rejected = %v, want %v", c.Kind(), got, want)
		}
	}
	h.mustApply(&command.PruneAgents{IDs: []string{"a", "b"}})
	h.flush()
	if h.machine.ResidentMemoryFull() {
		t.Error("deleted agents still count toward the limit")
	}
	for i := range 60 {
		h.mustApply(&command.SetNamespace{Name: fmt.Sprint("n", i), Description: strings.Repeat("x", 200)})
	}
	if !h.machine.ResidentMemoryFull() {
		t.Error("namespaces do not count toward the limit")
	}
}

func TestOtherRowsCannotLockOutAgents(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{MaxResidentBytes: 20 << 10})
	for i := 0; !h.machine.ResidentMemoryFull(); i++ {
		h.mustApply(&command.PauseQueue{Queue: fmt.Sprint("q", i), Paused: true})
	}
	if h.machine.CheckResidentMemory(&command.Item{Command: &command.SetAgent{Agent: model.Agent{ID: "first"}}}) != nil {
		t.Error("the first agent would be rejected because other rows fill the limit")
	}
}
