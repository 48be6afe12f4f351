package stepapi

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// allowCleanup rejects the jobs whose replacement would not wait for their cleanup, which could then remove
// what the replacement has created.
func (s *Session) allowCleanup(ctx context.Context, j *model.Job, m *wire.Step) error {
	if cancelsOldest(j) {
		return errReplacedEarly("when_full: cancel_oldest", "let the newer job wait instead")
	}
	if j.Parent != nil {
		// If the root or its schedule is gone, nothing can replace it.
		root, err := s.Machine.Job(ctx, j.Parent.Root)
		if err == nil && cancelsOldest(root) {
			return errReplacedEarly("the root job's when_full: cancel_oldest", "let the newer job wait instead")
		}
		if err == nil && root.Schedule != "" {
			schedule, err := s.Machine.Schedule(model.KeyOf(root.Namespace, root.Schedule))
			if err == nil && schedule.Overlap == job.OverlapCancelRunning {
				return errReplacedEarly("the schedule's overlap: cancel_running", "clean up in the scheduled job instead of its child")
			}
		}
	}
	return s.commit(ctx, &command.AllowCleanup{Job: m.Job, Fence: m.Fence, Timeout: job.Duration(m.CleanupMillis)})
}

func cancelsOldest(j *model.Job) bool {
	return slices.ContainsFunc(j.Concurrency, func(c job.Concurrency) bool { return c.WhenFull == job.CancelOldest })
}

func errReplacedEarly(policy, fix string) error {
	return job.Errorf(job.Invalid, "cleanup_not_allowed", "the job cannot allow cleanup, because %s could start a replacement before the cleanup ends", policy).
		WithHint("%s", fix)
}
