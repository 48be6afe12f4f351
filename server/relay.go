package server

import (
	"context"
	"encoding/binary"
	"iter"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler"
)

// What the nodes say to each other about agents.
const (
	methodToLeader   = "agents.up"       // to the leader: envelopes
	methodFromLeader = "agents.down"     // from the leader: its term and envelopes
	methodAnnounce   = "agents.announce" // from the leader: its term; tell what sessions there are
	methodFollowLog  = "agents.follow"   // a stream of what a job logs
	methodOutput     = "agents.output"   // a stream of what a job sends to those who follow it
	methodPost       = "agents.post"     // to an agent's node: a message for it
	methodListen     = "agents.listen"   // a stream of the messages of an agent
	methodAgentLoad  = "agents.load"     // to the leader: how busy all agents are
	methodExplain    = "jobs.explain"    // to the leader: why a job waits
	methodDryRun     = "jobs.foresee"    // to the leader: what would become of one
	methodKeyUsage   = "keys.use"        // to the leader: what is going on with the keys that jobs share
	methodTenants    = "queues.turns"    // to the leader: how the tenants of a queue stand
	methodCall       = "agents.call"     // a stream of what agents answer to a call
	methodCallInput  = "agents.input"    // a stream of what a caller sends meanwhile
)

// peerDecodeLimits are for what comes from other nodes, which have checked what agents
// sent them.
func peerDecodeLimits() wire.DecodeLimits {
	return wire.DecodeLimits{Bytes: 8 << 20, Messages: 100_000, Values: 4 << 20}
}

// resyncRetryInterval is the time between two attempts to repair what was dropped.
const resyncRetryInterval = 200 * time.Millisecond

// relayHub is what the relay needs of this node's sockets; *agentconn.Hub has it.
type relayHub interface {
	http.Handler
	Deliver(envelopes []wire.Envelope)
	LeaderChanged()
	FollowLog(id job.ID) *agentconn.LogFollower
	Output(opts agentconn.OutputOptions) *agentconn.OutputReader
	Post(ctx context.Context, agent job.Key, p *wire.Post) error
	Listen(agent job.Key) *agentconn.PostListener
	StopListening(l *agentconn.PostListener)
	Call(ctx context.Context, agent job.Key, c wire.Call) (*agentconn.ActiveCall, error)
}

// relayScheduler is what it needs of the leader; *scheduler.Scheduler has it.
type relayScheduler interface {
	Deliver(envelopes []wire.Envelope)
	AgentLoad(key job.Key) (scheduler.AgentLoad, bool)
	AgentLoads() (map[job.Key]scheduler.AgentLoad, bool)
	Explain(ctx context.Context, id job.ID) ([]scheduler.Reason, error)
	DryRun(ctx context.Context, namespace string, s *job.Spec) (scheduler.Outlook, error)
	KeyUsage(namespace, prefix string, most int) (uses []scheduler.KeyUse, all int, err error)
	Tenants(queue job.Key, most int) (turns []scheduler.Turn, all int, err error)
}

// relay carries messages between agents and the leader, whichever node the agent is
// connected to. On the leader's own node it hands envelopes over as they are; to and from
// other nodes they go over the links.
//
// A link may lose messages. There is one repair for that, which a change of the leader
// needs anyway: the node announces its sessions to the leader again, with what their agents
// hold. It does so when a term begins, when a link between the node and the leader has come
// up again, in either direction, and when something had to be dropped.
type relay struct {
	node    string
	mesh    relayMesh
	peerIDs func() []string
	log     *slog.Logger

	// hub and sched are set by bind.
	hub   relayHub
	sched relayScheduler

	// congested reports whether there are more results here than can be recorded; nil means
	// never.
	congested func() bool
	// streamMemory is the memory for followers at other nodes.
	streamMemory *memory.Pool

	leadership atomic.Pointer[leadership]
	loads      loadCache
	inputs     inputRegistry
	heartbeats heartbeatBatch

	// resyncSoon has Run repair what was dropped after resyncRetryInterval, resyncNow at once.
	resyncSoon, resyncNow chan struct{}

	mu      sync.Mutex
	leader  string // as others say
	term    uint64 // the newest that was heard of
	leading bool   // this node leads
	// stale means that something for the leader was dropped, staleNodes are the nodes for
	// which something was.
	stale      bool
	staleNodes map[string]bool
}

