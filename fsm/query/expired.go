package query

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/expiry"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// sqlJobExpiry names the expressions of the index jobs_expiry, which computes the same values as
// expiry.OfJob. See expiry.Class for the bits of "class".
//
// It is not a view, because a view that comes first in SQLite's hash table makes integrity_check skip
// the freelist and unused pages.
const sqlJobExpiry = `SELECT
	place,
	(1 << state) + (retention IS NOT NULL) * 1024 + coalesce((keyed & 1) * 2048
		+ (min(max(finished_at + coalesce(retention, 0) - created_at, 0) / 3600000, 16777215) << 12)
		+ (min(max((keyed >> 1) - created_at, 0) / 3600000, 16777215) << 36), 0) AS class,
	CASE WHEN keyed IS NULL THEN finished_at + coalesce(retention, 0) ELSE created_at END AS at,
	id, finished_at + coalesce(retention, 0) AS base, coalesce(keyed >> 1, 0) AS unique_until
FROM jobs INDEXED BY jobs_expiry WHERE state >= 5 AND finished_at IS NOT NULL`

// These conditions are appended to expirySourceSQL.
const (
	sqlNextExpiryClass = "place = ? AND class > ? ORDER BY class, at LIMIT 1"
	// sqlNextExpiryPlace reads ahead, which costs about as much as one more query and covers many small groups.
	sqlNextExpiryPlace = "place > ? ORDER BY place, class, at LIMIT 64"
	sqlExpiredEntries  = "place = ? AND class = ? AND at BETWEEN ? AND ? AND (+at > ? OR +id > ?) AND base <= ? AND unique_until <= ? ORDER BY at, id LIMIT ?"
)

// expiryPageSize is the number of index entries that one query reads. A sweep also pauses after this
// many groups.
const expiryPageSize = 500

func expirySourceSQL(kind expiry.Kind) string {
	const columns = "SELECT place, class, id, at, base, unique_until FROM "
	if kind == expiry.Job {
		return columns + "(" + sqlJobExpiry + ") WHERE "
	}
	return columns + "expiry INDEXED BY expiry_due WHERE held = 0 AND kind = " + strconv.Itoa(int(kind)) + " AND "
}

// RetentionRules provides the retention periods of rows that do not set their own.
type RetentionRules interface {
	JobRetention(queue model.Key, jobType string, state job.State) job.Duration
	// NamespaceRetention applies to runs and batches.
	NamespaceRetention(namespace string, state job.State) job.Duration
	IdempotencyKeyLifetime() job.Duration
}

// Sweep describes a search for expired rows. The search costs at most two short queries for each group of
// rows that share their rules (see package expiry), and otherwise reads only expired rows.
//
// It sees only flushed rows. It holds no lock or transaction during callbacks, which may delete rows
// and replace Rules.
type Sweep struct {
	Now   job.Time
	Rules RetentionRules
	// Pause, if not nil, is called after every few hundred groups.
	Pause func()
	// Kept, if not nil, is shared by consecutive sweeps.
	Kept *KeptCache
}

func (s *Sweep) retention(kind expiry.Kind, g expiry.Group) job.Duration {
	return g.Class.Retention(func(state job.State) job.Duration {
		if kind == expiry.Run || kind == expiry.Batch {
			return s.Rules.NamespaceRetention(g.Place, state)
		}
		queue, jobType := record.SplitQueueTypeColumn(g.Place)
		return s.Rules.JobRetention(queue, jobType, state)
	})
}

func (s *Sweep) expired(kind expiry.Kind, e expiry.Entry) bool {
	return e.ExpiresAt(s.retention(kind, e.Group), s.Rules.IdempotencyKeyLifetime()) <= s.Now
}

