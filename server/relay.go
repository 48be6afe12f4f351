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
	methodUp       = "agents.up"       // to the leader: envelopes
	methodDown     = "agents.down"     // from the leader: its term and envelopes
	methodAnnounce = "agents.announce" // from the leader: its term; tell what sessions there are
	methodFollow   = "agents.follow"   // a stream of what a job logs
	methodOutput   = "agents.output"   // a stream of what a job sends to those who follow it
	methodPost     = "agents.post"     // to an agent's node: a message for it
	methodListen   = "agents.listen"   // a stream of the messages of an agent
	methodLoad     = "agents.load"     // to the leader: how busy all agents are
	methodExplain  = "jobs.explain"    // to the leader: why a job waits
	methodForesee  = "jobs.foresee"    // to the leader: what would become of one
	methodKeys     = "keys.use"        // to the leader: what is going on with the keys that jobs share
	methodTurns    = "queues.turns"    // to the leader: how the tenants of a queue stand
	methodCall     = "agents.call"     // a stream of what agents answer to a call
	methodInput    = "agents.input"    // a stream of what a caller sends meanwhile
)

// relayLimits are for what comes from other nodes, which have checked what agents
// sent them.
func relayLimits() wire.Limits {
	return wire.Limits{Bytes: 8 << 20, Messages: 100_000, Values: 4 << 20}
}

// retryEvery is the time between two attempts to repair what was dropped.
const retryEvery = 200 * time.Millisecond

// relayHub is what the relay needs of this node's sockets; *agentconn.Hub has it.
type relayHub interface {
	http.Handler
	Deliver(envelopes []wire.Envelope)
	LeaderChanged()
	FollowLog(id job.ID) *agentconn.Follower
	Output(opts agentconn.OutputOptions) *agentconn.OutputReader
	Post(ctx context.Context, agent job.Key, p *wire.Post) error
	Listen(agent job.Key) *agentconn.Listener
	StopListening(l *agentconn.Listener)
	Call(ctx context.Context, agent job.Key, c wire.Call) (*agentconn.Exchange, error)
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
	node  string
	mesh  relayMesh
	nodes func() []string
	log   *slog.Logger

	// hub and sched are set by bind.
	hub   relayHub
	sched relayScheduler

	// congested reports whether there are more results here than can be recorded; nil means
	// never.
	congested func() bool
	// streams is the memory for followers at other nodes.
	streams *memory.Pool

	leadership atomic.Pointer[leadership]
	loads      loads
	inputs     inputs
	beats      beats

	// repairSoon has Run repair what was dropped after retryEvery, repairNow at once.
	repairSoon, repairNow chan struct{}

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
	leader string // "" is unknown
	term   uint64
	here   bool // this node leads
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
		node: node, mesh: mesh, nodes: nodes, log: log,
		repairSoon: make(chan struct{}, 1), repairNow: make(chan struct{}, 1), staleNodes: make(map[string]bool),
	}
	r.leadership.Store(new(leadership))
	if nodes == nil {
		r.nodes = func() []string { return nil }
	}
	if mesh != nil {
		mesh.HandleSend(methodUp, r.fromNode)
		mesh.HandleSend(methodDown, r.fromLeader)
		mesh.HandleSend(methodAnnounce, r.announceRequested)
		mesh.HandleStream(methodFollow, r.serveFollow)
		mesh.HandleStream(methodOutput, r.serveOutput)
		mesh.HandleStream(methodCall, r.serveCall)
		mesh.HandleStream(methodListen, r.serveListen)
		mesh.Handle(methodPost, r.servePost)
		mesh.HandleStream(methodInput, r.serveInput)
		mesh.Handle(methodLoad, r.serveLoad)
		mesh.Handle(methodExplain, serve(r.explain))
		mesh.Handle(methodForesee, serve(r.foresee))
		mesh.Handle(methodKeys, serve(r.keys))
		mesh.Handle(methodTurns, serve(r.turns))
		mesh.OnUp(r.linkUp)
	}
	return r
}

// bind sets the two ends of the relay: the sockets of this node, and its scheduler.
func (r *relay) bind(hub relayHub, sched relayScheduler) { r.hub, r.sched = hub, sched }

// ToLeader is agentconn.Config.ToLeader.
func (r *relay) ToLeader(envs []wire.Envelope) {
	if len(envs) != 1 || !isIdleBeat(&envs[0]) || !r.gather(&envs[0]) {
		r.pass(envs)
	}
}

// pass gives envelopes to the leader.
func (r *relay) pass(envs []wire.Envelope) {
	switch l := r.leadership.Load(); {
	case l.leader == r.node:
		r.sched.Deliver(envs)
	case l.leader == "" || !r.transmit(l.leader, methodUp, 0, envs):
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
		case r.mesh == nil || !r.transmit(node, methodDown, term, envs):
			r.markNodeStale(node)
		}
	}
}

