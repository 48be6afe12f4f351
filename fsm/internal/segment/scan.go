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
	"github.com/orrery-io/orrery/internal/model"
)

// These queries read segments. If you also query the jobs table, use the same transaction for all
// queries. A completed job can move from its row to a segment, so separate transactions could miss
// the job or see it twice.

const (
	sqlSegmentsDescending = "SELECT id FROM segments INDEXED BY segments_brief WHERE id < ?"
	sqlSegmentsAscending  = "SELECT id FROM segments INDEXED BY segments_brief WHERE id >= ? AND last > ?"
	sqlSegmentsInRange    = "SELECT id, doc FROM segments WHERE id >= ? AND id < ?"
)

// Scan visits the jobs in segments in ID order, optionally merged with the rows of a query.
type Scan struct {
	DB               database.Queryer
	Ascending        bool // scan from low IDs to high IDs
	StartAfterID     job.ID
	SegmentWhereSQL  string // condition that a segment's columns must satisfy
	SegmentWhereArgs []any
	Owners           []any                          // if set, visit only the segments of these schedules or batches; see FilterOwners
	SkipSegments     bool                           // visit rows only
	Visit            func(*PackedJob) (bool, error) // called for each packed job until it returns false

	UnvisitedJobs []PackedJob // remaining jobs of the current ID range, in scan order
	stopped       bool
}

// MergeWithRows visits jobs in ID order from two sources: the rows that a query on the jobs table
// returns, and the jobs that are packed in segments. The query must be sorted in the direction of
// the scan.
//
// For each row, f decodes the row and returns its job ID and a visit function. MergeWithRows visits
// the packed jobs that come before that ID, and then calls the visit function. The scan stops if
// the visit function returns false.
func (s *Scan) MergeWithRows(ctx context.Context, query string, args []any, f func(database.RowScanner) (job.ID, func() (bool, error), error)) error {
	err := database.QueryRows(ctx, s.DB, query, args, func(r database.RowScanner) (bool, error) {
		id, visit, err := f(r)
		if err == nil {
			err = s.visitPackedBefore(ctx, id)
		}
		if err != nil || s.stopped {
			return false, err
		}
		more, err := visit()
		s.stopped = !more
		return more, err
	})
	if err != nil {
		return err
	}
	if s.Ascending {
		return s.visitPackedBefore(ctx, math.MaxInt64)
	}
	return s.visitPackedBefore(ctx, 0)
}

// visitPackedBefore visits the packed jobs that come before id in scan order.
func (s *Scan) visitPackedBefore(ctx context.Context, id job.ID) error {
	for !s.SkipSegments && !s.stopped {
		if len(s.UnvisitedJobs) == 0 {
			if err := s.LoadNextRange(ctx); err != nil {
				return err
			}
			if len(s.UnvisitedJobs) == 0 {
				s.SkipSegments = true // no segments are left
				return nil
			}
		}
		next := &s.UnvisitedJobs[0]
		if s.Ascending && next.ID > id || !s.Ascending && next.ID < id {
			return nil
		}
		more, err := s.Visit(next)
		if err != nil {
			return err
		}
		s.UnvisitedJobs, s.stopped = s.UnvisitedJobs[1:], !more
	}
	return nil
}

// nextSegment returns the ID of the next segment that may match, or -1 if there is none.
func (s *Scan) nextSegment(ctx context.Context) (job.ID, error) {
	if len(s.Owners) > 0 {
		return s.nextOwnedSegment(ctx)
	}
	query, args, order := sqlSegmentsDescending, []any{int64(s.StartAfterID)}, " ORDER BY id DESC"
	if s.Ascending {
		query, args, order = sqlSegmentsAscending, []any{int64(RangeStart(s.StartAfterID + 1)), int64(s.StartAfterID)}, " ORDER BY id"
	}
	found := job.ID(-1)
	err := database.QueryRows(ctx, s.DB, query+s.SegmentWhereSQL+order, slices.Concat(args, s.SegmentWhereArgs), func(r database.RowScanner) (bool, error) {
		return false, r.Scan(&found)
	})
	return found, err
}

// LoadNextRange loads the jobs of the next non-empty ID range into UnvisitedJobs.
func (s *Scan) LoadNextRange(ctx context.Context) error {
	for {
		found, err := s.nextSegment(ctx)
		if err != nil || found < 0 {
			return err
		}
		block := RangeStart(found)
		end := block + 1<<idRangeBits
		err = database.QueryRows(ctx, s.DB, sqlSegmentsInRange+s.ownerCondition()+s.SegmentWhereSQL, slices.Concat([]any{int64(block), int64(end)}, s.Owners, s.SegmentWhereArgs), func(r database.RowScanner) (bool, error) {
			var id job.ID
			var doc []byte
			if err := r.Scan(&id, &doc); err != nil {
				return false, err
			}
			jobs, err := decodeSegment(id, doc)
			s.UnvisitedJobs = append(s.UnvisitedJobs, jobs...)
			return true, err
		})
		if err != nil {
			return err
		}
		if s.Ascending {
			s.UnvisitedJobs = slices.DeleteFunc(s.UnvisitedJobs, func(p PackedJob) bool { return p.ID <= s.StartAfterID })
			sortPackedByID(s.UnvisitedJobs)
			s.StartAfterID = end - 1
		} else {
			s.UnvisitedJobs = slices.DeleteFunc(s.UnvisitedJobs, func(p PackedJob) bool { return p.ID >= s.StartAfterID })
			slices.SortFunc(s.UnvisitedJobs, func(a, b PackedJob) int { return cmp.Compare(b.ID, a.ID) })
			s.StartAfterID = block
		}
		if len(s.UnvisitedJobs) > 0 {
			return nil
		}
	}
}

// FilterSQL returns SQL conditions on the summary columns of a segment. The conditions exclude
// segments that cannot contain a job that matches f.
func FilterSQL(f *model.JobFilter) (where string, args []any) {
	where, args = termConditions(f)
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
	cond(f.Namespace != "", "(queues IS NULL OR instr(queues, ?) > 0)", "|"+string(model.KeyOf(f.Namespace, "")))
	addNameCondition("queues", record.KeysToStrings(model.KeysOf(f.Namespace, f.Queues)))
	addNameCondition("types", f.Types)
	return where, args
}
