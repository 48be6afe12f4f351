package fsm

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/schema"
)

// Who reads jobs of any state reads the rows of jobs, and with them what is in segments: in
// one transaction, because a job goes from one to the other when it completes.

const (
	sqlFindSegments = "SELECT id, doc FROM segments WHERE id >= ? AND id <= ? AND last >= ? ORDER BY id DESC"
	sqlSegmentsDown = "SELECT id, finished_to FROM segments INDEXED BY segments_brief WHERE id < ?"
	sqlSegmentsUp   = "SELECT id, finished_to FROM segments INDEXED BY segments_brief WHERE id >= ? AND last > ?"
	sqlSegmentsIn   = "SELECT id, doc FROM segments WHERE id >= ? AND id < ?"
)

// jobScan reads jobs by id, rows and those in segments.
type jobScan struct {
	q              queryer
	ascending      bool                           // from low ids to high ones, else from high to low
	from           job.ID                         // behind which job it begins
	where          string                         // a condition on the columns of segments; others are passed over
	args           []any                          // of where
	skipSegments   bool                           // without segments
	noSegmentIndex bool                           // the schema has no index of segments
	visit          func(*packedJob) (bool, error) // gets each job of a segment, until it returns false
	// skipRange reports whether to pass over a block, by its first id, of which a segment has no
	// job that ended later; nil passes over none.
	skipRange func(job.ID, job.Time) bool

	pending []packedJob // what is left of a block, the next one first
	stopped bool
}

