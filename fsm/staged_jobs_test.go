package fsm

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// TestOpenPromotesStagedJobs opens a database in which an earlier build has left jobs in the table young.
func TestOpenPromotesStagedJobs(t *testing.T) {
	t.Parallel()
	b := newHarnessWithLatestSchema(t)
	var doc []byte
	for i := range 5 {
		j := b.job(b.mustApply(submitCommand(nil)).Job)
		if i >= 2 {
			doc, _ = j.MarshalMsg(doc)
		}
	}
	b.close()
	execSQLOnFile(t, firstGenerationDBPath(b.cfg.Dir), fmt.Sprintf("DELETE FROM jobs WHERE id > 2; INSERT INTO young (id, doc) VALUES (1, x'%x')", record.AppendChecksum(doc)))

	for range 2 {
		b.open()
		jobs, _, err := b.machine.Query().ListJobsWithoutTimeout(t.Context(), model.Filter{States: []job.State{job.Pending}}, 0, 10)
		if err != nil || len(jobs) != 5 {
			t.Fatalf("listed %d jobs, %v; want 5", len(jobs), err)
		}
		b.verifyAndHash() // fails if the table young is not empty
		b.close()
	}
}
