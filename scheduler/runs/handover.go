package runs

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/workflow"
)

const (
	// parkedForHandover is the key in leaderActionSet.parked for the actions that wait for the next leader.
	parkedForHandover   job.ID = -1
	quiescePollInterval        = 10 * time.Millisecond
)

// Quiesce prepares for a change of leader. It stops claiming the requests of call and notify steps,
// and waits until the results of the claimed ones are committed. It returns false if ctx ends first.
// In either case, this node claims no requests, even in a later term, until Resume is called.
func (s *Service) Quiesce(ctx context.Context) bool {
	s.handovers.Add(1)
	return ctxutil.Poll(ctx, quiescePollInterval, func() bool {
		t := s.activeTerm.Load()
		return t == nil || t.actions.claimedRequests() == 0
	})
}

// Resume reverses one call of Quiesce.
func (s *Service) Resume() {
	s.handovers.Add(-1)
	if t := s.activeTerm.Load(); t != nil {
		t.actions.requeueParked(parkedForHandover)
	}
}

// parkForHandover frees an action's slots and returns true if its request is left to the next leader.
func (t *leaderTerm) parkForHandover(a *leaderAction) bool {
	if t.handovers.Load() == 0 {
		return false
	}
	t.actions.park(a, parkedForHandover)
	if t.handovers.Load() == 0 { // Resume was called in the meantime
		t.actions.requeueParked(parkedForHandover)
	}
	return true
}

// claimedRequests returns an upper bound on the number of steps that a new leader would have to fail.
func (s *leaderActionSet) claimedRequests() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queues[workflow.CallAction].used + s.queues[workflow.NotifyAction].used
}
