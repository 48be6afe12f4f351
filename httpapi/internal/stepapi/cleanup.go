package stepapi

import (
	"context"
	"errors"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// allowCleanup rejects the jobs whose replacement would not wait for their cleanup, which could then remove
// what the replacement has created.
func (s *Session) allowCleanup(ctx context.Context, j *model.Job, req *wire.Step) error {
	if cancelsOldest(j) {
		return errReplacedEarly("when_full: cancel_oldest", "let the newer job wait instead")
	}

	const endsEarly = false
	err := s.checkAncestors(ctx, j.Parent, j.RunStep, endsEarly)
	cause, _ := errors.AsType[*job.Error](err)
	isGone := cause != nil && cause.Kind == job.NotFound // nothing can replace a deleted ancestor
	if err != nil && !isGone {
		return err
	}
	return s.commit(ctx, &command.AllowCleanup{
		Job:     req.Job,
		Fence:   req.Fence,
		Timeout: job.Duration(req.CleanupMillis),
	})
}

// checkAncestors checks the job or run that started a job or run, and everything above it. A cancelled run waits for
// its steps, but a cancelled job does not wait for its children. endsEarly is set once the path has passed such a job.
func (s *Session) checkAncestors(ctx context.Context, parent *job.Parent, step *job.StepRef, endsEarly bool) error {
	switch {
	case parent != nil:
		j, err := s.Machine.Job(ctx, parent.Job)
		if err != nil {
			return err
		}
		if cancelsOldest(j) {
			return errReplacedEarly("when_full: cancel_oldest of job "+j.ID.String(), "let the newer job wait instead")
		}
		if err := s.checkSchedule(j.Namespace, j.Schedule); err != nil {
			return err
		}
		return s.checkAncestors(ctx, j.Parent, j.RunStep, true)
	case step != nil:
		run, err := s.Machine.WorkflowRun(ctx, step.Run)
		if err != nil {
			return err
		}
		if endsEarly {
			if err := s.checkRun(ctx, run); err != nil {
				return err
			}
		}
		return s.checkAncestors(ctx, run.ParentJob, run.Parent, endsEarly)
	}
	return nil
}

func (s *Session) checkRun(ctx context.Context, run *model.Run) error {
	if run.ConcurrencyKey != "" {
		def, err := s.Definitions.ForRun(ctx, run)
		if err != nil {
			return err
		}
		if def.Concurrency != nil && def.Concurrency.WhenFull == job.CancelOldest {
			return errReplacedEarly("when_full: cancel_oldest of workflow "+run.Workflow,
				"clean up in the step's own job instead of its child, or let the newer run wait")
		}
	}
	return s.checkSchedule(run.Namespace, run.Schedule)
}

func (s *Session) checkSchedule(namespace, name string) error {
	if name == "" {
		return nil
	}
	schedule, err := s.Machine.Schedule(model.KeyOf(namespace, name))
	if err == nil && schedule.Overlap == job.OverlapCancelRunning {
		return errReplacedEarly("the schedule's overlap: cancel_running", "clean up in the scheduled job instead of its child")
	}
	return nil
}

func cancelsOldest(j *model.Job) bool {
	return slices.ContainsFunc(j.Concurrency, func(c job.Concurrency) bool { return c.WhenFull == job.CancelOldest })
}

func errReplacedEarly(policy, fix string) error {
	return job.Errorf(job.Invalid, "cleanup_not_allowed",
		"the job cannot allow cleanup, because %s could start a replacement before the cleanup ends", policy).
		WithHint("%s", fix)
}
