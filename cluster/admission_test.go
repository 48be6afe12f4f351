package cluster

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm/command"
)

// admissionHarness steps an admissionControl through its periodic checks. It simulates a leader
// that writes 100 entries of 10 KB per check, and one follower.
type admissionHarness struct {
	*admissionControl
	currentSample        logPositionSample
	queuedCommands       uint64
	followerAppliedIndex uint64
	followerAlive        bool
	followerStopping     bool
	limits               followerLagLimits
}

func newAdmissionHarness() *admissionHarness {
	h := &admissionHarness{
		admissionControl: newAdmissionControl(nodeDeps{}), followerAlive: true, currentSample: logPositionSample{at: time.Unix(1000, 0)},
		limits: followerLagLimits{maxLagEntries: 1000, maxLagBytes: 50 << 20, catchUpGrace: 30 * time.Second},
	}
	h.tick(0)
	return h
}

// tick advances time by one check interval, during which the follower applies the given number of
// entries.
func (h *admissionHarness) tick(applies uint64) {
	h.currentSample.at = h.currentSample.at.Add(admissionCheckInterval)
	h.currentSample.lastIndex += 100
	h.currentSample.totalLogBytes += 100 * 10_000
	h.followerAppliedIndex = min(h.followerAppliedIndex+applies, h.currentSample.lastIndex)
	h.admissionControl.updateThrottle(h.currentSample, h.queuedCommands, []membership.Follower{{
		Server: api.Server{ID: "n2", Voter: true}, Alive: h.followerAlive, LastContact: h.currentSample.at, LastReport: membership.StatusReport{AppliedIndex: h.followerAppliedIndex, Stopping: h.followerStopping},
	}}, h.limits)
}

func TestAdmissionThrottlesOnFollowerLag(t *testing.T) {
	t.Parallel()
	t.Run("no throttling while the follower keeps up", func(t *testing.T) {
		h := newAdmissionHarness()
		for range 1000 {
			if h.tick(100); h.throttlingNewJobs.Load() {
				t.Fatal("throttling started unexpectedly")
			}
		}
	})
	t.Run("throttles until a lagging follower has caught up", func(t *testing.T) {
		h := newAdmissionHarness()
		for n := 0; !h.throttlingNewJobs.Load(); n++ {
			if h.tick(50); n > 50 {
				t.Fatal("throttling did not start")
			}
		}
		if behind := h.currentSample.lastIndex - h.followerAppliedIndex; behind < 1000 || behind > 1200 {
			t.Errorf("throttling started at a lag of %d entries, want 1000 to 1200", behind)
		}
		for n := 0; h.throttlingNewJobs.Load(); n++ {
			if h.tick(150); n > 50 {
				t.Fatal("throttling did not stop")
			}
		}
		if behind := h.currentSample.lastIndex - h.followerAppliedIndex; behind > 500 {
			t.Errorf("throttling stopped at a lag of %d entries, want at most 500", behind)
		}
	})
	t.Run("throttles on lag in bytes", func(t *testing.T) {
		h := newAdmissionHarness()
		h.limits.maxLagBytes = 1 << 20
		for n := 0; !h.throttlingNewJobs.Load(); n++ {
			if h.tick(50); n > 50 {
				t.Fatal("throttling did not start")
			}
		}
		if behind := h.currentSample.lastIndex - h.followerAppliedIndex; behind > 400 {
			t.Errorf("throttling started at a lag of %d entries, want at most 400", behind)
		}
	})
	t.Run("throttles for a returning follower only if it catches up slowly", func(t *testing.T) {
		h := newAdmissionHarness()
		for range 100 {
			h.tick(100)
		}
		h.followerAlive = false
		for range 400 {
			if h.tick(0); h.throttlingNewJobs.Load() {
				t.Fatal("throttling started for a dead follower")
			}
		}
		h.followerAlive = true
		for h.followerAppliedIndex < h.currentSample.lastIndex {
			if h.tick(3000); h.throttlingNewJobs.Load() {
				t.Fatal("throttling started although the follower is catching up quickly")
			}
		}
		h.followerAlive = false
		for range 400 {
			h.tick(0)
		}
		h.followerAlive = true
		for n := 0; !h.throttlingNewJobs.Load(); n++ {
			if h.tick(110); n > 10 {
				t.Fatal("throttling did not start")
			}
		}
	})
	t.Run("no throttling for a follower that is shutting down", func(t *testing.T) {
		h := newAdmissionHarness()
		for h.followerStopping = false; !h.throttlingNewJobs.Load(); {
			h.tick(50)
		}
		h.followerStopping = true
		for range 100 {
			if h.tick(10); h.throttlingNewJobs.Load() {
				t.Fatal("throttling started unexpectedly")
			}
		}
	})
	t.Run("throttles only briefly for a stalled follower", func(t *testing.T) {
		h := newAdmissionHarness()
		for range 100 {
			h.tick(100)
		}
		closed := 0
		for range 1000 {
			if h.tick(0); h.throttlingNewJobs.Load() {
				closed++
			}
		}
		if limit := int(followerStallTimeout / admissionCheckInterval); closed > limit {
			t.Errorf("throttled for %d checks, want at most %d", closed, limit)
		}
		for n := 0; !h.throttlingNewJobs.Load(); n++ { // the follower resumes, but its lag keeps growing
			if h.tick(50); n > 10 {
				t.Fatal("throttling did not start")
			}
		}
	})
	t.Run("ignores a persistently slow follower until it has caught up", func(t *testing.T) {
		h := newAdmissionHarness()
		closed, left := 0, 0
		for range 1000 {
			if h.tick(90); h.throttlingNewJobs.Load() {
				closed++
			}
			left += len(h.newlyTooSlowFollowers)
		}
		if limit := int(maxThrottleDuration/admissionCheckInterval) + 1; closed == 0 || closed > limit || left != 1 {
			t.Errorf("throttled for %d checks, want 1 to %d; reported the follower as too slow %d times, want 1", closed, limit, left)
		}
		for h.followerAppliedIndex < h.currentSample.lastIndex {
			h.tick(1000)
		}
		for n := 0; !h.throttlingNewJobs.Load(); n++ {
			if h.tick(50); n > 50 {
				t.Fatal("throttling did not start again")
			}
		}
	})
	t.Run("throttles while the proposal queue is stalled", func(t *testing.T) {
		h := newAdmissionHarness()
		for range 20 {
			h.currentSample.totalQueuedCommands += 100
			h.queuedCommands = 100 // older commands have left the queue, so it is not stalled
			if h.tick(100); h.throttlingNewJobs.Load() {
				t.Fatal("throttling started unexpectedly")
			}
		}
		for n := 0; !h.throttlingNewJobs.Load(); n++ {
			h.currentSample.totalQueuedCommands += 100
			h.queuedCommands += 100
			if h.tick(100); n > 20 {
				t.Fatal("throttling did not start")
			}
		}
		h.queuedCommands = 100
		for range 3 {
			h.currentSample.totalQueuedCommands += 100
			h.tick(100)
		}
		if h.throttlingNewJobs.Load() {
			t.Error("throttling did not stop after the queue drained")
		}
	})
}

