package featuretest_test

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestRollbackKeepsItsReason(t *testing.T) {
	withFleet(t, "a1", func(t *testing.T, f *fleet) {
		id := f.release("v1", "batch: 1")
		f.want(id, job.RunCompleted, "a1:1:succeeded", "v1@a1")

		f.must(f.Runs.RollBack(t.Context(), id, "memory leak"))
		run := f.want(id, job.RunCancelled, "a1:1:succeeded:restored", "undo-v1@a1")
		equal(t, run.Reason, "memory leak")
	})
}
