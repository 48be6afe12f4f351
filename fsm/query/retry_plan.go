package query

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// RetryPlan returns what a retry of the finished job j would do now. It returns the errors of retryplan.Build.
// The plan assumes that the runs in retriedRuns have just been retried.
func (rd *Reader) RetryPlan(ctx context.Context, j *model.Job, opts retryplan.Options, retriedRuns ...job.ID) (*retryplan.Plan, error) {
	var rejection error
	plan, err := readLocked(rd, func() (plan *retryplan.Plan, _ error) {
		src := &rowSource{ctx: ctx, tables: rd.live.Tables, schemaVersion: rd.live.SchemaVersion(), retriedRuns: retriedRuns}
		plan, rejection = retryplan.Build(src, j, opts)
		return plan, src.err
	})
	return plan, cmp.Or(err, wordRejection(rejection))
}

// IsAwaitedChild reports whether the finished job j has a parent that would wait for a retry of j.
func (rd *Reader) IsAwaitedChild(ctx context.Context, j *model.Job) (bool, error) {
	return readLocked(rd, func() (bool, error) {
		src := &rowSource{ctx: ctx, tables: rd.live.Tables, schemaVersion: rd.live.SchemaVersion()}
		isAwaited := retryplan.IsAwaited(src, j)
		return isAwaited, src.err
	})
}

// wordRejection puts the facts of a rejection into words; see package wording.
func wordRejection(err error) error {
	if refusal, ok := errors.AsType[*retryplan.Refusal](err); ok {
		refusal.Err = wording.Error(refusal.Err)
		return refusal
	}
	if rejection, ok := errors.AsType[*job.Error](err); ok {
		return wording.Error(rejection)
	}
	return err
}

// rowSource implements retryplan.Source, and keeps the first read error. SwapMu must be held.
type rowSource struct {
	ctx           context.Context //nolint:containedctx // the value lives for one call
	tables        *tables.Set
	schemaVersion int
	retriedRuns   []job.ID
	err           error
}

func (s *rowSource) SchemaVersion() int { return s.schemaVersion }

func (s *rowSource) Job(id job.ID) *model.Job {
	row, err := s.tables.Jobs.Get(s.ctx, id)
	s.err = cmp.Or(s.err, err)
	return row
}

func (s *rowSource) Run(id job.ID) *model.Run {
	row, err := s.tables.Runs.Get(s.ctx, id)
	s.err = cmp.Or(s.err, err)
	if row != nil && slices.Contains(s.retriedRuns, id) {
		row = new(*row)
		row.State = job.RunPending
	}
	return row
}

func (s *rowSource) Step(j *model.Job, name string) *job.Step {
	row, err := s.tables.FinishedStep(s.ctx, j, name)
	s.err = cmp.Or(s.err, err)
	return row
}

func (s *rowSource) Child(parent job.ID, step string, index int) *job.Child {
	row, err := s.tables.JobChildren.Get(s.ctx, tables.StepKey{Job: parent, Step: step, Index: index})
	s.err = cmp.Or(s.err, err)
	return (*job.Child)(row)
}
