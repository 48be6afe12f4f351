package cluster

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// maxFollowerLag is the number of unapplied entries at which the leader waits for a follower.
	maxFollowerLag = 1024
	// maxFollowerWait is how long the leader then waits for the lag to halve.
	maxFollowerWait = 5 * time.Second
	// maxQueueDelay is how long a command may wait in the leader's own queue.
	maxQueueDelay = 2 * time.Second
)

var errFollowersLagging = job.Errorf(job.Overloaded, "overloaded", "the cluster is rejecting new jobs until all nodes have caught up with the leader").
	WithHint("try again in a second")

var errProposalBacklog = job.Errorf(job.Overloaded, "overloaded", "the leader is rejecting new jobs because writes are waiting too long in its queue").
	WithHint("try again in a second; if this persists, check the leader's CPU and the disk latency of all nodes")

// throttle provides the backpressure that Raft lacks. Without it, a slightly slower follower would fall
// further and further behind a busy leader. It rejects only new work.
//
// The leader does not wait for a follower that is down or has not caught up since it returned. It
// leaves behind a follower that exceeds maxFollowerWait.
type throttle struct {
	rejection atomic.Pointer[job.Error] // nil while new work is accepted
	// waitUntil has an element for each live follower process that has caught up. The time is zero
	// unless the follower has since exceeded maxFollowerLag.
	waitUntil map[string]time.Time
}

// update sets t.rejection. It must not be called concurrently.
func (t *throttle) update(log *slog.Logger, followers []membership.Follower, queueDelay time.Duration) {
	var rejection *job.Error
	lagging := t.laggingFollower(followers)
	if lagging != "" {
		rejection = errFollowersLagging
	} else if queueDelay > maxQueueDelay {
		rejection = errProposalBacklog
	}

	previous := t.rejection.Swap(rejection)
	if previous == nil && rejection != nil {
		log.Warn("rejecting new jobs because the cluster is overloaded", obs.Err(rejection), obs.PeerNode(lagging))
	}
}

// laggingFollower returns the ID of a follower to wait for, or "".
func (t *throttle) laggingFollower(followers []membership.Follower) (id string) {
	waitUntil := map[string]time.Time{}
	for _, f := range followers {
		process := f.ID + "/" + f.LastReport.ProcessInstanceID // a quick restart leaves f.Alive true
		until, hadCaughtUp := t.waitUntil[process]
		switch {
		case !f.Alive || f.LastReport.Stopping: // a case without a body drops the follower from waitUntil
		case f.LagAtLastContact > 8*maxFollowerLag: // it needs a snapshot anyway, as after a restore
		case f.LagAtLastContact <= maxFollowerLag/2:
			waitUntil[process] = time.Time{}
		case !hadCaughtUp:
		case f.LagAtLastContact > maxFollowerLag && until.IsZero():
			waitUntil[process] = time.Now().Add(maxFollowerWait)
		default:
			waitUntil[process] = until
		}

		if time.Now().Before(waitUntil[process]) {
			id = f.ID
		}
	}
	t.waitUntil = waitUntil
	return id
}
