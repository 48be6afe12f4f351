package scheduler

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func drain(w *window) []job.ID {
	var ids []job.ID
	for e, ok := w.pop(); ok; e, ok = w.pop() {
		ids = append(ids, e.id)
	}
	return ids
}

func TestWindow(t *testing.T) {
	t.Parallel()
	t.Run("higher priority comes first, then longer waiting, then the smaller id", func(t *testing.T) {
		w := window{complete: true}
		for _, e := range []pendingJob{
			{id: 1, readyAt: 10, priority: 4},
			{id: 2, readyAt: 5, priority: 4},
			{id: 4, readyAt: 20, priority: 9},
			{id: 3, readyAt: 20, priority: 9},
			{id: 5, readyAt: 1},
		} {
			w.add(e)
		}
		if got, want := drain(&w), []job.ID{3, 4, 2, 1, 5}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})

	t.Run("a removed job does not come", func(t *testing.T) {
		w := window{complete: true}
		for id := range job.ID(300) {
			w.add(pendingJob{id: id + 1, readyAt: 1})
		}
		for id := range job.ID(299) {
			w.remove(id + 1)
		}
		w.remove(12345)
		if got, want := drain(&w), []job.ID{300}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})

	t.Run("a job that got another priority has its new place only", func(t *testing.T) {
		w := window{complete: true}
		w.add(pendingJob{id: 1, readyAt: 1, priority: 9})
		w.add(pendingJob{id: 2, readyAt: 1, priority: 5})
		w.remove(1)
		w.add(pendingJob{id: 1, readyAt: 1, priority: 2})
		if got, want := drain(&w), []job.ID{2, 1}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})

	t.Run("what was read before a job got another place does not undo that", func(t *testing.T) {
		w := window{through: pendingJob{id: 9, readyAt: 5, priority: 5}}
		w.add(pendingJob{id: 1, readyAt: 1, priority: 9})
		w.fill([]pendingJob{{id: 1, readyAt: 1, priority: 2}, {id: 2, readyAt: 1, priority: 4}}, pendingJob{}, true)
		if e, _ := w.head(); e.id != 1 || e.priority != 9 || w.len() != 2 {
			t.Errorf("first is %+v of %d", e, w.len())
		}
	})

	t.Run("a job that comes again has its new place only", func(t *testing.T) {
		w := window{complete: true}
		w.add(pendingJob{id: 1, readyAt: 1})
		w.add(pendingJob{id: 2, readyAt: 2})
		w.add(pendingJob{id: 1, readyAt: 3})
		w.add(pendingJob{id: 1, readyAt: 3})
		if got, want := drain(&w), []job.ID{2, 1}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})

	t.Run("it is cut when it grows too large, and leaves the rest to the database", func(t *testing.T) {
		w := window{complete: true}
		perm := rand.New(rand.NewPCG(1, 2)).Perm(6 * maxWindowSize) //nolint:gosec // not a secret
		for _, n := range perm {
			w.add(pendingJob{id: job.ID(n + 1), readyAt: job.Time(n + 1)})
		}
		if w.complete || w.len() > 2*maxWindowSize || w.len() < maxWindowSize {
			t.Fatalf("complete %v, len %d", w.complete, w.len())
		}
		if w.add(pendingJob{id: 1 << 40, readyAt: w.through.readyAt + 1}) {
			t.Error("took a job from behind its end")
		}
		through := int(w.through.id)
		got := drain(&w)
		for i, id := range got {
			if id != job.ID(i+1) {
				t.Fatalf("place %d has job %d", i, id)
			}
		}
		if len(got) != through {
			t.Errorf("holds %d jobs of the %d up to its end", len(got), through)
		}
	})

	t.Run("where others have much it holds less, but some", func(t *testing.T) {
		for others, want := range map[int]int{0: maxWindowSize, totalWindowSize - maxWindowSize: maxWindowSize, totalWindowSize - 1000: 1000, 2 * totalWindowSize: minWindowSize} {
			room := &windowUsage{used: others}
			w := window{complete: true, usage: room}
			for i := range 2*maxWindowSize + 1 {
				w.add(pendingJob{id: job.ID(i + 1), readyAt: job.Time(i + 1)})
			}
			if w.complete || w.len() > 2*want || w.len() < want/2 || room.used != others+w.len() {
				t.Errorf("where others have %d it holds %d jobs, want about %d, and all have %d", others, w.len(), want, room.used)
			}
		}
	})

	t.Run("what leaves it makes room", func(t *testing.T) {
		room := new(windowUsage)
		w := window{complete: true, usage: room}
		for i := range 10 {
			w.add(pendingJob{id: job.ID(i + 1), readyAt: job.Time(i + 1)})
		}
		w.add(pendingJob{id: 1, readyAt: 20}) // another place
		w.remove(2)
		w.remove(2)
		w.pop()
		if room.used != 8 {
			t.Errorf("counted %d", room.used)
		}
		w.clear()
		if room.used != 0 {
			t.Errorf("counted %d after clear", room.used)
		}
	})

	t.Run("a higher priority is never behind the end", func(t *testing.T) {
		w := window{through: pendingJob{id: 5, readyAt: 5, priority: 4}}
		if !w.add(pendingJob{id: 9, readyAt: 9, priority: 5}) || w.add(pendingJob{id: 10, readyAt: 9, priority: 4}) {
			t.Error("wrong side of the end")
		}
	})

	t.Run("one that knows nothing takes nothing and is hungry", func(t *testing.T) {
		w := window{through: queueStart}
		if w.add(pendingJob{id: 1, readyAt: 1, priority: job.MaxPriority}) || !w.needsRefill() {
			t.Error("took a job before the first read")
		}
	})

	t.Run("ahead of a newcomer is whoever has its priority or a higher one", func(t *testing.T) {
		tests := []struct {
			name     string
			w        window
			held     []pendingJob
			priority int
			want     bool
		}{
			{"nobody waits", window{complete: true}, nil, 0, false},
			{"one of the same priority waits", window{complete: true}, []pendingJob{{id: 1, readyAt: 1, priority: 4}}, 4, true},
			{"one of a lower priority waits", window{complete: true}, []pendingJob{{id: 1, readyAt: 1, priority: 3}}, 4, false},
			{"more wait in the database", window{through: pendingJob{priority: 4}}, nil, 4, true},
			{"lower ones wait in the database", window{through: pendingJob{priority: 4}}, nil, 5, false},
			{"nothing is known", window{through: queueStart}, nil, job.MaxPriority, true},
		}
		for _, tt := range tests {
			t.Run(tt.name, func(t *testing.T) {
				for _, e := range tt.held {
					tt.w.put(e)
				}
				if got := tt.w.hasJobAhead(tt.priority); got != tt.want {
					t.Errorf("got %v", got)
				}
			})
		}
	})
}

