package runs

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/job"
)

func TestLargeTransitionWaitsForDiskSpace(t *testing.T) {
	source := `{workflow: w, steps: [{id: each, foreach: "${{ range(100) }}", limit: 100, job: a, with: "` + strings.Repeat("x", 20<<10) + `"}]}`
	play(t, source, func(b *bundle) {
		b.diskLevel.Store(int32(disk.Low))
		waiting, cancelled := b.start("{}"), b.start("{}")
		time.Sleep(time.Minute)
		if n := b.Machine.Stats().Jobs[job.Pending]; n != 0 {
			b.t.Fatalf("%d jobs were created while disk space was low", n)
		}
		b.Record(&command.TellRun{Run: cancelled, Message: job.RunMessage{Word: job.RunCancel}})
		b.wantEnd(cancelled, job.RunCancelled, "")

		b.diskLevel.Store(int32(disk.OK))
		time.Sleep(time.Minute)
		b.work()
		b.wantEnd(waiting, job.RunCompleted, "")
	})
}

func TestSmallTransitionsWaitOnCriticalDisk(t *testing.T) {
	play(t, `{workflow: w, steps: [{id: each, foreach: "${{ range(20) }}", limit: 1, steps: [{log: x}]}]}`, func(b *bundle) {
		b.diskLevel.Store(int32(disk.Critical))
		id := b.start("{}")
		time.Sleep(time.Minute)
		if r := b.run(id); r.Turn > 1 {
			b.t.Fatalf("the run is %s after %d transitions", r.State, r.Turn)
		}
		b.diskLevel.Store(int32(disk.Low))
		time.Sleep(time.Minute)
		b.wantEnd(id, job.RunCompleted, "")
	})
}

func TestLargeRunCanBeCancelledOnCriticalDisk(t *testing.T) {
	play(t, `{workflow: w, steps: [{id: each, foreach: "${{ range(500) }}", limit: 500, job: a}]}`, func(b *bundle) {
		id := b.start("{}")
		time.Sleep(time.Minute)
		b.diskLevel.Store(int32(disk.Critical))
		b.Record(&command.TellRun{Run: id, Message: job.RunMessage{Word: job.RunCancel}})
		b.wantEnd(id, job.RunCancelled, "")
	})
}