// EachExpiredJob calls f with the finished jobs whose retention period, idempotency key and
// uniqueness period have all expired. Jobs that are stored together are passed in one call. A job
// that moves during the search may be reported twice, or be left for the next search. It omits the
// jobs for which isResumable is true, and those that a RecentResult keeps.
//
// An unreadable segment does not end the search, because it would keep all later jobs from expiring.
// Its error is returned at the end.
func (rd *Reader) EachExpiredJob(ctx context.Context, sweep *Sweep, f func(...job.ID) error) error {
	err := rd.eachExpired(ctx, sweep, expiry.Job, func(entry expiry.Entry) error {
		j, err := rd.job(ctx, entry.ID)
		if j == nil {
			return err
		}

		isNeeded, err := readLocked(rd, func() (bool, error) { return rd.isResumable(ctx, j) })
		if err != nil || isNeeded {
			return err
		}

		keeper, err := rd.RecentResultOfJob(ctx, j)
		if err != nil {
			return err
		}
		if keeper.ID != 0 {
			sweep.noteKept(expiry.Job, entry, keeper)
			return nil
		}
		return f(entry.ID)
	})
	if err != nil {
		return err
	}
	return rd.eachExpiredSegment(ctx, sweep, f)
}

// eachExpiredSegment calls f with the jobs to delete from each segment that has an expired index entry.
// A sweep that visits more than maxVisited segments may pass the same jobs again.
func (rd *Reader) eachExpiredSegment(ctx context.Context, sweep *Sweep, f func(...job.ID) error) error {
	const maxVisited = 1 << 16
	visited := map[job.ID]bool{} // a segment has an entry in the group of each of its jobs
	var segmentErr error
	err := rd.eachExpired(ctx, sweep, expiry.Segment, func(entry expiry.Entry) error {
		if visited[entry.ID] {
			return nil
		}
		if len(visited) == maxVisited {
			clear(visited)
		}
		visited[entry.ID] = true

		ids, err := rd.expiredInSegment(ctx, sweep, entry)
		if err != nil {
			segmentErr = fmt.Errorf("read segment %d: %w", entry.ID, err)
			return ctx.Err() // continue with the next segment, unless the sweep was cancelled
		}
		return f(ids...)
	})
	return cmp.Or(err, segmentErr)
}

// expiredInSegment returns the jobs to delete from the segment that entry refers to. An expired job of a
// schedule is kept if it is a recent result. If only such jobs remain of the entry's group, the sweep
// remembers what keeps them, so that later sweeps need not decode the segment again.
func (rd *Reader) expiredInSegment(ctx context.Context, sweep *Sweep, entry expiry.Entry) (ids []job.ID, _ error) {
	var scheduled []*model.Job
	groupIsExpired := true
	err := rd.inReadTx(ctx, func(tx database.Queryer) error {
		return segment.EachJob(ctx, tx, entry.ID, func(j *model.Job) {
			own := expiry.OfJob(j)
			switch {
			case !sweep.expired(expiry.Job, own):
				groupIsExpired = groupIsExpired && own.Group != entry.Group
			case j.Schedule != "":
				scheduled = append(scheduled, j)
			default:
				ids = append(ids, j.ID)
			}
		})
	})
	if err != nil {
		return nil, err
	}

	var keptBy []RecentResult
	for _, j := range scheduled {
		keeper, err := rd.RecentResultOfJob(ctx, j)
		if err != nil {
			return nil, err
		}
		switch {
		case keeper.ID == 0:
			ids = append(ids, j.ID)
		case !slices.Contains(keptBy, keeper):
			keptBy = append(keptBy, keeper)
		}
	}

	if groupIsExpired && len(ids) == 0 {
		sweep.noteKept(expiry.Segment, entry, keptBy...)
	}
	return ids, nil
}

