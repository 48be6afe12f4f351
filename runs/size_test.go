package runs

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/job"
)

func TestLargeTransitionWaitsForDiskSpace(t *testing.T) {
	source := `{workflow: w, steps: [{id: each, foreach: "${{ range(100) }}", limit: 100, job: a, with: "` + strings.Repeat("x", 20<<10) + `"}]}`
	play(t, source, func(b *bundle) {
		b.diskLow.Store(true)
		waiting, cancelled := b.start("{}"), b.start("{}")
		time.Sleep(time.Minute)
		if n := b.Machine.Stats().Jobs[job.Pending]; n != 0 {
			b.t.Fatalf("%d jobs were created while disk space was low", n)
		}
		b.Record(&command.TellRun{Run: cancelled, Message: job.RunMessage{Word: job.RunCancel}})
		b.wantEnd(cancelled, job.RunCancelled, "")

		b.diskLow.Store(false)
		time.Sleep(time.Minute)
		b.work()
		b.wantEnd(waiting, job.RunCompleted, "")
	})
}
