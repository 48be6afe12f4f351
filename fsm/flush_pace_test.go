package fsm

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestFlushesAreRareUnlessNeeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, Config{})
		m, seen := h.machine, map[uint64]bool{}
		for range 100 {
			h.apply(submitCommand(nil))
			time.Sleep(99 * time.Millisecond)
			seen[m.Stats().FlushedIndex] = true
		}
		if flushes := len(seen) - 1; flushes != 2 {
			t.Errorf("got %d flushes in ten seconds, want 2", flushes)
		}
		expect := func(flush func(context.Context) error, cooldown, wait time.Duration, flushed bool) {
			t.Helper()
			h.apply(submitCommand(nil))
			start := time.Now()
			m.flusher.cooldownEnd.Store(new(start.Add(cooldown)))
			err := flush(t.Context())
			if got := m.Stats().FlushedIndex == h.lastIndex; err != nil || got != flushed || time.Since(start) != wait {
				t.Errorf("got flushed=%t and %v after %s, want %t after %s", got, err, time.Since(start), flushed, wait)
			}
		}
		expect(m.Flush, maxCooldown, 0, true)
		expect(m.TryFlush, 0, 0, true)
		expect(m.TryFlush, maxCooldown, 0, false)
		expect(m.WaitFlushed, 0, 0, true)
		expect(m.WaitFlushed, maxCooldown, maxCooldown, true)
	})
}

func TestClusterIDIsFlushedImmediately(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{FlushInterval: time.Hour})
	h.mustApply(&command.InitCluster{ClusterID: "c1"})
	if got := h.machine.Stats().FlushedIndex; got != h.lastIndex {
		t.Errorf("flushed up to index %d, want %d", got, h.lastIndex)
	}
}
