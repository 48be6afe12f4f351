package fsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// consistencyChecker compares the rows of a database with one another: what one table says of another
// must be so. Keys and columns have no checksums, and whoever has changed the rows of a backup
// can make its digest fit (it is no signature). A row that apply relies on and that isn't there
// would stop every node.
type consistencyChecker struct {
	index  uint64 // of the newest log entry that the rows can know
	lastID job.ID

	queues       map[job.Key]*[10]int64 // jobs by state
	schedules    map[job.Key]*scheduleOpenJobs
	batches      map[job.ID]*job.StateCounts // what each counts
	workflows    map[job.Key]*job.Workflow   // with what they count and was not found yet
	keys         multisetHash                // of the jobs that have one, and the table
	dependencies multisetHash                // of the jobs that others wait for, and those others
	logHeads     multisetHash                // of the attempts that have a log, and the table
	logChunks    multisetHash                // of the heads, and the table
	counterCheck
	anomalyLog
}

// scheduleOpenJobs is what a schedule says of its open jobs that was not found yet.
type scheduleOpenJobs struct {
	id     job.ID
	open   int64
	listed []job.ID
	found  []job.ID // those of listed that are open
}

// multisetHash compares two collections of which neither is kept: nothing is left when one side
// has added what the other has taken away. Its hash has a seed that nobody knows.
type multisetHash struct {
	count int64
	sum   uint64
}

var multisetSeed = maphash.MakeSeed()

func addToHash[T comparable](t *multisetHash, x T) {
	t.count++
	t.sum += maphash.Comparable(multisetSeed, x)
}

func subtractFromHash[T comparable](t *multisetHash, x T) {
	t.count--
	t.sum -= maphash.Comparable(multisetSeed, x)
}

// jobKeyPair is an idempotency key with its job.
type jobKeyPair struct {
	key job.Key
	job job.ID
}

// chunkSummary is what a log's head says of a chunk, and what the chunk shows.
type chunkSummary struct {
	id          int64
	fence       job.Fence
	lines       int
	bytes       int
	cut         int64
	cutBytes    int64
	linesBefore int64 // lines, cut ones included
	lastSeq     int64 // line's number
}

// inspect checks the rows as of a log index. It returns their anomalies, or an error if they are
// corrupt.
func (s *dbView) inspect(ctx context.Context, index uint64) (*anomalyLog, error) {
	c := &consistencyChecker{index: index, queues: make(map[job.Key]*[10]int64), schedules: make(map[job.Key]*scheduleOpenJobs), batches: make(map[job.ID]*job.StateCounts)}
	if err := c.run(ctx, s); err != nil {
		return nil, err
	}
	return new(c.anomalyLog), nil
}

func (c *consistencyChecker) run(ctx context.Context, s *dbView) error {
	if err := s.QueryRowContext(ctx, "SELECT last_id FROM meta").Scan(&c.lastID); err != nil {
		return err
	}
	if c.lastID.RaftGroup() != 0 {
		return fmt.Errorf("the newest id is %d, which is of another group of nodes", c.lastID)
	}
	if err := s.checkKeyTypes(ctx); err != nil {
		return err
	}
	if err := s.checkNoStagedJobs(ctx); err != nil {
		return err
	}
	for _, read := range []func(context.Context, *dbView) error{
		c.checkNamespaces, c.checkTypes, c.checkSchedules, c.checkTicks, c.checkBatches, c.loadCounters, c.checkJobs, c.checkQueues, c.checkIdempotencyKeys, c.checkLogHeads, c.checkLogChunks,
		c.checkAgents, c.checkTwins, c.checkWorkflows, c.checkRuns, c.checkLimits, c.checkStickyKeys, c.checkSettings, c.checkOperations, c.checkRequests,
	} {
		if err := read(ctx, s); err != nil {
			return err
		}
	}
	return c.reconcile()
}

// checkKeyTypes refuses rows whose key should be a text and is none. SQLite takes it for another
// one, and Go for the same: such a row could neither be replaced nor deleted.
func (s *dbView) checkKeyTypes(ctx context.Context) error {
	for i := range tables.Specs {
		k := &tables.Specs[i]
		if k.SinceVersion > s.version {
			continue
		}
		for column := range strings.SplitSeq(k.KeyColumns, ", ") {
			query := fmt.Sprintf(`SELECT count(*) FROM pragma_table_info('%s') AS c WHERE c.name = '%s' AND c.type = 'TEXT'
				AND EXISTS (SELECT 1 FROM %[1]s WHERE typeof(%[2]s) <> 'text')`, k.Name, column)
			var wrong int
			if err := s.QueryRowContext(ctx, query).Scan(&wrong); err != nil {
				return err
			}
			if wrong > 0 {
				return fmt.Errorf("%s has a row whose %s is no text", k.Name, column)
			}
		}
	}
	return nil
}

