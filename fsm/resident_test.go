package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestResidentMemoryFull(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{MaxResidentBytes: 20_000})
	agent := func(id string, bytes int) *command.SetAgent {
		return &command.SetAgent{Agent: model.Agent{ID: id, Session: "s", Status: job.AgentLost, Labels: job.Labels{{Key: "k", Value: strings.Repeat("x", bytes)}}}}
	}
	h.MustApply(agent("a", 9_000))
	h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
	if h.Machine.ResidentMemoryFull() {
		t.Error("ResidentMemoryFull = true at half of the limit")
	}
	h.MustApply(agent("b", 17_000))
	if !h.Machine.ResidentMemoryFull() {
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
		if got := h.Machine.CheckResidentMemory(&command.Item{Command: c}) != nil; got != want {
			t.Errorf("%s: rejected = %v, want %v", c.Kind(), got, want)
		}
	}
	h.MustApply(&command.PruneAgents{IDs: []string{"a", "b"}})
	h.Flush()
	if h.Machine.ResidentMemoryFull() {
		t.Error("deleted agents still count toward the limit")
	}
	for i := range 60 {
		h.MustApply(&command.SetNamespace{Name: fmt.Sprint("n", i), Description: strings.Repeat("x", 200)})
	}
	if !h.Machine.ResidentMemoryFull() {
		t.Error("namespaces do not count toward the limit")
	}
}

func TestOtherRowsCannotLockOutAgents(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{MaxResidentBytes: 20 << 10})
	for i := 0; !h.Machine.ResidentMemoryFull(); i++ {
		h.MustApply(&command.PauseQueue{Queue: fmt.Sprint("q", i), Paused: true})
	}
	if h.Machine.CheckResidentMemory(&command.Item{Command: &command.SetAgent{Agent: model.Agent{ID: "first"}}}) != nil {
		t.Error("the first agent would be rejected because other rows fill the limit")
	}
}

func TestFullResidentMemoryNamesRateKeys(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{MaxResidentBytes: 20 << 10})
	h.MustApply(&command.SetAgent{Agent: model.Agent{ID: "a"}})
	assignment := &command.Assignment{Agent: "a"}
	for i := range 100 {
		assignment.RateCharges = append(assignment.RateCharges, command.RateLimitUpdate{Key: model.Key(fmt.Sprint("mail:", i)), DelayMicros: 1e9})
	}
	h.MustApply(&command.Submit{Spec: model.Spec{Type: "mail", Queue: job.DefaultQueue, MaxAttempts: 1}, Assign: assignment})

	for _, c := range []command.Command{&command.SetSchedule{}, &command.Submit{Spec: model.Spec{Queue: "new"}}} {
		if err := h.Machine.CheckResidentMemory(&command.Item{Command: c}); err == nil || !strings.Contains(err.Message, "rate keys") {
			t.Errorf("%s: got %v, want an error that names rate keys", c.Kind(), err)
		}
	}
}
