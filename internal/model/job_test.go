package model

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestAttemptWithoutStartHasNoRunTime(t *testing.T) {
	j := Job{Attempts: []job.Attempt{{DispatchedAt: 1000, FinishedAt: 2000, Outcome: job.OutcomeLost}}}
	if got := j.RunTime(0); got != 0 {
		t.Errorf("RunTime(0) = %s, want 0", got)
	}
}
