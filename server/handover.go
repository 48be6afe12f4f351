package server

import (
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// A call or notify step does not survive its leader, and a call does not survive its agent's
// connection. A transfer, drain, removal or shutdown therefore waits for those that are in flight.

const (
	// handoverTimeout limits that wait. It covers the default timeout of a step.
	handoverTimeout = 35 * time.Second
	// departureTimeout limits the wait for the leader to record that this node's agents have left.
	departureTimeout      = 500 * time.Millisecond
	departurePollInterval = 50 * time.Millisecond
)

// handover implements membership.Handover.
type handover struct{ *Server }

// Quiesce implements membership.Handover.
func (h handover) Quiesce(ctx context.Context) (resume func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	if !h.runs.Quiesce(ctx) {
		h.runs.Resume()
		return nil, job.Errorf(job.Conflict, "steps_in_flight",
			"call or notify steps are still in flight after %s, and a new leader would have to fail them", handoverTimeout).
			WithHint("try again when they have finished, or cancel their runs")
	}
	return h.runs.Resume, nil
}

// prepareToStop finishes the steps and calls that depend on this node, and moves its agents.
func (s *Server) prepareToStop(ctx context.Context) {
	s.stopping.Store(true)
	waitCtx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	notice := time.AfterFunc(slowStopThreshold, func() {
		s.log.InfoContext(ctx, "waiting for calls and notify steps before stopping")
	})
	defer notice.Stop()

	s.runs.Quiesce(waitCtx)
	s.httpAPI.Close()
	s.agentHub.Shutdown(waitCtx)
	if waitCtx.Err() != nil {
		s.log.WarnContext(ctx, "interrupting the calls and notify steps that did not finish in time")
	}
	s.awaitAgentDeparture(ctx)
}

// moveAgents moves the agents off a draining node.
func (s *Server) moveAgents(ctx context.Context) {
	waitCtx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	s.agentHub.MoveAgents(waitCtx)
	s.awaitAgentDeparture(ctx)
}

// awaitAgentDeparture gives the leader time to revoke the dispatches that this node did not deliver.
// A later leader could not rule out that those jobs started, and would fail any with max_attempts 1.
func (s *Server) awaitAgentDeparture(ctx context.Context) {
	isConnectedHere := func(a *model.Agent) bool { return a.Node == s.ID() && !a.Status.Offline() }
	departed := func() bool { return !slices.ContainsFunc(s.stateMachine.Agents(), isConnectedHere) }

	ctx, cancel := context.WithTimeout(ctx, departureTimeout)
	defer cancel()
	if !departed() && ctxutil.Poll(ctx, departurePollInterval, departed) {
		ctxutil.Sleep(ctx, departurePollInterval) // a dispatch that was being committed is revoked by a later entry
	}
}
