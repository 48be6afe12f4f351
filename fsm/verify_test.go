package fsm_test

import (
	"bytes"
	"testing"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
)

func TestStateHash(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	for range 50 {
		h.MustApply(machinetest.SubmitCommand(nil))
	}
	first := h.MustApply(&command.VerifyState{}).Index
	for range 200 { // apply more entries while the hash is being computed
		h.MustApply(machinetest.SubmitCommand(nil))
	}
	second := h.MustApply(&command.VerifyState{}).Index
	third := h.MustApply(&command.VerifyState{}).Index // no rows change between second and third, so their hashes must match
	a := h.StateHashAt(first)
	if c := h.StateHashAt(second); bytes.Equal(a, c) {
		t.Error("the hash did not change after rows were added")
	}
	if !bytes.Equal(h.StateHashAt(second), h.StateHashAt(third)) {
		t.Error("a verification changed the hash")
	}
	// Compute the first hash again without concurrent writes.
	c := machinetest.New(t, fsm.Config{})
	c.Replay(h.AppliedEntries[:first])
	if !bytes.Equal(c.StateHashAt(first), a) {
		t.Error("the hash includes entries applied after the VerifyState command")
	}
	for _, index := range []uint64{1, second - 1} {
		_, err := h.Machine.WaitForStateHash(t.Context(), index)
		machinetest.WantCode(t, err, "hash_not_found")
	}
	for range machinetest.CopyOfMaxVerifications {
		h.MustApply(&command.VerifyState{})
	}
	_, err := h.Machine.WaitForStateHash(t.Context(), first)
	machinetest.WantCode(t, err, "hash_not_found")
	h.MustApply(&command.VerifyState{}) // nothing waits for this verification, so it may still be running during Close
}