// transmit sends envelopes to a node, in pieces of a good size. false means that not
// all of them are on their way.
func (r *relay) transmit(node, method string, term uint64, envs []wire.Envelope) bool {
	if r.mesh == nil {
		return false
	}
	all := true
	for piece, size := range pieces(envs) {
		body := make([]byte, 0, size+binary.MaxVarintLen64)
		if method == methodDown {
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

// pieces cuts envelopes so that none is much larger than a frame should be, in order, and says how large a piece is at
// most.
func pieces(envs []wire.Envelope) iter.Seq2[[]wire.Envelope, int] {
	return func(yield func([]wire.Envelope, int) bool) {
		piece := make([]wire.Envelope, 0, len(envs))
		size := 0
		for _, e := range envs {
			for first := true; first || len(e.Messages) > 0; first = false {
				part := e
				n := wire.Batch(e.Messages)
				part.Messages, e.Messages = e.Messages[:n:n], e.Messages[n:]
				if !first {
					part.Up, part.Again = nil, false
				}
				if len(e.Messages) > 0 {
					part.Down = nil // it comes after the messages
				}
				if s := part.Msgsize(); size > 0 && size+s > wire.SoftFrame {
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

// fromNode takes envelopes of another node's agents.
func (r *relay) fromNode(from string, body []byte) {
	if l := r.leadership.Load(); l.leader != r.node && l.leader != "" {
		return // the other node will learn who leads, and announce its sessions there
	}
	envs, err := wire.DecodeEnvelopes(body, relayLimits())
	if err != nil {
		r.log.Error("message of a node not understood", obs.Node(from), obs.Err(err))
		return
	}
	for i := range envs {
		envs[i].Node = from
	}
	r.awaitRoom()
	r.sched.Deliver(envs)
}

// fromLeader takes envelopes for this node's agents.
func (r *relay) fromLeader(from string, body []byte) {
	term, n := binary.Uvarint(body)
	if n <= 0 || term < r.leadership.Load().term {
		return // from a leader of an earlier term
	}
	envs, err := wire.DecodeEnvelopes(body[n:], relayLimits())
	if err != nil {
		r.log.Error("message of the leader not understood", obs.Node(from), obs.Err(err))
		return
	}
	r.hub.Deliver(envs)
}

// announceRequested announces all sessions to the leader, which has asked for it.
func (r *relay) announceRequested(from string, body []byte) {
	term, n := binary.Uvarint(body)
	r.mu.Lock()
	if n <= 0 || term < r.term || r.leading {
		r.mu.Unlock()
		return
	}
	r.leader, r.term, r.stale = from, term, true
	r.update()
	r.mu.Unlock()
	wake(r.repairNow)
}

// update publishes who leads; r.mu is held.
func (r *relay) update() {
	l := &leadership{leader: r.leader, term: r.term, here: r.leading}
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
	r.update()
	r.mu.Unlock()
	wake(r.repairNow)
}

// Lead begins a term in which this node leads, and has all nodes announce their
// sessions. Whoever calls it calls end when the term is over.
func (r *relay) Lead(term uint64) (end func()) {
	r.mu.Lock()
	r.leading, r.term, r.stale = true, max(term, r.term), false
	r.update()
	r.mu.Unlock()
	r.hub.LeaderChanged()
	for _, node := range r.nodes() {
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
		r.update()
		wake(r.repairSoon)
	}
}

// requestAnnounce has a node announce its sessions.
func (r *relay) requestAnnounce(node string) {
	l := r.leadership.Load()
	if l.here && !r.mesh.Send(node, methodAnnounce, binary.AppendUvarint(nil, l.term)) {
		r.markNodeStale(node)
	}
}

// linkUp is called when there is a new connection to a node. Messages may have been lost with
// the one before.
func (r *relay) linkUp(node string) {
	r.mu.Lock()
	switch {
	case r.leading:
		r.staleNodes[node] = true
	case node == r.leader:
		r.stale = true
	}
	r.mu.Unlock()
	wake(r.repairNow)
}

// markStale has the repair announce the sessions of this node to the leader.
func (r *relay) markStale() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.stale {
		r.stale = true
		wake(r.repairSoon)
	}
}

// markNodeStale has the repair ask a node to announce its sessions.
func (r *relay) markNodeStale(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leading && !r.staleNodes[node] {
		r.staleNodes[node] = true
		wake(r.repairSoon)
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
		case <-r.repairSoon:
			retry.Reset(retryEvery)
			continue
		case <-r.repairNow:
		case <-retry.C:
		}
		if r.repair() {
			retry.Reset(retryEvery)
		}
	}
}

// repair announces what can be announced now. It reports whether something is left.
func (r *relay) repair() bool {
	r.mu.Lock()
	l := *r.leadership.Load()
	announce := r.stale && l.leader != "" && (l.leader == r.node || r.mesh != nil && r.mesh.Connected(l.leader))
	if announce {
		r.stale = false
	}
	var nodes []string
	for node := range r.staleNodes {
		if !l.here || r.mesh.Connected(node) {
			nodes = append(nodes, node)
			delete(r.staleNodes, node)
		}
	}
	r.mu.Unlock()
	if announce {
		r.hub.LeaderChanged()
	}
	if l.here {
		for _, node := range nodes {
			r.requestAnnounce(node)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stale && l.leader != "" || len(r.staleNodes) > 0
}

// wake puts a token into c, unless there is one.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// ServeHTTP implements httpapi.Hub: agents connect to this node.
func (r *relay) ServeHTTP(w http.ResponseWriter, req *http.Request) { r.hub.ServeHTTP(w, req) }
