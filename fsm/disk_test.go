package fsm_test

import (
	"os"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func diskUsage(ha *machinetest.Harness) disk.DatabaseUsage {
	ha.T.Helper()
	d, err := ha.Machine.DiskUsage(ha.T.Context())
	if err != nil {
		ha.T.Fatal(err)
	}
	return d
}

func TestShrinkReturnsFreePages(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	var ids []job.ID
	for range 50 {
		ids = append(ids, h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.PayloadBytes = make([]byte, 128<<10) })).Job)
	}
	kept := h.MustApply(machinetest.SubmitCommand(nil)).Job
	h.Flush()
	for _, id := range ids {
		h.MustApply(&command.Cancel{Job: id})
	}
	h.MustApply(&command.Delete{Jobs: ids})
	h.Flush()
	if d := diskUsage(h); d.FreePageBytes < 6<<20 {
		t.Fatalf("before shrinking: got %+v, want at least 6 MiB of free pages", d)
	}
	if got, want := h.Machine.UsedDatabaseBytes(), diskUsage(h).UsedBytes; got != float64(want) {
		t.Errorf("the gauge of the used size is %v, want %d", got, want)
	}
	for range 2 {
		if err := h.Machine.ShrinkDatabase(); err != nil {
			t.Fatal(err)
		}
	}
	if d, size := diskUsage(h), h.Machine.Stats().DatabaseBytes; d.FreePageBytes != 0 || size != d.UsedBytes || size > 1<<20 {
		t.Errorf("after shrinking: got file size %d and usage %+v, want at most 1 MiB and no free pages", size, d)
	}
	if info, err := os.Stat(h.WriteBackupFile()); err != nil || info.Size() > 1<<20 {
		t.Errorf("backup: %v, %v", info, err)
	}
	h.Reopen()
	h.Job(kept)
	h.VerifyAndHash()
}

// createBatchesWithLargeCallbacks creates n batches, each with one job and a 512 KiB callback
// payload. Each job depends on the gate job. It returns the IDs of the new jobs.
func createBatchesWithLargeCallbacks(ha *machinetest.Harness, n int, gate job.ID) (jobs []job.ID) {
	large := machinetest.CallbackTemplate("large")
	large.PayloadBytes = make([]byte, 512<<10)
	for range n {
		c := &command.CreateBatch{Spec: model.BatchSpec{OnComplete: large}, Jobs: []command.Submit{*machinetest.DependentSubmit(gate)}}
		jobs = append(jobs, ha.MustApply(c).Jobs...)
	}
	return jobs
}

func TestCallbacksCountBeforeTheyAreCreated(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	const n = 20
	h := machinetest.New(t, fsm.Config{})
	gate := h.MustApply(machinetest.SubmitCommand(nil)).Job
	jobs := createBatchesWithLargeCallbacks(h, n, gate)
	if got := h.Machine.JobsFittingInCommand(jobs, 0, 2<<20); got != 3 {
		t.Errorf("%d jobs with large callbacks fit into a command, want 3", got)
	}
	unfinished := h.Live().Tables.Batches.CountsByState[job.BatchRunning].Load
	h.MustApply(&command.Cancel{Job: gate})
	if got := unfinished(); got < n/2 || got == n {
		t.Errorf("one entry left %d of %d batches; it should finish some but not most", got, n)
	}
	for range n {
		h.MustApply(&command.NotifyDependents{Job: gate})
	}
	if got := unfinished(); got != 0 {
		t.Errorf("got %d unfinished batches, want 0", got)
	}
}
