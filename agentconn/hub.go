package agentconn

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/overload/netpoll"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	helloTimeout = 10 * time.Second // for a new connection to send its hello
	writeTimeout = 30 * time.Second // for writing one frame
	closeTimeout = 2 * time.Second  // for closing a connection gracefully
	// stopTimeout is how long Shutdown waits for sessions to end before it closes their sockets.
	stopTimeout = 500 * time.Millisecond
	// maxMissedHeartbeats is the number of consecutive missed heartbeats that closes a connection.
	maxMissedHeartbeats = 3
	// maxSendQueueMessages is the number of queued messages, beyond two for each job slot, at which an
	// agent is disconnected for reading too slowly.
	maxSendQueueMessages = 16 << 10
	// maxPooledBufferBytes is the capacity above which a frame buffer is not reused.
	maxPooledBufferBytes = 256 << 10
)

// Config configures a Hub. A zero size selects the default.
type Config struct {
	// NodeID is the ID of this node.
	NodeID string
	// SendToLeader forwards envelopes to the leader. It must not block. Calls for different
	// sessions can be concurrent, but calls for the same session are serial. The hub does not
	// modify the envelopes after the call.
	SendToLeader func([]wire.Envelope)
	// NodeURLs returns the URLs of all nodes that accept agents, in a stable order. If it is nil,
	// agents receive no URLs. Call Hub.BroadcastNodeURLsIfChanged when the result may have changed.
	NodeURLs func() []string
	// AttemptSecrets returns the job type and the secrets' values that an attempt received on another connection.
	// It returns ErrSecretsUnknown if they cannot be determined. After any other error, the hub closes
	// the session, and the agent resends its messages. If it is nil, such attempts have no secrets.
	AttemptSecrets func(ctx context.Context, namespace string, id job.ID, fence job.Fence) (jobType string, values map[string]string, err error)
	// RunsAttempt reports whether the replicated state shows the agent as the owner of an unfinished attempt. If
	// it is nil, the hub drops the output of an attempt that ended before its agent connected.
	RunsAttempt func(ctx context.Context, agentKey string, id job.ID, fence job.Fence) bool
	// StoresOutput reports whether the cluster stores the output of jobs. If it is nil, the cluster does not.
	StoresOutput func() bool
	Log          *slog.Logger
	Registerer   prometheus.Registerer

	// MaxSessions is the maximum number of agent connections to this node. The default is 20,000.
	MaxSessions int
	// Memory is charged for the payloads of calls and user messages until they are written, and for
	// replies until they are read. If it is nil, there is no limit.
	Memory *memory.Semaphore
	// MaxLargeFrames is how many large frames the hub reads concurrently. The default is 32. Frames are
	// not charged to Memory, because results and heartbeats must never wait for clients.
	MaxLargeFrames int
	// LeaderCongested reports whether results are piling up, either at the leader or on the link to
	// the leader. While it returns true, the hub pauses after each large frame that it reads. If
	// LeaderCongested is nil, the hub never pauses for congestion.
	LeaderCongested func() bool
	// MaxSendQueueBytes is the size of an agent's send queue at which calls and user messages are
	// rejected. The default is 64 MiB.
	MaxSendQueueBytes int
	// MaxRetainedOutputBytes limits the streamed job output that the hub keeps for readers that
	// attach later, and until the leader has stored it. The default is 64 MiB.
	MaxRetainedOutputBytes int
}

func (c Config) withDefaults() Config {
	if c.NodeURLs == nil {
		c.NodeURLs = func() []string { return nil }
	}
	if c.StoresOutput == nil {
		c.StoresOutput = func() bool { return false }
	}
	c.Log = obs.OrDiscard(c.Log)
	if c.LeaderCongested == nil {
		c.LeaderCongested = func() bool { return false }
	}

	c.MaxSessions = cmp.Or(c.MaxSessions, 20_000)
	c.MaxRetainedOutputBytes = cmp.Or(c.MaxRetainedOutputBytes, 64<<20)
	c.MaxSendQueueBytes = cmp.Or(c.MaxSendQueueBytes, 64<<20)
	return c
}

