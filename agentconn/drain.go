package agentconn

import (
	"slices"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/internal/wire"
)

// SetDraining, with on, tells every agent to carry on at another node, with what it
// executes, and refuses those that come; without, it takes agents again. It does not
// wait for them to leave.
func (h *Hub) SetDraining(on bool) {
	h.mu.Lock()
	h.draining = on
	h.mu.Unlock()
	if on {
		h.disconnectAll("drain", "the node is being drained")
	}
}

// disconnectAll ends all sessions in good order; the agents go elsewhere.
func (h *Hub) disconnectAll(code, reason string) {
	for _, s := range h.listSessions() {
		s.beginClose(closeReason{
			code: code, reason: reason, webSocketStatus: websocket.StatusGoingAway,
			finalMessage:        wire.Message{Bye: &wire.Bye{Reason: reason, Reconnect: true}},
			waitForAgentToClose: true,
		})
	}
}

// BroadcastNodeURLsIfChanged tells all agents the addresses of Config.NodeURLs, if they are others than
// when it was called last.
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
		s.sendToAgent([]wire.Message{{Nodes: &wire.Nodes{URLs: nodes}}})
	}
}
