package memory

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const quarter = 1 << 20

func TestEachPriorityLeavesRoomForTheNext(t *testing.T) {
	t.Parallel()
	s := NewSemaphore(4 * quarter)
	for _, p := range []Priority{Transfer, Anonymous, Input, Output, Unread} {
		first, second := s.NewCharge(), s.NewCharge()
		if !first.Grow(p, s.Limit(p)-s.Used()) || second.Grow(p, FreeBytes+1) || !second.Grow(p, FreeBytes) {
			t.Errorf("priority %d: want room up to its limit, and then only for a small charge", p)
		}
	}
}

func TestChargeLargerThanTheSemaphore(t *testing.T) {
	t.Parallel()
	s := NewSemaphore(4 * quarter)
	small, large := s.NewCharge(), s.NewCharge()
	small.Grow(Input, quarter)
	if !large.Grow(Input, 5*quarter) || !large.Grow(Input, 6*quarter) || small.Grow(Input, 2*quarter) {
		t.Error("want exactly one charge to exceed the limit")
	}
	if large.Shrink(quarter); s.Used() != 2*quarter {
		t.Errorf("%d bytes are in use, want %d", s.Used(), 2*quarter)
	}
}

func TestWaitersDoNotDeadlock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := NewSemaphore(4 * quarter)
		var all sync.WaitGroup
		for range 4 {
			c := s.NewCharge()
			c.Grow(Unread, quarter)
			all.Go(func() {
				defer c.Release()
				time.Sleep(time.Second)
				if err := c.Wait(t.Context(), 3*quarter); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Second)
			})
		}
		if all.Wait(); s.Used() != 0 {
			t.Errorf("%d bytes were not released", s.Used())
		}
	})
}