// isResumable reports whether a job is an unsuccessful child with saved progress, which a retry of
// its root could still resume, or owes a rollback. Such a job is never in a segment. SwapMu must be held.
func (rd *Reader) isResumable(ctx context.Context, j *model.Job) (bool, error) {
	if j.OwesRollback() {
		return !rd.live.Tables.InDeletedNamespace(j.Namespace, j.ID), nil
	}
	if j.Parent == nil || !j.HasSavedProgress() {
		return false, nil
	}
	root, err := rd.live.Tables.Jobs.Get(ctx, j.Parent.Root)
	return root != nil && root.State != job.Completed, err
}

// EachExpiredRun calls f for the finished runs whose retention period has expired. It omits the child
// runs that are known to be kept as long as their parent, and the recent results of schedules.
func (rd *Reader) EachExpiredRun(ctx context.Context, sweep *Sweep, f func(*model.Run) error) error {
	return rd.eachExpired(ctx, sweep, expiry.Run, func(entry expiry.Entry) error {
		run, err := rd.run(ctx, entry.ID)
		if run == nil || !run.State.Ended() || !sweep.expired(expiry.Run, expiry.OfRun(run)) {
			return err
		}

		keeper, err := rd.RecentResultOfRun(ctx, run)
		if err != nil {
			return err
		}
		if keeper.ID != 0 {
			sweep.noteKept(expiry.Run, entry, keeper)
			return nil
		}
		return f(run)
	})
}

// EachExpiredBatch calls f for the finished batches whose retention period has expired.
func (rd *Reader) EachExpiredBatch(ctx context.Context, sweep *Sweep, f func(*model.Batch) error) error {
	return rd.eachExpired(ctx, sweep, expiry.Batch, func(entry expiry.Entry) error {
		batch, err := rd.batch(ctx, entry.ID)
		if batch == nil || !batch.State.Ended() || !sweep.expired(expiry.Batch, expiry.OfBatch(batch)) {
			return err
		}
		return f(batch)
	})
}

// eachExpired calls f for the expired index entries of one kind, group by group.
func (rd *Reader) eachExpired(ctx context.Context, sweep *Sweep, kind expiry.Kind, f func(expiry.Entry) error) error {
	var group expiry.Group
	for groupCount := 0; ; {
		entries, err := rd.expiryEntries(ctx, kind, sqlNextExpiryClass, group.Place, group.Class)
		if err == nil && len(entries) == 0 {
			entries, err = rd.expiryEntries(ctx, kind, sqlNextExpiryPlace, group.Place)
		}
		if err != nil || len(entries) == 0 {
			return err
		}

		for _, first := range slices.CompactFunc(entries, func(a, b expiry.Entry) bool { return a.Group == b.Group }) {
			group = first.Group
			if err := rd.eachExpiredInGroup(ctx, sweep, kind, group, first.At, f); err != nil {
				return err
			}
			groupCount++
			if groupCount%expiryPageSize == 0 && sweep.Pause != nil {
				sweep.Pause()
			}
		}
	}
}

// eachExpiredInGroup calls f for the expired entries of a group, starting at the time "from". It reads
// them in pages, and looks up the rules again for each page, because f may replace them.
func (rd *Reader) eachExpiredInGroup(
	ctx context.Context, sweep *Sweep, kind expiry.Kind, group expiry.Group, from job.Time,
	f func(expiry.Entry) error,
) error {
	var after job.ID
	for {
		retention := sweep.retention(kind, group)
		through := sweep.Now.Add(-group.Class.MinAge(retention, sweep.Rules.IdempotencyKeyLifetime()))
		if from > through {
			return nil
		}

		page, err := rd.expiryEntries(ctx, kind, sqlExpiredEntries, group.Place, group.Class, from, through,
			int64(from), int64(after), int64(sweep.Now.Add(-retention)), int64(sweep.Now), expiryPageSize)
		if err != nil {
			return err
		}

		for _, entry := range page {
			from = entry.At
			after = entry.ID
			if !sweep.expired(kind, entry) || rd.isStillKept(sweep, kind, entry) { // f may have replaced the rules
				continue
			}
			if err := f(entry); err != nil {
				return err
			}
		}
		if len(page) < expiryPageSize {
			return nil
		}
	}
}

