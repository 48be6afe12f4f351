package featuretest

import (
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
)

// outputJob is a job whose stored output a test changes.
type outputJob struct {
	*machinetest.Harness
	id job.ID
}

func startOutputJob(t *testing.T) outputJob {
	t.Helper()
	h := machinetest.New(t, fsm.Config{})
	j := outputJob{h, h.MustApply(machinetest.SubmitCommand(nil)).Job}
	h.Dispatch(j.id)
	return j
}

func (j outputJob) send(offset int64, n, size int) {
	j.MustApply(&command.AppendOutput{Job: j.id, Fence: j.Job(j.id).Fence, Batches: machinetest.OutputBatches(offset, n, size)})
}

func (j outputJob) checkpoint(size int64) {
	j.MustApply(&command.SaveCheckpoint{Job: j.id, Fence: j.Job(j.id).Fence, Seq: size, OutputBytes: size})
}

func (j outputJob) retry() {
	j.FinishAttempt(j.id, job.OutcomeRevoked, job.Pending, nil)
	j.Dispatch(j.id)
}

// ranges returns the stored ranges of an attempt's output, as pairs of offsets.
func (j outputJob) ranges(attempt int) (ranges [][2]int64) {
	for offset := int64(0); ; {
		batch, err := j.Machine.Query().StoredOutput(j.T.Context(), j.id, attempt, offset)
		if err != nil {
			j.T.Fatal(err)
		}
		if len(batch.Values) == 0 {
			return ranges
		}
		if n := len(ranges); n > 0 && ranges[n-1][1] == batch.Offset {
			ranges[n-1][1] = batch.End
		} else {
			ranges = append(ranges, [2]int64{batch.Offset, batch.End})
		}
		offset = batch.End
	}
}

// want checks the stored ranges of each attempt, and the consistency of the database.
func (j outputJob) want(byAttempt ...string) {
	j.T.Helper()
	for i, want := range byAttempt {
		if got := strings.Trim(fmt.Sprint(j.ranges(i+1)), "[]"); got != want {
			j.T.Errorf("attempt %d: got the ranges %q, want %q", i+1, got, want)
		}
	}
	j.Flush()
	j.CheckConsistency()
}

func TestOutputIgnoresDuplicatesAndKeepsGaps(t *testing.T) {
	t.Parallel()
	j := startOutputJob(t)
	j.send(0, 5, 10)
	j.Reopen()
	j.send(30, 5, 10)
	j.send(0, 2, 10)
	j.send(100, 1, 10)
	j.want("0 80] [100 110")
}

func TestOutputLimitCountsOnlyOutputBytes(t *testing.T) {
	t.Parallel()
	for _, size := range []int{2, 1000} {
		j := startOutputJob(t)
		n := 3 * job.MaxStoredOutputBytes / 2 / size
		j.send(0, n, size)
		j.FinishAttempt(j.id, job.OutcomeCompleted, job.Completed, nil)
		r := j.ranges(1)
		if kept := r[0][1] - r[0][0]; len(r) != 1 || r[0][1] != int64(n*size) || kept < job.MaxStoredOutputBytes || kept > job.MaxStoredOutputBytes+20<<10 {
			t.Errorf("values of %d bytes: got the ranges %v, want the last 1 MiB of %d bytes", size, r, n*size)
		}
	}
}

func TestReplacedOutputEvictsNothing(t *testing.T) {
	t.Parallel()
	j := startOutputJob(t)
	j.send(0, 900, 1000)
	j.checkpoint(900_000)
	j.send(900_000, 3000, 1000)
	j.retry()
	j.send(0, 100, 1000)
	j.want("0 900000", "0 100000")

	j.retry()
	j.FinishAttempt(j.id, job.OutcomeCompleted, job.Completed, nil)
	j.want("0 900000", "", "")
}

func TestOutputWithManyGapsIsBounded(t *testing.T) {
	t.Parallel()
	j := startOutputJob(t)
	c := &command.AppendOutput{Job: j.id, Fence: j.Job(j.id).Fence}
	for i := range int64(3000) {
		c.Batches = append(c.Batches, machinetest.OutputBatches(10*i, 1, 2)...)
	}
	j.MustApply(c)
	j.want()
	if n := len(j.ranges(1)); n != 1024 {
		t.Errorf("got %d chunks, want 1024", n)
	}
}

func TestOutputStopsForTheWholeJob(t *testing.T) {
	t.Parallel()
	j := startOutputJob(t)
	stale := j.Job(j.id).Fence
	j.MustApply(&command.AppendOutput{Job: j.id, Fence: stale, Batches: machinetest.OutputBatches(0, 1, 10), Stop: true})
	j.checkpoint(10)
	j.retry()
	j.send(0, 1, 10)
	j.MustReject(&command.AppendOutput{Job: j.id, Fence: stale}, job.ErrStaleFence.Code)
	j.want("0 10", "")
}

func TestHandBackDropsTheOutputOfItsAttempt(t *testing.T) {
	t.Parallel()
	j := startOutputJob(t)
	j.send(0, 3, 10)
	j.MustApply(&command.HandBack{Job: j.id, Fence: j.Job(j.id).Fence, Refusal: job.Failure{Kind: command.InvalidOptionError}})
	j.want("")
}

func TestVerificationFindsMissingOutput(t *testing.T) {
	t.Parallel()
	for _, damage := range []string{"DELETE FROM log_chunks", "DELETE FROM log_chunks; DELETE FROM log_heads"} {
		j := startOutputJob(t)
		j.send(0, 3, 10)
		content, err := os.ReadFile(j.WriteBackupFile())
		if err != nil {
			t.Fatal(err)
		}
		altered := machinetest.AlteredBackup(t, content, func(db *sql.DB) { machinetest.MustExecSQL(t, db, damage) })
		if _, err := machinetest.ValidateBackup(t, altered); err == nil || !strings.Contains(err.Error(), "the stored log") {
			t.Errorf("%s: got the error %v, want one about the stored logs", damage, err)
		}
	}
}

func TestOutputGoesWithItsJob(t *testing.T) {
	t.Parallel()
	for _, trim := range []bool{false, true} {
		j := startOutputJob(t)
		j.send(0, 100, 1000)
		j.FinishAttempt(j.id, job.OutcomeCompleted, job.Completed, nil)
		j.want("0 100000")

		j.MustApply(&command.Delete{Jobs: []job.ID{j.id}, Trim: trim})
		j.want("")
		if n := j.SelectNumber("SELECT (SELECT count(*) FROM log_heads) + (SELECT count(*) FROM log_chunks)"); n != 0 {
			t.Errorf("trim %t: %d rows remain", trim, n)
		}
	}
}
