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
	"github.com/orrery-io/orrery/internal/disk"
)

func (h *harness) sendRunMessage(id job.ID, kind job.RunMessageKind, text string) {
	h.t.Helper()
	h.MustApply(&command.TellRun{Run: id, Message: job.RunMessage{Kind: kind, Text: text}})
}

func (h *harness) getRunItem(id job.ID, step string, n int64) *job.RunItem {
	h.t.Helper()
	item, err := h.Machine.RunItem(h.t.Context(), job.StepRef{Run: id, Step: step, Item: n})
	if err != nil || item == nil {
		h.t.Fatalf("item %d of step %s in run %d: %v, %v", n, step, id, item, err)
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
	// The child's inbox exceeds maxInboxBytesPerTransition, so its first transition does not reach the cancellation.
	const source = `{workflow: w, steps: [{id: outer, foreach: [1], steps: [
		{id: one, job: a}, {id: each, needs: [], foreach: "${{ range(50) }}", limit: 24, job: a}]}]}`
	for _, level := range []disk.Level{disk.Low, disk.Critical} {
		t.Run(fmt.Sprint(level), func(t *testing.T) {
			runTestOnce(t, source, false, func(b *harness) {
				id := b.startRun("{}")
				time.Sleep(time.Minute)
				b.diskLevel.Store(int32(level))
				results := b.finishJobsWithLargeResults()
				var written atomic.Int64
				b.SetRejectHook(func(items []command.Item) error {
					for i := range items {
						written.Add(int64(items[i].MaxEncodedSize()))
					}
					return nil
				})
				b.sendRunMessage(id, job.RunCancel, "")
				time.Sleep(time.Minute)
				b.executeJobsAndWantOutcome(id, job.RunCancelled, "")
				if n := written.Load(); n > 64<<10 {
					b.t.Errorf("the cancellation wrote %d bytes", n)
				}

				child := b.getRun(b.getRunItem(id, "outer", 1).Child)
				if s := child.Step("one"); s.State != job.StepCompleted || string(s.Output) != results[s.Job] {
					b.t.Errorf("step one is %s with the output %.20s", s.State, s.Output)
				}
				if l := child.Step("each").Loop; l.Completed != 24 || l.Failed != 0 {
					b.t.Fatalf("items = %+v, want 24 completed and no others started", l)
				}
				for n := range int64(24) {
					if x := b.getRunItem(child.ID, "each", n+1); string(x.Output) != results[x.Job] {
						b.t.Errorf("item %d of job %d has the output %.20s", x.Item, x.Job, x.Output)
					}
				}
			})
		})
	}
}

func TestCancellationIsRecordedWhileFinallyWaitsForDisk(t *testing.T) {
	runTestInBothModes(t, `{workflow: w, steps: [{delay: 1h}], finally: [{job: tidy, with: 1}]}`, func(b *harness) {
		id := b.startRun("{}")
		time.Sleep(time.Minute)
		b.diskLevel.Store(int32(disk.Critical))
		b.sendRunMessage(id, job.RunCancel, "")
		time.Sleep(time.Minute)
		b.executeJobsAndWant("[]")
		if r := b.getRun(id); r.State != job.RunFinishing || r.Outcome != job.RunCancelled {
			b.t.Errorf("the run is %s with the outcome %s", r.State, r.Outcome)
		}
		b.diskLevel.Store(int32(disk.OK))
		time.Sleep(time.Minute)
		b.executeJobsAndWant("[tidy 1]")
		b.executeJobsAndWantOutcome(id, job.RunCancelled, "")
	})
}

func TestFullInboxAcceptsCancellationAndPause(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{delay: 1h}]}`, false, func(b *harness) {
		id := b.startRun("{}")
		synctest.Wait()
		b.stopTerm()
		for _, kind := range []job.RunMessageKind{job.RunStepEnded, job.RunSignal} { // results do not count
			messages := make([]command.Command, 1000)
			for i := range messages {
				messages[i] = &command.TellRun{Run: id, Message: job.RunMessage{Kind: kind}}
			}
			b.MustApply(messages...)
		}
		b.proposeAndWantRejected(&command.TellRun{Run: id, Message: job.RunMessage{Kind: job.RunSignal}}, "run_busy")
		for range 3 {
			b.sendRunMessage(id, job.RunPause, "")
			b.sendRunMessage(id, job.RunCancel, "")
		}
		if n := len(b.getRun(id).Inbox); n != 2002 {
			b.t.Errorf("the inbox has %d messages, want 2002", n)
		}
		b.startTerm()
		b.executeJobsAndWantOutcome(id, job.RunCancelled, "")
	})
}

func TestPauseAfterResumeIsNotDeduplicated(t *testing.T) {
	runTestOnce(t, `{workflow: w, steps: [{delay: 1h}]}`, false, func(b *harness) {
		id := b.startRun("{}")
		synctest.Wait()
		b.stopTerm()
		for _, kind := range []job.RunMessageKind{job.RunPause, job.RunResume, job.RunPause} {
			b.sendRunMessage(id, kind, "")
		}
		b.startTerm()
		b.executeJobsAndWantOutcome(id, job.RunPaused, "")
	})
}

const nestedLoopsWorkflow = `{workflow: w, steps: [{id: a, foreach: [1], steps: [{id: b, foreach: [1], steps: [{delay: 1h}]}]}]}`

func TestDescendantsDoNotCopyTheReason(t *testing.T) {
	runTestOnce(t, nestedLoopsWorkflow, false, func(b *harness) {
		id := b.startRun("{}")
		time.Sleep(time.Minute)
		child := b.getRunItem(id, "a", 1).Child
		grandchild := b.getRunItem(child, "b", 1).Child
		for _, tc := range []struct {
			word job.RunMessageKind
			verb string
		}{{job.RunPause, "paused"}, {job.RunCancel, "cancelled"}} {
			b.sendRunMessage(id, tc.word, "user text")
			time.Sleep(time.Minute)
			if got := b.getRun(id).Reason; got != "user text" {
				b.t.Errorf("reason of the root = %q", got)
			}
			for run, parent := range map[job.ID]job.ID{child: id, grandchild: child} {
				if got, want := b.getRun(run).Reason, fmt.Sprintf("run %d was %s", parent, tc.verb); got != want {
					b.t.Errorf("reason of run %d = %q, want %q", run, got, want)
				}
			}
		}
	})
}

func TestDescendantOfDeletedRunCannotBeRetried(t *testing.T) {
	runTestOnce(t, nestedLoopsWorkflow, false, func(b *harness) {
		id := b.startRun("{}")
		time.Sleep(time.Minute)
		child := b.getRunItem(id, "a", 1).Child
		grandchild := b.getRunItem(child, "b", 1).Child
		b.sendRunMessage(id, job.RunCancel, "")
		b.executeJobsAndWantOutcome(id, job.RunCancelled, "")

		// The first retry is accepted, but the leader processes it only after the deletion.
		b.stopTerm()
		b.retryRun(grandchild)
		b.MustApply(&command.DeleteRuns{Runs: []job.ID{id}})
		for _, run := range []job.ID{child, grandchild} {
			b.proposeAndWantRejected(&command.TellRun{Run: run, Message: job.RunMessage{Kind: job.RunRetry}}, "parent_deleted")
		}
		b.startTerm()
		b.executeJobsAndWantOutcome(grandchild, job.RunFailed, "was deleted")
	})
}
