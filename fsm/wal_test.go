package fsm_test

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// TestWALCheckpointThresholdFollowsLoad checks that the write-ahead log stays small on an idle node
// and may grow larger under load.
func TestWALCheckpointThresholdFollowsLoad(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	synctest.Test(t, func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{FlushInterval: time.Second / 2})
		longest := func(flushes, jobs int) (pages int64) {
			t.Helper()
			for range flushes {
				list := make([]command.Command, jobs)
				for i := range list {
					list[i] = machinetest.SubmitCommand(nil)
				}
				h.Apply(list...)
				time.Sleep(time.Second / 2)
				synctest.Wait()
			}
			info, err := os.Stat(h.Live().DB.Path + "-wal") // the file never shrinks, so this is its peak size
			if err != nil {
				t.Fatal(err)
			}
			return info.Size() / 4096
		}
		if n := longest(150, 1); n > 2*database.IdleWALCheckpointPages {
			t.Errorf("idle: the WAL has %d pages, want at most twice IdleWALCheckpointPages", n)
		}
		if n := longest(6, fsm.BusyRowsPerSecond); n < 2*database.IdleWALCheckpointPages {
			t.Errorf("busy: the WAL has %d pages, want at least twice IdleWALCheckpointPages", n)
		}
	})
}
