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
)

// crossCheck compares the rows of a database with one another: what one table says of another
// must be so. Keys and columns have no checksums, and whoever has changed the rows of a backup
// can make its digest fit (it is no signature). A row that apply relies on and that isn't there
// would stop every node.
type crossCheck struct {
	index  uint64 // of the newest log entry that the rows can know
	lastID job.ID

	queues    map[job.Key]*[10]int64 // jobs by state
	schedules map[job.Key]*openCount
	batches   map[job.ID]*job.StateCounts // what each counts
	workflows map[job.Key]*job.Workflow   // with what they count and was not found yet
	keys      tally                       // of the jobs that have one, and the table
	ties      tally                       // of the jobs that others wait for, and those others
	heads     tally                       // of the attempts that have a log, and the table
	chunks    tally                       // of the heads, and the table
	counters
	findings
}

// openCount is what a schedule says of its open jobs that was not found yet.
type openCount struct {
	id     job.ID
	open   int64
	listed []job.ID
	found  []job.ID // those of listed that are open
}

// tally compares two collections of which neither is kept: nothing is left when one side
// has added what the other has taken away. Its hash has a seed that nobody knows.
type tally struct {
	n   int64
	sum uint64
}

var tallySeed = maphash.MakeSeed()

func add[T comparable](t *tally, x T) {
	t.n++
	t.sum += maphash.Comparable(tallySeed, x)
}

func subtract[T comparable](t *tally, x T) {
	t.n--
	t.sum -= maphash.Comparable(tallySeed, x)
}

// keyOfJob is an idempotency key with its job.
type keyOfJob struct {
	key job.Key
	job job.ID
}

// chunkSum is what a log's head says of a chunk, and what the chunk shows.
type chunkSum struct {
	id       int64
	fence    job.Fence
	lines    int
	bytes    int
	cut      int64
	cutBytes int64
	before   int64 // lines, cut ones included
	last     int64 // line's number
}

// inspect checks the rows as of a log index. It returns their anomalies, or an error if they are
// corrupt.
func (s *contents) inspect(ctx context.Context, index uint64) (*findings, error) {
	c := &crossCheck{index: index, queues: make(map[job.Key]*[10]int64), schedules: make(map[job.Key]*openCount), batches: make(map[job.ID]*job.StateCounts)}
	if err := c.run(ctx, s); err != nil {
		return nil, err
	}
	return new(c.findings), nil
}

func (c *crossCheck) run(ctx context.Context, s *contents) error {
	if err := s.QueryRowContext(ctx, "SELECT last_id FROM meta").Scan(&c.lastID); err != nil {
		return err
	}
	if c.lastID.RaftGroup() != 0 {
		return fmt.Errorf("the newest id is %d, which is of another group of nodes", c.lastID)
	}
	if err := s.checkKeys(ctx); err != nil {
		return err
	}
	if err := s.checkYoung(ctx); err != nil {
		return err
	}
	for _, read := range []func(context.Context, *contents) error{
		c.readNamespaces, c.readTypes, c.readSchedules, c.readTicks, c.readBatches, c.readCounters, c.readJobs, c.readQueues, c.readKeys, c.readHeads, c.readChunks,
		c.readAgents, c.readTwins, c.readWorkflows, c.readRuns, c.readLimits, c.readSticky, c.readSettings, c.readOperations, c.readRequests,
	} {
		if err := read(ctx, s); err != nil {
			return err
		}
	}
	return c.balance()
}

// checkKeys refuses rows whose key should be a text and is none. SQLite takes it for another
// one, and Go for the same: such a row could neither be replaced nor deleted.
func (s *contents) checkKeys(ctx context.Context) error {
	for i := range kinds {
		k := &kinds[i]
		if k.since > s.version {
			continue
		}
		for column := range strings.SplitSeq(k.key, ", ") {
			query := fmt.Sprintf(`SELECT count(*) FROM pragma_table_info('%s') AS c WHERE c.name = '%s' AND c.type = 'TEXT'
				AND EXISTS (SELECT 1 FROM %[1]s WHERE typeof(%[2]s) <> 'text')`, k.name, column)
			var wrong int
			if err := s.QueryRowContext(ctx, query).Scan(&wrong); err != nil {
				return err
			}
			if wrong > 0 {
				return fmt.Errorf("%s has a row whose %s is no text", k.name, column)
			}
		}
	}
	return nil
}

// balance says what was added on one side only.
func (c *crossCheck) balance() error {
	for _, x := range []struct {
		tally tally
		text  string
	}{
		{c.keys, "the idempotency keys are not those of the jobs"},
		{c.heads, "the logs are not those of the attempts"},
		{c.chunks, "the chunks of the logs are not those that the logs name"},
	} {
		if x.tally != (tally{}) {
			return errors.New(x.text)
		}
	}
	if c.ties != (tally{}) {
		c.report("job dependencies", "are not recorded on both jobs, so a job may wait forever",
			"find waiting jobs with `orrery job ls --state scheduled`, and promote or cancel those whose dependencies have finished")
	}
	c.balanceCounters()
	c.balanceSchedules()
	c.balanceRuns()
	c.balanceBatches()
	return nil
}

func (c *crossCheck) balanceSchedules() {
	for _, key := range slices.Sorted(maps.Keys(c.schedules)) {
		if s := c.schedules[key]; s.open != 0 || len(s.found) != len(s.listed) {
			c.reportKey("schedule", key, "has the wrong count or list of open jobs", repairByRestore)
			correct(&c.findings, "schedules", "name", []any{key}, func(x *job.Schedule) bool {
				x.Open, x.OpenJobs = x.Open-s.open, slices.Sorted(slices.Values(s.found))
				return true
			})
		}
	}
}