// leadership is who leads, as far as this node knows.
type leadership struct {
	leader  string // "" is unknown
	term    uint64
	isLocal bool // this node leads
}

// relayMesh are the links to the other nodes; *link.Mesh has them.
type relayMesh interface {
	Handle(method string, h func(ctx context.Context, from string, body []byte) ([]byte, error))
	HandleSend(method string, h func(from string, body []byte))
	HandleStream(method string, h func(ctx context.Context, from string, body []byte, send func([]byte) error) error)
	OnUp(func(node string))
	Connected(node string) bool
	Send(node, method string, body []byte) bool
	caller
	streamer
}

// newRelay makes the relay of a node. nodes returns the ids of the other nodes; mesh is
// nil on a node alone. The relay registers its handlers with the mesh, and must be bound
// to hub and scheduler before the mesh runs.
func newRelay(node string, mesh relayMesh, nodes func() []string, log *slog.Logger) *relay {
	r := &relay{
		node: node, mesh: mesh, peerIDs: nodes, log: log,
		resyncSoon: make(chan struct{}, 1), resyncNow: make(chan struct{}, 1), staleNodes: make(map[string]bool),
	}
	r.leadership.Store(new(leadership))
	if nodes == nil {
		r.peerIDs = func() []string { return nil }
	}
	if mesh != nil {
		mesh.HandleSend(methodToLeader, r.handleFromNode)
		mesh.HandleSend(methodFromLeader, r.handleFromLeader)
		mesh.HandleSend(methodAnnounce, r.handleAnnounceRequest)
		mesh.HandleStream(methodFollowLog, r.serveFollow)
		mesh.HandleStream(methodOutput, r.serveOutput)
		mesh.HandleStream(methodCall, r.serveCall)
		mesh.HandleStream(methodListen, r.serveListen)
		mesh.Handle(methodPost, r.servePost)
		mesh.HandleStream(methodCallInput, r.serveInput)
		mesh.Handle(methodAgentLoad, r.serveLoad)
		mesh.Handle(methodExplain, jsonHandler(r.explainLocal))
		mesh.Handle(methodDryRun, jsonHandler(r.dryRunLocal))
		mesh.Handle(methodKeyUsage, jsonHandler(r.keyUsageLocal))
		mesh.Handle(methodTenants, jsonHandler(r.tenantsLocal))
		mesh.OnUp(r.onLinkUp)
	}
	return r
}

// bind sets the two ends of the relay: the sockets of this node, and its scheduler.
func (r *relay) bind(hub relayHub, sched relayScheduler) { r.hub, r.sched = hub, sched }

// SendToLeader is agentconn.Config.SendToLeader.
func (r *relay) SendToLeader(envs []wire.Envelope) {
	if len(envs) != 1 || !isIdleHeartbeat(&envs[0]) || !r.batchHeartbeat(&envs[0]) {
		r.forwardToLeader(envs)
	}
}

// forwardToLeader gives envelopes to the leader.
func (r *relay) forwardToLeader(envs []wire.Envelope) {
	switch l := r.leadership.Load(); {
	case l.leader == r.node:
		r.sched.Deliver(envs)
	case l.leader == "" || !r.sendEnvelopes(l.leader, methodToLeader, 0, envs):
		r.markStale()
	}
}

