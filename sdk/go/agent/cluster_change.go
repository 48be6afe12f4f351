package agent

import (
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// leaveCluster discards the state from the agent's previous cluster. It is called when a node of a
// different cluster rejects the agent's hello. The state must go because the new cluster may use
// the same job IDs, fencing tokens and twin versions.
//
// leaveCluster also waits for running handlers to stop, for at most the lease's safety margin. The
// agent's next hello lists no attempts. If that hello reaches the previous cluster, the cluster may
// immediately give the jobs to other agents.
func (s *session) leaveCluster() {
	a := s.agent
	a.twin.discardDesired()
	abandoned, margin := a.executor.abandonAttempts()
	select {
	case <-a.executor.whenNoHandlersRun():
	case <-time.After(margin):
		a.executor.reportStillRunning(abandoned)
	case <-s.ended:
	}
}

// abandonAttempts revokes and removes all attempts, and returns them with the lease's safety margin. A
// handler that is still running keeps its slot until it returns. The agent must be disconnected.
func (e *executor) abandonAttempts() (abandoned []*attempt, margin time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forEachAttempt(func(at *attempt) { abandoned = append(abandoned, at) })
	e.log.Warn("the node belongs to a different cluster; discarding the attempts and results of the previous cluster",
		"previous_cluster", e.clusterID, "count", len(abandoned))

	e.sendQueue.clusterEpoch.Add(1)
	for _, at := range abandoned {
		e.revoke(at)
		at.closeLogOnRemoval(false)
	}

	clear(e.newestAttemptByJob)
	e.recentlyRemoved = recentAttempts{}
	e.clusterID = ""
	e.keptRunning = keptRunningReports{}
	e.notifyWaiters()
	return abandoned, e.lease.safetyMargin
}

// fromPreviousCluster reports whether the agent has left the cluster that dispatched the attempt.
func (at *attempt) fromPreviousCluster() bool {
	return at.clusterEpoch != at.sendQueue.clusterEpoch.Load()
}

// queueUnlessAbandoned queues a control message about the attempt, unless the attempt is abandoned
// or the agent is disconnected.
func (at *attempt) queueUnlessAbandoned(m wire.Message) {
	at.executor.mu.Lock()
	defer at.executor.mu.Unlock()
	if !at.fromPreviousCluster() {
		at.sendQueue.queueControl(m)
	}
}