// reconcile says what was added on one side only.
func (c *consistencyChecker) reconcile() error {
	for _, x := range []struct {
		tally multisetHash
		text  string
	}{
		{c.keys, "the idempotency keys are not those of the jobs"},
		{c.logHeads, "the logs are not those of the attempts"},
		{c.logChunks, "the chunks of the logs are not those that the logs name"},
	} {
		if x.tally != (multisetHash{}) {
			return errors.New(x.text)
		}
	}
	if c.dependencies != (multisetHash{}) {
		c.report("job dependencies", "are not recorded on both jobs, so a job may wait forever",
			"find waiting jobs with `orrery job ls --state scheduled`, and promote or cancel those whose dependencies have finished")
	}
	c.reconcileCounters()
	c.reconcileSchedules()
	c.reconcileRuns()
	c.reconcileBatches()
	return nil
}

func (c *consistencyChecker) reconcileSchedules() {
	for _, key := range slices.Sorted(maps.Keys(c.schedules)) {
		if s := c.schedules[key]; s.open != 0 || len(s.found) != len(s.listed) {
			c.reportKey("schedule", key, "has the wrong count or list of open jobs", repairByRestore)
			addCorrection(&c.anomalyLog, "schedules", "name", []any{key}, func(x *job.Schedule) bool {
				x.Open, x.OpenJobs = x.Open-s.open, slices.Sorted(slices.Values(s.found))
				return true
			})
		}
	}
}

func (c *consistencyChecker) checkJobs(ctx context.Context, s *dbView) error {
	return s.checkJobColumns(ctx, func(j *job.Job) error {
		if fault := jobCorruption(j, c.index); fault != "" {
			return fmt.Errorf("job %d %s", j.ID, fault)
		}
		c.reportID("job", "delete", j.Namespace, j.ID, jobAnomaly(j))
		counts := c.queues[j.QueueKey()]
		if counts == nil {
			counts = new([10]int64)
			c.queues[j.QueueKey()] = counts
		}
		counts[j.State]++
		c.subtractFromBatch(j)
		c.counterCheck.subtractJob(j)
		if j.IdempotencyKey != "" {
			addToHash(&c.keys, jobKeyPair{job.KeyOf(j.Namespace, j.IdempotencyKey), j.ID})
		}
		c.tallyRelations(j)
		for i := range j.Attempts {
			if j.Attempts[i].HasLog {
				addToHash(&c.logHeads, record.AttemptKey{Job: j.ID, Fence: j.Attempts[i].Fence})
			}
		}
		// A schedule that was deleted and made anew does not count the jobs of the one before.
		if s := c.schedules[j.ScheduleKey()]; s != nil && j.ID > s.id && !j.State.Terminal() {
			s.open--
			if slices.Contains(s.listed, j.ID) {
				s.found = append(s.found, j.ID)
			}
		}
		return nil
	})
}

// tallyRelations adds what a job and others must agree on.
func (c *consistencyChecker) tallyRelations(j *job.Job) {
	type tie struct{ on, job job.ID }
	if j.State == job.Scheduled {
		for _, id := range j.WaitingFor {
			subtractFromHash(&c.dependencies, tie{id, j.ID})
		}
	}
	if j.Relations == nil {
		return
	}
	for _, id := range slices.Concat(j.Relations.Dependents, j.Relations.AwaitingRetry) {
		addToHash(&c.dependencies, tie{j.ID, id})
	}
	if j.Relations.DedupKey != "" && record.DedupKeyExpiry(j) == 0 {
		addToHash(&c.keys, jobKeyPair{job.KeyOf(j.Namespace, j.Relations.DedupKey), j.ID})
	}
}

func (c *consistencyChecker) checkQueues(ctx context.Context, s *dbView) error {
	recount := func(key job.Key, counts [10]int64) {
		c.reportKey("queue", key, "has wrong job counts", repairByRestore)
		addCorrection(&c.anomalyLog, "queues", "name", []any{key}, func(q *record.QueueInfo) bool {
			q.Namespace, q.Name = key.Split()
			q.Counts = counts
			return true
		})
	}
	err := eachNamedDoc(ctx, s, "SELECT name, doc FROM queues", func(key job.Key, q *record.QueueInfo) error {
		if q.Key() != key {
			return fmt.Errorf("queue %.40q has another name", key)
		}
		c.reportKey("queue", key, validationProblem(q.Retention.Validate("/retention")), "set it again with `orrery queue retention`")
		c.reportKey("queue", key, problemIf(!validTimes(q.PausedAt, q.PausedUntil), problemTimestamp), "run `orrery queue resume`")
		if counts := cmp.Or(c.queues[key], new([10]int64)); q.Counts != *counts {
			recount(key, *counts)
		}
		delete(c.queues, key)
		return nil
	})
	for _, key := range slices.Sorted(maps.Keys(c.queues)) {
		recount(key, *c.queues[key]) // it has jobs but no row
	}
	return err
}