// Hub manages the agent connections of one node. It accepts connections only while Run is running.
// It is safe for concurrent use.
type Hub struct {
	cfg            Config
	log            *slog.Logger
	metrics        *metrics
	logSubscribers subscribers[job.ID, *LogSubscriber]
	jobOutputs     outputRegistry
	listeners      subscribers[string, *UserMessageListener] // by agent key
	bufferPool     sync.Pool                                 // of *[]byte; shared so that idle sessions hold no buffer

	// replyWindowGrowth limits the total by which the windows of calls have grown. Without it, the replies
	// of many agents to one caller that stops reading would not fit into Config.Memory.
	replyWindowGrowth *memory.Semaphore

	largeFrames    chan struct{} // holds one element for each large frame being read
	closedSessions closedSessionCache
	readLoopWG     sync.WaitGroup // the sessions' readLoop goroutines, and the step requests that they serve

	stopped    context.Context //nolint:containedctx // ends when Run returns
	stop       context.CancelFunc
	runStarted chan struct{} // closed when Run starts

	sentDeclarations sentDeclarations

	mu      sync.RWMutex
	running bool
	// secondClusterReason is set by RejectAgentsOfSecondCluster.
	secondClusterReason string
	// draining is set while agents are redirected to other nodes. announcedNodeURLs are the URLs
	// that BroadcastNodeURLsIfChanged last sent.
	draining          bool
	announcedNodeURLs []string
	sessions          map[*session]struct{} // includes connections that have not sent a hello
	sessionsByID      map[string]*session
	sessionsByAgent   map[string]*session // each agent's last welcomed session, or else its first
}

// New returns a Hub. Call Run to start accepting connections.
func New(cfg Config) *Hub {
	cfg = cfg.withDefaults()
	m := newMetrics(cfg.Registerer)
	h := &Hub{
		cfg:             cfg,
		log:             cfg.Log,
		metrics:         m,
		bufferPool:      sync.Pool{New: func() any { return new([]byte) }},
		sessions:        make(map[*session]struct{}),
		sessionsByID:    make(map[string]*session),
		sessionsByAgent: make(map[string]*session),
		largeFrames:     make(chan struct{}, cmp.Or(cfg.MaxLargeFrames, 32)),
		runStarted:      make(chan struct{}),
	}
	h.stopped, h.stop = context.WithCancel(context.Background())
	h.jobOutputs.maxTotalBytes = int64(cfg.MaxRetainedOutputBytes)
	h.replyWindowGrowth = memory.NewSemaphore(cfg.Memory.Limit(memory.Unread) / 8)
	return h
}

// Run accepts connections until ctx ends. It then asks every agent to reconnect to another node,
// waits for all sessions to end, and returns nil. It may be called only once.
func (h *Hub) Run(ctx context.Context) error {
	h.mu.Lock()
	h.running = true
	h.mu.Unlock()
	close(h.runStarted)

	<-ctx.Done()

	h.Shutdown(ctx)
	h.stop()
	return nil
}

// Deliver forwards envelopes from the leader to the agents. It does not wait for them, and it does not
// keep the message slices.
//
// If a dispatch is addressed to a session that has ended, Deliver tells the leader that the session
// is closed. It does so by sending an envelope with CloseSessionError set.
func (h *Hub) Deliver(envs []wire.Envelope) {
	for i := range envs {
		netpoll.Pace(i)
		env := &envs[i]
		h.mu.RLock()
		s := h.sessionsByID[env.Session]
		h.mu.RUnlock()
		if s == nil {
			h.handleUnknownSession(env)
			continue
		}

		for j := range env.Messages {
			if env.Messages[j].Welcome != nil {
				h.routeAgentTo(s)
			}
			s.observeLeaderMessage(&env.Messages[j])
		}
		if len(env.Messages) > 0 {
			s.sendToAgent(env.Messages)
		}
		if env.CloseSessionError != nil {
			s.beginClose(closeReason{
				code:            cmp.Or(env.CloseSessionError.Code, "closed_by_leader"),
				reason:          env.CloseSessionError.Message,
				webSocketStatus: websocket.StatusPolicyViolation,
				finalMessage:    wire.Message{Error: env.CloseSessionError},
			})
		}
	}
}

