package server

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/gate"
)

// storesOutput implements agentconn.Config.StoresOutput.
func (s *Server) storesOutput() bool { return s.stateMachine.SchemaVersion() >= gate.StoredOutput }

// runsAttempt implements agentconn.Config.RunsAttempt.
func (s *Server) runsAttempt(ctx context.Context, agentKey string, id job.ID, fence job.Fence) bool {
	j, err := s.stateMachine.Job(ctx, id)
	if mayLag := err != nil || j.Fence < fence; mayLag {
		timeoutCtx, cancel := context.WithTimeout(ctx, attemptCatchUpTimeout)
		defer cancel()
		if _, err := s.raftNode.ReadIndex(timeoutCtx); err != nil {
			return false
		}
		j, err = s.stateMachine.Job(ctx, id)
	}
	return err == nil && j.Fence == fence && j.State.Active() && string(j.AgentKey()) == agentKey
}
