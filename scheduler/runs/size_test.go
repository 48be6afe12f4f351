package runs

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
)

func TestLargeTransitionWaitsForDiskSpace(t *testing.T) {
	testenv.SkipIfShort(t)
	source := `{workflow: w, steps: [{id: each, foreach: "${{ range(100) }}", limit: 100, job: a, with: "` + strings.Repeat("x", 20<<10) + `"}]}`
	runTestInBothModes(t, source, func(h *harness) {
		h.diskLevel.Store(int32(disk.Low))
		waiting, cancelled := h.startRun("{}"), h.startRun("{}")
		time.Sleep(time.Minute)
		if n := h.Machine.Stats().Jobs[job.Pending]; n != 0 {
			h.t.Fatalf("%d jobs were created while disk space was low", n)
		}
		h.MustApply(&command.SendRunMessage{Run: cancelled, Message: model.RunMessage{Kind: model.RunCancel}})
		h.executeJobsAndWantOutcome(cancelled, job.RunCancelled, "")

		h.diskLevel.Store(int32(disk.OK))
		time.Sleep(time.Minute)
		h.executeAllJobs()
		h.executeJobsAndWantOutcome(waiting, job.RunCompleted, "")
	})
}

func TestSmallTransitionsOfLargeRunsAreSplit(t *testing.T) {
	testenv.SkipIfShort(t)
	const size = 200 << 10
	runTestOnce(t, `{workflow: w, input: {a: {default: `+strings.Repeat("x", size)+`}}, steps: [{delay: 1h}]}`, false, func(h *harness) {
		h.stopTerm()
		spec, err := h.definitions.NewRunSpec(h.t.Context(), "", "w", 0, job.JSON("{}"))
		if err != nil {
			h.t.Fatal(err)
		}
		shard := newRunQueue()
		for range maxBatchRunRowBytes/size + 5 {
			shard.enqueue(h.MustApply(&command.StartRun{Spec: *spec})[0].Job)
		}
		leading := &leaderTerm{Service: h.service, loopLists: memory.NewCache[job.ID, workflow.LoopCache](1)}
		if batch, _ := leading.planBatch(h.t.Context(), shard); len(batch) != maxBatchRunRowBytes/size+1 {
			h.t.Errorf("the batch has %d transitions, want %d", len(batch), maxBatchRunRowBytes/size+1)
		}
	})
}

func TestSmallTransitionsWaitOnFullDisk(t *testing.T) {
	runTestInBothModes(t, `{workflow: w, steps: [{id: each, foreach: "${{ range(20) }}", limit: 1, steps: [{log: x}]}]}`, func(h *harness) {
		h.diskLevel.Store(int32(disk.Full))
		id := h.startRun("{}")
		time.Sleep(time.Minute)
		if r := h.getRun(id); r.TransitionCount > 1 {
			h.t.Fatalf("run is %s after %d transitions, want at most 1 transition while the disk is full", r.State, r.TransitionCount)
		}
		h.diskLevel.Store(int32(disk.Low))
		time.Sleep(time.Minute)
		h.executeJobsAndWantOutcome(id, job.RunCompleted, "")
	})
}

func TestLargeRunCanBeCancelledOnFullDisk(t *testing.T) {
	runTestInBothModes(t, `{workflow: w, steps: [{id: each, foreach: "${{ range(500) }}", limit: 500, job: a}]}`, func(h *harness) {
		id := h.startRun("{}")
		time.Sleep(time.Minute)
		h.diskLevel.Store(int32(disk.Full))
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel}})
		h.executeJobsAndWantOutcome(id, job.RunCancelled, "")
	})
}

func TestLargeFinallyWaitsForDiskSpace(t *testing.T) {
	runTestInBothModes(t, `{workflow: w, steps: [{delay: 1h}], finally: [{job: a, with: "`+strings.Repeat("x", 100<<10)+`"}]}`, func(h *harness) {
		id := h.startRun("{}")
		time.Sleep(time.Minute)
		h.diskLevel.Store(int32(disk.Low))
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel}})
		time.Sleep(time.Minute)
		if n := h.Machine.Stats().Jobs[job.Pending]; n != 0 {
			h.t.Errorf("%d jobs were created while disk space was low", n)
		}
	})
}

func TestManyJobsAreCancelledInParts(t *testing.T) {
	testenv.SkipIfShort(t)
	runTestInBothModes(t, `{workflow: w, steps: [{id: each, foreach: "${{ range(100) }}", limit: 100, job: a, with: "`+strings.Repeat("x", 100<<10)+`"}]}`, func(h *harness) {
		id := h.startRun("{}")
		time.Sleep(time.Minute)
		h.SetRejectHook(func(items []command.Item) error {
			if c, ok := items[0].Command.(*command.AdvanceRun); len(items) > maxCancelsPerEntry || ok && len(c.JobsToCancel) > maxCancelsPerEntry {
				h.t.Errorf("too many jobs are cancelled in one entry")
			}
			return nil
		})
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel}})
		h.executeJobsAndWantOutcome(id, job.RunCancelled, "")
		if n := h.Machine.Stats().Jobs[job.Cancelled]; n != 100 {
			h.t.Errorf("%d jobs were cancelled, want 100", n)
		}
	})
}

