package fsm

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// DeadGroup is a kind of dead letter: jobs of one type that failed in one way.
type DeadGroup struct {
	// ID selects them, see job.Filter.ErrorGroup; "" for those from before there were
	// groups, which are told apart by the kind of error only.
	ID        string
	Type      string
	ErrorKind string
	// Message is that of the newest.
	Message string
	Count   int64
	// Oldest and Newest are when the first and the last of them ended. Of those with an ID
	// that includes some which are no dead letters any more.
	Oldest, Newest job.Time
	// Last is the newest of them.
	Last job.ID
}

// DeadGroups are groups of dead letters, the largest first.
type DeadGroups struct {
	Groups []DeadGroup
	Total  int64
	// AtLeast means that there was no time to count all.
	AtLeast bool
	// Scanned is how many were looked at one by one, because the maintained counters don't
	// answer for the filter.
	Scanned int64
}

// DeadLetterGroups groups the dead letters that match. Of the filter's states only those of
// dead letters count; none means all of them. Filters by queue, type, error kind and error
// group cost nothing; others take a scan, for most of the time given at most.
func (m *Machine) DeadLetterGroups(ctx context.Context, f JobFilter, most time.Duration) (*DeadGroups, error) {
	asked := f.States
	f.States = nil
	for _, s := range []job.State{job.Failed, job.TimedOut} {
		if amongStates(asked, s) {
			f.States = append(f.States, s)
		}
	}
	g := &deadGroups{byID: make(map[deadKey]*DeadGroup)}
	if len(f.States) == 0 {
		return &g.DeadGroups, nil
	}
	if len(f.States) == 1 || !m.groupsFromCounters(&f, g) {
		if err := m.scanGroups(ctx, &f, g, most); err != nil {
			return nil, err
		}
	}
	for _, x := range g.byID {
		g.Groups = append(g.Groups, *x)
	}
	slices.SortFunc(g.Groups, func(a, b DeadGroup) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Type, b.Type), cmp.Compare(a.ErrorKind, b.ErrorKind), cmp.Compare(a.ID, b.ID))
	})
	return &g.DeadGroups, nil
}

// deadKey tells groups apart.
type deadKey struct{ id, typ, kind string }

type deadGroups struct {
	DeadGroups
	byID map[deadKey]*DeadGroup
}

// add merges x into the group that it belongs to.
func (g *deadGroups) add(x DeadGroup) {
	g.Total += x.Count
	key := deadKey{x.ID, x.Type, x.ErrorKind}
	old := g.byID[key]
	if old == nil {
		g.byID[key] = &x
		return
	}
	old.Count += x.Count
	old.Oldest = min(old.Oldest, x.Oldest)
	if x.Newest > old.Newest || x.Newest == old.Newest && x.Last > old.Last {
		old.Newest, old.Last, old.Message = x.Newest, x.Last, x.Message
	}
}

// groupsFromCounters does it without looking at a job; false when the filter asks for more
// than the counters know, or when there are dead letters from before there were groups.
func (m *Machine) groupsFromCounters(f *JobFilter, g *deadGroups) bool {
	beyond := *f
	beyond.States, beyond.Queues, beyond.Types, beyond.ErrorKinds, beyond.ErrorGroup = nil, nil, nil, nil, ""
	if beyond.String() != "" || m.SchemaVersion() < schemaPolicies {
		return false
	}
	m.gate.RLock()
	defer m.gate.RUnlock()
	m.applyMu.Lock() // both kinds of counters between the same two entries
	defer m.applyMu.Unlock()
	ungrouped := int64(0)
	for _, q := range m.state.queues.byKey {
		ungrouped += q.counts[job.Failed].Load() + q.counts[job.TimedOut].Load()
	}
	m.state.errors.Each(func(_ job.Key, x *ErrorGroup) {
		ungrouped -= x.Count
		if x.Namespace == f.Namespace && amongTexts(f.Queues, x.Queue) && amongTexts(f.Types, x.Type) &&
			amongTexts(f.ErrorKinds, x.Kind) && (f.ErrorGroup == "" || f.ErrorGroup == x.ID) {
			g.add(DeadGroup{
				ID: x.ID, Type: x.Type, ErrorKind: x.Kind, Message: x.Message, Count: x.Count, Oldest: x.First, Newest: x.Last, Last: x.Newest,
			})
		}
	})
	if ungrouped != 0 {
		*g = deadGroups{byID: make(map[deadKey]*DeadGroup)}
	}
	return ungrouped == 0
}

func amongTexts(list []string, s string) bool { return len(list) == 0 || slices.Contains(list, s) }

// scanGroups looks at the dead letters one by one.
func (m *Machine) scanGroups(ctx context.Context, f *JobFilter, g *deadGroups, most time.Duration) error {
	x := &search{filter: f, most: 1000, bytes: pageBytes}
	if most > 0 {
		x.until = time.Now().Add(most)
	}
	return m.searching(ctx, x, func() error {
		for {
			j, _, more, err := x.next(ctx)
			if err != nil || !more {
				return err
			}
			if j != nil {
				g.Scanned++
				one := DeadGroup{ID: j.ErrorGroup, Type: j.Type, Count: 1, Oldest: j.FinishedAt, Newest: j.FinishedAt, Last: j.ID}
				if j.Error != nil {
					one.ErrorKind, one.Message = j.Error.Kind, detail(j.Error.Message)
				}
				g.add(one)
			}
			if j == nil || x.over() {
				g.AtLeast = true
				return nil
			}
		}
	})
}
