package segment

import (
	"bytes"
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/expiry"
	"github.com/orrery-io/orrery/internal/model"
)

// Check compares the columns of every segment with its jobs, checks that no job is in two segments,
// and calls f for each job. It calls expect for each entry that the expiry index should have.
func Check(ctx context.Context, q database.Queryer, expect func(expiry.Kind, expiry.Entry), f func(*model.Job) error) error {
	if err := checkNoOrphanedEntries(ctx, q); err != nil {
		return err
	}
	var block job.ID
	seen := make(map[job.ID]bool) // jobs seen in the current ID range
	var rebuilt segmentBuilder    // recomputes the summary from the jobs
	return database.ForEachRow(ctx, q, "SELECT id, last, created_from, created_to, finished_from, finished_to, queues, types, doc, words FROM segments ORDER BY id", func(r database.RowScanner) error {
		have, err := database.ScanAll[any](r)
		if err != nil {
			return err
		}
		id, _ := have[0].(int64)
		doc, _ := have[segmentColumnCount-1].([]byte)
		jobs, err := decodeSegment(job.ID(id), doc)
		if err != nil {
			return err
		}
		if b := RangeStart(job.ID(id)); b != block {
			block = b
			clear(seen)
		}
		rebuilt.reset()
		for _, p := range jobs {
			j, err := p.Decode()
			if err != nil {
				return err
			}
			if misplaced := j.ID != p.ID || RangeStart(j.ID) != block; misplaced || seen[j.ID] || !IsPackable(j) {
				return fmt.Errorf("segment %d contains job %d, which does not belong in it", id, p.ID)
			}
			seen[j.ID] = true
			doc, _ := p.Doc() // cannot fail, because Decode succeeded
			rebuilt.addDoc(j, doc)
			if err := f(j); err != nil {
				return err
			}
		}
		for _, e := range rebuilt.expiry {
			e.ID = rebuilt.firstID
			expect(expiry.Segment, e)
		}
		if err := rebuilt.checkColumns(have); err != nil {
			return err
		}
		return rebuilt.checkIndexEntries(ctx, q)
	})
}

// checkColumns compares the stored columns of a segment with the jobs in b.
func (b *segmentBuilder) checkColumns(have []any) error {
	if w, ok := have[segmentColumnCount].([]byte); ok && !bytes.Equal(w, b.searchTermHashes) {
		return fmt.Errorf("the search terms of segment %d do not match its jobs", have[0])
	}
	columns := b.summaryColumnValues()
	for i, want := range columns[:segmentColumnCount-1] {
		if have[i] != want {
			return fmt.Errorf("column %d of segment %d is %v, but the value computed from its jobs is %v", i, have[0], have[i], want)
		}
	}
	return nil
}
