package runs

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/disk"
)

func TestLargeTransitionWaitsForDiskSpace(t *testing.T) {
	source := `{workflow: w, steps: [{id: each, foreach: "${{ range(100) }}", limit: 100, job: a, with: "` + strings.Repeat("x", 20<<10) + `"}]}`
	runTestInBothModes(t, source, func(b *harness) {
		b.diskLevel.Store(int32(disk.Low))
		waiting, cancelled := b.startRun("{}"), b.startRun("{}")
		time.Sleep(time.Minute)
		if n := b.Machine.Stats().Jobs[job.Pending]; n != 0 {
			b.t.Fatalf("%d jobs were created while disk space was low", n)
		}
		b.MustApply(&command.TellRun{Run: cancelled, Message: job.RunMessage{Kind: job.RunCancel}})
		b.executeJobsAndWantOutcome(cancelled, job.RunCancelled, "")

		b.diskLevel.Store(int32(disk.OK))
		time.Sleep(time.Minute)
		b.executeAllJobs()
		b.executeJobsAndWantOutcome(waiting, job.RunCompleted, "")
	})
}

func TestSmallTransitionsOfLargeRunsAreSplit(t *testing.T) {
	const size = 200 << 10
	runTestOnce(t, `{workflow: w, input: {a: {default: `+strings.Repeat("x", size)+`}}, steps: [{delay: 1h}]}`, false, func(b *harness) {
		b.stopTerm()
		spec, err := b.definitions.NewRunSpec(b.t.Context(), "", "w", 0, job.JSON("{}"))
		if err != nil {
			b.t.Fatal(err)
		}
		shard := newShard()
		for range maxBatchRunRowBytes/size + 5 {
			shard.enqueue("", b.MustApply(&command.StartRun{Spec: *spec})[0].Job)
		}
		leading := &leaderTerm{Service: b.service, log: b.service.Log}
		if batch, _ := leading.nextTransitionBatch(b.t.Context(), shard, nil); len(batch) != maxBatchRunRowBytes/size+1 {
			b.t.Errorf("the batch has %d transitions, want %d", len(batch), maxBatchRunRowBytes/size+1)
		}
	})
}

func TestSmallTransitionsWaitOnCriticalDisk(t *testing.T) {
	runTestInBothModes(t, `{workflow: w, steps: [{id: each, foreach: "${{ range(20) }}", limit: 1, steps: [{log: x}]}]}`, func(b *harness) {
		b.diskLevel.Store(int32(disk.Critical))
		id := b.startRun("{}")
		time.Sleep(time.Minute)
		if r := b.getRun(id); r.TransitionCount > 1 {
			b.t.Fatalf("the run is %s after %d transitions", r.State, r.TransitionCount)
		}
		b.diskLevel.Store(int32(disk.Low))
		time.Sleep(time.Minute)
		b.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestLargeRunCanBeCancelledOnCriticalDisk(t *testing.T) {
	runTestInBothModes(t, `{workflow: w, steps: [{id: each, foreach: "${{ range(500) }}", limit: 500, job: a}]}`, func(b *harness) {
		id := b.startRun("{}")
		time.Sleep(time.Minute)
		b.diskLevel.Store(int32(disk.Critical))
		b.MustApply(&command.TellRun{Run: id, Message: job.RunMessage{Kind: job.RunCancel}})
		b.executeJobsAndWantOutcome(id, job.RunCancelled, "")
	})
}

func TestLargeFinallyWaitsForDiskSpace(t *testing.T) {
	runTestInBothModes(t, `{workflow: w, steps: [{delay: 1h}], finally: [{job: a, with: "`+strings.Repeat("x", 100<<10)+`"}]}`, func(b *harness) {
		id := b.startRun("{}")
		time.Sleep(time.Minute)
		b.diskLevel.Store(int32(disk.Low))
		b.MustApply(&command.TellRun{Run: id, Message: job.RunMessage{Kind: job.RunCancel}})
		time.Sleep(time.Minute)
		if n := b.Machine.Stats().Jobs[job.Pending]; n != 0 {
			b.t.Errorf("%d jobs were created while disk space was low", n)
		}
	})
}

func TestManyJobsAreCancelledInParts(t *testing.T) {
	runTestInBothModes(t, `{workflow: w, steps: [{id: each, foreach: "${{ range(100) }}", limit: 100, job: a, with: "`+strings.Repeat("x", 100<<10)+`"}]}`, func(b *harness) {
		id := b.startRun("{}")
		time.Sleep(time.Minute)
		b.SetRejectHook(func(items []command.Item) error {
			if c, ok := items[0].Command.(*command.AdvanceRun); len(items) > maxCancelsPerEntry || ok && len(c.JobsToCancel) > maxCancelsPerEntry {
				b.t.Errorf("too many jobs are cancelled in one entry")
			}
			return nil
		})
		b.MustApply(&command.TellRun{Run: id, Message: job.RunMessage{Kind: job.RunCancel}})
		b.executeJobsAndWantOutcome(id, job.RunCancelled, "")
		if n := b.Machine.Stats().Jobs[job.Cancelled]; n != 100 {
			b.t.Errorf("%d jobs were cancelled, want 100", n)
		}
	})
}

func TestPrepareLimitsTheWholeEntry(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{job: a, with: "`+strings.Repeat("x", 400<<10)+`"}]}`, true, func(b *harness) {
		spec, err := b.definitions.NewRunSpec(b.t.Context(), "", "w", 0, job.JSON("{}"))
		if err != nil {
			b.t.Fatal(err)
		}
		synctest.Wait()
		items := make([]command.Item, 20)
		for i := range items {
			items[i].Command = &command.StartRun{Spec: *spec}
		}
		b.service.Prepare(items)
		size := 0
		for i := range items {
			size += items[i].MaxEncodedSize()
		}
		if size < 400<<10 || size > 2*maxPreparedTransitionBytes {
			b.t.Errorf("the prepared entry has %d bytes", size)
		}
	})
}

func TestRunTreeCanBeCancelledOnCriticalDisk(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{foreach: "${{ range(200) }}", limit: 200, steps: [{foreach: "${{ range(2) }}", steps: [{delay: 1h}]}]}]}`, false, func(b *harness) {
		id := b.startRun("{}")
		time.Sleep(time.Minute)
		if open := b.getRun(id).ChainTotals.OpenRuns; open != 600 {
			b.t.Errorf("the chain has %d open runs, want 600", open)
		}
		if steps := b.getRun(id).ChainTotals.OpenSteps; steps != 600 {
			b.t.Errorf("the chain has %d steps in open runs, want 600", steps)
		}
		b.diskLevel.Store(int32(disk.Critical))
		b.MustApply(&command.TellRun{Run: id, Message: job.RunMessage{Kind: job.RunCancel}})
		b.executeJobsAndWantOutcome(id, job.RunCancelled, "")
		if totals := b.getRun(id).ChainTotals; totals.OpenRuns != 0 || totals.OpenSteps != 0 {
			b.t.Errorf("the chain still has open runs: %+v", totals)
		}
	})
}

