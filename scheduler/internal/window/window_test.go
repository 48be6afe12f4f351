package window

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func drain(w *Window) []job.ID {
	var ids []job.ID
	for j, ok := w.Pop(); ok; j, ok = w.Pop() {
		ids = append(ids, j.ID)
	}
	return ids
}

func TestWindow(t *testing.T) {
	t.Parallel()
	t.Run("orders by priority, then ready time, then ID", func(t *testing.T) {
		w := Window{HoldsAllJobs: true}
		for _, j := range []Job{
			{ID: 1, ReadyAt: 10, Priority: 4},
			{ID: 2, ReadyAt: 5, Priority: 4},
			{ID: 4, ReadyAt: 20, Priority: 9},
			{ID: 3, ReadyAt: 20, Priority: 9},
			{ID: 5, ReadyAt: 1},
		} {
			w.Add(j)
		}
		if got, want := drain(&w), []job.ID{3, 4, 2, 1, 5}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})

	t.Run("does not return removed jobs", func(t *testing.T) {
		w := Window{HoldsAllJobs: true}
		for id := range job.ID(300) {
			w.Add(Job{ID: id + 1, ReadyAt: 1})
		}
		for id := range job.ID(299) {
			w.Remove(id + 1)
		}
		w.Remove(12345)
		if got, want := drain(&w), []job.ID{300}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})

	t.Run("reorders a job whose priority changed", func(t *testing.T) {
		w := Window{HoldsAllJobs: true}
		w.Add(Job{ID: 1, ReadyAt: 1, Priority: 9})
		w.Add(Job{ID: 2, ReadyAt: 1, Priority: 5})
		w.Remove(1)
		w.Add(Job{ID: 1, ReadyAt: 1, Priority: 2})
		if got, want := drain(&w), []job.ID{2, 1}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})

	t.Run("Fill does not overwrite a newer position", func(t *testing.T) {
		w := Window{CoveredThrough: Job{ID: 9, ReadyAt: 5, Priority: 5}}
		w.Add(Job{ID: 1, ReadyAt: 1, Priority: 9})
		w.Fill([]Job{{ID: 1, ReadyAt: 1, Priority: 2}, {ID: 2, ReadyAt: 1, Priority: 4}}, Job{}, true)
		if j, _ := w.Head(); j.ID != 1 || j.Priority != 9 || w.Len() != 2 {
			t.Errorf("head = %+v and Len = %d, want job 1 with priority 9 and Len = 2", j, w.Len())
		}
	})

	t.Run("adding a job again replaces its position", func(t *testing.T) {
		w := Window{HoldsAllJobs: true}
		w.Add(Job{ID: 1, ReadyAt: 1})
		w.Add(Job{ID: 2, ReadyAt: 2})
		w.Add(Job{ID: 1, ReadyAt: 3})
		w.Add(Job{ID: 1, ReadyAt: 3})
		if got, want := drain(&w), []job.ID{2, 1}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})

	t.Run("truncates itself when it grows too large", func(t *testing.T) {
		w := Window{HoldsAllJobs: true}
		perm := rand.New(rand.NewPCG(1, 2)).Perm(6 * MaxCapacity)
		for _, n := range perm {
			w.Add(Job{ID: job.ID(n + 1), ReadyAt: job.Time(n + 1)})
		}
		if w.HoldsAllJobs || w.Len() > 2*MaxCapacity || w.Len() < MaxCapacity {
			t.Fatalf("HoldsAllJobs = %v and Len = %d, want false and between one and two times MaxCapacity", w.HoldsAllJobs, w.Len())
		}
		if w.Add(Job{ID: 1 << 40, ReadyAt: w.CoveredThrough.ReadyAt + 1}) {
			t.Error("Add accepted a job that sorts after CoveredThrough")
		}
		through := int(w.CoveredThrough.ID)
		got := drain(&w)
		for i, id := range got {
			if id != job.ID(i+1) {
				t.Fatalf("got job %[2]d at index %[1]d, want consecutive IDs starting at 1", i, id)
			}
		}
		if len(got) != through {
			t.Errorf("window holds %d jobs, want all %d up to CoveredThrough", len(got), through)
		}
	})

	t.Run("shrinks to a minimum when other windows use the budget", func(t *testing.T) {
		for others, want := range map[int]int{0: MaxCapacity, MaxTotalJobs - MaxCapacity: MaxCapacity, MaxTotalJobs - 1000: 1000, 2 * MaxTotalJobs: minCapacity} {
			usage := &SharedUsage{TotalJobs: others}
			w := Window{HoldsAllJobs: true, Usage: usage}
			for i := range 2*MaxCapacity + 1 {
				w.Add(Job{ID: job.ID(i + 1), ReadyAt: job.Time(i + 1)})
			}
			if w.HoldsAllJobs || w.Len() > 2*want || w.Len() < want/2 || usage.TotalJobs != others+w.Len() {
				t.Errorf("with %d jobs in other windows: Len = %d, want about %d (TotalJobs = %d)", others, w.Len(), want, usage.TotalJobs)
			}
		}
	})

	t.Run("removing jobs releases the shared budget", func(t *testing.T) {
		usage := new(SharedUsage)
		w := Window{HoldsAllJobs: true, Usage: usage}
		for i := range 10 {
			w.Add(Job{ID: job.ID(i + 1), ReadyAt: job.Time(i + 1)})
		}
		w.Add(Job{ID: 1, ReadyAt: 20}) // job 1 is already in the window, so its position changes but the count does not
		w.Remove(2)
		w.Remove(2)
		w.Pop()
		if usage.TotalJobs != 8 {
			t.Errorf("TotalJobs = %d, want 8", usage.TotalJobs)
		}
		w.Clear()
		if usage.TotalJobs != 0 {
			t.Errorf("TotalJobs after Clear = %d, want 0", usage.TotalJobs)
		}
	})

	t.Run("accepts a job with a higher priority than CoveredThrough", func(t *testing.T) {
		w := Window{CoveredThrough: Job{ID: 5, ReadyAt: 5, Priority: 4}}
		if !w.Add(Job{ID: 9, ReadyAt: 9, Priority: 5}) || w.Add(Job{ID: 10, ReadyAt: 9, Priority: 4}) {
			t.Error("want the higher-priority job accepted and the later job of equal priority rejected")
		}
	})

	t.Run("an unfilled window rejects jobs and needs a refill", func(t *testing.T) {
		w := Window{CoveredThrough: BeforeFirst}
		if w.Add(Job{ID: 1, ReadyAt: 1, Priority: job.MaxPriority}) || !w.NeedsRefill() {
			t.Error("before the first Fill, want Add = false and NeedsRefill = true")
		}
	})

	t.Run("HasJobAhead", func(t *testing.T) {
		tests := []struct {
			name     string
			w        Window
			held     []Job
			priority int
			want     bool
		}{
			{"no pending jobs", Window{HoldsAllJobs: true}, nil, 0, false},
			{"job with equal priority in the window", Window{HoldsAllJobs: true}, []Job{{ID: 1, ReadyAt: 1, Priority: 4}}, 4, true},
			{"job with lower priority in the window", Window{HoldsAllJobs: true}, []Job{{ID: 1, ReadyAt: 1, Priority: 3}}, 4, false},
			{"jobs with equal priority in the database", Window{CoveredThrough: Job{Priority: 4}}, nil, 4, true},
			{"jobs with lower priority in the database", Window{CoveredThrough: Job{Priority: 4}}, nil, 5, false},
			{"window not yet filled", Window{CoveredThrough: BeforeFirst}, nil, job.MaxPriority, true},
		}
		for _, tt := range tests {
			t.Run(tt.name, func(t *testing.T) {
				for _, j := range tt.held {
					tt.w.insertOrUpdate(j)
				}
				if got := tt.w.HasJobAhead(tt.priority); got != tt.want {
					t.Errorf("HasJobAhead = %v, want %v", got, tt.want)
				}
			})
		}
	})
}

