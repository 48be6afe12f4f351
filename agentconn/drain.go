package agentconn

import (
	"context"
	"slices"
	"time"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/internal/overload/netpoll"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// callPollInterval is how often MoveAgents checks whether the open calls have finished.
const callPollInterval = 10 * time.Millisecond

// SetDraining turns draining on or off. While draining is on, the hub rejects new connections.
func (h *Hub) SetDraining(on bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.draining = on
}

// MoveAgents asks every connected agent to reconnect to another node. The agents keep running their
// jobs. A call does not survive its connection, so an agent with open calls receives no new ones, and
// moves when they have finished or ctx ends. MoveAgents does not wait for the agents to disconnect.
func (h *Hub) MoveAgents(ctx context.Context) {
	h.disconnectAfterCalls(ctx, "drain", "the node is being drained")
}

// Shutdown permanently rejects new connections, and then moves the agents like MoveAgents. It returns
// when every session has ended and sent its final envelope, from which the leader learns which
// dispatches were not delivered.
func (h *Hub) Shutdown(ctx context.Context) {
	h.mu.Lock()
	h.running = false
	h.mu.Unlock()
	h.disconnectAfterCalls(ctx, "shutdown", "the node is shutting down")

	forceClose := time.AfterFunc(stopTimeout, h.closeAllSockets)
	defer forceClose.Stop()
	h.readLoopWG.Wait()
}

func (h *Hub) disconnectAfterCalls(ctx context.Context, code, reason string) {
	busy := h.listSessions()
	moved := 0
	ctxutil.Poll(ctx, callPollInterval, func() bool {
		busy = slices.DeleteFunc(busy, func(s *session) bool {
			idle := s.rejectNewCalls() == 0
			if idle {
				disconnect(code, reason, s)
				moved++
				netpoll.Pace(moved)
			}
			return idle
		})
		return len(busy) == 0
	})

	disconnect(code, reason, busy...)
}

func (s *session) rejectNewCalls() (openCalls int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls.moving = true
	return len(s.calls.openCallsByID)
}

// RejectAgentsOfSecondCluster disconnects all agents and rejects new ones. Unlike draining,
// it cannot be reversed. Call it if this node has started a second cluster by mistake, so that
// its agents return to the original cluster.
//
// The agents receive the given reason, which must not be empty. Repeated calls have no effect.
func (h *Hub) RejectAgentsOfSecondCluster(reason string) {
	h.mu.Lock()
	first := h.secondClusterReason == ""
	h.secondClusterReason = reason
	h.mu.Unlock()
	if first {
		disconnect("drain", "the node has started a second cluster", h.listSessions()...)
	}
}

// disconnect starts a graceful close of the sessions and asks the agents to reconnect to
// another node.
func disconnect(code, reason string, sessions ...*session) {
	for i, s := range sessions {
		netpoll.Pace(i)
		s.beginClose(closeReason{
			code:                code,
			reason:              reason,
			webSocketStatus:     websocket.StatusGoingAway,
			finalMessage:        wire.Message{Bye: &wire.Bye{Reason: reason, Reconnect: true}},
			waitForAgentToClose: true,
		})
	}
}

// BroadcastNodeURLsIfChanged gets the node URLs from Config.NodeURLs. If the URLs have changed
// since the previous call, it sends them to all agents.
//
// A list with no new URL waits for each agent's next frame. It usually follows a node's failure,
// when a write to every agent would compete with the agents that are reconnecting.
func (h *Hub) BroadcastNodeURLsIfChanged() {
	nodes := h.cfg.NodeURLs()
	h.mu.Lock()
	previous := h.announcedNodeURLs
	h.announcedNodeURLs = nodes
	h.mu.Unlock()
	if slices.Equal(previous, nodes) {
		return
	}

	send := (*session).sendWithNextFrame
	hasNewURL := slices.ContainsFunc(nodes, func(url string) bool { return !slices.Contains(previous, url) })
	if hasNewURL {
		send = (*session).sendToAgent
	}
	for i, s := range h.listSessions() {
		netpoll.Pace(i)
		send(s, []wire.Message{{Nodes: &wire.NodeURLs{URLs: nodes}}})
	}
}
