package agentconn

import (
	"slices"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/internal/wire"
)

// SetDraining turns draining on or off. While draining is on, the hub rejects new connections.
// Turning it on also asks every connected agent to reconnect to another node. The agents keep
// running their jobs. SetDraining does not wait for the agents to disconnect.
func (h *Hub) SetDraining(on bool) {
	h.mu.Lock()
	h.draining = on
	h.mu.Unlock()
	if on {
		h.disconnectAll("drain", "the node is being drained")
	}
}

// RejectAgentsOfSecondCluster disconnects all agents and rejects new ones, like SetDraining(true),
// but it cannot be reversed. Call it if this node has started a second cluster by mistake, so that
// its agents return to the original cluster.
//
// The agents receive the given reason, which must not be empty. Repeated calls have no effect.
func (h *Hub) RejectAgentsOfSecondCluster(reason string) {
	h.mu.Lock()
	first := h.secondClusterReason == ""
	h.secondClusterReason = reason
	h.mu.Unlock()
	if first {
		h.disconnectAll("drain", "the node has started a second cluster")
	}
}

// disconnectAll starts a graceful close of every session and asks the agents to reconnect to
// another node.
func (h *Hub) disconnectAll(code, reason string) {
	for _, s := range h.listSessions() {
		s.beginClose(closeReason{
			code: code, reason: reason, webSocketStatus: websocket.StatusGoingAway,
			finalMessage:        wire.Message{Bye: &wire.Bye{Reason: reason, Reconnect: true}},
			waitForAgentToClose: true,
		})
	}
}

// BroadcastNodeURLsIfChanged gets the node URLs from Config.NodeURLs. If the URLs have changed
// since the previous call, it sends them to all agents.
func (h *Hub) BroadcastNodeURLsIfChanged() {
	nodes := h.cfg.NodeURLs()
	h.mu.Lock()
	same := slices.Equal(h.announcedNodeURLs, nodes)
	h.announcedNodeURLs = nodes
	h.mu.Unlock()
	if same {
		return
	}
	for _, s := range h.listSessions() {
		s.sendToAgent([]wire.Message{{Nodes: &wire.NodeURLs{URLs: nodes}}})
	}
}
