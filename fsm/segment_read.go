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
	q     queryer
	up    bool                        // from low ids to high ones, else from high to low
	from  job.ID                      // behind which job it begins
	where string                      // a condition on the columns of segments; others are passed over
	args  []any                       // of where
	none  bool                        // without segments
	plain bool                        // the schema has no index of segments
	visit func(*packed) (bool, error) // gets each job of a segment, until it returns false
	// skip reports whether to pass over a block, by its first id, of which a segment has no
	// job that ended later; nil passes over none.
	skip func(job.ID, job.Time) bool

	block   []packed // what is left of a block, the next one first
	stopped bool
}

// rows reads a query for rows of jobs, which must be in the order of the scan unless no
// order is asked for, and visits the jobs of segments between them. f returns the id of a
// row, and what visits it and reports whether to go on.
func (x *jobScan) rows(ctx context.Context, query string, args []any, f func(row) (job.ID, func() (bool, error), error)) error {
	err := selectRows(ctx, x.q, query, args, func(r row) (bool, error) {
		id, visit, err := f(r)
		if err == nil {
			err = x.until(ctx, id)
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
	if x.up {
		return x.until(ctx, math.MaxInt64)
	}
	return x.until(ctx, 0)
}

// until visits the jobs of segments that come before id.
func (x *jobScan) until(ctx context.Context, id job.ID) error {
	for !x.none && !x.stopped {
		if len(x.block) == 0 {
			if err := x.load(ctx); err != nil {
				return err
			}
			if len(x.block) == 0 {
				x.none = true // that was the last one
				return nil
			}
		}
		next := &x.block[0]
		if x.up && next.id > id || !x.up && next.id < id {
			return nil
		}
		more, err := x.visit(next)
		if err != nil {
			return err
		}
		x.block, x.stopped = x.block[1:], !more
	}
	return nil
}

// load reads the next block that has jobs to visit.
func (x *jobScan) load(ctx context.Context) error {
	for {
		query, args, order := sqlSegmentsDown, []any{int64(x.from)}, " ORDER BY id DESC"
		if x.up {
			query, args, order = sqlSegmentsUp, []any{int64(blockOf(x.from + 1)), int64(x.from)}, " ORDER BY id"
		}
		if x.plain {
			query = strings.Replace(query, "INDEXED BY segments_brief ", "", 1)
		}
		found := job.ID(-1)
		err := selectRows(ctx, x.q, query+x.where+order, slices.Concat(args, x.args), func(r row) (bool, error) {
			var id job.ID
			var newest job.Time
			err := r.Scan(&id, &newest)
			if x.skip != nil && x.skip(blockOf(id), newest) {
				return true, err
			}
			found = id
			return false, err
		})
		if err != nil || found < 0 {
			return err
		}
		block := blockOf(found)
		end := block + 1<<blockBits
		err = selectRows(ctx, x.q, sqlSegmentsIn+x.where, slices.Concat([]any{int64(block), int64(end)}, x.args), func(r row) (bool, error) {
			var id job.ID
			var doc []byte
			if err := r.Scan(&id, &doc); err != nil {
				return false, err
			}
			jobs, err := unpack(id, doc)
			x.block = append(x.block, jobs...)
			return true, err
		})
		if err != nil {
			return err
		}
		if x.up {
			x.block = slices.DeleteFunc(x.block, func(p packed) bool { return p.id <= x.from })
			byID(x.block)
			x.from = end - 1
		} else {
			x.block = slices.DeleteFunc(x.block, func(p packed) bool { return p.id >= x.from })
			slices.SortFunc(x.block, func(a, b packed) int { return cmp.Compare(b.id, a.id) })
			x.from = block
		}
		if len(x.block) > 0 {
			return nil
		}
	}
}

// segmentConditions are the part of a filter that the columns of a segment can decide.
func segmentConditions(f *job.Filter, schema int) (where string, args []any) {
	if schema >= schemaPolicies {
		where, args = wordConditions(f)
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
	among("queues", texts(job.KeysOf(f.Namespace, f.Queues)))
	among("types", f.Types)
	return where, args
}

// packedJob reads a job that is in a segment, nil when it is in none. times is from before the
// search for it.
func (s *store) packedJob(ctx context.Context, id job.ID, times uint64) (j *job.Job, err error) {
	err = selectRows(context.WithoutCancel(ctx), s.keyed, sqlFindSegments, []any{int64(blockOf(id)), int64(id), int64(id)}, func(r row) (bool, error) {
		var first job.ID
		var doc sql.RawBytes
		if err := r.Scan(&first, &doc); err != nil {
			return false, err
		}
		jobs, err := unpack(first, doc)
		if err != nil {
			return false, err
		}
		p := findPacked(jobs, id)
		if p == nil {
			return true, nil
		}
		if j, err = p.job(); err != nil {
			return false, err
		}
		var kept []packed
		for _, other := range jobs {
			if other.in == p.in {
				kept = append(kept, other)
			}
		}
		s.unpacked.put(kept, times)
		return false, nil
	})
	return j, err
}

// checkSegments compares the columns of all segments with the jobs that they have, sees to
// it that none has a job of another one or of a row, and calls f for each job.
func (s *contents) checkSegments(ctx context.Context, f func(*job.Job) error) error {
	if s.version < schemaSegments {
		return nil
	}
	var block job.ID
	seen := make(map[job.ID]bool) // of the block
	var again segment             // as the jobs would be written now
	last := "NULL"
	if s.version >= schemaPolicies {
		last = "words"
	}
	return s.each(ctx, "SELECT id, last, created_from, created_to, finished_from, finished_to, due, queues, types, doc, "+last+" FROM segments ORDER BY id", func(r row) error {
		have, to := make([]any, segmentColumns+1), make([]any, segmentColumns+1)
		for i := range have {
			to[i] = &have[i]
		}
		if err := r.Scan(to...); err != nil {
			return err
		}
		id, _ := have[0].(int64)
		doc, _ := have[segmentColumns-1].([]byte)
		jobs, err := unpack(job.ID(id), doc)
		if err != nil {
			return err
		}
		if b := blockOf(job.ID(id)); b != block {
			block = b
			clear(seen)
		}
		again.reset()
		for _, p := range jobs {
			j, err := p.job()
			if err != nil {
				return err
			}
			if j.ID != p.id || seen[j.ID] || blockOf(j.ID) != block || !packs(j) {
				return fmt.Errorf("segment %d has job %d, which does not belong there", id, p.id)
			}
			seen[j.ID] = true
			doc, _ := p.doc() // as for the job
			again.addDoc(j, doc)
			if err := f(j); err != nil {
				return err
			}
		}
		if w, ok := have[segmentColumns].([]byte); ok && !bytes.Equal(w, again.words) {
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
