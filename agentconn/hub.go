package agentconn

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/prometheus/client_golang/prometheus"
)

// Config is what a Hub needs. Zero durations and sizes mean the defaults.
type Config struct {
	// NodeID is this node's id.
	NodeID string
	// ClusterID returns the cluster's id, for the agents' information; nil means none.
	ClusterID func() string
	// SendToLeader passes envelopes on to the leader. It is called by many goroutines,
	// but for one session by one at a time, and must not block. What it is given is
	// not changed afterwards.
	SendToLeader func([]wire.Envelope)
	// NodeURLs returns the addresses of all nodes that agents may connect to, in an order
	// that stays; nil means that agents get none. BroadcastNodeURLsIfChanged calls it again.
	NodeURLs   func() []string
	Log        *slog.Logger
	Registerer prometheus.Registerer

	// MaxFrameSize bounds a frame from an agent, in bytes; wire.MaxFrameSize by default.
	MaxFrameSize int
	// MaxSessions bounds the connections of this node; 20,000 by default.
	MaxSessions int
	// HelloTimeout is how long a new connection may be silent; 10 s by default.
	HelloTimeout time.Duration
	// WriteTimeout is how long one frame may take to be accepted by the agent's
	// side; 30 s by default.
	WriteTimeout time.Duration
	// CloseTimeout bounds an orderly close; 2 s by default.
	CloseTimeout time.Duration
	// StopTimeout bounds how long Run takes to end; 500 ms by default. Connections that
	// are open then are cut.
	StopTimeout time.Duration
	// MaxMissedHeartbeats is how many heartbeats may be missed in a row before the connection
	// is taken for dead; 3 by default.
	MaxMissedHeartbeats int
	// InboundMemory is the memory for large frames, from the first of their bytes until what they
	// say is on its way; agents wait for it, because nothing more is read from them. Nil
	// means that there is no bound.
	InboundMemory *memory.Pool
	// LeaderCongested reports whether the leader, or the way to it, has more results than it
	// can record: then no more large frames are read for a moment. Nil means never.
	LeaderCongested func() bool
	// MaxSendQueueBytes bounds the dispatches that wait to be written to one agent; 64 MiB
	// by default. Further ones are handed back to the leader.
	MaxSendQueueBytes int
	// MaxQueuedPayloadBytes limits the large payloads of calls and posts that are queued for all agents
	// together, 64 MiB by default. Further ones are rejected.
	MaxQueuedPayloadBytes int
	// MaxUnreadReplyBytes limits the replies to calls that callers have not read yet, 256 MiB by default. One
	// namespace can use half of it. A call whose reply does not fit fails.
	MaxUnreadReplyBytes int
	// MaxRetainedOutputBytes limits the job output that is kept for late readers, 64 MiB by default.
	MaxRetainedOutputBytes int
	// MaxSendQueueMessages bounds the messages that wait, beyond two for each slot; 16,384
	// by default. An agent that has more waiting is disconnected as slow.
	MaxSendQueueMessages int
}

func (c Config) withDefaults() Config {
	if c.ClusterID == nil {
		c.ClusterID = func() string { return "" }
	}
	if c.NodeURLs == nil {
		c.NodeURLs = func() []string { return nil }
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if c.LeaderCongested == nil {
		c.LeaderCongested = func() bool { return false }
	}
	c.MaxFrameSize = cmp.Or(c.MaxFrameSize, wire.MaxFrameSize)
	c.MaxSessions = cmp.Or(c.MaxSessions, 20_000)
	c.HelloTimeout = cmp.Or(c.HelloTimeout, 10*time.Second)
	c.WriteTimeout = cmp.Or(c.WriteTimeout, 30*time.Second)
	c.CloseTimeout = cmp.Or(c.CloseTimeout, 2*time.Second)
	c.StopTimeout = cmp.Or(c.StopTimeout, 500*time.Millisecond)
	c.MaxMissedHeartbeats = cmp.Or(c.MaxMissedHeartbeats, 3)
	c.MaxQueuedPayloadBytes = cmp.Or(c.MaxQueuedPayloadBytes, 64<<20)
	c.MaxRetainedOutputBytes = cmp.Or(c.MaxRetainedOutputBytes, 64<<20)
	c.MaxUnreadReplyBytes = cmp.Or(c.MaxUnreadReplyBytes, 256<<20)
	c.MaxSendQueueBytes = cmp.Or(c.MaxSendQueueBytes, 64<<20)
	c.MaxSendQueueMessages = cmp.Or(c.MaxSendQueueMessages, 16<<10)
	return c
}

// Hub holds the agents' sockets of one node. Its methods may be called by any
// goroutine. It takes connections while Run runs.
type Hub struct {
	payloadBudget payloadBudget
	replyBudget   replyBudget

	cfg                 Config
	log                 *slog.Logger
	metrics             *metrics
	logSubscribers      logSubscriberRegistry
	jobOutputs          outputRegistry
	userMessageRegistry userMessageRegistry
	abuseThrottle       abuseThrottle
	bufferPool          sync.Pool // *[]byte, shared by all sessions so that an idle one has none

	closedSessions closedSessionCache
	readLoopWG     sync.WaitGroup // the sessions' readLoop goroutines

	runStarted chan struct{} // closed when Run has begun

	mu        sync.RWMutex
	runCalled bool
	running   bool
	// draining is set while agents are sent to other nodes. announcedNodeURLs are the addresses that
	// BroadcastNodeURLsIfChanged sent last.
	draining          bool
	announcedNodeURLs []string
	sessions          map[*session]struct{} // also those before their hello
	sessionsByID      map[string]*session
	sessionsByAgent   map[string]*session // the newest of each agent
}

// New returns a Hub that does nothing yet.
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
		runStarted:      make(chan struct{}),
	}
	h.logSubscribers.droppedLinesMetric = m.subscriberLinesDropped
	h.payloadBudget.encodedCopyMemory = memory.NewPool("payload_copies", int64(cfg.MaxQueuedPayloadBytes))
	h.jobOutputs.maxTotalBytes = int64(cfg.MaxRetainedOutputBytes)
	return h
}

