package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestTriggerMemoryIsLimitedAcrossWorkflows(t *testing.T) {
	t.Parallel()
	const half = 1 << 20
	h := newHarness(t, Config{MaxTriggerBytes: 2 * half})
	set := func(name, source string, bytes int) *command.SetWorkflow {
		return &command.SetWorkflow{Name: name, Source: []byte(source), HasTriggers: bytes > 0, TriggerMemoryBytes: bytes}
	}
	want := func(fits bool, c *command.SetWorkflow) {
		t.Helper()
		if err := h.machine.CostEstimator().CheckTriggerMemory(&command.Item{Command: c}); (err == nil) != fits {
			t.Errorf("%s with %d bytes: got %v, want accepted=%v", c.Name, c.TriggerMemoryBytes, err, fits)
		}
	}
	want(false, set("a", "1", 2*half+1))
	h.mustApply(set("a", "1", half))
	want(true, set("b", "1", half))
	h.mustApply(set("b", "1", half))
	want(false, set("c", "1", 1))
	want(false, set("a", "2", half+1))

	h.mustApply(set("d", "1", 3*half)) // apply a workflow that exceeds the trigger memory limit, as if a leader with a higher limit had accepted it
	want(true, set("c", "1", 0))
	want(true, set("a", "2", half))
	h.mustApply(&command.DeleteWorkflow{Name: "d"})
	h.mustApply(&command.DeleteWorkflow{Name: "b"})
	want(true, set("c", "2", half))
}
