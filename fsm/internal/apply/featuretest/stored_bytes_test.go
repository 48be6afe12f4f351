package featuretest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

var tenKilobytes = job.JSON(`"` + strings.Repeat("x", 9998) + `"`)

func storedBytes(ha *machinetest.Harness, namespace string) int64 {
	return ha.Machine.QuotaUsage(namespace, ha.Now).StoredBytes
}

func TestStoredBytesQuota(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetNamespace{Name: "other"})
	h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("x")})
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{StoredBytes: 30_000}})
	wantGrowth := func(c command.Command, want int64) job.ID {
		t.Helper()
		before := storedBytes(h, "")
		id := h.MustApply(c).Job
		h.VerifyAndHash()
		h.Reopen()
		if got := storedBytes(h, "") - before; got < want-1000 || got > want+1000 {
			t.Errorf("%s added %d bytes, want about %d", c.Kind(), got, want)
		}
		return id
	}
	submit := machinetest.SubmitCommand(func(s *model.Spec) { s.Payload = tenKilobytes })
	start := &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Input: tenKilobytes}}
	id, run := wantGrowth(submit, 10_000), wantGrowth(start, 10_000)
	batch := wantGrowth(&command.CreateBatch{Spec: model.BatchSpec{OnFailure: &model.Template{Spec: submit.Spec}}}, 10_000)
	for _, c := range []command.Command{submit, start, &command.CreateBatch{}} {
		mustExceedQuota(h, c, job.QuotaStoredBytes)
	}
	if err := applyInNamespace(h, "other", submit).Err; err != nil {
		t.Fatal(err)
	}

	// Accepted work continues over the quota.
	fence := h.Dispatch(id)
	wantGrowth(&command.AppendLog{Job: id, Fence: fence, Lines: machinetest.LogLines(1, 2, 5000)}, 10_000)
	wantGrowth(&command.AppendOutput{Job: id, Fence: fence, Batches: machinetest.OutputBatches(0, 2, 5000)}, 10_000)
	wantGrowth(&command.SaveCheckpoint{Job: id, Fence: fence, Seq: 1, Data: tenKilobytes}, 10_000)
	wantGrowth(&command.SaveCheckpoint{Job: id, Fence: fence, Seq: 2, Data: []byte("1")}, -10_000)
	wantGrowth(&command.SaveStep{Job: id, Fence: fence, Name: "a", Result: tenKilobytes}, 10_000)
	h.MustApply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed, HandlerResult: job.HandlerResult{Result: tenKilobytes}})
	items := []model.RunItem{{StepRef: job.StepRef{Run: run, Step: "a", Item: 1}, State: job.StepCompleted, Output: tenKilobytes}}
	wantGrowth(&command.AdvanceRun{Run: run, Transition: model.RunTransition{ChangedItems: items, Status: model.RunStatus{State: job.RunRunning}}}, 10_000)
	wantGrowth(&command.AdvanceRun{Run: run, ExpectedTransitionCount: 1, Transition: model.RunTransition{ChangedItems: items, RunEnded: true, Status: model.RunStatus{State: job.RunCompleted}}}, 0)

	h, _ = restoreIntoNew(t, h.WriteBackupFile())
	mustExceedQuota(h, submit, job.QuotaStoredBytes)
	h.Apply(&command.Delete{Jobs: []job.ID{id}}, &command.DeleteRuns{Runs: []job.ID{run}}, &command.DeleteBatches{Batches: []job.ID{batch}},
		&command.DeleteWorkflow{Name: "w"})
	if own, other := storedBytes(h, ""), storedBytes(h, "other"); own != 0 || other < 10_000 {
		t.Errorf("got %d bytes, and %d in the other namespace; want 0 and one job", own, other)
	}
	if r := h.Apply(submit, submit, submit, submit); r[2].Err != nil || r[3].Err == nil {
		t.Errorf("got %+v, want only the entry's fourth job rejected", r)
	}
}

func TestStoredBytesFallWhenCompressedJobsAreDeleted(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	ids := make([]job.ID, 200)
	var finish []command.Command
	for i := range ids {
		ids[i] = h.MustApply(machinetest.SubmitCommand(nil)).Job
		finish = append(finish, &command.FinishAttempt{Job: ids[i], Fence: h.Dispatch(ids[i]), Outcome: job.OutcomeCompleted, NextState: job.Completed})
	}
	h.Apply(finish...) // in one entry, because a flush does not pack just a few jobs
	h.Flush()
	h.Reopen()
	var segments int
	if err := h.Live().DB.ScanPool.QueryRowContext(t.Context(), "SELECT count(*) FROM segments").Scan(&segments); err != nil || segments == 0 {
		t.Fatalf("got %d segments, %v", segments, err)
	}
	before := storedBytes(h, "")
	h.MustApply(&command.Delete{Jobs: ids[:100]})
	if got := storedBytes(h, ""); got == 0 || got != before/2 {
		t.Errorf("got %d bytes, want half of %d", got, before)
	}
	h.VerifyAndHash()
}

func TestStoredBytesIncludeWorkflowVersions(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{StoredBytes: 15_000}})
	h.MustApply(&command.SetWorkflow{Name: "w", Source: tenKilobytes})
	h.MustApply(&command.SetWorkflow{Name: "w", Source: tenKilobytes[1:]})
	mustExceedQuota(h, &command.SetWorkflow{Name: "w", Source: tenKilobytes}, job.QuotaStoredBytes)
	h.VerifyAndHash()
	h.MustApply(&command.DeleteWorkflow{Name: "w"})
	if got := storedBytes(h, ""); got != 0 {
		t.Errorf("got %d bytes after deleting the workflow, want 0", got)
	}
}
