package fsm

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// TestOpenPromotesStagedJobs opens a database in which an earlier build left jobs in the staging
// table "young". Open must move them to the jobs table.
func TestOpenPromotesStagedJobs(t *testing.T) {
	t.Parallel()
	h := newHarnessWithLatestSchema(t)
	var doc []byte
	for i := range 5 {
		j := h.job(h.mustApply(submitCommand(nil)).Job)
		if i >= 2 {
			doc, _ = j.MarshalMsg(doc)
		}
	}
	h.close()
	execSQLOnFile(t, firstGenerationDBPath(h.cfg.Dir), fmt.Sprintf("DELETE FROM jobs WHERE id > 2; INSERT INTO young (id, doc) VALUES (1, x'%x')", record.AppendChecksum(doc)))

	for range 2 {
		h.open()
		jobs, _, err := h.machine.Query().ListJobsWithoutTimeout(t.Context(), model.JobFilter{States: []job.State{job.Pending}}, 0, 10)
		if err != nil || len(jobs) != 5 {
			t.Fatalf("got %d jobs, %v; want 5", len(jobs), err)
		}
		h.verifyAndHash() // fails if the staging table is not empty
		h.close()
	}
}
