package cluster

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
)

// oneShotBlocker blocks the first goroutine that calls blockIfArmed after armed is set, until
// release is called.
type oneShotBlocker struct {
	armed    atomic.Bool
	released chan struct{}
	release  func()
}

func newOneShotBlocker() *oneShotBlocker {
	b := &oneShotBlocker{released: make(chan struct{})}
	b.release = sync.OnceFunc(func() { close(b.released) })
	return b
}

func (b *oneShotBlocker) blockIfArmed() {
	if b.armed.CompareAndSwap(true, false) {
		<-b.released
	}
}

const stallDetectionWait = (maxStalledChecks + 3) * stallCheckInterval

func TestStuckLeaderStepsDown(t *testing.T) {
	t.Parallel()
	for _, stage := range []string{"preparing", "applying", "processing the results"} {
		runSynctestCase(t, stage, func(t *testing.T) {
			prepare, done := newOneShotBlocker(), newOneShotBlocker()
			c := newMemCluster(t, 3, func(cfg *Config) {
				cfg.PrepareEntry = func([]command.Item) func([]command.Result, error) {
					prepare.blockIfArmed()
					return func([]command.Result, error) { done.blockIfArmed() }
				}
			})
			c.submitJob("1")
			stuck := c.awaitLeader()
			var release func()
			switch stage {
			case "preparing":
				prepare.armed.Store(true)
				release = prepare.release
			case "applying":
				release = stuck.machine.BlockApply()
			default:
				done.armed.Store(true)
				release = done.release
			}
			defer release()
			go stuck.Propose(t.Context(), newSubmitItem("2"))
			time.Sleep(stallDetectionWait)
			if st := stuck.Status(); st.State != "follower" || !strings.HasPrefix(st.StallCause, stage) {
				t.Fatalf("got status %+v, want a follower with a stall cause", st)
			}
			if n := c.logOutput.Count("the write path is stuck"); n != 1 {
				t.Errorf("the stall was logged %d times, want 1", n)
			}
			c.submitJob("3")

			// If the stuck node becomes the leader again, it steps down again.
			_, _ = c.awaitLeader().TransferLeadership(t.Context(), stuck.cfg.ID)
			time.Sleep(3 * stallCheckInterval)
			if st := stuck.Status(); st.State != "follower" {
				t.Fatalf("got status %+v after a transfer to the stuck node, want a follower", st)
			}
			if m, _ := c.member(stuck.cfg.ID); m.Stuck == "" || m.State != "degraded" {
				t.Errorf("got member %+v, want it stuck and degraded", m)
			}

			release()
			time.Sleep(2 * stallCheckInterval)
			if cause := stuck.Status().StallCause; cause != "" {
				t.Errorf("the node is still stuck after the release: %s", cause)
			}
			c.submitJob("4")
			c.awaitConvergence("n1", "n2", "n3")
		})
	}
}

func TestLeaderStepsDownIfPreviousTermIsStuck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lead := newOneShotBlocker()
		defer lead.release()
		c := newMemCluster(t, 3, func(cfg *Config) {
			cfg.OnLeadership = func(ctx context.Context, _ uint64) error { <-ctx.Done(); lead.blockIfArmed(); return nil }
		})
		c.submitJob("1")
		stuck := c.awaitLeader()
		lead.armed.Store(true)
		_, err := stuck.TransferLeadership(t.Context(), "")
		mustSucceed(t, err)
		_, err = c.awaitLeader().TransferLeadership(t.Context(), stuck.cfg.ID)
		mustSucceed(t, err)
		time.Sleep(stallDetectionWait)
		if st := stuck.Status(); st.State != "follower" || !strings.Contains(st.StallCause, "previous term") {
			t.Fatalf("got status %+v, want a follower that is stuck on the previous term", st)
		}
		c.submitJob("2")
	})
}

// Under light load, Apply never waits for a flush, but queries do.
func TestLeaderStepsDownIfOnlyItsFlushHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const limit = maxStalledChecksWithFlush * stallCheckInterval
		c := newMemCluster(t, 3, func(*Config) {})
		c.submitJob("1")
		leader := c.awaitLeader()
		leader.machine.InFlush.Store(true)
		time.Sleep(stallDetectionWait)
		leader.machine.FlushedIndex.Add(1)
		time.Sleep(limit - stallDetectionWait/2)
		if st := leader.Status(); st.State != "leader" || st.StallCause != "" {
			t.Fatalf("got status %+v during consecutive flushes, want a healthy leader", st)
		}
		time.Sleep(stallDetectionWait)
		if st := leader.Status(); st.State != "follower" || st.StallCause == "" {
			t.Fatalf("got status %+v, want a follower with a stall cause", st)
		}
		c.submitJob("2")
	})
}

func TestSlowLeaderKeepsLeading(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		c := newMemCluster(t, 3, func(cfg *Config) {
			cfg.MaxEntryItems = 1
			cfg.PrepareEntry = func([]command.Item) func([]command.Result, error) {
				if slow.Load() {
					time.Sleep((maxStalledChecks - 2) * stallCheckInterval)
				}
				return func([]command.Result, error) {}
			}
		})
		c.submitJob("1")
		leader := c.awaitLeader()
		term := leader.Status().Term

		// A slow write path must not be reported as a stall. Here, commands wait in the queue for
		// much longer than the stall limit, but log entries keep completing.
		slow.Store(true)
		_, err := leader.Propose(t.Context(), newSubmitItem("2"), newSubmitItem("3"), newSubmitItem("4"))
		mustSucceed(t, err)
		slow.Store(false)

		// Apply waits for a long flush.
		leader.machine.InFlush.Store(true)
		time.AfterFunc(3*stallDetectionWait, leader.machine.BlockApply())
		_, err = leader.Propose(t.Context(), newSubmitItem("5"))
		mustSucceed(t, err)

		if st := leader.Status(); st.Term != term || c.logOutput.Count("the write path is stuck") > 0 {
			t.Errorf("got status %+v, want term %d and no logged stall", st, term)
		}
	})
}

func TestStallDetectionThresholds(t *testing.T) {
	t.Parallel()
	for flushing, want := range map[bool]int{false: maxStalledChecks, true: maxStalledChecksWithFlush} {
		var a stageActivity
		a.enter()
		s := writeStage{sampleProgress: a.sample}
		checks := 0
		for !s.checkStuck(flushing) && checks <= want {
			checks++
		}
		if checks != want {
			t.Errorf("flushing=%v: stuck after %d checks, want %d", flushing, checks, want)
		}
	}
}
