package tables

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
)

// StepKey identifies a row of job_steps or job_children. Index is zero for a step.
type StepKey struct {
	Job   job.ID
	Step  string
	Index int
}

const maxCachedChildren = 16_384

func (s *Set) addStepTables(cfg Config) {
	s.JobSteps = uncached(s, storage[StepKey, jobcodec.Step]{
		Spec:  Spec{Name: "job_steps", KeyColumns: "job, step", indexColumns: "number"},
		key:   func(k StepKey) []any { return []any{int64(k.Job), k.Step} },
		index: func(step *jobcodec.Step) []any { return []any{int64(step.Number)} },
	})

	s.JobChildren = addCache(s, storage[StepKey, jobcodec.Child]{
		Spec:  Spec{Name: "job_children", KeyColumns: "job, step, item", indexColumns: "state"},
		key:   func(k StepKey) []any { return []any{int64(k.Job), k.Step, int64(k.Index)} },
		index: func(c *jobcodec.Child) []any { return []any{int64(c.State)} },
	}, rowcache.Config[StepKey, jobcodec.Child]{
		Hash:     func(k StepKey) uint32 { return hashID(k.Job + job.ID(k.Index)) },
		RowBytes: RowBytes[jobcodec.Child],
		MaxRows:  maxCachedChildren,
		MaxBytes: int64(cfg.MaxJobCacheBytes) / 16,
	})
}

// FinishedStep returns the finished step of j with the given name, or nil.
func (s *Set) FinishedStep(ctx context.Context, j *model.Job, name string) (*job.Step, error) {
	if j.Steps == nil {
		return nil, nil
	}
	if step := j.Steps.Finished(name); step != nil || j.Steps.More <= 0 {
		return step, nil
	}

	row, err := s.JobSteps.Get(ctx, StepKey{Job: j.ID, Step: name})
	return (*job.Step)(row), err
}

// deleteStepRows deletes the steps and children of the jobs from first to last, which were deleted or
// trimmed. Copies in the caches are harmless, because only a job's row leads to them.
func deleteStepRows(tx *database.Tx, first, last job.ID) error {
	return errors.Join(
		tx.Exec("DELETE FROM job_steps WHERE job BETWEEN ? AND ?", int64(first), int64(last)),
		tx.Exec("DELETE FROM job_children WHERE job BETWEEN ? AND ?", int64(first), int64(last)),
	)
}
