package relay

import (
	"context"
	"iter"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/sys/syncmap"
	"github.com/orrery-io/orrery/scheduler"
)

// The RPC methods between nodes. Their names are part of the node protocol.
const (
	methodEnvelopesToLeader   = "agents.up"       // to the leader: envelopes from agents
	methodEnvelopesFromLeader = "agents.down"     // from the leader: its term and envelopes for agents
	methodRequestAnnounce     = "agents.announce" // from the leader: a request to announce all sessions
	methodLogStream           = "agents.follow"   // stream: a job's live log
	methodOutputStream        = "agents.output"   // stream: an attempt's output
	methodSendUserMessage     = "agents.post"     // to an agent's node: a message for the agent
	methodUserMessageStream   = "agents.listen"   // stream: user messages from an agent
	methodAgentLoad           = "agents.load"     // to the leader: the load of all agents
	methodExplain             = "jobs.explain"    // to the leader: why a job is waiting
	methodDryRun              = "jobs.dry_run"    // to the leader: a dry run of a submission
	methodKeyUsage            = "keys.use"        // to the leader: the usage of concurrency and rate limit keys
	methodTenants             = "queues.tenants"  // to the leader: a queue's tenants
	methodCall                = "agents.call"     // stream: agents' replies to a call
	methodCallInput           = "agents.input"    // stream: a caller's input
)

// peerDecodeLimits returns the limits for decoding messages from other nodes. The limits are
// generous, because the sending node has already validated the messages that it received from its
// agents.
func peerDecodeLimits() wire.DecodeLimits {
	return wire.DecodeLimits{MaxBytes: 8 << 20, MaxMessages: 100_000, MaxValues: 4 << 20}
}

// Hub is the part of *agentconn.Hub that the relay uses.
type Hub interface {
	Handler(agentconn.Authorization) http.HandlerFunc
	Deliver(envelopes []wire.Envelope)
	ReannounceSessions(ctx context.Context)
	SubscribeLog(id job.ID) *agentconn.LogSubscriber
	NewOutputReader(opts agentconn.OutputOptions) *agentconn.OutputReader
	SendUserMessage(ctx context.Context, agent model.Key, p *wire.AgentMessage) error
	ListenForUserMessages(agent model.Key) *agentconn.UserMessageListener
	StopListening(l *agentconn.UserMessageListener)
	Call(ctx context.Context, agent model.Key, c wire.Call) (*agentconn.ActiveCall, error)
}

// Scheduler is the part of *scheduler.Scheduler that the relay uses.
type Scheduler interface {
	Deliver(envelopes []wire.Envelope)
	AgentLoad(key model.Key) (api.AgentLoad, bool)
	AgentLoads() (map[model.Key]api.AgentLoad, bool)
	Explain(ctx context.Context, id job.ID) ([]scheduler.WaitReason, error)
	DryRun(ctx context.Context, namespace string, s *model.Spec) (scheduler.DryRunResult, error)
	KeyUsage(namespace, prefix string, limit int) (usage []api.KeyUsage, total int, err error)
	Tenants(queue model.Key, limit int) (tenants []api.TenantStatus, total int, err error)
}

// Relay carries messages between agents and the leader, whichever node the agent is connected to.
// It is safe for concurrent use.
type Relay struct {
	nodeID  string
	mesh    Mesh
	peerIDs func() []string
	log     *slog.Logger

	// hub and scheduler are set by Bind.
	hub       Hub
	scheduler Scheduler

	isResultBacklogFull func() bool
	memory              *memory.Semaphore

	leadershipSnapshot atomic.Pointer[leadershipView]
	agentLoadCache     agentLoadCache
	callInputs         syncmap.Map // *agentconn.CallInputReader by ID, until the agents' node fetches it
	heartbeats         heartbeatBatch

	// These channels ask the Run method to resynchronize sessions. After a signal on resyncSoon,
	// Run first waits for resyncRetryInterval. After a signal on resyncNow, Run resynchronizes
	// immediately.
	resyncSoon, resyncNow chan struct{}

	mu          sync.Mutex
	leaderID    string // the leader's ID, learned from Raft or from a message that the leader sent
	highestTerm uint64 // the highest term seen
	isLeader    bool
	// needsAnnounceToLeader is set when a message to the leader may have been lost. This node must
	// then announce its sessions again.
	//
	// nodesNeedingResync is used only on the leader. It holds the nodes that may have missed a
	// message. The leader must ask those nodes to announce their sessions again.
	needsAnnounceToLeader bool
	nodesNeedingResync    map[string]bool
	// lastRequester is the leader that last requested this node's sessions. After a leader change, the
	// node delays announcing its sessions until the new leader requests them or announceNotBefore
	// passes.
	lastRequester     string
	announceNotBefore time.Time
}