func (c *consistencyChecker) checkIdempotencyKeys(ctx context.Context, s *dbView) error {
	return s.each(ctx, "SELECT key, job, hash FROM keys", func(r database.Row) error {
		var key any // text, which a string could be read from a number as well
		var row record.KeyRow
		if err := r.Scan(&key, &row.Job, &row.Hash); err != nil {
			return err
		}
		text, _ := key.(string)
		if _, name := job.Key(text).Split(); name != "" && name[0] == record.DedupKeyPrefix && row.ExpiresAt() != 0 {
			return nil // a job that had it before may still name it
		}
		subtractFromHash(&c.keys, jobKeyPair{job.Key(text), row.Job})
		return nil
	})
}

func (c *consistencyChecker) checkLogHeads(ctx context.Context, s *dbView) error {
	return s.each(ctx, "SELECT job, fence, doc FROM log_heads", func(r database.Row) error {
		var k record.AttemptKey
		doc, err := r.ScanDoc(&k.Job, &k.Fence)
		if err != nil {
			return err
		}
		h, err := record.DecodeDoc[record.LogHead](doc)
		if err != nil {
			return err
		}
		subtractFromHash(&c.logHeads, k)
		if !c.checkLogHead(h, k.Fence) {
			return fmt.Errorf("the log of job %d does not count its own lines", k.Job)
		}
		return nil
	})
}

// checkLogHead reports whether a log's numbers agree with each other, and adds its chunks.
func (c *consistencyChecker) checkLogHead(h *record.LogHead, fence job.Fence) bool {
	if h.Head < 0 || h.Head > len(h.Chunks) || !h.HeadFull && h.Head != len(h.Chunks) || h.CutLines < 0 ||
		h.CutLines > 0 && h.Head == len(h.Chunks) {
		return false
	}
	last, sizes := int64(0), [2]int64{}
	for i, x := range h.Chunks {
		part := 0
		if i >= h.Head {
			part = 1
		}
		sizes[part] += int64(x.Bytes)
		if i == h.Head {
			last += h.CutLines
		}
		before := last
		last += int64(x.Lines) + x.Cut
		if x.Lines < 1 || x.Cut < 0 || last <= before {
			return false
		}
		addToHash(&c.logChunks, chunkSummary{x.ID, fence, x.Lines, x.Bytes, x.Cut, x.CutBytes, before, last})
	}
	return last == h.LastSeq && sizes[0] == h.HeadBytes && sizes[1] == h.TailBytes
}

func (c *consistencyChecker) checkLogChunks(ctx context.Context, s *dbView) error {
	return s.each(ctx, "SELECT id, doc FROM log_chunks", func(r database.Row) error {
		var id int64
		doc, err := r.ScanDoc(&id)
		if err != nil {
			return err
		}
		x, err := record.DecodeDoc[job.LogChunk](doc)
		if err != nil {
			return err
		}
		sum := chunkSummary{id: id, fence: x.Fence, lines: len(x.Lines)}
		for i := range x.Lines {
			line := &x.Lines[i]
			if i == 0 {
				sum.linesBefore = line.Seq - 1 - line.DroppedLines
			} else if line.Seq != sum.lastSeq+1+line.DroppedLines {
				return fmt.Errorf("chunk %d of a log lacks lines before line %d", id, line.Seq)
			}
			sum.lastSeq = line.Seq
			sum.bytes += len(line.Text) + record.LogLineOverhead
			sum.cut += line.DroppedLines
			sum.cutBytes += line.DroppedBytes
		}
		subtractFromHash(&c.logChunks, sum)
		return nil
	})
}

// eachNamedDoc calls f for the rows of a table whose key is a text, and its document.
func eachNamedDoc[T any, P record.Document[T]](ctx context.Context, s *dbView, query string, f func(job.Key, *T) error) error {
	return s.each(ctx, query, func(r database.Row) error {
		var key job.Key
		doc, err := r.ScanDoc(&key)
		if err != nil {
			return err
		}
		x, err := record.DecodeDoc[T, P](doc)
		if err != nil {
			return err
		}
		return f(key, x)
	})
}

// checkNoStagedJobs refuses a backup with young jobs: none is made with them.
func (s *dbView) checkNoStagedJobs(ctx context.Context) error {
	if s.version < schema.StagedJobs {
		return nil
	}
	return s.each(ctx, "SELECT id FROM young", func(database.Row) error {
		return errors.New("it has jobs outside of their table")
	})
}
