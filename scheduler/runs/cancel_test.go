package runs

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func (h *harness) sendRunMessage(id job.ID, kind model.RunMessageKind, text string) {
	h.t.Helper()
	h.MustApply(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: kind, Text: text}})
}

func (h *harness) getRunItem(id job.ID, step string, n int64) *model.RunItem {
	h.t.Helper()
	item, err := h.Machine.RunItem(h.t.Context(), job.StepRef{Run: id, Step: step, Item: n})
	if err != nil || item == nil {
		h.t.Fatalf("item %d of step %s in run %d = %v, %v; want an item", n, step, id, item, err)
	}
	return item
}

// finishJobsWithLargeResults completes the pending jobs and returns their results, which are all different.
func (h *harness) finishJobsWithLargeResults() map[job.ID]string {
	h.t.Helper()
	if err := h.Machine.Flush(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
	jobs, _, err := h.Machine.Query().ListJobsWithoutTimeout(h.t.Context(), pendingJobsFilter, 0, 100)
	if err != nil {
		h.t.Fatal(err)
	}
	results := make(map[job.ID]string)
	for _, j := range jobs {
		end := h.dispatchAndBuildFinish(j.ID)
		results[j.ID] = fmt.Sprintf(`"%d%s"`, j.ID, strings.Repeat("x", 200<<10))
		end.Result = job.JSON(results[j.ID])
		h.MustApply(end)
	}
	return results
}

func TestCancellationBehindLargeResults(t *testing.T) {
	testenv.SkipIfShort(t)
	// The job results make the child run's inbox larger than maxInboxBytesPerTransition. The
	// cancellation message arrives after them, so the child's first transition does not read it.
	const source = `{workflow: w, steps: [{id: outer, foreach: [1], steps: [
		{id: one, job: a}, {id: each, needs: [], foreach: "${{ range(50) }}", limit: 24, job: a}]}]}`
	for _, level := range []disk.SpaceLevel{disk.Low, disk.Full} {
		t.Run(fmt.Sprint(level), func(t *testing.T) {
			runTestOnce(t, source, false, func(h *harness) {
				id := h.startRun("{}")
				time.Sleep(time.Minute)
				h.diskLevel.Store(int32(level))
				results := h.finishJobsWithLargeResults()
				var written atomic.Int64
				h.SetRejectHook(func(items []command.Item) error {
					for i := range items {
						written.Add(int64(items[i].MaxEncodedSize()))
					}
					return nil
				})
				h.sendRunMessage(id, model.RunCancel, "")
				time.Sleep(time.Minute)
				h.executeJobsAndWantOutcome(id, job.RunCancelled, "")
				if n := written.Load(); n > 64<<10 {
					h.t.Errorf("the cancellation wrote %d bytes, want at most 64 KiB", n)
				}

				child := h.getRun(h.getRunItem(id, "outer", 1).Child)
				if s := child.Step("one"); s.State != job.StepCompleted || string(s.Output) != results[s.Job] {
					h.t.Errorf("step one is %s with output %.20s, want completed with its job's result", s.State, s.Output)
				}
				if l := child.Step("each").Loop; l.Completed != 24 || l.Failed != 0 {
					h.t.Fatalf("items = %+v, want 24 completed and no others started", l)
				}
				for n := range int64(24) {
					if item := h.getRunItem(child.ID, "each", n+1); string(item.Output) != results[item.Job] {
						h.t.Errorf("item %d (job %d) has output %.20s, want the job's result", item.Item, item.Job, item.Output)
					}
				}
			})
		})
	}
}

func TestCancellationIsRecordedWhileFinallyWaitsForDisk(t *testing.T) {
	runTestInBothModes(t, `{workflow: w, steps: [{delay: 1h}], finally: [{job: tidy, with: 1}]}`, func(h *harness) {
		id := h.startRun("{}")
		time.Sleep(time.Minute)
		h.diskLevel.Store(int32(disk.Full))
		h.sendRunMessage(id, model.RunCancel, "")
		time.Sleep(time.Minute)
		h.executeJobsAndWant("[]")
		if r := h.getRun(id); r.State != job.RunFinishing || r.Outcome != job.RunCancelled {
			h.t.Errorf("run is %s with outcome %s, want finishing with outcome cancelled", r.State, r.Outcome)
		}
		h.diskLevel.Store(int32(disk.OK))
		time.Sleep(time.Minute)
		h.executeJobsAndWant("[tidy 1]")
		h.executeJobsAndWantOutcome(id, job.RunCancelled, "")
	})
}

func TestFullInboxAcceptsCancellationAndPause(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{delay: 1h}]}`, false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		h.stopTerm()
		for _, kind := range []model.RunMessageKind{model.RunStepEnded, model.RunSignal} { // fill the inbox with signals, and add step results, which do not count toward the inbox limit
			messages := make([]command.Command, 1000)
			for i := range messages {
				messages[i] = &command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: kind}}
			}
			h.MustApply(messages...)
		}
		h.proposeAndWantRejected(&command.SendRunMessage{Run: id, Message: model.RunMessage{Kind: model.RunSignal}}, "run_busy")
		for range 3 {
			h.sendRunMessage(id, model.RunPause, "")
			h.sendRunMessage(id, model.RunCancel, "")
		}
		if n := len(h.getRun(id).Inbox); n != 2002 {
			h.t.Errorf("the inbox has %d messages, want 2002", n)
		}
		h.startTerm()
		h.executeJobsAndWantOutcome(id, job.RunCancelled, "")
	})
}

func TestPauseAfterResumeIsNotDeduplicated(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{delay: 1h}]}`, false, func(h *harness) {
		id := h.startRun("{}")
		synctest.Wait()
		h.stopTerm()
		for _, kind := range []model.RunMessageKind{model.RunPause, model.RunResume, model.RunPause} {
			h.sendRunMessage(id, kind, "")
		}
		h.startTerm()
		h.executeJobsAndWantOutcome(id, job.RunPaused, "")
	})
}

const nestedLoopsWorkflow = `{workflow: w, steps: [{id: a, foreach: [1], steps: [{id: b, foreach: [1], steps: [{delay: 1h}]}]}]}`

func TestDescendantsDoNotCopyTheReason(t *testing.T) {
	runTestOnce(t, nestedLoopsWorkflow, false, func(h *harness) {
		id := h.startRun("{}")
		time.Sleep(time.Minute)
		child := h.getRunItem(id, "a", 1).Child
		grandchild := h.getRunItem(child, "b", 1).Child
		for _, tc := range []struct {
			word model.RunMessageKind
			verb string
		}{{model.RunPause, "paused"}, {model.RunCancel, "cancelled"}} {
			h.sendRunMessage(id, tc.word, "user text")
			time.Sleep(time.Minute)
			if got := h.getRun(id).Reason; got != "user text" {
				h.t.Errorf("reason of the root run = %q, want the user's text", got)
			}
			for run, parent := range map[job.ID]job.ID{child: id, grandchild: child} {
				if tc.word == model.RunCancel {
					parent = id // the child passes its cancellation reason on unchanged, so the grandchild's reason also names the root run
				}
				if got, want := h.getRun(run).Reason, fmt.Sprintf("run %d was %s", parent, tc.verb); got != want {
					h.t.Errorf("reason of run %d = %q, want %q", run, got, want)
				}
			}
		}
	})
}