func TestPrepareLimitsTheWholeEntry(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{job: a, with: "`+strings.Repeat("x", 400<<10)+`"}]}`, true, func(h *harness) {
		spec, err := h.definitions.NewRunSpec(h.t.Context(), "", "w", 0, job.JSON("{}"))
		if err != nil {
			h.t.Fatal(err)
		}
		synctest.Wait()
		items := make([]command.Item, 20)
		for i := range items {
			items[i].Command = &command.StartRun{Spec: *spec}
		}
		h.service.PrepareEntry(items)
		size := 0
		for i := range items {
			size += items[i].MaxEncodedSize()
		}
		if size < 400<<10 || size > 2*maxPreparedTransitionBytes {
			h.t.Errorf("the prepared entry has %d bytes, want between 400 KiB and twice maxPreparedTransitionBytes", size)
		}
	})
}

func TestRunTreeCanBeCancelledOnFullDisk(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{foreach: "${{ range(200) }}", limit: 200, steps: [{foreach: "${{ range(2) }}", steps: [{delay: 1h}]}]}]}`, false, func(h *harness) {
		id := h.startRun("{}")
		time.Sleep(time.Minute)
		if open := h.getRun(id).ChainTotals.OpenRuns; open != 600 {
			h.t.Errorf("the chain has %d open runs, want 600", open)
		}
		if steps := h.getRun(id).ChainTotals.OpenSteps; steps != 600 {
			h.t.Errorf("the chain has %d steps in open runs, want 600", steps)
		}
		h.diskLevel.Store(int32(disk.Full))
		h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunCancel}})
		h.executeJobsAndWantOutcome(id, job.RunCancelled, "")
		if totals := h.getRun(id).ChainTotals; totals.OpenRuns != 0 || totals.OpenSteps != 0 {
			h.t.Errorf("the chain still has open runs: %+v", totals)
		}
	})
}

// When a timeout cancels many jobs, the leader commits the cancellations first and the run's
// transition afterward. If a new leader takes over between the two commits, the run must still
// report the timeout.
func TestTimeoutIsReportedAfterLeaderChangeBetweenParts(t *testing.T) {
	testenv.SkipIfShort(t)
	loop := `foreach: "${{ range(100) }}", limit: 100, job: a, with: "` + strings.Repeat("x", 100<<10) + `"`
	for _, tc := range []struct {
		name, source string
		state        job.RunState
	}{
		{"run", `{workflow: w, timeout: 1h, steps: [{id: each, ` + loop + `}]}`, job.RunTimedOut},
		{"step", `{workflow: w, steps: [{id: group, timeout: 1h, steps: [{id: each, ` + loop + `}]}]}`, job.RunFailed},
	} {
		t.Run(tc.name, func(t *testing.T) {
			runTestOnce(t, tc.source, false, func(h *harness) {
				id := h.startRun("{}")
				time.Sleep(time.Minute)
				h.SetRejectHook(func(items []command.Item) error {
					if _, ok := items[0].Command.(*command.AdvanceRun); ok {
						return errors.New("leadership lost")
					}
					return nil
				})
				time.Sleep(time.Hour)
				h.stopTerm()
				if n := h.Machine.Stats().Jobs[job.Cancelled]; n != 100 {
					h.t.Fatalf("%d jobs were cancelled ahead of the transition, want 100", n)
				}
				h.SetRejectHook(nil)
				h.startTerm()
				h.executeJobsAndWantOutcome(id, tc.state, "exceeded its timeout of 1h")
			})
		})
	}
}

func TestLargeItemsAreListedInSmallPages(t *testing.T) {
	testenv.SkipIfShort(t)
	const n = 30
	source := `{workflow: w, steps: [{id: each, foreach: "${{ range(30) }}", limit: 30, job: a, with: "` + strings.Repeat("x", 100<<10) + `"}, {delay: 1h}]}`
	runTestOnce(t, source, false, func(h *harness) {
		id := h.startRun("{}")
		h.executeAllJobs()
		pages, after := 0, int64(0)
		for more := true; more; pages++ {
			var items []*model.RunItem
			var err error
			if items, more, err = h.Machine.Query().RunItems(h.t.Context(), id, "each", nil, after, 1000); err != nil {
				h.t.Fatal(err)
			}
			after += int64(len(items))
		}
		if pages != 2 || after != n {
			h.t.Errorf("%d items in %d pages, want %d in 2", after, pages, n)
		}
	})
}