// Run takes connections until ctx ends, then tells every agent to connect
// elsewhere, waits for all sessions to end, and returns nil. It may be called
// once.
func (h *Hub) Run(ctx context.Context) error {
	h.mu.Lock()
	if h.runCalled {
		h.mu.Unlock()
		return errors.New("agentconn: Run was called twice")
	}
	h.runCalled, h.running = true, true
	h.mu.Unlock()
	close(h.runStarted)

	<-ctx.Done()

	h.mu.Lock()
	h.running = false
	h.mu.Unlock()
	h.disconnectAll("shutdown", "the node is shutting down")
	cut := time.AfterFunc(h.cfg.StopTimeout, h.closeAllSockets)
	h.readLoopWG.Wait()
	cut.Stop()
	h.logSubscribers.closeAll()
	return nil
}

// Deliver passes envelopes of the leader on to the agents. It does not block, and keeps no
// list of messages. A dispatch to a session that is no more is answered with its CloseSessionError.
func (h *Hub) Deliver(envs []wire.Envelope) {
	for i := range envs {
		env := &envs[i]
		h.mu.RLock()
		s := h.sessionsByID[env.Session]
		h.mu.RUnlock()
		if s == nil {
			h.handleUnknownSession(env)
			continue
		}
		if len(env.Messages) > 0 {
			s.sendToAgent(env.Messages)
		}
		if env.CloseSessionError != nil {
			s.beginClose(closeReason{
				code: cmp.Or(env.CloseSessionError.Code, "closed_by_leader"), reason: env.CloseSessionError.Message,
				webSocketStatus: websocket.StatusPolicyViolation, finalMessage: wire.Message{Error: env.CloseSessionError},
			})
		}
	}
}

// ReannounceSessions announces every session to the leader again, with the attempts that its agent
// has now, and repeats the CloseSessionError of those that have ended lately.
func (h *Hub) ReannounceSessions() {
	if downs := h.closedSessions.finalEnvelopes(time.Now()); len(downs) > 0 {
		h.cfg.SendToLeader(downs)
	}
	for _, s := range h.listSessions() {
		s.announceToLeader()
	}
}

// SubscribeLog returns what the job's attempts log and report from now on, as far as
// they run on agents of this node. The caller closes the LogSubscriber.
func (h *Hub) SubscribeLog(id job.ID) *LogSubscriber { return h.logSubscribers.add(id) }

// LogSubscriberCount returns how many there are.
func (h *Hub) LogSubscriberCount() int { return int(h.logSubscribers.subscriberCount.Load()) }

// closeAllSockets closes all connections without a message.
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
	l := make([]*session, 0, len(h.sessions))
	for s := range h.sessions {
		l = append(l, s)
	}
	return l
}

// startSession takes a new connection in and runs its reader; false means that the
// hub is not taking any.
func (h *Hub) startSession(ctx context.Context, s *session) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.running || h.draining {
		return false
	}
	h.sessions[s] = struct{}{}
	h.metrics.openSessions.Set(float64(len(h.sessions)))
	h.readLoopWG.Go(func() { s.readLoop(ctx) })
	return true
}

// indexSession makes s reachable for the leader.
func (h *Hub) indexSession(s *session) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sessionsByID[s.id] = s
	h.sessionsByAgent[s.agentKey] = s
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

// upgradeRejectionReason reports whether another connection can be taken, and otherwise why not.
func (h *Hub) upgradeRejectionReason() (code, reason string) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	switch {
	case !h.running:
		return "shutting_down", "this node does not take agents at the moment; use another node, or try again in a few seconds"
	case h.draining:
		return "draining", "this node is being drained and takes no agents; use " + h.otherNodeHintText()
	case len(h.sessions) >= h.cfg.MaxSessions:
		return "too_many_agents", "this node has as many agents as it takes; use another node"
	default:
		return "", ""
	}
}

// otherNodeHintText names a node for agents that cannot be taken here. While a node drains,
// Config.NodeURLs leaves it out.
func (h *Hub) otherNodeHintText() string {
	if nodes := h.cfg.NodeURLs(); len(nodes) > 0 {
		return "another node, such as " + nodes[0]
	}
	return "another node"
}

func (h *Hub) getBuffer() *[]byte { return h.bufferPool.Get().(*[]byte) }

// putBuffer gives a buffer back. Very large ones are left to the collector.
func (h *Hub) putBuffer(b *[]byte) {
	if cap(*b) <= 256<<10 {
		*b = (*b)[:0]
		h.bufferPool.Put(b)
	}
}
