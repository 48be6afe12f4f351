package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// Flow is how many jobs have ended lately, and since when others wait.
type Flow struct {
	OldestWaitingAt     job.Time `json:"oldest_waiting_at,omitempty,omitzero" doc:"Since when the pending job waits that has waited longest; absent when none waits, and in long lists."`
	CompletedLastMinute int64    `json:"completed_last_minute" doc:"How many jobs have completed in a minute that ended up to ten seconds ago."`
	FailedLastMinute    int64    `json:"failed_last_minute" doc:"How many attempts have failed or timed out in that minute."`
}

// add adds up what has ended.
func (f *Flow) add(x *fsm.TypeCounts, now job.Time) {
	f.CompletedLastMinute += fsm.Recent(x.Completed).LastMinute(now)
	f.FailedLastMinute += fsm.Recent(x.Failed).LastMinute(now)
}

// TypeStats is how the jobs of a type stand.
type TypeStats struct {
	Type   string           `json:"type"`
	Counts map[string]int64 `json:"counts" doc:"How many jobs there are in each state; states without any are left out."`
	Flow
}

// Stats is how the jobs of a namespace stand.
type Stats struct {
	Counts map[string]int64 `json:"counts" doc:"How many jobs there are in each state; states without any are left out."`
	Flow
	Queues    int         `json:"queues" doc:"How many queues there are."`
	Types     []TypeStats `json:"types" doc:"By type, those first of which most are waiting or running; 100 at most."`
	MoreTypes int         `json:"more_types,omitempty" doc:"How many types are left out."`
	Uncounted int64       `json:"uncounted,omitempty" doc:"How many jobs are in counts and in no type: those from before types were counted, and those of types beyond the 20,000th."`
}

// mostTypes is how many types an answer has.
const mostTypes = 100

// statsResource is all of the API that is about how things stand.
func (a *API) statsResource() resource {
	return resource{
		tag: "stats", doc: "How much waits, how long, and how much gets done.",
		routes: []route{{
			method: http.MethodGet, path: "/v1/stats", id: "getStats", tag: "stats", permission: access.View,
			summary: "See how the jobs stand, by type",
			doc:     "From counters that are kept as jobs go their way: it costs the same however many jobs there are.",
			params:  readParams(),
			answers: []answer{{status: http.StatusOK, doc: "Counts, and what has ended in the last minute.", body: typeOf[Stats]()}},
			curl:    `$ORRERY/v1/stats`,
			handle:  a.getStats,
		}, a.overviewRoute()},
	}
}

// countsOf are counts by the names of the states.
func countsOf(counts *[10]int64) map[string]int64 {
	named := map[string]int64{}
	for _, s := range job.States {
		if n := counts[s]; n != 0 {
			named[s.String()] = n
		}
	}
	return named
}

func (a *API) getStats(w *response, r *http.Request, q *query) error {
	if _, err := accept(r, typeJSON); err != nil {
		return err
	}
	if err := a.fresh(r.Context(), w, q, false); err != nil {
		return err
	}
	var counts [10]int64
	var s Stats
	seeks := &ages{a: a, left: mostAges}
	for _, info := range a.machine.AllQueues() {
		if info.Namespace != w.namespace {
			continue
		}
		if !info.Removed {
			s.Queues++
		}
		for state, n := range info.Counts {
			counts[state] += n
			s.Uncounted += n
		}
		s.OldestWaitingAt = older(s.OldestWaitingAt, seeks.queue(r.Context(), &info))
	}
	s.Counts = countsOf(&counts)
	types := a.machine.TypeCounts(w.namespace)
	for i := range types {
		for _, n := range types[i].Counts {
			s.Uncounted -= n
		}
	}
	// Both were read one after the other, while jobs came and went.
	s.Uncounted = max(0, s.Uncounted)
	s.Types, s.MoreTypes, s.Flow = a.showTypes(r.Context(), types, seeks, s.Flow)
	if seeks.err != nil {
		return seeks.err
	}
	return a.reply(w, http.StatusOK, &s)
}

// showTypes adds up the counters of types over their queues, and into a sum of all.
func (a *API) showTypes(ctx context.Context, types []fsm.TypeCounts, seeks *ages, sum Flow) (list []TypeStats, more int, _ Flow) {
	now := job.TimeOf(time.Now())
	slices.SortStableFunc(types, func(a, b fsm.TypeCounts) int { return cmp.Compare(a.Type, b.Type) })
	type total struct {
		from   []fsm.TypeCounts
		counts [10]int64
		open   int64
	}
	var totals []total
	for i := range types {
		x := &types[i]
		sum.add(x, now)
		if i == 0 || types[i-1].Type != x.Type {
			totals = append(totals, total{})
		}
		t := &totals[len(totals)-1]
		t.from = append(t.from, *x)
		for state, n := range x.Counts {
			t.counts[state] += n
			if !job.State(state).Terminal() { //nolint:gosec // an index of ten
				t.open += n
			}
		}
	}
	slices.SortStableFunc(totals, func(a, b total) int { return cmp.Compare(b.open, a.open) })
	list = []TypeStats{}
	for _, t := range totals[:min(len(totals), mostTypes)] {
		one := TypeStats{Type: t.from[0].Type, Counts: countsOf(&t.counts)}
		for i := range t.from {
			one.add(&t.from[i], now)
			one.OldestWaitingAt = older(one.OldestWaitingAt, seeks.typ(ctx, &t.from[i]))
		}
		list = append(list, one)
	}
	return list, len(totals) - len(list), sum
}

func older(a, b job.Time) job.Time {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// mostAges is how many queues, or types of queues, an answer finds the oldest job of.
const mostAges = 200

// ages looks up how old what waits is, while there are looks left. The first error stays.
type ages struct {
	a    *API
	left int
	err  error
}

func (g *ages) look(waiting int64, f func() (job.Time, error)) job.Time {
	if g.err != nil || g.left == 0 || waiting == 0 {
		return 0
	}
	g.left--
	at, err := f()
	if err != nil && !errors.Is(err, context.Canceled) {
		g.err = err
	}
	return at
}

// oldestSeeks bounds what the question costs how old the oldest job of a queue or a type is.
const oldestSeeks = 100

func (g *ages) queue(ctx context.Context, q *fsm.QueueInfo) job.Time {
	return g.look(q.Waiting(), func() (job.Time, error) { return g.a.machine.OldestReady(ctx, q.Key(), oldestSeeks) })
}

func (g *ages) typ(ctx context.Context, x *fsm.TypeCounts) job.Time {
	return g.look(x.Counts[job.Pending], func() (job.Time, error) {
		return g.a.machine.OldestOfType(ctx, job.KeyOf(x.Namespace, x.Queue), x.Type, oldestSeeks)
	})
}