// Deliver is scheduler.Config.Send.
func (r *relay) Deliver(envs []wire.Envelope) {
	elsewhere := func(e wire.Envelope) bool { return e.Node != r.node }
	if !slices.ContainsFunc(envs, elsewhere) {
		r.hub.Deliver(envs)
		return
	}
	byNode := make(map[string][]wire.Envelope)
	for _, e := range envs {
		byNode[e.Node] = append(byNode[e.Node], e)
	}
	term := r.leadership.Load().term
	for node, envs := range byNode {
		switch {
		case node == r.node:
			r.hub.Deliver(envs)
		case r.mesh == nil || !r.sendEnvelopes(node, methodFromLeader, term, envs):
			r.markNodeStale(node)
		}
	}
}

// sendEnvelopes sends envelopes to a node, in pieces of a good size. false means that not
// all of them are on their way.
func (r *relay) sendEnvelopes(node, method string, term uint64, envs []wire.Envelope) bool {
	if r.mesh == nil {
		return false
	}
	all := true
	for piece, size := range splitEnvelopes(envs) {
		body := make([]byte, 0, size+binary.MaxVarintLen64)
		if method == methodFromLeader {
			body = binary.AppendUvarint(body, term)
		}
		body, err := wire.AppendEnvelopes(body, piece)
		if err != nil {
			r.log.Error("message to a node left out", obs.Node(node), obs.Err(err))
			continue
		}
		all = r.mesh.Send(node, method, body) && all
	}
	return all
}

// splitEnvelopes cuts envelopes so that none is much larger than a frame should be, in order, and says how large a piece is at
// most.
func splitEnvelopes(envs []wire.Envelope) iter.Seq2[[]wire.Envelope, int] {
	return func(yield func([]wire.Envelope, int) bool) {
		piece := make([]wire.Envelope, 0, len(envs))
		size := 0
		for _, e := range envs {
			for first := true; first || len(e.Messages) > 0; first = false {
				part := e
				n := wire.BatchLen(e.Messages)
				part.Messages, e.Messages = e.Messages[:n:n], e.Messages[n:]
				if !first {
					part.SessionUp, part.Reannounced = nil, false
				}
				if len(e.Messages) > 0 {
					part.SessionDown = nil // it comes after the messages
				}
				if s := part.Msgsize(); size > 0 && size+s > wire.TargetFrameSize {
					if !yield(piece, size) {
						return
					}
					piece, size = nil, 0
				}
				piece = append(piece, part)
				size += part.Msgsize()
			}
		}
		if len(piece) > 0 {
			yield(piece, size)
		}
	}
}

// handleFromNode takes envelopes of another node's agents.
func (r *relay) handleFromNode(from string, body []byte) {
	if l := r.leadership.Load(); l.leader != r.node && l.leader != "" {
		return // the other node will learn who leads, and announce its sessions there
	}
	envs, err := wire.DecodeEnvelopes(body, peerDecodeLimits())
	if err != nil {
		r.log.Error("message of a node not understood", obs.Node(from), obs.Err(err))
		return
	}
	for i := range envs {
		envs[i].Node = from
	}
	r.waitWhileCongested()
	r.sched.Deliver(envs)
}

// handleFromLeader takes envelopes for this node's agents.
func (r *relay) handleFromLeader(from string, body []byte) {
	term, n := binary.Uvarint(body)
	if n <= 0 || term < r.leadership.Load().term {
		return // from a leader of an earlier term
	}
	envs, err := wire.DecodeEnvelopes(body[n:], peerDecodeLimits())
	if err != nil {
		r.log.Error("message of the leader not understood", obs.Node(from), obs.Err(err))
		return
	}
	r.hub.Deliver(envs)
}

// handleAnnounceRequest announces all sessions to the leader, which has asked for it.
func (r *relay) handleAnnounceRequest(from string, body []byte) {
	term, n := binary.Uvarint(body)
	r.mu.Lock()
	if n <= 0 || term < r.term || r.leading {
		r.mu.Unlock()
		return
	}
	r.leader, r.term, r.stale = from, term, true
	r.publishLeadership()
	r.mu.Unlock()
	notifyNonBlocking(r.resyncNow)
}

