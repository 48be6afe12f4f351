package fsm

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// Dead letters are counted in groups as they come and go, so that telling which there are
// costs nothing however many they are.

const (
	// maxErrorPatterns is from how many groups on messages no longer tell groups apart, and
	// maxErrorGroups from how many on there are no new ones.
	maxErrorPatterns = 5_000
	maxErrorGroups   = 10_000
)

func errorGroupSize(g *record.ErrorGroup) int { return 400 + len(g.Message) }

// errorGroupTable is the table of dead-letter groups, with its row count.
type errorGroupTable struct {
	*rowcache.Table[job.Key, record.ErrorGroup]
	stateTable
	count int
}

func newErrorGroupTable(s *state, k *tableSpec, m *tableEnv) stateTable {
	s.errorGroups = new(errorGroupTable)
	s.errorGroups.stateTable = newResidentTable(&s.errorGroups.Table, k, m, errorGroupSize)
	return s.errorGroups
}

func (r *errorGroupTable) load(ctx context.Context, st *store) error {
	err := r.stateTable.load(ctx, st)
	r.Each(func(job.Key, *record.ErrorGroup) { r.count++ })
	return err
}

// assignErrorGroup says to which group a job belongs that is becoming a dead letter, in a row that
// is not stored yet. Other jobs belong to none.
func (a *entryApplier) assignErrorGroup(j *job.Job, pattern string) {
	switch {
	case !j.State.DeadLetter():
		j.ErrorGroup = ""
		return
	case j.ErrorGroup != "" || a.schema < schema.Policies:
		return
	}
	kind := ""
	if j.Error != nil {
		kind = j.Error.Kind
	}
	for _, group := range []struct {
		id   string
		most int
	}{{job.ErrorGroupOf(j.Type, kind, pattern), maxErrorPatterns}, {job.ErrorGroupOf(j.Type, kind, ""), maxErrorGroups}} {
		row, _ := a.errorGroups.Peek(record.ErrorGroupKey(j.QueueKey(), group.id))
		if row != nil || a.errorGroups.count < group.most {
			j.ErrorGroup = group.id
			return
		}
	}
}

// updateErrorGroups counts that a job was old and is next in the groups of dead letters; either
// may be nil.
func (a *entryApplier) updateErrorGroups(old, next *job.Job) {
	if old != nil && old.ErrorGroup != "" {
		key := record.ErrorGroupKey(old.QueueKey(), old.ErrorGroup)
		if row, _ := a.errorGroups.Peek(key); row != nil && row.Count > 1 {
			g := new(*row)
			g.Count--
			a.errorGroups.Put(key, g)
		} else if row != nil {
			a.errorGroups.Remove(key)
			a.errorGroups.count--
		}
	}
	if next == nil || next.ErrorGroup == "" {
		return
	}
	key := record.ErrorGroupKey(next.QueueKey(), next.ErrorGroup)
	g := &record.ErrorGroup{Namespace: next.Namespace, Queue: next.Queue, ID: next.ErrorGroup, Type: next.Type, First: a.now}
	if row, _ := a.errorGroups.Peek(key); row != nil {
		g = new(*row)
	} else {
		a.errorGroups.count++
	}
	g.Count++
	g.Last, g.Newest = a.now, next.ID
	if e := next.Error; e != nil {
		g.Kind, g.Message = e.Kind, record.TruncateDetail(e.Message)
	}
	a.errorGroups.Put(key, g)
}

// updateCounters keeps the counters: a job was old and is next; either may be nil.
func (a *entryApplier) updateCounters(old, next *job.Job) {
	a.state.updateQueueCounts(old, next)
	if a.schema < schema.Policies {
		return
	}
	a.typeCounts.update(old, next, a.now)
	if old != nil && old.ErrorGroup != "" || next != nil && next.ErrorGroup != "" {
		a.updateErrorGroups(old, next)
	}
}

// counterCheck compares what is counted by type and by group with the jobs of a backup.
type counterCheck struct {
	countedAfter job.ID
	types        map[record.QueueTypeKey]*[10]int64
	groups       map[job.Key]int64
}

