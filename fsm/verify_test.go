package fsm

import (
	"bytes"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestStateHash(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	for range 50 {
		b.mustApply(submitCommand(nil))
	}
	first := b.mustApply(&command.Verify{}).Index
	for range 200 { // while it is made
		b.mustApply(submitCommand(nil))
	}
	second := b.mustApply(&command.Verify{}).Index
	third := b.mustApply(&command.Verify{}).Index // nothing has changed but the index
	a := b.stateHashAt(first)
	if c := b.stateHashAt(second); bytes.Equal(a, c) {
		t.Error("rows were added, and the hash is the same")
	}
	if !bytes.Equal(b.stateHashAt(second), b.stateHashAt(third)) {
		t.Error("a verification changes the rows")
	}
	// The same rows, applied one by one without anything at the same time.
	c := newHarness(t, Config{})
	c.replay(b.appliedEntries[:first])
	if !bytes.Equal(c.stateHashAt(first), a) {
		t.Error("what was applied meanwhile is in the hash")
	}
	for _, index := range []uint64{1, second - 1} {
		_, err := b.machine.WaitForStateHash(t.Context(), index)
		wantCode(t, err, "hash_not_found")
	}
	for range copyOfMaxVerifications {
		b.mustApply(&command.Verify{})
	}
	_, err := b.machine.WaitForStateHash(t.Context(), first)
	wantCode(t, err, "hash_not_found")
	b.mustApply(&command.Verify{}) // nobody asks for it
}
