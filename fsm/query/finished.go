package query

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/expiry"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	// sqlFinishedWork merges the rows of jobs (kind 0) with the segments, runs and batches in the table
	// expiry. States 6 and 7 are the dead-letter states, and 192 is their bits in an expiry.Class. A
	// retention of -1 marks a trimmed job; see record.OwnRetention.
	sqlFinishedWork = `SELECT finished_at, id, 0 FROM jobs INDEXED BY jobs_finished
	WHERE state >= 5 AND retention IS NOT -1 AND (state IN (6, 7)) = ? AND finished_at BETWEEN ? AND ? AND (+finished_at > ? OR +id > ?)
	UNION ALL SELECT finished_at, id, kind FROM expiry INDEXED BY expiry_finished
	WHERE finished_at != 0 AND held = 0 AND (class & 192 != 0) = ? AND finished_at BETWEEN ? AND ? AND (+finished_at > ? OR +id > ?)
	ORDER BY 1, 2 LIMIT 100`
	sqlOpenDependencies = "SELECT DISTINCT dependency FROM open_dependencies WHERE dependency BETWEEN ? AND ?"
	sqlRunTreeBytes     = `WITH RECURSIVE tree (id, bytes) AS (
		SELECT ?, 0 UNION ALL SELECT runs.id, length(doc) FROM tree JOIN runs ON parent = tree.id LIMIT 10000)
	SELECT sum(bytes + (SELECT coalesce(sum(length(doc)), 0) FROM run_items WHERE run = tree.id)) FROM tree`
)

// FinishedScan is a position in the results of EachFinished. The zero value is the start.
type FinishedScan struct {
	// If Failed is true, the scan returns only dead letters, and runs and batches with failures.
	// Otherwise it returns all other finished work.
	Failed bool

	last, previous finishedEntry
}

// Unread moves the scan back by one result. Call it at most once, when stopping the scan.
func (s *FinishedScan) Unread() { s.last = s.previous }

type finishedEntry struct {
	at   job.Time
	id   job.ID
	kind expiry.Kind
}

// Finished is one result of EachFinished: a run, a batch, or the jobs of one row or segment. It is
// empty if the row has changed since it was indexed.
type Finished struct {
	// Jobs omits trimmed jobs. It also omits the dependencies of jobs that have not completed, and the
	// jobs for which isResumable is true. NeededJobs counts both.
	Jobs       []FinishedJob
	NeededJobs int
	Run        *model.Run
	Batch      *model.Batch
	// Bytes estimates the size of Batch, or of Run with its items and descendants.
	Bytes int64
}

// FinishedJob is a job with its uncompressed size, including logs.
type FinishedJob struct {
	*model.Job
	Bytes int64
}

// EachFinished calls f for the flushed jobs, runs and batches that finished by the given time,
// oldest first, until f returns false. It starts at scan and advances it. A segment is ordered by
// the finish time of its oldest untrimmed job. No lock is held while f runs.
func (rd *Reader) EachFinished(ctx context.Context, scan *FinishedScan, until job.Time, f func(*Finished) bool) error {
	scanEntry := func(r database.RowScanner, entry *finishedEntry) error {
		return r.Scan(&entry.at, &entry.id, &entry.kind)
	}
	for {
		args := []any{scan.Failed, scan.last.at, until, scan.last.at, scan.last.id}
		page, err := collect(ctx, rd, scanEntry, sqlFinishedWork, append(args, args...)...) // for both halves of the UNION
		if err != nil || len(page) == 0 {
			return err
		}

		for _, entry := range page {
			work, err := readLocked(rd, func() (Finished, error) { return rd.readFinished(ctx, entry, until) })
			if err != nil {
				return err
			}
			scan.previous = scan.last
			scan.last = entry
			if !f(&work) {
				return nil
			}
		}
	}
}

func (rd *Reader) readFinished(ctx context.Context, entry finishedEntry, until job.Time) (work Finished, err error) {
	var jobs []*model.Job
	add := func(j *model.Job) {
		if j.State.Terminal() && j.FinishedAt <= until && !j.Trimmed {
			jobs = append(jobs, j)
		}
	}

	switch entry.kind {
	case expiry.Run:
		work.Run, err = rd.live.Tables.Runs.Get(ctx, entry.id)
		if err != nil || work.Run == nil || work.Run.FinishedAt != entry.at {
			return Finished{}, err
		}
		err = rd.live.DB.ScanPool.QueryRowContext(ctx, sqlRunTreeBytes, entry.id).Scan(&work.Bytes)
		work.Bytes += int64(work.Run.Msgsize())
	case expiry.Batch:
		work.Batch, err = rd.live.Tables.Batches.Get(ctx, entry.id)
		if err != nil || work.Batch == nil || work.Batch.FinishedAt != entry.at {
			return Finished{}, err
		}
		work.Bytes = record.StoredBatchSize(work.Batch)
	case expiry.Segment:
		err = segment.EachJob(ctx, rd.live.DB.ScanPool, entry.id, add)
	case expiry.Job:
		var j *model.Job
		j, err = rd.live.Tables.Jobs.Get(ctx, entry.id)
		if j != nil {
			add(j)
		}
	}

	if err != nil || len(jobs) == 0 {
		return work, err
	}
	return rd.describeFinishedJobs(ctx, jobs)
}

// describeFinishedJobs measures the jobs that may be removed, and only counts those that other work still
// needs. The jobs must be in ID order.
func (rd *Reader) describeFinishedJobs(ctx context.Context, jobs []*model.Job) (work Finished, err error) {
	dependencies, err := database.Collect(ctx, rd.live.DB.ScanPool, database.Column[job.ID],
		sqlOpenDependencies, jobs[0].ID, jobs[len(jobs)-1].ID)
	if err != nil {
		return Finished{}, err
	}

	for _, j := range jobs {
		resumable, err := rd.isResumable(ctx, j)
		if err != nil {
			return Finished{}, err
		}
		isNeeded := resumable || slices.Contains(dependencies, j.ID) || j.HasDependents() || j.AwaitsFailureHandler()
		if isNeeded {
			work.NeededJobs++
			continue
		}

		logBytes, err := rd.separateLogBytes(ctx, j)
		if err != nil {
			return Finished{}, err
		}
		work.Jobs = append(work.Jobs, FinishedJob{Job: j, Bytes: record.StoredJobSize(j) + logBytes})
	}
	return work, nil
}

// separateLogBytes returns the size of the logs and the output that are stored outside j's row.
func (rd *Reader) separateLogBytes(ctx context.Context, j *model.Job) (bytes int64, _ error) {
	var keys []record.AttemptKey
	for i := range j.Attempts {
		if j.Attempts[i].HasLog && !record.HasInlineLog(j, i) {
			keys = append(keys, record.AttemptKey{Job: j.ID, Fence: j.Attempts[i].Fence})
		}
	}
	if j.HasStoredOutput {
		keys = append(keys, record.OutputKey(j.ID))
	}

	for _, key := range keys {
		log, err := rd.live.Tables.LogHeads.Get(ctx, key)
		if err != nil {
			return 0, err
		}
		bytes += record.StoredLogSize(log)
	}
	return bytes, nil
}