// loadCounters reads the counters of a backup, before its jobs.
func (c *consistencyChecker) loadCounters(ctx context.Context, s *dbView) error {
	c.counterCheck = counterCheck{countedAfter: math.MaxInt64, types: make(map[record.QueueTypeKey]*[10]int64), groups: make(map[job.Key]int64)}
	if s.version < schema.Policies {
		return nil
	}
	c.counterCheck.countedAfter = 0 // as in typeCountTable.load, if the row that holds it is missing
	err := s.each(ctx, "SELECT queue, type, doc FROM type_counts", func(r resultRow) error {
		var key record.QueueTypeKey
		doc, err := r.scanDoc(&key.Queue, &key.Typ)
		if err != nil {
			return err
		}
		x, err := record.DecodeDoc[record.TypeCounts](doc)
		if err != nil {
			return err
		}
		if key == (record.QueueTypeKey{}) {
			c.counterCheck.countedAfter = x.After
		} else {
			c.counterCheck.types[key] = &x.Counts
		}
		return nil
	})
	if err != nil {
		return err
	}
	return eachNamedDoc(ctx, s, "SELECT name, doc FROM error_groups", func(key job.Key, g *record.ErrorGroup) error {
		c.counterCheck.groups[key] = g.Count
		if record.ErrorGroupKey(job.KeyOf(g.Namespace, g.Queue), g.ID) != key {
			return fmt.Errorf("dead-letter group %.40q has another name", key)
		}
		invalid := g.Count < 1 || !validTimes(g.First, g.Last) || g.Newest > c.lastID
		c.reportKey("dead-letter group", key, problemIf(invalid, "has a count, timestamp or job ID that is out of range"), "redrive or purge its jobs with `orrery dead`")
		return nil
	})
}

// subtractJob takes a job off what is counted.
func (c *counterCheck) subtractJob(j *job.Job) {
	if key := (record.QueueTypeKey{j.QueueKey(), j.Type}); j.ID > c.countedAfter && !j.ExcludedFromTypeCounts && key != (record.QueueTypeKey{}) {
		if c.types[key] == nil {
			c.types[key] = new([10]int64)
		}
		c.types[key][j.State]--
	}
	if j.ErrorGroup != "" {
		c.groups[record.ErrorGroupKey(j.QueueKey(), j.ErrorGroup)]--
	}
}

// reconcileCounters reports the type and dead-letter counters that have a remainder after all jobs
// were subtracted.
func (c *consistencyChecker) reconcileCounters() {
	byName := func(a, b record.QueueTypeKey) int {
		return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Typ, b.Typ))
	}
	for _, key := range slices.SortedFunc(maps.Keys(c.types), byName) {
		excess := *c.types[key]
		if excess == [10]int64{} {
			continue
		}
		c.reportKey("queue", key.Queue, fmt.Sprintf("has wrong job counts for type %.200q", key.Typ), repairByRestore)
		addCorrection(&c.anomalyLog, "type_counts", "queue, type", []any{key.Queue, key.Typ}, func(x *record.TypeCounts) bool {
			x.Namespace, x.Queue = key.Queue.Split()
			x.Type = key.Typ
			for state, n := range excess {
				x.Counts[state] -= n
			}
			return x.Counts != [10]int64{}
		})
	}
	for _, key := range slices.Sorted(maps.Keys(c.groups)) {
		excess := c.groups[key]
		if excess == 0 {
			continue
		}
		c.reportKey("dead-letter group", key, "has a wrong job count", repairByRestore)
		addCorrection(&c.anomalyLog, "error_groups", "name", []any{key}, func(g *record.ErrorGroup) bool {
			if g.ID == "" { // the row is missing
				queue, id, _ := strings.Cut(string(key), " ")
				g.Namespace, g.Queue = job.Key(queue).Split()
				g.ID = id
			}
			g.Count -= excess
			return g.Count > 0
		})
	}
}
