package fsm

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
)

func TestFlushIntervalGrowsUnderLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, Config{})
		submit := func(n int) {
			t.Helper()
			list := make([]command.Command, n)
			for i := range list {
				list[i] = submitCommand(nil)
			}
			h.apply(list...)
			synctest.Wait()
		}
		after := func(d time.Duration, flushed bool) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if got := h.machine.flusher.flushedIndex.Load() == h.lastIndex; got != flushed {
				t.Errorf("after %s: got flushed=%t, want the opposite", d, got)
			}
		}
		submit(1)
		after(0, true)
		submit(1000)
		after(30*time.Millisecond, true) // the flusher now sees high load (1,000 rows in 20 ms) and slows down
		submit(1)
		after(100*time.Millisecond, false)
		after(500*time.Millisecond, true)
		time.Sleep(time.Minute)
		submit(1)
		after(0, true)
		submit(1)
		after(30*time.Millisecond, true)
	})
}