func TestWindowAgreesWithSortedList(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(3, 4))
	w := Window{HoldsAllJobs: true}
	model := map[job.ID]Job{}
	for range 50_000 {
		switch rnd.IntN(5) {
		case 0, 1:
			j := Job{ID: job.ID(rnd.IntN(500) + 1), ReadyAt: job.Time(rnd.IntN(100) + 1), Priority: int8(rnd.IntN(10))}
			if _, exists := model[j.ID]; exists {
				continue // skip duplicates; the real scheduler removes a job before it adds the job at a new position
			}
			w.Add(j)
			model[j.ID] = j
		case 2:
			id := job.ID(rnd.IntN(500) + 1)
			w.Remove(id)
			delete(model, id)
		default:
			got, ok := w.Pop()
			var want Job
			for _, j := range model {
				if want.ID == 0 || j.Before(want) {
					want = j
				}
			}
			if ok != (want.ID != 0) || ok && (got.ReadyAt != want.ReadyAt || got.ID != want.ID) {
				t.Fatalf("got %+v %v, want %+v", got, ok, want)
			}
			delete(model, want.ID)
		}
		if w.Len() != len(model) {
			t.Fatalf("Len = %d, want %d", w.Len(), len(model))
		}
	}
}

func BenchmarkWindow(b *testing.B) {
	b.Run("add and pop at 4000", func(b *testing.B) {
		w := Window{HoldsAllJobs: true}
		for n := range 4000 {
			w.Add(Job{ID: job.ID(n + 1), ReadyAt: job.Time(n + 1), Priority: 4})
		}
		id := job.ID(5000)
		b.ReportAllocs()
		for b.Loop() {
			id++
			w.Add(Job{ID: id, ReadyAt: job.Time(id), Priority: 4})
			w.Pop()
		}
	})
	b.Run("a job behind a full window", func(b *testing.B) {
		w := Window{CoveredThrough: Job{ID: 5, ReadyAt: 5, Priority: 4}}
		id := job.ID(5000)
		for b.Loop() {
			id++
			w.Add(Job{ID: id, ReadyAt: job.Time(id), Priority: 4})
		}
	})
}
