package fsm_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
)

func TestFlushesAreRareUnlessNeeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		m, seen := h.Machine, map[uint64]bool{}
		for range 100 {
			h.Apply(machinetest.SubmitCommand(nil))
			time.Sleep(99 * time.Millisecond)
			seen[m.Stats().FlushedIndex] = true
		}
		if flushes := len(seen) - 1; flushes != 2 {
			t.Errorf("got %d flushes in ten seconds, want 2", flushes)
		}
		expect := func(flush func(context.Context) error, cooldown, wait time.Duration, flushed bool) {
			t.Helper()
			h.Apply(machinetest.SubmitCommand(nil))
			start := time.Now()
			m.SetCooldownEnd(start.Add(cooldown))
			err := flush(t.Context())
			if got := m.Stats().FlushedIndex == h.LastIndex; err != nil || got != flushed || time.Since(start) != wait {
				t.Errorf("got flushed=%t and %v after %s, want %t after %s", got, err, time.Since(start), flushed, wait)
			}
		}
		expect(m.Flush, fsm.MaxCooldown, 0, true)
		expect(m.TryFlush, 0, 0, true)
		expect(m.TryFlush, fsm.MaxCooldown, 0, false)
		expect(m.WaitFlushed, 0, 0, true)
		expect(m.WaitFlushed, fsm.MaxCooldown, fsm.MaxCooldown, true)
	})
}

func TestClusterIDIsFlushedImmediately(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{FlushInterval: time.Hour})
	h.MustApply(&command.InitCluster{ClusterID: "c1"})
	if got := h.Machine.Stats().FlushedIndex; got != h.LastIndex {
		t.Errorf("flushed up to index %d, want %d", got, h.LastIndex)
	}
}
