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
)

// Dead letters are counted in groups as they come and go, so that telling which there are
// costs nothing however many they are.

const (
	// mostPatterns is from how many groups on messages no longer tell groups apart, and
	// mostGroups from how many on there are no new ones.
	mostPatterns = 5_000
	mostGroups   = 10_000
)

func errorGroupWeight(g *ErrorGroup) int { return 400 + len(g.Message) }

// errorGroupRows is the table of dead-letter groups, with its row count.
type errorGroupRows struct {
	*rowcache.Table[job.Key, ErrorGroup]
	rowKind
	count int
}

func beginErrorGroups(s *state, k *kind, m *memory) rowKind {
	s.errors = new(errorGroupRows)
	s.errors.rowKind = resident(&s.errors.Table, k, m, errorGroupWeight)
	return s.errors
}

func (r *errorGroupRows) load(ctx context.Context, st *store) error {
	err := r.rowKind.load(ctx, st)
	r.Each(func(job.Key, *ErrorGroup) { r.count++ })
	return err
}

// groupKey is that of a group of dead letters of a queue. Names of queues hold no blanks.
func groupKey(queue job.Key, group string) job.Key { return queue + job.Key(" "+group) }

// groupError says to which group a job belongs that is becoming a dead letter, in a row that
// is not stored yet. Other jobs belong to none.
func (a *apply) groupError(j *job.Job, pattern string) {
	switch {
	case !j.State.DeadLetter():
		j.ErrorGroup = ""
		return
	case j.ErrorGroup != "" || a.schema < schemaPolicies:
		return
	}
	kind := ""
	if j.Error != nil {
		kind = j.Error.Kind
	}
	for _, group := range []struct {
		id   string
		most int
	}{{job.ErrorGroupOf(j.Type, kind, pattern), mostPatterns}, {job.ErrorGroupOf(j.Type, kind, ""), mostGroups}} {
		row, _ := a.errors.Peek(groupKey(j.QueueKey(), group.id))
		if row != nil || a.errors.count < group.most {
			j.ErrorGroup = group.id
			return
		}
	}
}

// countErrors counts that a job was old and is next in the groups of dead letters; either
// may be nil.
func (a *apply) countErrors(old, next *job.Job) {
	if old != nil && old.ErrorGroup != "" {
		key := groupKey(old.QueueKey(), old.ErrorGroup)
		if row, _ := a.errors.Peek(key); row != nil && row.Count > 1 {
			g := new(*row)
			g.Count--
			a.errors.Put(key, g)
		} else if row != nil {
			a.errors.Remove(key)
			a.errors.count--
		}
	}
	if next == nil || next.ErrorGroup == "" {
		return
	}
	key := groupKey(next.QueueKey(), next.ErrorGroup)
	g := &ErrorGroup{Namespace: next.Namespace, Queue: next.Queue, ID: next.ErrorGroup, Type: next.Type, First: a.now}
	if row, _ := a.errors.Peek(key); row != nil {
		g = new(*row)
	} else {
		a.errors.count++
	}
	g.Count++
	g.Last, g.Newest = a.now, next.ID
	if e := next.Error; e != nil {
		g.Kind, g.Message = e.Kind, detail(e.Message)
	}
	a.errors.Put(key, g)
}

// move keeps the counters: a job was old and is next; either may be nil.
func (a *apply) move(old, next *job.Job) {
	a.state.move(old, next)
	if a.schema < schemaPolicies {
		return
	}
	a.typeCounts.move(old, next, a.now)
	if old != nil && old.ErrorGroup != "" || next != nil && next.ErrorGroup != "" {
		a.countErrors(old, next)
	}
}

// counters compares what is counted by type and by group with the jobs of a backup.
type counters struct {
	after  job.ID
	types  map[typeKey]*[10]int64
	groups map[job.Key]int64
}

// readCounters reads the counters of a backup, before its jobs.
func (c *crossCheck) readCounters(ctx context.Context, s *contents) error {
	c.counters = counters{after: math.MaxInt64, types: make(map[typeKey]*[10]int64), groups: make(map[job.Key]int64)}
	if s.version < schemaPolicies {
		return nil
	}
	c.counters.after = 0 // as in typeTable.load, if the row that holds it is missing
	err := s.each(ctx, "SELECT queue, type, doc FROM type_counts", func(r row) error {
		var key typeKey
		doc, err := r.scanDoc(&key.queue, &key.typ)
		if err != nil {
			return err
		}
		x, err := decodeDoc[TypeCounts](doc)
		if err != nil {
			return err
		}
		if key == (typeKey{}) {
			c.counters.after = x.After
		} else {
			c.counters.types[key] = &x.Counts
		}
		return nil
	})
	if err != nil {
		return err
	}
	return named(ctx, s, "SELECT name, doc FROM error_groups", func(key job.Key, g *ErrorGroup) error {
		c.counters.groups[key] = g.Count
		if groupKey(job.KeyOf(g.Namespace, g.Queue), g.ID) != key {
			return fmt.Errorf("dead-letter group %.40q has another name", key)
		}
		invalid := g.Count < 1 || !areTimes(g.First, g.Last) || g.Newest > c.lastID
		c.reportKey("dead-letter group", key, when(invalid, "has a count, timestamp or job ID that is out of range"), "redrive or purge its jobs with `orrery dead`")
		return nil
	})
}

// take takes a job off what is counted.
func (c *counters) take(j *job.Job) {
	if key := (typeKey{j.QueueKey(), j.Type}); j.ID > c.after && !j.ExcludedFromTypeCounts && key != (typeKey{}) {
		if c.types[key] == nil {
			c.types[key] = new([10]int64)
		}
		c.types[key][j.State]--
	}
	if j.ErrorGroup != "" {
		c.groups[groupKey(j.QueueKey(), j.ErrorGroup)]--
	}
}

// balanceCounters reports the type and dead-letter counters that have a remainder after all jobs
// were subtracted.
func (c *crossCheck) balanceCounters() {
	byName := func(a, b typeKey) int { return cmp.Or(cmp.Compare(a.queue, b.queue), cmp.Compare(a.typ, b.typ)) }
	for _, key := range slices.SortedFunc(maps.Keys(c.types), byName) {
		excess := *c.types[key]
		if excess == [10]int64{} {
			continue
		}
		c.reportKey("queue", key.queue, fmt.Sprintf("has wrong job counts for type %.200q", key.typ), repairByRestore)
		correct(&c.findings, "type_counts", "queue, type", []any{key.queue, key.typ}, func(x *TypeCounts) bool {
			x.Namespace, x.Queue = key.queue.Split()
			x.Type = key.typ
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
		correct(&c.findings, "error_groups", "name", []any{key}, func(g *ErrorGroup) bool {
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
