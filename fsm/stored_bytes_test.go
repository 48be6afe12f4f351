package fsm

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

var tenKilobytes = job.JSON(`"` + strings.Repeat("x", 9998) + `"`)

func (ha *harness) storedBytes(namespace string) int64 {
	return ha.machine.QuotaUsage(namespace, ha.now).StoredBytes
}

func TestStoredBytesQuota(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := newHarness(t, Config{})
	h.mustApply(&command.SetNamespace{Name: "other"})
	h.mustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	h.mustApply(&command.SetQuotas{Limits: model.QuotaLimits{StoredBytes: 30_000}})
	wantGrowth := func(c command.Command, want int64) job.ID {
		t.Helper()
		before := h.storedBytes("")
		id := h.mustApply(c).Job
		h.verifyAndHash()
		h.reopen()
		if got := h.storedBytes("") - before; got < want-1000 || got > want+1000 {
			t.Errorf("%s added %d bytes, want about %d", c.Kind(), got, want)
		}
		return id
	}
	submit := submitCommand(func(s *model.Spec) { s.Payload = tenKilobytes })
	start := &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Input: tenKilobytes}}
	id, run := wantGrowth(submit, 10_000), wantGrowth(start, 10_000)
	batch := wantGrowth(&command.CreateBatch{Spec: model.BatchSpec{OnFailure: &model.Template{Spec: submit.Spec}}}, 10_000)
	for _, c := range []command.Command{submit, start, &command.CreateBatch{}} {
		h.mustExceedQuota(c, job.QuotaStoredBytes)
	}
	if err := h.applyInNamespace("other", submit).Err; err != nil {
		t.Fatal(err)
	}

	// Accepted work continues over the quota.
	fence := h.dispatch(id)
	wantGrowth(&command.AppendLog{Job: id, Fence: fence, Lines: logLines(1, 2, 5000)}, 10_000)
	wantGrowth(&command.SaveCheckpoint{Job: id, Fence: fence, Seq: 1, Data: tenKilobytes}, 10_000)
	wantGrowth(&command.SaveCheckpoint{Job: id, Fence: fence, Seq: 2, Data: []byte("1")}, -10_000)
	wantGrowth(&command.SaveStep{Job: id, Fence: fence, Name: "a", Result: tenKilobytes}, 10_000)
	h.mustApply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed, Result: tenKilobytes})
	items := []model.RunItem{{StepRef: job.StepRef{Run: run, Step: "a", Item: 1}, State: job.StepCompleted, Output: tenKilobytes}}
	wantGrowth(&command.AdvanceRun{Run: run, Transition: model.RunTransition{ChangedItems: items, Status: model.RunStatus{State: job.RunRunning}}}, 10_000)
	wantGrowth(&command.AdvanceRun{Run: run, ExpectedTransitionCount: 1, Transition: model.RunTransition{ChangedItems: items, RunEnded: true, Status: model.RunStatus{State: job.RunCompleted}}}, 0)

	h, _ = restoreIntoNew(t, h.writeBackupFile())
	h.mustExceedQuota(submit, job.QuotaStoredBytes)
	h.apply(&command.Delete{Jobs: []job.ID{id}}, &command.DeleteRuns{Runs: []job.ID{run}}, &command.DeleteBatches{Batches: []job.ID{batch}},
		&command.DeleteWorkflow{Name: "w"})
	if own, other := h.storedBytes(""), h.storedBytes("other"); own != 0 || other < 10_000 {
		t.Errorf("got %d bytes, and %d in the other namespace; want 0 and one job", own, other)
	}
	if r := h.apply(submit, submit, submit, submit); r[2].Err != nil || r[3].Err == nil {
		t.Errorf("got %+v, want only the entry's fourth job rejected", r)
	}
}

func TestStoredBytesFallWhenCompressedJobsAreDeleted(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	ids := make([]job.ID, 200)
	var finish []command.Command
	for i := range ids {
		ids[i] = h.mustApply(submitCommand(nil)).Job
		finish = append(finish, &command.FinishAttempt{Job: ids[i], Fence: h.dispatch(ids[i]), Outcome: job.OutcomeCompleted, NextState: job.Completed})
	}
	h.apply(finish...) // in one entry, because a flush does not pack just a few jobs
	h.flush()
	h.reopen()
	var segments int
	if err := h.machine.liveStore.DB.ScanPool.QueryRowContext(t.Context(), "SELECT count(*) FROM segments").Scan(&segments); err != nil || segments == 0 {
		t.Fatalf("got %d segments, %v", segments, err)
	}
	before := h.storedBytes("")
	h.mustApply(&command.Delete{Jobs: ids[:100]})
	if got := h.storedBytes(""); got == 0 || got != before/2 {
		t.Errorf("got %d bytes, want half of %d", got, before)
	}
	h.verifyAndHash()
}

func TestStoredBytesIncludeWorkflowVersions(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.SetQuotas{Limits: model.QuotaLimits{StoredBytes: 15_000}})
	h.mustApply(&command.SetWorkflow{Name: "w", Source: tenKilobytes})
	h.mustApply(&command.SetWorkflow{Name: "w", Source: tenKilobytes[1:]})
	h.mustExceedQuota(&command.SetWorkflow{Name: "w", Source: tenKilobytes}, job.QuotaStoredBytes)
	h.verifyAndHash()
	h.mustApply(&command.DeleteWorkflow{Name: "w"})
	if got := h.storedBytes(""); got != 0 {
		t.Errorf("got %d bytes after deleting the workflow, want 0", got)
	}
}
