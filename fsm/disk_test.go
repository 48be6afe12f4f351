package fsm

import (
	"os"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func (ha *harness) diskUsage() disk.DatabaseUsage {
	ha.t.Helper()
	d, err := ha.machine.DiskUsage(ha.t.Context())
	if err != nil {
		ha.t.Fatal(err)
	}
	return d
}

func TestShrinkReturnsFreePages(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	var ids []job.ID
	for range 50 {
		ids = append(ids, h.mustApply(submitCommand(func(s *model.Spec) { s.PayloadBytes = make([]byte, 128<<10) })).Job)
	}
	kept := h.mustApply(submitCommand(nil)).Job
	h.flush()
	for _, id := range ids {
		h.mustApply(&command.Cancel{Job: id})
	}
	h.mustApply(&command.Delete{Jobs: ids})
	h.flush()
	if d := h.diskUsage(); d.FreePageBytes < 6<<20 {
		t.Fatalf("before shrinking: got %+v, want at least 6 MiB of free pages", d)
	}
	if got, want := h.machine.usedDatabaseBytes(), h.diskUsage().UsedBytes; got != float64(want) {
		t.Errorf("the gauge of the used size is %v, want %d", got, want)
	}
	for range 2 {
		if err := h.machine.ShrinkDatabase(); err != nil {
			t.Fatal(err)
		}
	}
	if d, size := h.diskUsage(), h.machine.Stats().DatabaseBytes; d.FreePageBytes != 0 || size != d.UsedBytes || size > 1<<20 {
		t.Errorf("after shrinking: got file size %d and usage %+v, want at most 1 MiB and no free pages", size, d)
	}
	if info, err := os.Stat(h.writeBackupFile()); err != nil || info.Size() > 1<<20 {
		t.Errorf("backup: %v, %v", info, err)
	}
	h.reopen()
	h.job(kept)
	h.verifyAndHash()
}

// createBatchesWithLargeCallbacks creates n batches, each with one job and a 512 KiB callback
// payload. Each job depends on the gate job. It returns the IDs of the new jobs.
func (ha *harness) createBatchesWithLargeCallbacks(n int, gate job.ID) (jobs []job.ID) {
	large := callbackTemplate("large")
	large.PayloadBytes = make([]byte, 512<<10)
	for range n {
		c := &command.CreateBatch{Spec: model.BatchSpec{OnComplete: large}, Jobs: []command.Submit{*dependentSubmit(gate)}}
		jobs = append(jobs, ha.mustApply(c).Jobs...)
	}
	return jobs
}

func TestCallbacksCountBeforeTheyAreCreated(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	const n = 20
	h := newHarness(t, Config{})
	gate := h.mustApply(submitCommand(nil)).Job
	jobs := h.createBatchesWithLargeCallbacks(n, gate)
	if got := h.machine.JobsFittingInCommand(jobs, 0, 2<<20); got != 3 {
		t.Errorf("%d jobs with large callbacks fit into a command, want 3", got)
	}
	unfinished := h.machine.liveStore.Tables.Batches.CountsByState[job.BatchRunning].Load
	h.mustApply(&command.Cancel{Job: gate})
	if got := unfinished(); got < n/2 || got == n {
		t.Errorf("one entry left %d of %d batches; it should finish some but not most", got, n)
	}
	for range n {
		h.mustApply(&command.NotifyDependents{Job: gate})
	}
	if got := unfinished(); got != 0 {
		t.Errorf("got %d unfinished batches, want 0", got)
	}
}
