package tables

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// JobTable is the table of jobs. Jobs are most of the data, so a flush writes them in bulk and
// packs completed jobs into segments.
type JobTable struct {
	*rowcache.Table[job.ID, model.Job]

	tableSpec *Spec
	db        *database.DB
	segments  segment.Store

	// The remaining fields are accessed only by the flusher.
	currentFlush    FlushInfo
	flushingChanges []jobChange // collected by the current flush
	rowWriter       jobWriter

	// Scratch space for writeRange.
	movedToSegmentIDs, deletedIDs, staleInSegmentIDs []job.ID
}

type jobChange = rowcache.Change[job.ID, model.Job]

func newJobTable(s *Set, spec *Spec, e *tableEnv) stateTable {
	t := &JobTable{tableSpec: spec, db: e.db}
	t.Table = rowcache.New(rowcache.Config[job.ID, model.Job]{
		Hash: hashID[job.ID], RowBytes: record.JobSize, Load: t.ReadStored,
		IsCold:  func(j *model.Job) bool { return j.State.Terminal() },
		MaxRows: e.cfg.MaxCachedJobs, MaxBytes: int64(e.cfg.MaxJobCacheBytes),
	})
	s.Jobs = t
	return t
}

// ReadStored reads a job from its row or segment, bypassing the row cache. It returns nil if SQLite
// does not have the job.
func (t *JobTable) ReadStored(ctx context.Context, id job.ID) (*model.Job, error) {
	// Check the block cache first. Neighboring jobs are often read one after another, so this job's
	// block may already be cached. A cache hit needs no query of the jobs table, because a job is
	// never stored in both a segment and that table.
	p, epoch := t.segments.CachedJob(id)
	if p != nil {
		return p.Decode()
	}
	j, err := database.LookupDoc[model.Job](ctx, t.db, sqlGetJob, int64(id))
	if err == nil && j == nil && t.db.SchemaVersion() >= schema.VersionSegments {
		j, err = t.segments.Read(ctx, t.db, id, epoch)
	}
	if err != nil {
		return nil, fmt.Errorf("read job %d: %w", id, err)
	}
	return j, nil
}

// JobBytesWithoutLoading returns the size of a job without loading the job. For a cached job, that
// is the size in memory. Otherwise, it is the size of the job's row in SQLite, or 0 if there is no
// row.
//
// If the read fails, the result is also 0. Ignoring the error is safe, because it is reported
// later, when a log entry needs the job.
func (t *JobTable) JobBytesWithoutLoading(id job.ID) int {
	if n, ok := t.CachedRowBytes(id); ok {
		return n
	}
	var n int
	if t.db.LookupRow(context.Background(), sqlJobSize, []any{int64(id)}, &n) != nil {
		return 0
	}
	return n
}

func (t *JobTable) spec() *Spec                              { return t.tableSpec }
func (t *JobTable) load(context.Context, *database.DB) error { return nil }
func (t *JobTable) residentBytes() int64                     { return 0 }
func (t *JobTable) flushingCount() int                       { return len(t.flushingChanges) }
func (t *JobTable) releaseFlushed()                          { clear(t.flushingChanges) }

func (t *JobTable) dirtyBytes() int {
	_, bytes := t.Stats.DirtyRowsAndBytes()
	return bytes
}

func (t *JobTable) takeDirty() { t.flushingChanges = t.TakeDirty(t.flushingChanges[:0]) }

func (t *JobTable) markFlushed() {
	t.segments.AfterCommit()
	t.MarkFlushed(t.flushingChanges)
}

// write stores the changed jobs. If an ID range has enough newly completed jobs, those jobs go into
// segments. All other jobs are stored as rows.
func (t *JobTable) write(tx *database.Tx) error {
	// Sort by ID so that SQLite traverses its B-tree only once.
	changes := t.flushingChanges
	slices.SortFunc(changes, func(a, b jobChange) int { return int(a.Key - b.Key) })
	if err := t.rowWriter.prepareStatements(tx); err != nil {
		return err
	}
	for len(changes) > 0 {
		start := segment.RangeStart(changes[0].Key)
		n, packable := 0, 0
		for n < len(changes) && segment.RangeStart(changes[n].Key) == start {
			if j := changes[n].Row; tx.SchemaVersion >= schema.VersionSegments && j != nil && segment.IsPackable(j) && !t.completedBeforeFlush(j) {
				packable++
			}
			n++
		}
		if err := t.writeRange(tx, changes[:n], packable >= segment.MinJobsPerSegment); err != nil {
			return err
		}
		if packable > 0 {
			t.segments.AddCompactionDebt(start, packable)
		}
		changes = changes[n:]
	}
	return t.rowWriter.insertBufferedRows()
}

// writeRange writes the changes of one ID range. If pack is set, completed jobs go into segments.
func (t *JobTable) writeRange(tx *database.Tx, changes []jobChange, pack bool) error {
	hasSegments := tx.SchemaVersion >= schema.VersionSegments
	t.movedToSegmentIDs, t.deletedIDs, t.staleInSegmentIDs = t.movedToSegmentIDs[:0], t.deletedIDs[:0], t.staleInSegmentIDs[:0]
	for i := range changes {
		c := &changes[i]
		if c.Row == nil {
			if c.MayExistOnDisk {
				t.deletedIDs = append(t.deletedIDs, c.Key)
			}
			continue
		}
		if hasSegments && t.completedBeforeFlush(c.Row) {
			t.staleInSegmentIDs = append(t.staleInSegmentIDs, c.Key) // a segment may already hold a copy of this job, which is now outdated
		} else if pack && segment.IsPackable(c.Row) {
			packed, err := t.segments.AddJob(tx, c.Row)
			if err != nil {
				return err
			}
			if packed {
				if c.MayExistOnDisk {
					t.movedToSegmentIDs = append(t.movedToSegmentIDs, c.Key)
				}
				continue
			}
		}
		if err := t.rowWriter.put(c.Row); err != nil {
			return err
		}
	}
	if _, err := segment.DeleteJobRows(tx, t.movedToSegmentIDs); err != nil {
		return err
	}
	n, err := segment.DeleteJobRows(tx, t.deletedIDs)
	if err != nil {
		return err
	}
	if n < len(t.deletedIDs) && hasSegments { // some deleted jobs were not in the jobs table, so they may be packed in segments
		t.staleInSegmentIDs = append(t.staleInSegmentIDs, t.deletedIDs...)
		slices.Sort(t.staleInSegmentIDs)
	}
	if err := t.segments.WriteOpenSegment(tx); err != nil || len(t.staleInSegmentIDs) == 0 {
		return err
	}
	return t.segments.DeleteJobs(tx, t.staleInSegmentIDs)
}

// completedBeforeFlush reports whether a changed job was already completed at the time of the
// previous flush. If so, a segment may hold an outdated version of the job.
//
// This happens only when the job's first log lines arrive after it has completed. Segments cannot
// hold jobs with logs, so the new version is stored as an ordinary row.
func (t *JobTable) completedBeforeFlush(j *model.Job) bool {
	n := len(j.EventIndexes)
	return j.State == job.Completed && (n == 0 || j.EventIndexes[n-1] <= t.currentFlush.PreviousIndex)
}
