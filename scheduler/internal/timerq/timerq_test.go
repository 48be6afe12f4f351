package timerq

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestTimersFireInOrder(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(5, 6))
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
						t.Fatalf("PopDue(%d) = nil, want the timer set for %d", now, at)
					}
				}
				continue
			}
			for _, at := range set {
				if at < set[got] {
					t.Fatalf("PopDue returned the timer for %d, want the earlier timer for %d", set[got], at)
				}
			}
			if set[got] > now || got.InHeap() {
				t.Fatalf("got the timer for %d at time %d (InHeap = %t), want an expired timer that is no longer in the heap", set[got], now, got.InHeap())
			}
			delete(set, got)
		}
		if len(q.heap) != len(set) {
			t.Fatalf("heap has %d timers, want %d", len(q.heap), len(set))
		}
	}
}

func TestOnlyAnEarlierTimerWakesTheConsumer(t *testing.T) {
	t.Parallel()
	q := New()
	var first, later, earlier Timer
	q.Set(&first, 10)
	if wait := q.PrepareSleep(4); wait != 6 {
		t.Errorf("PrepareSleep = %d, want 6", wait)
	}
	if q.Set(&later, 20); len(q.WakeupChan()) != 0 {
		t.Error("a later timer woke the consumer")
	}
	if q.Set(&earlier, 5); len(q.WakeupChan()) != 1 {
		t.Error("an earlier timer did not wake the consumer")
	}
}

func TestPostponeIfDue(t *testing.T) {
	t.Parallel()
	var q Queue
	var unset, due, later Timer
	q.Set(&due, 5)
	q.Set(&later, 20)
	for _, tm := range []*Timer{&unset, &due, &later} {
		q.PostponeIfDue(tm, 10, 1)
	}
	if q.PopDue(10) != nil || q.PopDue(11) != &due || q.PopDue(19) != nil || q.PopDue(20) != &later {
		t.Error("want only the expired timer postponed")
	}
}