// publishLeadership publishes who leads; r.mu is held.
func (r *relay) publishLeadership() {
	l := &leadership{leader: r.leader, term: r.term, isLocal: r.leading}
	if r.leading {
		l.leader = r.node
	}
	r.leadership.Store(l)
}

// LeaderChanged is called by consensus with the id of the new leader, "" for none.
func (r *relay) LeaderChanged(id string) {
	r.mu.Lock()
	r.leader = id
	r.stale = r.stale || id != "" && id != r.node
	r.publishLeadership()
	r.mu.Unlock()
	notifyNonBlocking(r.resyncNow)
}

// BeginTerm begins a term in which this node leads, and has all nodes announce their
// sessions. Whoever calls it calls end when the term is over.
func (r *relay) BeginTerm(term uint64) (end func()) {
	r.mu.Lock()
	r.leading, r.term, r.stale = true, max(term, r.term), false
	r.publishLeadership()
	r.mu.Unlock()
	r.hub.LeaderChanged()
	for _, node := range r.peerIDs() {
		if node != r.node {
			r.requestAnnounce(node)
		}
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.leading = false
		clear(r.staleNodes)
		r.stale = r.stale || r.leader != "" && r.leader != r.node
		r.publishLeadership()
		notifyNonBlocking(r.resyncSoon)
	}
}

// requestAnnounce has a node announce its sessions.
func (r *relay) requestAnnounce(node string) {
	l := r.leadership.Load()
	if l.isLocal && !r.mesh.Send(node, methodAnnounce, binary.AppendUvarint(nil, l.term)) {
		r.markNodeStale(node)
	}
}

// onLinkUp is called when there is a new connection to a node. Messages may have been lost with
// the one before.
func (r *relay) onLinkUp(node string) {
	r.mu.Lock()
	switch {
	case r.leading:
		r.staleNodes[node] = true
	case node == r.leader:
		r.stale = true
	}
	r.mu.Unlock()
	notifyNonBlocking(r.resyncNow)
}

// markStale has the repair announce the sessions of this node to the leader.
func (r *relay) markStale() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.stale {
		r.stale = true
		notifyNonBlocking(r.resyncSoon)
	}
}

// markNodeStale has the repair ask a node to announce its sessions.
func (r *relay) markNodeStale(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leading && !r.staleNodes[node] {
		r.staleNodes[node] = true
		notifyNonBlocking(r.resyncSoon)
	}
}

// Run repairs what was dropped, until ctx ends.
func (r *relay) Run(ctx context.Context) error {
	retry := time.NewTimer(0)
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.resyncSoon:
			retry.Reset(resyncRetryInterval)
			continue
		case <-r.resyncNow:
		case <-retry.C:
		}
		if r.resync() {
			retry.Reset(resyncRetryInterval)
		}
	}
}

// resync announces what can be announced now. It reports whether something is left.
func (r *relay) resync() bool {
	r.mu.Lock()
	l := *r.leadership.Load()
	announce := r.stale && l.leader != "" && (l.leader == r.node || r.mesh != nil && r.mesh.Connected(l.leader))
	if announce {
		r.stale = false
	}
	var nodes []string
	for node := range r.staleNodes {
		if !l.isLocal || r.mesh.Connected(node) {
			nodes = append(nodes, node)
			delete(r.staleNodes, node)
		}
	}
	r.mu.Unlock()
	if announce {
		r.hub.LeaderChanged()
	}
	if l.isLocal {
		for _, node := range nodes {
			r.requestAnnounce(node)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stale && l.leader != "" || len(r.staleNodes) > 0
}

// notifyNonBlocking puts a token into c, unless there is one.
func notifyNonBlocking(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// ServeHTTP implements httpapi.Hub: agents connect to this node.
func (r *relay) ServeHTTP(w http.ResponseWriter, req *http.Request) { r.hub.ServeHTTP(w, req) }
