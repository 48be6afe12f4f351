package timerq

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestTimersFireInOrder(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(5, 6)) //nolint:gosec // not a secret
	var q Queue
	all := make([]Timer, 200)
	set := map[*Timer]time.Duration{}
	for range 20_000 {
		tm := &all[rnd.IntN(len(all))]
		switch rnd.IntN(4) {
		case 0, 1:
			at := time.Duration(rnd.IntN(1000) + 1)
			q.Set(tm, at)
			set[tm] = at
		case 2:
			q.Stop(tm)
			delete(set, tm)
		default:
			now := time.Duration(rnd.IntN(1000))
			got := q.PopDue(now)
			if got == nil {
				for _, at := range set {
					if at <= now {
						t.Fatalf("nothing is due at %d, but one is set for %d", now, at)
					}
				}
				continue
			}
			for _, at := range set {
				if at < set[got] {
					t.Fatalf("got %d, but %d is earlier", set[got], at)
				}
			}
			if set[got] > now || got.InHeap() {
				t.Fatalf("got a timer for %d at %d, still set: %t", set[got], now, got.InHeap())
			}
			delete(set, got)
		}
		if len(q.heap) != len(set) {
			t.Fatalf("%d are set, want %d", len(q.heap), len(set))
		}
	}
}

func TestOnlyAnEarlierTimerWakesTheConsumer(t *testing.T) {
	t.Parallel()
	q := New()
	var first, later, earlier Timer
	q.Set(&first, 10)
	if wait := q.PrepareSleep(4); wait != 6 {
		t.Errorf("Rearm = %d, want 6", wait)
	}
	if q.Set(&later, 20); len(q.WakeupChan()) != 0 {
		t.Error("a later timer woke the consumer")
	}
	if q.Set(&earlier, 5); len(q.WakeupChan()) != 1 {
		t.Error("an earlier timer did not wake the consumer")
	}
}
