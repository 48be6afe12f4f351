package agent

import (
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// leaveCluster discards the state that belongs to the agent's previous cluster, after a node of an
// unrelated cluster has rejected the hello. That cluster may issue the same job IDs, fencing tokens
// and twin versions.
//
// The next hello lists no attempts, so the previous cluster may reassign their jobs as soon as the
// agent returns to it. leaveCluster therefore waits for the handlers to stop, for at most the
// lease's safety margin.
func (s *session) leaveCluster() {
	a := s.agent
	a.twin.discardDesired()
	margin := a.executor.abandonAttempts()
	select {
	case <-a.executor.whenNoHandlersRun():
	case <-time.After(margin):
	case <-s.ended:
	}
}

// abandonAttempts revokes and removes all attempts, and returns the lease's safety margin. A
// handler that is still running keeps its slot until it returns. The agent must be disconnected.
func (e *executor) abandonAttempts() (margin time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	var all []*attempt
	e.forEachAttempt(func(at *attempt) { all = append(all, at) })
	e.log.Warn("the node belongs to a different cluster; discarding the attempts and results of the previous cluster",
		"previous_cluster", e.clusterID, "count", len(all))
	e.sendQueue.clusterEpoch.Add(1)
	for _, at := range all {
		e.revoke(at)
		at.closeLogOnRemoval(false)
	}
	clear(e.newestAttemptByJob)
	e.recentlyRemoved, e.clusterID = recentAttempts{}, ""
	e.notifyWaiters()
	return e.lease.safetyMargin
}

// abandoned reports whether the agent has left the cluster that dispatched the attempt.
func (at *attempt) abandoned() bool { return at.clusterEpoch != at.sendQueue.clusterEpoch.Load() }

// queueUnlessAbandoned queues a control message about the attempt, unless the attempt is abandoned
// or the agent is disconnected.
func (at *attempt) queueUnlessAbandoned(m wire.Message) {
	at.executor.mu.Lock()
	defer at.executor.mu.Unlock()
	if !at.abandoned() {
		at.sendQueue.queueControl(m)
	}
}