func TestWindow_agreesWithASortedList(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(3, 4)) //nolint:gosec // not a secret
	w := window{complete: true}
	model := map[job.ID]pendingJob{}
	for range 50_000 {
		switch rnd.IntN(5) {
		case 0, 1:
			e := pendingJob{id: job.ID(rnd.IntN(500) + 1), readyAt: job.Time(rnd.IntN(100) + 1), priority: int8(rnd.IntN(10))}
			if _, there := model[e.id]; there {
				continue // a waiting job changes its place only by leaving first
			}
			w.add(e)
			model[e.id] = e
		case 2:
			id := job.ID(rnd.IntN(500) + 1)
			w.remove(id)
			delete(model, id)
		default:
			got, ok := w.pop()
			var want pendingJob
			for _, e := range model {
				if want.id == 0 || e.before(want) {
					want = e
				}
			}
			if ok != (want.id != 0) || ok && (got.readyAt != want.readyAt || got.id != want.id) {
				t.Fatalf("got %+v %v, want %+v", got, ok, want)
			}
			delete(model, want.id)
		}
		if w.len() != len(model) {
			t.Fatalf("len %d, want %d", w.len(), len(model))
		}
	}
}

func BenchmarkWindow(b *testing.B) {
	b.Run("add and pop at 4000", func(b *testing.B) {
		w := window{complete: true}
		for n := range 4000 {
			w.add(pendingJob{id: job.ID(n + 1), readyAt: job.Time(n + 1), priority: 4})
		}
		id := job.ID(5000)
		b.ReportAllocs()
		for b.Loop() {
			id++
			w.add(pendingJob{id: id, readyAt: job.Time(id), priority: 4})
			w.pop()
		}
	})
	b.Run("a job behind a full window", func(b *testing.B) {
		w := window{through: pendingJob{id: 5, readyAt: 5, priority: 4}}
		id := job.ID(5000)
		for b.Loop() {
			id++
			w.add(pendingJob{id: id, readyAt: job.Time(id), priority: 4})
		}
	})
}
