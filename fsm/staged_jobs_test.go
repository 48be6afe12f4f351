package fsm

import (
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// TestStagedJobs follows jobs that are open at a flush between which and the one before more have
// ended: they are in no list yet, in no copy, and not lost with the process.
func TestStagedJobs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupNewest(t)
		count := func(db *sql.DB, table string) (n int) {
			t.Helper()
			if err := db.QueryRowContext(t.Context(), "SELECT count(*) FROM "+table).Scan(&n); err != nil {
				t.Fatal(err)
			}
			return n
		}
		rows := func(young, jobs int) {
			t.Helper()
			if x, y := count(b.m.live.DB.ListPool, "young"), count(b.m.live.DB.ListPool, "jobs"); x != young || y != jobs {
				t.Errorf("%d young jobs and %d rows, want %d and %d", x, y, young, jobs)
			}
		}
		// churn submits ten jobs of which four stay open, within the pace of the flusher.
		churn := func() (open []job.ID) {
			t.Helper()
			time.Sleep(time.Minute)
			b.mustApply(&command.SetQueue{Queue: "other", Paused: true}) // flushed at once
			synctest.Wait()
			b.m.flusher.busy.Store(true)
			for i := range 10 {
				id := b.mustApply(submission(nil)).Job
				if i < 6 {
					b.mustApply(&command.Cancel{Job: id})
				} else {
					open = append(open, id)
				}
			}
			time.Sleep(25 * time.Millisecond)
			synctest.Wait()
			return open
		}

		open := churn()
		rows(1, 6) // the young ones are all in one row
		if at := b.m.flusher.flushed.Load(); at >= b.index {
			t.Errorf("everything up to %d is said to be found, and some jobs are not", at)
		}
		b.mustApply(&command.Cancel{Job: open[0]})
		time.Sleep(time.Second)
		synctest.Wait()
		rows(0, 10)

		churn()
		if err := b.m.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		rows(0, 20)

		churn()
		copied, err := sql.Open("sqlite", b.copyDatabase())
		if err != nil {
			t.Fatal(err)
		}
		defer copied.Close()
		if x, y := count(copied, "young"), count(copied, "jobs"); x != 0 || y != 30 {
			t.Errorf("a copy has %d young jobs and %d rows", x, y)
		}

		open = churn()
		b.kill()
		b.reopenAndReplay()
		if j := b.job(open[3]); j.State != job.Pending {
			t.Errorf("after a crash a young job is %s", j.State)
		}
		b.mustApply(&command.Cancel{Job: open[3]})
		b.verify()
		rows(0, 40)
	})
}
