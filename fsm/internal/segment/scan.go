package segment

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// Who reads jobs of any state reads the rows of jobs, and with them what is in segments: in
// one transaction, because a job goes from one to the other when it completes.

const (
	sqlFindSegments       = "SELECT id, doc FROM segments WHERE id >= ? AND id <= ? AND last >= ? ORDER BY id DESC"
	sqlSegmentsDescending = "SELECT id, finished_to FROM segments INDEXED BY segments_brief WHERE id < ?"
	sqlSegmentsAscending  = "SELECT id, finished_to FROM segments INDEXED BY segments_brief WHERE id >= ? AND last > ?"
	sqlSegmentsInRange    = "SELECT id, doc FROM segments WHERE id >= ? AND id < ?"
)

// Scan visits the jobs in segments in ID order, optionally merged with the rows of a query.
type Scan struct {
	DB             database.Queryer
	Ascending      bool                           // from low ids to high ones, else from high to low
	From           job.ID                         // behind which job it begins
	Where          string                         // a condition on the columns of segments; others are passed over
	Args           []any                          // of where
	SkipSegments   bool                           // without segments
	NoSegmentIndex bool                           // the schema has no index of segments
	Visit          func(*PackedJob) (bool, error) // gets each job of a segment, until it returns false
	// SkipRange reports whether to pass over a block, by its first id, of which a segment has no
	// job that ended later; nil passes over none.
	SkipRange func(job.ID, job.Time) bool

	Pending []PackedJob // what is left of a block, the next one first
	stopped bool
}

// MergeWithRows runs a query on jobs, which must be sorted like the scan, and visits the packed
// jobs between its rows. f returns the ID of a row, and a function that visits the row and reports
// whether to continue.
func (x *Scan) MergeWithRows(ctx context.Context, query string, args []any, f func(database.Row) (job.ID, func() (bool, error), error)) error {
	err := database.SelectRows(ctx, x.DB, query, args, func(r database.Row) (bool, error) {
		id, visit, err := f(r)
		if err == nil {
			err = x.visitPackedBefore(ctx, id)
		}
		if err != nil || x.stopped {
			return false, err
		}
		more, err := visit()
		x.stopped = !more
		return more, err
	})
	if err != nil {
		return err
	}
	if x.Ascending {
		return x.visitPackedBefore(ctx, math.MaxInt64)
	}
	return x.visitPackedBefore(ctx, 0)
}

// visitPackedBefore visits the jobs of segments that come before id.
func (x *Scan) visitPackedBefore(ctx context.Context, id job.ID) error {
	for !x.SkipSegments && !x.stopped {
		if len(x.Pending) == 0 {
			if err := x.LoadNextRange(ctx); err != nil {
				return err
			}
			if len(x.Pending) == 0 {
				x.SkipSegments = true // that was the last one
				return nil
			}
		}
		next := &x.Pending[0]
		if x.Ascending && next.ID > id || !x.Ascending && next.ID < id {
			return nil
		}
		more, err := x.Visit(next)
		if err != nil {
			return err
		}
		x.Pending, x.stopped = x.Pending[1:], !more
	}
	return nil
}

// LoadNextRange reads the next ID range that has jobs to visit into Pending.
func (x *Scan) LoadNextRange(ctx context.Context) error {
	for {
		query, args, order := sqlSegmentsDescending, []any{int64(x.From)}, " ORDER BY id DESC"
		if x.Ascending {
			query, args, order = sqlSegmentsAscending, []any{int64(RangeStart(x.From + 1)), int64(x.From)}, " ORDER BY id"
		}
		if x.NoSegmentIndex {
			query = strings.Replace(query, "INDEXED BY segments_brief ", "", 1)
		}
		found := job.ID(-1)
		err := database.SelectRows(ctx, x.DB, query+x.Where+order, slices.Concat(args, x.Args), func(r database.Row) (bool, error) {
			var id job.ID
			var newest job.Time
			err := r.Scan(&id, &newest)
			if x.SkipRange != nil && x.SkipRange(RangeStart(id), newest) {
				return true, err
			}
			found = id
			return false, err
		})
		if err != nil || found < 0 {
			return err
		}
		block := RangeStart(found)
		end := block + 1<<idRangeBits
		err = database.SelectRows(ctx, x.DB, sqlSegmentsInRange+x.Where, slices.Concat([]any{int64(block), int64(end)}, x.Args), func(r database.Row) (bool, error) {
			var id job.ID
			var doc []byte
			if err := r.Scan(&id, &doc); err != nil {
				return false, err
			}
			jobs, err := decodeSegment(id, doc)
			x.Pending = append(x.Pending, jobs...)
			return true, err
		})
		if err != nil {
			return err
		}
		if x.Ascending {
			x.Pending = slices.DeleteFunc(x.Pending, func(p PackedJob) bool { return p.ID <= x.From })
			sortPackedByID(x.Pending)
			x.From = end - 1
		} else {
			x.Pending = slices.DeleteFunc(x.Pending, func(p PackedJob) bool { return p.ID >= x.From })
			slices.SortFunc(x.Pending, func(a, b PackedJob) int { return cmp.Compare(b.ID, a.ID) })
			x.From = block
		}
		if len(x.Pending) > 0 {
			return nil
		}
	}
}

// FilterSQL returns the part of a filter that the columns of a segment can decide, as SQL.
func FilterSQL(f *model.Filter, version int) (where string, args []any) {
	if version >= schema.VersionPolicies {
		where, args = termConditions(f)
	}
	cond := func(on bool, text string, values ...any) {
		if on {
			where += " AND " + text
			args = append(args, values...)
		}
	}
	addNameCondition := func(column string, names []string) {
		list := make([]any, len(names))
		for i, name := range names {
			list[i] = "|" + name + "|"
		}
		cond(len(list) > 0, "("+column+" IS NULL"+strings.Repeat(" OR instr("+column+", ?) > 0", len(list))+")", list...)
	}
	cond(f.CreatedAfter != 0, "created_to >= ?", int64(f.CreatedAfter))
	cond(f.CreatedBefore != 0, "created_from < ?", int64(f.CreatedBefore))
	cond(f.FinishedAfter != 0, "finished_to >= ?", int64(f.FinishedAfter))
	cond(f.FinishedBefore != 0, "finished_from < ?", int64(f.FinishedBefore))
	cond(f.Namespace != "", "(queues IS NULL OR instr(queues, ?) > 0)", "|"+string(job.KeyOf(f.Namespace, "")))
	addNameCondition("queues", record.KeyStrings(job.KeysOf(f.Namespace, f.Queues)))
	addNameCondition("types", f.Types)
	return where, args
}
