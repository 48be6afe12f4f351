package fsm

import (
	"os"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testenv"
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
	promised := h.diskUsage().ProjectedBytes
	if promised < n*512<<10 {
		t.Errorf("got %d projected bytes, want at least the size of all callbacks", promised)
	}
	if got := h.machine.CostEstimator().JobCost(jobs[n-1]); got < 1<<20 {
		t.Errorf("got a cost of %d bytes for the last job of a batch, want at least 1 MiB", got)
	}
	h.reopen()
	if got := h.diskUsage().ProjectedBytes; got != promised {
		t.Errorf("got %d projected bytes after a restart, want %d", got, promised)
	}

	h.mustApply(&command.Cancel{Job: gate})
	if got := h.diskUsage().ProjectedBytes; got < promised/2 || got == promised {
		t.Errorf("one entry left %d of %d bytes; it should create some callbacks but not most", got, promised)
	}
	for range n {
		h.mustApply(&command.NotifyDependents{Job: gate})
	}
	if got := h.diskUsage().ProjectedBytes; got != 0 {
		t.Errorf("got %d projected bytes after all batches ended, want 0", got)
	}
}
