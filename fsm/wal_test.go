package fsm

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
)

// TestWALCheckpointThresholdFollowsLoad: little waits to be synced at a quiet node, and more at a busy one.
func TestWALCheckpointThresholdFollowsLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, Config{})
		longest := func(flushes, jobs int) (pages int64) {
			t.Helper()
			for range flushes {
				list := make([]command.Command, jobs)
				for i := range list {
					list[i] = submitCommand(nil)
				}
				h.apply(list...)
				time.Sleep(busyFlushInterval)
				synctest.Wait()
			}
			info, err := os.Stat(h.machine.liveStore.DB.Path + "-wal") // it doesn't shrink
			if err != nil {
				t.Fatal(err)
			}
			return info.Size() / 4096
		}
		if n := longest(150, 1); n > 2*database.IdleCheckpointPages {
			t.Errorf("quiet: %d pages", n)
		}
		if n := longest(6, busyRowsPerSecond); n < 2*database.IdleCheckpointPages {
			t.Errorf("busy: %d pages", n)
		}
	})
}