// mergeWithRows reads a query for rows of jobs, which must be in the order of the scan unless no
// order is asked for, and visits the jobs of segments between them. f returns the id of a
// row, and what visits it and reports whether to go on.
func (x *jobScan) mergeWithRows(ctx context.Context, query string, args []any, f func(resultRow) (job.ID, func() (bool, error), error)) error {
	err := selectRows(ctx, x.q, query, args, func(r resultRow) (bool, error) {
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
	if x.ascending {
		return x.visitPackedBefore(ctx, math.MaxInt64)
	}
	return x.visitPackedBefore(ctx, 0)
}

// visitPackedBefore visits the jobs of segments that come before id.
func (x *jobScan) visitPackedBefore(ctx context.Context, id job.ID) error {
	for !x.skipSegments && !x.stopped {
		if len(x.pending) == 0 {
			if err := x.loadNextRange(ctx); err != nil {
				return err
			}
			if len(x.pending) == 0 {
				x.skipSegments = true // that was the last one
				return nil
			}
		}
		next := &x.pending[0]
		if x.ascending && next.id > id || !x.ascending && next.id < id {
			return nil
		}
		more, err := x.visit(next)
		if err != nil {
			return err
		}
		x.pending, x.stopped = x.pending[1:], !more
	}
	return nil
}

// loadNextRange reads the next block that has jobs to visit.
func (x *jobScan) loadNextRange(ctx context.Context) error {
	for {
		query, args, order := sqlSegmentsDown, []any{int64(x.from)}, " ORDER BY id DESC"
		if x.ascending {
			query, args, order = sqlSegmentsUp, []any{int64(idRangeStart(x.from + 1)), int64(x.from)}, " ORDER BY id"
		}
		if x.noSegmentIndex {
			query = strings.Replace(query, "INDEXED BY segments_brief ", "", 1)
		}
		found := job.ID(-1)
		err := selectRows(ctx, x.q, query+x.where+order, slices.Concat(args, x.args), func(r resultRow) (bool, error) {
			var id job.ID
			var newest job.Time
			err := r.Scan(&id, &newest)
			if x.skipRange != nil && x.skipRange(idRangeStart(id), newest) {
				return true, err
			}
			found = id
			return false, err
		})
		if err != nil || found < 0 {
			return err
		}
		block := idRangeStart(found)
		end := block + 1<<idRangeBits
		err = selectRows(ctx, x.q, sqlSegmentsIn+x.where, slices.Concat([]any{int64(block), int64(end)}, x.args), func(r resultRow) (bool, error) {
			var id job.ID
			var doc []byte
			if err := r.Scan(&id, &doc); err != nil {
				return false, err
			}
			jobs, err := decodeSegment(id, doc)
			x.pending = append(x.pending, jobs...)
			return true, err
		})
		if err != nil {
			return err
		}
		if x.ascending {
			x.pending = slices.DeleteFunc(x.pending, func(p packedJob) bool { return p.id <= x.from })
			sortPackedByID(x.pending)
			x.from = end - 1
		} else {
			x.pending = slices.DeleteFunc(x.pending, func(p packedJob) bool { return p.id >= x.from })
			slices.SortFunc(x.pending, func(a, b packedJob) int { return cmp.Compare(b.id, a.id) })
			x.from = block
		}
		if len(x.pending) > 0 {
			return nil
		}
	}
}

// segmentConditions are the part of a filter that the columns of a segment can decide.
func segmentConditions(f *job.Filter, version int) (where string, args []any) {
	if version >= schema.Policies {
		where, args = termConditions(f)
	}
	cond := func(on bool, text string, values ...any) {
		if on {
			where += " AND " + text
			args = append(args, values...)
		}
	}
	among := func(column string, names []string) {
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
	among("queues", keyStrings(job.KeysOf(f.Namespace, f.Queues)))
	among("types", f.Types)
	return where, args
}

// readPackedJob reads a job that is in a segment, nil when it is in none. times is from before the
// search for it.
func (s *store) readPackedJob(ctx context.Context, id job.ID, times uint64) (j *job.Job, err error) {
	err = selectRows(context.WithoutCancel(ctx), s.lookupPool, sqlFindSegments, []any{int64(idRangeStart(id)), int64(id), int64(id)}, func(r resultRow) (bool, error) {
		var first job.ID
		var doc sql.RawBytes
		if err := r.Scan(&first, &doc); err != nil {
			return false, err
		}
		jobs, err := decodeSegment(first, doc)
		if err != nil {
			return false, err
		}
		p := findPacked(jobs, id)
		if p == nil {
			return true, nil
		}
		if j, err = p.decode(); err != nil {
			return false, err
		}
		var kept []packedJob
		for _, other := range jobs {
			if other.block == p.block {
				kept = append(kept, other)
			}
		}
		s.blockCache.put(kept, times)
		return false, nil
	})
	return j, err
}

// checkSegments compares the columns of all segments with the jobs that they have, sees to
// it that none has a job of another one or of a row, and calls f for each job.
func (s *dbView) checkSegments(ctx context.Context, f func(*job.Job) error) error {
	if s.version < schema.Segments {
		return nil
	}
	var block job.ID
	seen := make(map[job.ID]bool) // of the block
	var again segmentBuilder      // as the jobs would be written now
	last := "NULL"
	if s.version >= schema.Policies {
		last = "words"
	}
	return s.each(ctx, "SELECT id, last, created_from, created_to, finished_from, finished_to, due, queues, types, doc, "+last+" FROM segments ORDER BY id", func(r resultRow) error {
		have, to := make([]any, segmentColumns+1), make([]any, segmentColumns+1)
		for i := range have {
			to[i] = &have[i]
		}
		if err := r.Scan(to...); err != nil {
			return err
		}
		id, _ := have[0].(int64)
		doc, _ := have[segmentColumns-1].([]byte)
		jobs, err := decodeSegment(job.ID(id), doc)
		if err != nil {
			return err
		}
		if b := idRangeStart(job.ID(id)); b != block {
			block = b
			clear(seen)
		}
		again.reset()
		for _, p := range jobs {
			j, err := p.decode()
			if err != nil {
				return err
			}
			if j.ID != p.id || seen[j.ID] || idRangeStart(j.ID) != block || !isPackable(j) {
				return fmt.Errorf("segment %d has job %d, which does not belong there", id, p.id)
			}
			seen[j.ID] = true
			doc, _ := p.doc() // as for the job
			again.addDoc(j, doc)
			if err := f(j); err != nil {
				return err
			}
		}
		if w, ok := have[segmentColumns].([]byte); ok && !bytes.Equal(w, again.terms) {
			return fmt.Errorf("segment %d has other words than its jobs", id)
		}
		columns := again.columns()
		for i, want := range columns[:segmentColumns-1] {
			if have[i] != want {
				return fmt.Errorf("column %d of segment %d says %v, and its jobs %v", i, id, have[i], want)
			}
		}
		return nil
	})
}
