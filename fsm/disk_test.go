package fsm

import (
	"os"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/disk"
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
	b := newHarnessWithLatestSchema(t)
	var ids []job.ID
	for range 50 {
		ids = append(ids, b.mustApply(submitCommand(func(s *job.Spec) { s.PayloadBytes = make([]byte, 128<<10) })).Job)
	}
	kept := b.mustApply(submitCommand(nil)).Job
	b.flush()
	for _, id := range ids {
		b.mustApply(&command.Cancel{Job: id})
	}
	b.mustApply(&command.Delete{Jobs: ids})
	b.flush()
	if d := b.diskUsage(); d.FreePageBytes < 6<<20 {
		t.Fatalf("before shrinking: %+v", d)
	}
	for range 2 {
		if err := b.machine.ShrinkDatabase(); err != nil {
			t.Fatal(err)
		}
	}
	if d, size := b.diskUsage(), b.machine.Stats().DatabaseBytes; d.FreePageBytes != 0 || size != d.UsedBytes || size > 1<<20 {
		t.Errorf("after shrinking, the files have %d bytes: %+v", size, d)
	}
	if info, err := os.Stat(b.writeBackupFile()); err != nil || info.Size() > 1<<20 {
		t.Errorf("backup: %v, %v", info, err)
	}
	b.reopen()
	b.job(kept)
	b.verifyAndHash()
}

// createBatchesWithLargeCallbacks creates n batches whose only job depends on gate.
func (ha *harness) createBatchesWithLargeCallbacks(n int, gate job.ID) (jobs []job.ID) {
	large := callbackTemplate("large")
	large.PayloadBytes = make([]byte, 512<<10)
	for range n {
		c := &command.CreateBatch{Spec: job.BatchSpec{OnComplete: large}, Jobs: []command.Submit{*dependentSubmit(gate)}}
		jobs = append(jobs, ha.mustApply(c).Jobs...)
	}
	return jobs
}

func TestCallbacksCountBeforeTheyAreCreated(t *testing.T) {
	t.Parallel()
	const n = 20
	b := newHarnessWithLatestSchema(t)
	gate := b.mustApply(submitCommand(nil)).Job
	jobs := b.createBatchesWithLargeCallbacks(n, gate)
	promised := b.diskUsage().ProjectedBytes
	if promised < n*512<<10 {
		t.Errorf("%d bytes are promised", promised)
	}
	if got := b.machine.CostEstimator().JobCost(jobs[n-1]); got < 1<<20 {
		t.Errorf("the last job of a batch weighs %d bytes", got)
	}
	b.reopen()
	if got := b.diskUsage().ProjectedBytes; got != promised {
		t.Errorf("%d bytes are promised after a restart, want %d", got, promised)
	}

	b.mustApply(&command.Cancel{Job: gate})
	if got := b.diskUsage().ProjectedBytes; got < promised/2 || got == promised {
		t.Errorf("one entry left %d of %d bytes; it should create some callbacks but not most", got, promised)
	}
	for range n {
		b.mustApply(&command.Release{Job: gate})
	}
	if got := b.diskUsage().ProjectedBytes; got != 0 {
		t.Errorf("%d bytes are promised after all batches ended", got)
	}
}