func TestThrottlingRejectsOnlyNewJobs(t *testing.T) {
	t.Parallel()
	// In real time, the periodic admission check would reset the flags that the test sets.
	synctest.Test(t, testThrottlingRejectsOnlyNewJobs)
}

func testThrottlingRejectsOnlyNewJobs(t *testing.T) {
	n := startNode(t, Config{})
	n.awaitLeadership(t)
	n.admission.throttlingNewJobs.Store(true)
	cancel := func() command.Item { return command.Item{Command: &command.Cancel{Job: 1}} }
	if _, err := n.Propose(t.Context(), newSubmitItem("1")); job.KindOf(err) != job.Overloaded {
		t.Errorf("Submit: got %v, want an Overloaded error", err)
	}
	if _, err := n.Propose(t.Context(), command.Item{Command: &command.SubmitAll{}}); !errors.Is(err, errFollowersLagging) {
		t.Errorf("SubmitAll: got %v, want errFollowersLagging", err)
	}
	if results, err := n.Propose(t.Context(), cancel()); err != nil || results[0].Err != nil {
		t.Errorf("Cancel: %+v, %v", results, err)
	}
	results, err := n.Propose(t.Context(), cancel(), newSubmitItem("2"), cancel())
	if err != nil || len(results) != 3 || results[0].Err != nil || results[2].Index == 0 || !errors.Is(results[1].Error(), errFollowersLagging) {
		t.Errorf("mixed commands: got %+v, %v; want only the submission rejected", results, err)
	}
	n.admission.throttledByOwnQueue.Store(true)
	if f := n.admission.currentCommandFilter(false, 0, 0); f.newWorkRejection != errProposalBacklog {
		t.Errorf("with a backlog in the leader's queue: got %v, want errProposalBacklog", f.newWorkRejection)
	}
	n.admission.throttlingNewJobs.Store(false)
	n.mustPropose(t, newSubmitItem("3"))
	if got := fmt.Sprint(n.machine.JobPayloads()); got != "[3]" {
		t.Errorf("got jobs %s, want [3]", got)
	}
}