// The cancellations of a large timeout are committed ahead of its transition. A leader that takes
// over in between must still report the timeout.
func TestTimeoutIsReportedAfterLeaderChangeBetweenParts(t *testing.T) {
	loop := `foreach: "${{ range(100) }}", limit: 100, job: a, with: "` + strings.Repeat("x", 100<<10) + `"`
	for _, tc := range []struct {
		name, source string
		state        job.RunState
	}{
		{"run", `{workflow: w, timeout: 1h, steps: [{id: each, ` + loop + `}]}`, job.RunTimedOut},
		{"step", `{workflow: w, steps: [{id: group, timeout: 1h, steps: [{id: each, ` + loop + `}]}]}`, job.RunFailed},
	} {
		t.Run(tc.name, func(t *testing.T) {
			runTestOnce(t, tc.source, false, func(b *harness) {
				id := b.startRun("{}")
				time.Sleep(time.Minute)
				b.SetRejectHook(func(items []command.Item) error {
					if _, ok := items[0].Command.(*command.AdvanceRun); ok {
						return errors.New("leadership lost")
					}
					return nil
				})
				time.Sleep(time.Hour)
				b.stopTerm()
				if n := b.Machine.Stats().Jobs[job.Cancelled]; n != 100 {
					b.t.Fatalf("%d jobs were cancelled ahead of the transition, want 100", n)
				}
				b.SetRejectHook(nil)
				b.startTerm()
				b.executeJobsAndWantOutcome(id, tc.state, "took longer than 1h")
			})
		})
	}
}

func TestLargeItemsAreListedInSmallPages(t *testing.T) {
	const n = 30
	source := `{workflow: w, steps: [{id: each, foreach: "${{ range(30) }}", limit: 30, job: a, with: "` + strings.Repeat("x", 100<<10) + `"}, {delay: 1h}]}`
	runTestOnce(t, source, false, func(b *harness) {
		id := b.startRun("{}")
		b.executeAllJobs()
		pages, after := 0, int64(0)
		for more := true; more; pages++ {
			var items []*job.RunItem
			var err error
			if items, more, err = b.Machine.Query().RunItems(b.t.Context(), id, "each", nil, after, false, 1000); err != nil {
				b.t.Fatal(err)
			}
			after += int64(len(items))
		}
		if pages != 2 || after != n {
			b.t.Errorf("%d items in %d pages, want %d in 2", after, pages, n)
		}
	})
}