func (rd *Reader) expiryEntries(ctx context.Context, kind expiry.Kind, condition string, args ...any) ([]expiry.Entry, error) {
	return collect(ctx, rd, func(r database.RowScanner, e *expiry.Entry) error {
		return r.Scan(&e.Place, &e.Class, &e.ID, &e.At, &e.Base, &e.KeptUntil)
	}, expirySourceSQL(kind)+condition, args...)
}

// namespaceIndex has the queries for an index on two columns, one of which is the namespace. The first
// column is called major and the second minor. nextMinor and nextMajor select the oldest row of the next
// key, with the same and with a greater major value. rows selects a page of one key's rows.
type namespaceIndex struct{ nextMinor, nextMajor, rows string }

func newNamespaceIndex(from, major, minor string) namespaceIndex {
	first := "SELECT " + major + ", " + minor + ", namespace, id FROM " + from + major
	order := " ORDER BY " + major + ", " + minor + ", id LIMIT 1"
	return namespaceIndex{
		nextMinor: first + " = ? AND " + minor + " > ?" + order,
		nextMajor: first + " > ?" + order,
		rows:      "SELECT id, length(doc) FROM " + from + major + " = ? AND " + minor + " = ? AND id > ? ORDER BY id LIMIT ?",
	}
}

var (
	runsByNamespace    = newNamespaceIndex("runs INDEXED BY runs_workflow WHERE parent IS NULL AND ", "namespace", "workflow")
	batchesByNamespace = newNamespaceIndex("batches INDEXED BY batches_state WHERE ", "state", "namespace")
)

// EachRunOfDeletedNamespaces calls f, with no lock held, for the top-level runs that deleted
// namespaces left behind.
func (rd *Reader) EachRunOfDeletedNamespaces(ctx context.Context, f func(RowSize) error) error {
	return rd.eachOfDeletedNamespaces(ctx, runsByNamespace, "", f)
}

// EachBatchOfDeletedNamespaces is like EachRunOfDeletedNamespaces for batches.
func (rd *Reader) EachBatchOfDeletedNamespaces(ctx context.Context, f func(RowSize) error) error {
	return rd.eachOfDeletedNamespaces(ctx, batchesByNamespace, int64(math.MinInt64), f)
}

// eachOfDeletedNamespaces calls f for the rows that belong to deleted namespaces. It reads the
// oldest row of each index key, and reads the key's other rows only if that row's namespace was
// deleted. major is the exclusive lower bound for the index's first column.
func (rd *Reader) eachOfDeletedNamespaces(ctx context.Context, index namespaceIndex, major any, f func(RowSize) error) error {
	var minor any
	for {
		var namespace string
		var id job.ID
		scan := func(r database.RowScanner) (bool, error) { return false, r.Scan(&major, &minor, &namespace, &id) }

		// Move to the next key. A query that finds no row leaves id at zero.
		var err error
		if minor != nil {
			err = rd.live.QueryRows(ctx, index.nextMinor, []any{major, minor}, scan)
		}
		if err == nil && id == 0 {
			err = rd.live.QueryRows(ctx, index.nextMajor, []any{major}, scan)
		}
		if err != nil || id == 0 {
			return err
		}

		if !rd.inDeletedNamespace(namespace, id) {
			continue
		}

		// A new namespace may have the same name. Its rows have higher IDs, so stop at the first page that
		// ends with one.
		var after job.ID
		for more := true; more; {
			page, err := rd.rowSizes(ctx, index.rows, major, minor, after, expiryPageSize)
			if err != nil {
				return err
			}
			for _, row := range page {
				after = row.ID
				if !rd.inDeletedNamespace(namespace, row.ID) {
					continue
				}
				if err := f(row); err != nil {
					return err
				}
			}
			more = len(page) == expiryPageSize && rd.inDeletedNamespace(namespace, after)
		}
	}
}
