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
	first := h.mustApply(&command.VerifyState{}).Index
	for range 200 { // apply more entries while the hash is being computed
		h.mustApply(submitCommand(nil))
	}
	second := h.mustApply(&command.VerifyState{}).Index
	third := h.mustApply(&command.VerifyState{}).Index // no rows change between second and third, so their hashes must match
	a := h.stateHashAt(first)
	if c := h.stateHashAt(second); bytes.Equal(a, c) {
		t.Error("the hash did not change after rows were added")
	}
	if !bytes.Equal(h.stateHashAt(second), h.stateHashAt(third)) {
		t.Error("a verification changed the hash")
	}
	// Compute the first hash again without concurrent writes.
	c := newHarness(t, Config{})
	c.replay(h.appliedEntries[:first])
	if !bytes.Equal(c.stateHashAt(first), a) {
		t.Error("the hash includes entries applied after the VerifyState command")
	}
	for _, index := range []uint64{1, second - 1} {
		_, err := h.machine.WaitForStateHash(t.Context(), index)
		wantCode(t, err, "hash_not_found")
	}
	for range copyOfMaxVerifications {
		h.mustApply(&command.VerifyState{})
	}
	_, err := h.machine.WaitForStateHash(t.Context(), first)
	wantCode(t, err, "hash_not_found")
	h.mustApply(&command.VerifyState{}) // nothing waits for this verification, so it may still be running during Close
}