// Mesh is the part of *link.Mesh that the relay uses.
type Mesh interface {
	Handle(method string, h func(ctx context.Context, from string, body []byte) ([]byte, error))
	HandleSend(method string, h func(from string, body []byte))
	HandleStream(method string, h func(ctx context.Context, from string, body []byte, send func([]byte) error) error)
	OnPeerConnected(func(node string))
	Connected(node string) bool
	Send(node, method string, body []byte) bool
	Call(ctx context.Context, node, method string, body []byte) ([]byte, error)
	Stream(ctx context.Context, node, method string, body []byte) iter.Seq2[[]byte, error]
}

// Config configures a Relay.
type Config struct {
	// NodeID is the ID of this node.
	NodeID string
	// Mesh links this node to the others. It is nil on a standalone node.
	Mesh Mesh
	// PeerIDs returns the IDs of the other nodes. It may be nil on a standalone node.
	PeerIDs func() []string
	// IsResultBacklogFull reports whether this node's backlog of job results waiting to be recorded
	// is full. If the function is nil, the backlog is never considered full.
	IsResultBacklogFull func() bool
	// Memory is charged for the payloads of the calls that this node serves for other
	// nodes. If it is nil, there is no limit.
	Memory *memory.Semaphore
	Log    *slog.Logger
}

// New returns a relay and registers its handlers with the mesh. Call Bind before the mesh runs.
func New(cfg Config) *Relay {
	r := &Relay{
		nodeID:              cfg.NodeID,
		mesh:                cfg.Mesh,
		peerIDs:             cfg.PeerIDs,
		log:                 cfg.Log,
		isResultBacklogFull: cfg.IsResultBacklogFull,
		memory:              cfg.Memory,
		resyncSoon:          make(chan struct{}, 1),
		resyncNow:           make(chan struct{}, 1),
		nodesNeedingResync:  make(map[string]bool),
	}
	r.leadershipSnapshot.Store(new(leadershipView))
	if r.peerIDs == nil {
		r.peerIDs = func() []string { return nil }
	}

	if mesh := cfg.Mesh; mesh != nil {
		mesh.HandleSend(methodEnvelopesToLeader, r.handleEnvelopesFromNode)
		mesh.HandleSend(methodEnvelopesFromLeader, r.handleEnvelopesFromLeader)
		mesh.HandleSend(methodRequestAnnounce, r.handleAnnounceRequest)
		mesh.HandleStream(methodLogStream, r.serveLogStream)
		mesh.HandleStream(methodOutputStream, r.serveOutputStream)
		mesh.HandleStream(methodCall, r.serveCall)
		mesh.HandleStream(methodUserMessageStream, r.serveUserMessageStream)
		mesh.Handle(methodSendUserMessage, r.serveSendUserMessage)
		mesh.HandleStream(methodCallInput, r.serveCallInput)
		mesh.Handle(methodAgentLoad, r.serveAgentLoads)
		mesh.Handle(methodExplain, jsonHandler(r.explainLocal))
		mesh.Handle(methodDryRun, jsonHandler(r.dryRunLocal))
		mesh.Handle(methodKeyUsage, jsonHandler(r.keyUsageLocal))
		mesh.Handle(methodTenants, jsonHandler(r.tenantsLocal))
		mesh.OnPeerConnected(r.onLinkUp)
	}
	return r
}

// Bind connects the relay to this node's hub and scheduler. New cannot take them as arguments,
// because the relay must exist before the hub and the scheduler can be created.
func (r *Relay) Bind(hub Hub, sched Scheduler) {
	r.hub = hub
	r.scheduler = sched
}

// Handler returns a handler that accepts an agent's WebSocket connection to this node.
func (r *Relay) Handler(a agentconn.Authorization) http.HandlerFunc { return r.hub.Handler(a) }
