package operations

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
)

// A dependent fails if its dependency is cancelled first.
func TestCancellationOfChainSurvivesLeaderChanges(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		const length = 20
		last := submitJobs(l, 1, nil)
		for range length - 1 {
			last = submitJobs(l, 1, func(s *model.Spec) { s.DependsOn = &job.DependsOn{Jobs: last} })
		}
		id := startOperation(t, l, command.StartOperation{Action: job.BulkCancel, MaxJobsPerSecond: 1}, model.JobFilter{})

		for range length {
			stop := startService(l)
			time.Sleep(2500 * time.Millisecond)
			stop()
		}
		op := getOperation(t, l, id)
		if cancelled := jobCountsByState(l)[job.Cancelled]; op.State != job.OperationCompleted || op.Done != length || cancelled != length {
			t.Errorf("got %d cancelled jobs and the operation %+v, want %d", cancelled, op, length)
		}
	})
}
