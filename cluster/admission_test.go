package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestThrottlingRejectsOnlyNewJobs(t *testing.T) {
	t.Parallel()
	// In real time, the periodic admission check would reset the flags that the test sets.
	synctest.Test(t, testThrottlingRejectsOnlyNewJobs)
}

func testThrottlingRejectsOnlyNewJobs(t *testing.T) {
	n := startNode(t, Config{})
	n.awaitLeadership(t)
	n.admission.throttle.rejection.Store(errFollowersLagging)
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
	n.admission.throttle.rejection.Store(nil)
	n.mustPropose(t, newSubmitItem("3"))
	if got := fmt.Sprint(n.machine.JobPayloads()); got != "[3]" {
		t.Errorf("got jobs %s, want [3]", got)
	}
}

func TestThrottle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var th throttle
		for _, step := range []struct {
			name, process     string
			after, queueDelay time.Duration
			lag               uint64
			down              bool
			want              *job.Error
		}{
			{name: "keeps up"},
			{name: "reaches the limit", lag: maxFollowerLag},
			{name: "exceeds the limit", lag: maxFollowerLag + 1, want: errFollowersLagging},
			{name: "has not halved its lag", lag: maxFollowerLag - 1, want: errFollowersLagging},
			{name: "is too slow", after: maxFollowerWait, lag: 2 * maxFollowerLag},
			{name: "catches up", lag: maxFollowerLag / 2},
			{name: "falls behind again", lag: 2 * maxFollowerLag, want: errFollowersLagging},
			{name: "goes down", lag: 2 * maxFollowerLag, down: true},
			{name: "returns", lag: 2 * maxFollowerLag},
			{name: "keeps up with a slow leader", queueDelay: 2 * maxQueueDelay, want: errProposalBacklog},
			{name: "has yet to receive a restore", lag: 1 << 40},
			{name: "receives the restore"},
			{name: "restarts before it counts as down", process: "second", lag: 2 * maxFollowerLag},
		} {
			time.Sleep(step.after)
			f := membership.Follower{Server: api.Server{ID: "n2"}, Alive: !step.down, LagAtLastContact: step.lag}
			f.LastReport.ProcessInstanceID = step.process
			th.update(slog.New(slog.DiscardHandler), []membership.Follower{f}, step.queueDelay)
			if got := th.rejection.Load(); got != step.want {
				t.Errorf("the follower %s: got %v, want %v", step.name, got, step.want)
			}
		}
	})
}
