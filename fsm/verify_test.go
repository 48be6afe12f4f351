package fsm

import (
	"bytes"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestStateHash(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	for range 50 {
		h.mustApply(submitCommand(nil))
	}
	first := h.mustApply(&command.Verify{}).Index
	for range 200 { // while it is made
		h.mustApply(submitCommand(nil))
	}
	second := h.mustApply(&command.Verify{}).Index
	third := h.mustApply(&command.Verify{}).Index // nothing has changed but the index
	a := h.stateHashAt(first)
	if c := h.stateHashAt(second); bytes.Equal(a, c) {
		t.Error("rows were added, and the hash is the same")
	}
	if !bytes.Equal(h.stateHashAt(second), h.stateHashAt(third)) {
		t.Error("a verification changes the rows")
	}
	// The same rows, applied one by one without anything at the same time.
	c := newHarness(t, Config{})
	c.replay(h.appliedEntries[:first])
	if !bytes.Equal(c.stateHashAt(first), a) {
		t.Error("what was applied meanwhile is in the hash")
	}
	for _, index := range []uint64{1, second - 1} {
		_, err := h.machine.WaitForStateHash(t.Context(), index)
		wantCode(t, err, "hash_not_found")
	}
	for range copyOfMaxVerifications {
		h.mustApply(&command.Verify{})
	}
	_, err := h.machine.WaitForStateHash(t.Context(), first)
	wantCode(t, err, "hash_not_found")
	h.mustApply(&command.Verify{}) // nobody asks for it
}
