package query

import (
	"cmp"
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
	"github.com/orrery-io/orrery/internal/wording"
)

// maxStepPageBytes limits a page of steps or children, unless it has only one entry.
const maxStepPageBytes = 512 << 10

const (
	sqlJobSteps        = "SELECT doc FROM job_steps WHERE job = ? AND number > ? ORDER BY number LIMIT ?"
	sqlJobChildren     = "SELECT doc FROM job_children WHERE job = ? AND step = ? AND item >= ? ORDER BY item LIMIT ?"
	sqlNotableChildren = `SELECT doc FROM job_children INDEXED BY job_children_notable WHERE job = ? AND step = ? AND state <> 5
		ORDER BY state = 8, state = 2, item LIMIT ?`
)

// JobStep returns the finished step of j with the given name. It also returns a child step that has no
// final outcome, whose At is zero while it waits. Otherwise, the result is nil.
func (rd *Reader) JobStep(ctx context.Context, j *model.Job, name string) (*job.Step, error) {
	if s := j.Steps.ChildStep(name); s != nil {
		return new(s.AsStep()), nil
	}
	step, err := readLocked(rd, func() (*job.Step, error) { return rd.live.Tables.FinishedStep(ctx, j, name) })
	return wording.Step(step), err
}

// JobSteps returns a page of at most limit finished steps of j, after skipping offset steps. The page can
// be shorter even if there are more steps.
func (rd *Reader) JobSteps(ctx context.Context, j *model.Job, offset, limit int) ([]job.Step, error) {
	page, err := rd.storedSteps(ctx, j, offset, limit)
	return wording.Each(page, wording.Step), err
}

// storedSteps returns the page of JobSteps as it is stored. The first steps are in the job's row, and the
// last few are read one by one. Any others are queried from SQLite.
func (rd *Reader) storedSteps(ctx context.Context, j *model.Job, offset, limit int) ([]job.Step, error) {
	steps := cmp.Or(j.Steps, new(job.Steps))
	if offset < len(steps.Done) {
		return slices.Clone(steps.Done[offset:min(offset+limit, len(steps.Done))]), nil
	}

	limit = min(limit, len(steps.Done)+steps.More-offset)
	if limit <= 0 {
		return nil, nil
	}
	if steps.FinishedCount()-offset <= min(limit, maxRecentSteps) {
		return rd.recentSteps(ctx, j, offset)
	}

	if j.Ledger.Rewritten { // SQLite may still have removed steps with the same numbers
		if err := rd.flush(ctx); err != nil {
			return nil, err
		}
	}
	page, err := readStepPage(ctx, rd, publicStep, sqlJobSteps, j.ID, offset, limit)
	if err != nil || len(page) > 0 {
		return page, err
	}

	// The job has steps at this offset, but SQLite returned none, so they have not been flushed yet.
	if err := rd.flush(ctx); err != nil {
		return nil, err
	}
	return readStepPage(ctx, rd, publicStep, sqlJobSteps, j.ID, offset, limit)
}

// maxRecentSteps is the number of steps that JobSteps reads one by one. A running attempt keeps asking for
// the latest steps, which a query would find only after a flush.
const maxRecentSteps = 8

func (rd *Reader) recentSteps(ctx context.Context, j *model.Job, offset int) ([]job.Step, error) {
	return readLocked(rd, func() (page []job.Step, _ error) {
		src := &rowSource{ctx: ctx, tables: rd.live.Tables}
		for step := range model.StepsBackward(j, src.Step) {
			page = append(page, *step)
			if len(page) == j.Steps.FinishedCount()-offset {
				break
			}
		}
		slices.Reverse(page)

		size := 0
		for i := range page {
			size += (*jobcodec.Step)(&page[i]).Msgsize()
			if size > maxStepPageBytes && i > 0 {
				return page[:i], src.err
			}
		}
		return page, src.err
	})
}

// JobChildren is like JobSteps for the children of a step, in input order.
func (rd *Reader) JobChildren(
	ctx context.Context, parent job.ID, step string, offset, limit int,
) (page []job.Child, err error) {
	// Look in memory first. A row that is not there has been flushed, so the query finds it.
	rd.live.SwapMu.RLock()
	table := rd.live.Tables.JobChildren
	rd.live.SwapMu.RUnlock()
	rows := make([]*job.Child, limit)
	for i := range rows {
		rows[i] = (*job.Child)(table.Row(tables.StepKey{Job: parent, Step: step, Index: offset + i}))
	}

	if firstMissing := slices.Index(rows, nil); firstMissing >= 0 {
		stored, err := readStepPage(ctx, rd, publicChild, sqlJobChildren, parent, step, offset+firstMissing, limit-firstMissing)
		if err != nil {
			return nil, err
		}
		for i := range stored {
			rows[firstMissing+i] = cmp.Or(rows[firstMissing+i], &stored[i])
		}
	}

	size := 0
	for _, child := range rows {
		if child == nil {
			break
		}
		size += (*jobcodec.Child)(child).Msgsize()
		if size > maxStepPageBytes && len(page) > 0 {
			break
		}
		page = append(page, *wording.Child(child))
	}
	return page, nil
}

func publicStep(row *jobcodec.Step) job.Step    { return job.Step(*row) }
func publicChild(row *jobcodec.Child) job.Child { return job.Child(*row) }

func readStepPage[T, E any, P record.DocumentPtr[T]](
	ctx context.Context, rd *Reader, public func(*T) E, query string, args ...any,
) (page []E, err error) {
	size := 0
	err = rd.live.QueryRows(ctx, query, args, func(r database.RowScanner) (bool, error) {
		row, err := database.DecodeRow[T, P](r)
		if err != nil {
			return false, err
		}
		size += P(row).Msgsize()
		if size > maxStepPageBytes && len(page) > 0 {
			return false, nil
		}
		page = append(page, public(row))
		return true, nil
	})
	return page, err
}

// NotableChildren returns at most limit children of a step that have not completed: first those that
// failed, then the unfinished ones, and then the cancelled ones. It reads the state as of the last flush.
func (rd *Reader) NotableChildren(ctx context.Context, parent job.ID, step string, limit int) ([]job.Child, error) {
	page, err := readStepPage(ctx, rd, publicChild, sqlNotableChildren, parent, step, limit)
	return wording.Each(page, wording.Child), err
}
