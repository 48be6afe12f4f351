package runs

import (
	"container/heap"
	"context"
	"math"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

const (
	// ahead is how far the leader looks: runs that wait for longer take no memory.
	ahead = job.Minute
	// aheadEvery is how often it does.
	aheadEvery = 20 * time.Second
	// dueAtOnce is how many of them are read at once.
	dueAtOnce = 1000
	// lookAgain is how long a run waits that could not be looked at.
	lookAgain = 5 * time.Second
)

// due has the runs whose time comes soon.
type due struct {
	mu      sync.Mutex
	soon    wokens
	horizon job.Time // all that come before it are there
	kick    chan struct{}
}

func newDue() *due { return &due{kick: make(chan struct{}, 1)} }

// wokens is a heap, the earliest first.
type wokens []fsm.Woken

func (w wokens) Len() int           { return len(w) }
func (w wokens) Less(i, j int) bool { return w[i].At < w[j].At }
func (w wokens) Swap(i, j int)      { w[i], w[j] = w[j], w[i] }

// Push and Pop implement heap.Interface.
func (w *wokens) Push(x any) { *w = append(*w, x.(fsm.Woken)) } //nolint:forcetypeassert // by this file only

func (w *wokens) Pop() any {
	last := (*w)[len(*w)-1]
	*w = (*w)[:len(*w)-1]
	return last
}

// at has a run looked at when its time comes. The horizon alone would not do: the clock may have been set
// forward since it was reckoned.
func (d *due) at(when, now job.Time, id job.ID) {
	d.mu.Lock()
	first := false
	if when < max(d.horizon, now.Add(ahead)) {
		heap.Push(&d.soon, fsm.Woken{ID: id, At: when})
		first = d.soon[0].ID == id
	}
	d.mu.Unlock()
	if first {
		select {
		case d.kick <- struct{}{}:
		default:
		}
	}
}

// next takes out a run whose time has come, or says how long that takes.
func (d *due) next(now job.Time) (id job.ID, wait time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.soon) == 0 {
		return 0, time.Hour
	}
	if left := d.soon[0].At.Sub(now); left > 0 {
		return 0, min(left.Duration(), time.Second) // the wall clock may jump
	}
	return heap.Pop(&d.soon).(fsm.Woken).ID, 0 //nolint:forcetypeassert // by this file only
}

// lookLater has a run looked at after lookAgain, by no clock that can be set.
func (t *term) lookLater(id job.ID) { time.AfterFunc(lookAgain, func() { t.look(id) }) }

// wait has runs looked at when their time comes.
func (t *term) wait(ctx context.Context, _ uint64) error {
	for {
		id, wait := t.due.next(t.wall())
		if id != 0 {
			t.look(id)
			continue
		}
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			timer.Stop()
			return nil
		case <-t.due.kick:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// lookAhead finds the runs whose time comes soon. First it has those looked at that were told
// something while nobody led.
func (t *term) lookAhead(ctx context.Context, _ uint64) error {
	after := fsm.Woken{}
	for {
		horizon := t.wall() + job.Time(ahead)
		err := t.find(ctx, &after, horizon)
		if err != nil && ctx.Err() == nil {
			t.log.ErrorContext(ctx, "runs that wait not read", obs.Err(err))
		}
		wait := aheadEvery
		if err != nil {
			wait = time.Second
		}
		if !leader.Sleep(ctx, wait) {
			return nil
		}
	}
}

// find reads the runs that have to be looked at behind one, up to a time.
func (t *term) find(ctx context.Context, after *fsm.Woken, horizon job.Time) error {
	t.due.mu.Lock()
	t.due.horizon = horizon // whoever is recorded from now on comes by itself
	t.due.mu.Unlock()
	if err := t.Machine.Flush(ctx); err != nil {
		return err
	}
	for {
		list, err := t.Machine.WokenRuns(ctx, horizon, *after, dueAtOnce)
		if err != nil {
			return err
		}
		now := t.wall()
		for _, x := range list {
			if x.At <= now {
				t.look(x.ID)
			} else {
				t.due.at(x.At, now, x.ID)
			}
			*after = x
		}
		if len(list) < dueAtOnce {
			// All that wait for a time are read again, also those whose time has come: by a clock
			// that is set back it hasn't. Those that had their turn are not among them.
			*after = fsm.Woken{At: job.WakeImmediately, ID: math.MaxInt64}
			return nil
		}
	}
}