// LogSubscriberCount returns the number of open log subscribers.
func (h *Hub) LogSubscriberCount() int { return int(h.logSubscribers.count.Load()) }

// closeAllSockets closes all connections without a close handshake.
func (h *Hub) closeAllSockets() {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for s := range h.sessions {
		_ = s.socket.Close()
	}
}

func (h *Hub) listSessions() []*session {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return slices.Collect(maps.Keys(h.sessions))
}

// startSession registers a new connection and starts its reader. It returns false if the hub is not
// running or is sending its agents to other nodes.
func (h *Hub) startSession(ctx context.Context, s *session) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.running || h.draining || h.secondClusterReason != "" {
		return false
	}
	h.sessions[s] = struct{}{}
	h.metrics.openSessions.Set(float64(len(h.sessions)))
	h.readLoopWG.Go(func() { s.readLoop(ctx) })
	return true
}

// indexSession makes s available for lookup by session ID and by agent. It returns false if another
// identity is connected with the same agent ID.
func (h *Hub) indexSession(s *session) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	old := h.sessionsByAgent[s.agentKey]
	if old != nil && old.authorization.Identity != s.authorization.Identity {
		return false
	}

	h.sessionsByID[s.id] = s
	// If the agent already has a session, this one may come from a second process, which the leader
	// rejects. Calls therefore keep going to the old session until the leader welcomes the new one.
	if old == nil {
		h.sessionsByAgent[s.agentKey] = s
	}
	return true
}

// routeAgentTo makes s receive its agent's calls and messages, unless s has ended.
func (h *Hub) routeAgentTo(s *session) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.sessionsByID[s.id] == s {
		h.sessionsByAgent[s.agentKey] = s
	}
}

func (h *Hub) removeSession(s *session) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.sessions, s)
	delete(h.sessionsByID, s.id)
	if h.sessionsByAgent[s.agentKey] == s {
		delete(h.sessionsByAgent, s.agentKey)
	}
	h.metrics.openSessions.Set(float64(len(h.sessions)))
}

// upgradeRejectionReason returns an error code and message if the hub cannot accept another
// connection, and empty strings if it can.
func (h *Hub) upgradeRejectionReason() (code, reason string) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	switch {
	case !h.running:
		return "shutting_down", "this node is not accepting agents right now; use another node, or try again in a few seconds"
	case h.secondClusterReason != "":
		return "second_cluster", h.secondClusterReason + "; use another node"
	case h.draining:
		return "draining", "this node is being drained and is not accepting agents; use " + h.otherNodeHintText()
	case len(h.sessions) >= h.cfg.MaxSessions:
		return "too_many_agents", "this node has reached its limit of connected agents; use another node"
	default:
		return "", ""
	}
}

// otherNodeHintText returns a phrase such as "another node, such as URL". A draining node includes
// the phrase in the error with which it rejects an agent. The URL is the first one from
// Config.NodeURLs. That list excludes draining nodes, so this node does not suggest itself.
func (h *Hub) otherNodeHintText() string {
	if nodes := h.cfg.NodeURLs(); len(nodes) > 0 {
		return "another node, such as " + nodes[0]
	}
	return "another node"
}

func (h *Hub) getBuffer() *[]byte { return h.bufferPool.Get().(*[]byte) }

// putBuffer returns a buffer to the pool, unless it is very large.
func (h *Hub) putBuffer(b *[]byte) {
	if cap(*b) <= maxPooledBufferBytes {
		*b = (*b)[:0]
		h.bufferPool.Put(b)
	}
}
