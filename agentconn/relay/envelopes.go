package relay

import (
	"encoding/binary"
	"iter"
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// SendToLeader forwards envelopes from this node's agents to the leader. The hub calls it through
// agentconn.Config.SendToLeader.
func (r *Relay) SendToLeader(envs []wire.Envelope) {
	if !r.addToBatch(envs) {
		r.forwardToLeader(envs)
	}
}

// forwardToLeader sends envelopes to the leader immediately.
func (r *Relay) forwardToLeader(envs []wire.Envelope) {
	leader := r.leadershipSnapshot.Load().leaderID
	if leader == r.nodeID {
		r.scheduler.Deliver(envs)
		return
	}

	sent := leader != "" && r.sendEnvelopes(leader, methodEnvelopesToLeader, 0, envs)
	if !sent {
		// The envelopes are lost, and are not kept for a retry. Instead, this node announces its sessions
		// again, which tells the leader the current state of each one.
		r.scheduleAnnounceToLeader()
	}
}

// Deliver forwards envelopes from the scheduler to the nodes that hold the agents' sockets.
func (r *Relay) Deliver(envs []wire.Envelope) {
	isRemote := func(e wire.Envelope) bool { return e.Node != r.nodeID }
	if !slices.ContainsFunc(envs, isRemote) {
		r.hub.Deliver(envs)
		return
	}

	byNode := make(map[string][]wire.Envelope)
	for _, e := range envs {
		byNode[e.Node] = append(byNode[e.Node], e)
	}

	term := r.leadershipSnapshot.Load().term
	for node, envs := range byNode {
		if node == r.nodeID {
			r.hub.Deliver(envs)
			continue
		}
		if sent := r.sendEnvelopes(node, methodEnvelopesFromLeader, term, envs); !sent {
			r.markNodeNeedsResync(node)
		}
	}
}

// sendEnvelopes sends envelopes to a node. It returns false if the link dropped any of them. Only
// methodEnvelopesFromLeader uses term.
func (r *Relay) sendEnvelopes(node, method string, term uint64, envs []wire.Envelope) bool {
	if r.mesh == nil {
		return false
	}

	sentAll := true
	for batch, size := range batchEnvelopes(envs) {
		body := make([]byte, 0, size+binary.MaxVarintLen64)
		if method == methodEnvelopesFromLeader {
			body = binary.AppendUvarint(body, term)
		}
		body, err := wire.AppendEnvelopes(body, batch)
		if err != nil {
			r.log.Error("dropped envelopes that could not be encoded", obs.Node(node), obs.Err(err))
			continue
		}
		if !r.mesh.Send(node, method, body) {
			sentAll = false
		}
	}
	return sentAll
}

// batchEnvelopes splits envelopes, in order, into batches of about wire.TargetFrameSize. An envelope
// whose messages do not fit in one frame is split into several parts. It yields each batch with an
// upper bound on its encoded size.
func batchEnvelopes(envs []wire.Envelope) iter.Seq2[[]wire.Envelope, int] {
	return func(yield func([]wire.Envelope, int) bool) {
		batch := make([]wire.Envelope, 0, len(envs))
		size := 0
		for _, env := range envs {
			// An envelope without messages still needs one part, because it may open or close a session.
			for first := true; first || len(env.Messages) > 0; first = false {
				part := env
				n := wire.MessagesInNextFrame(env.Messages)
				part.Messages = env.Messages[:n:n]
				env.Messages = env.Messages[n:]
				if !first {
					part.OpenSessionHello = nil // only the first part may open the session
					part.Reannounced = false
				}
				if len(env.Messages) > 0 {
					part.CloseSessionError = nil // only the last part may close the session
				}

				if partSize := part.Msgsize(); size > 0 && size+partSize > wire.TargetFrameSize {
					if !yield(batch, size) {
						return
					}
					batch, size = nil, 0
				}
				batch = append(batch, part)
				size += part.Msgsize()
			}
		}

		if len(batch) > 0 {
			yield(batch, size)
		}
	}
}

// handleEnvelopesFromNode receives envelopes from another node's agents.
func (r *Relay) handleEnvelopesFromNode(from string, body []byte) {
	if view := r.leadershipSnapshot.Load(); view.leaderID != r.nodeID && view.leaderID != "" {
		return // this node is not the leader; the sender will announce its sessions again to the real leader
	}

	envs, err := wire.DecodeEnvelopes(body, peerDecodeLimits())
	if err != nil {
		r.log.Error("failed to decode envelopes from a node", obs.Node(from), obs.Err(err))
		return
	}
	for i := range envs {
		envs[i].Node = from
	}

	r.waitWhileCongested()
	r.scheduler.Deliver(envs)
}

// handleEnvelopesFromLeader receives envelopes for this node's agents.
func (r *Relay) handleEnvelopesFromLeader(from string, body []byte) {
	term, n := binary.Uvarint(body)
	if n <= 0 || term < r.leadershipSnapshot.Load().term {
		return // ignore a leader from an earlier term
	}

	envs, err := wire.DecodeEnvelopes(body[n:], peerDecodeLimits())
	if err != nil {
		r.log.Error("failed to decode envelopes from the leader", obs.Node(from), obs.Err(err))
		return
	}
	r.hub.Deliver(envs)
}

// maxResultBacklogWait limits how long waitWhileCongested delays the agent messages that another
// node forwards. The delay must be short enough that the other node does not appear dead, and that
// several delays in a row do not let an agent's lease expire.
const maxResultBacklogWait = time.Second

// waitWhileCongested applies backpressure. It blocks while this node has too many job results
// waiting to be recorded. It waits at most maxResultBacklogWait.
func (r *Relay) waitWhileCongested() {
	if r.isResultBacklogFull == nil {
		return
	}
	deadline := time.Now().Add(maxResultBacklogWait)
	for r.isResultBacklogFull() && time.Now().Before(deadline) {
		time.Sleep(5 * time.Millisecond)
	}
}