func (c *crossCheck) readJobs(ctx context.Context, s *contents) error {
	return s.checkColumns(ctx, func(j *job.Job) error {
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
		c.countJob(j)
		c.counters.take(j)
		if j.IdempotencyKey != "" {
			add(&c.keys, keyOfJob{job.KeyOf(j.Namespace, j.IdempotencyKey), j.ID})
		}
		c.readTies(j)
		for i := range j.Attempts {
			if j.Attempts[i].HasLog {
				add(&c.heads, attemptKey{j.ID, j.Attempts[i].Fence})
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

// readTies adds what a job and others must agree on.
func (c *crossCheck) readTies(j *job.Job) {
	type tie struct{ on, job job.ID }
	if j.State == job.Scheduled {
		for _, id := range j.WaitingFor {
			subtract(&c.ties, tie{id, j.ID})
		}
	}
	if j.Relations == nil {
		return
	}
	for _, id := range slices.Concat(j.Relations.Dependents, j.Relations.AwaitingRetry) {
		add(&c.ties, tie{j.ID, id})
	}
	if j.Relations.DedupKey != "" && heldUntil(j) == 0 {
		add(&c.keys, keyOfJob{job.KeyOf(j.Namespace, j.Relations.DedupKey), j.ID})
	}
}

func (c *crossCheck) readQueues(ctx context.Context, s *contents) error {
	recount := func(key job.Key, counts [10]int64) {
		c.reportKey("queue", key, "has wrong job counts", repairByRestore)
		correct(&c.findings, "queues", "name", []any{key}, func(q *QueueInfo) bool {
			q.Namespace, q.Name = key.Split()
			q.Counts = counts
			return true
		})
	}
	err := named(ctx, s, "SELECT name, doc FROM queues", func(key job.Key, q *QueueInfo) error {
		if q.Key() != key {
			return fmt.Errorf("queue %.40q has another name", key)
		}
		c.reportKey("queue", key, invalidInput(q.Retention.Validate("/retention")), "set it again with `orrery queue retention`")
		c.reportKey("queue", key, when(!areTimes(q.PausedAt, q.PausedUntil), problemTimestamp), "run `orrery queue resume`")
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

func (c *crossCheck) readKeys(ctx context.Context, s *contents) error {
	return s.each(ctx, "SELECT key, job, hash FROM keys", func(r row) error {
		var key any // text, which a string could be read from a number as well
		var row keyRow
		if err := r.Scan(&key, &row.Job, &row.Hash); err != nil {
			return err
		}
		text, _ := key.(string)
		if _, name := job.Key(text).Split(); name != "" && name[0] == claimMark && row.until() != 0 {
			return nil // a job that had it before may still name it
		}
		subtract(&c.keys, keyOfJob{job.Key(text), row.Job})
		return nil
	})
}

func (c *crossCheck) readHeads(ctx context.Context, s *contents) error {
	return s.each(ctx, "SELECT job, fence, doc FROM log_heads", func(r row) error {
		var k attemptKey
		doc, err := r.scanDoc(&k.job, &k.fence)
		if err != nil {
			return err
		}
		h, err := decodeDoc[logHead](doc)
		if err != nil {
			return err
		}
		subtract(&c.heads, k)
		if !c.head(h, k.fence) {
			return fmt.Errorf("the log of job %d does not count its own lines", k.job)
		}
		return nil
	})
}

// head reports whether a log's numbers agree with each other, and adds its chunks.
func (c *crossCheck) head(h *logHead, fence job.Fence) bool {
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
		add(&c.chunks, chunkSum{x.ID, fence, x.Lines, x.Bytes, x.Cut, x.CutBytes, before, last})
	}
	return last == h.LastSeq && sizes[0] == h.HeadBytes && sizes[1] == h.TailBytes
}

func (c *crossCheck) readChunks(ctx context.Context, s *contents) error {
	return s.each(ctx, "SELECT id, doc FROM log_chunks", func(r row) error {
		var id int64
		doc, err := r.scanDoc(&id)
		if err != nil {
			return err
		}
		x, err := decodeDoc[job.LogChunk](doc)
		if err != nil {
			return err
		}
		sum := chunkSum{id: id, fence: x.Fence, lines: len(x.Lines)}
		for i := range x.Lines {
			line := &x.Lines[i]
			if i == 0 {
				sum.before = line.Seq - 1 - line.DroppedLines
			} else if line.Seq != sum.last+1+line.DroppedLines {
				return fmt.Errorf("chunk %d of a log lacks lines before line %d", id, line.Seq)
			}
			sum.last = line.Seq
			sum.bytes += len(line.Text) + lineBytes
			sum.cut += line.DroppedLines
			sum.cutBytes += line.DroppedBytes
		}
		subtract(&c.chunks, sum)
		return nil
	})
}

// named calls f for the rows of a table whose key is a text, and its document.
func named[T any, P document[T]](ctx context.Context, s *contents, query string, f func(job.Key, *T) error) error {
	return s.each(ctx, query, func(r row) error {
		var key job.Key
		doc, err := r.scanDoc(&key)
		if err != nil {
			return err
		}
		x, err := decodeDoc[T, P](doc)
		if err != nil {
			return err
		}
		return f(key, x)
	})
}
