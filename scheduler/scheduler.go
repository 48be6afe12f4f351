package scheduler

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/prometheus/client_golang/prometheus"
)

// Config says with whom a Scheduler speaks, and how it works. What it decides by are the
// settings of the cluster, which it reads from the state machine.
type Config struct {
	// Machine is this node's state machine.
	Machine *fsm.Machine
	// Propose hands decisions to the log.
	Propose leader.ProposeFunc
	// ConfirmLeadership returns nil when this node led in the given term at a moment after it was
	// called, by the word of a majority; nil is a node that leads alone.
	ConfirmLeadership func(ctx context.Context, term uint64) error
	// SendToAgents brings envelopes to the nodes that hold the sessions. It must not
	// block, and keeps the order within a session. Several goroutines call it. The lists of
	// messages are used again when it has returned; what they point to is not.
	SendToAgents func(envelopes []wire.Envelope)
	// DiskCritical reports whether dispatching must stop for lack of disk space. It must not
	// block. Nil means never.
	DiskCritical func() bool
	// Log is where to say what happens; nil is nowhere.
	Log *slog.Logger
	// Registerer is where the metrics go; nil is nowhere.
	Registerer prometheus.Registerer

	// RecordStartAfter is how long an attempt that only heartbeats tell of has been
	// running when that is recorded. Zero means 1s.
	RecordStartAfter time.Duration
	// AuditInterval is the pause between two comparisons of what agents hold, and of the
	// leases that they may have, with what is recorded. Zero means 1m.
	AuditInterval time.Duration
	// OnAuditRepair is told of each difference that was found and repaired; nil is nobody.
	// It is called under a lock, and must not call the Scheduler.
	OnAuditRepair func(what string)
	// MaxInflightBytes bounds the jobs that are on their way to agents, and MaxPendingLogBytes the lines
	// of logs that wait to be recorded; zero means 64 MiB.
	MaxInflightBytes, MaxPendingLogBytes int
	// MaxGroupBytes limits the memory for distinct combinations of selectors, placements and keys
	// among pending jobs. Zero means 1 GiB.
	MaxGroupBytes int
	// MaxMetricLabels is how many queues, and how many types of jobs, the metrics name; the
	// others are summed. Zero means 100, less than zero none.
	MaxMetricLabels int
	// MaxPrefetch bounds what an agent with short jobs is given beyond its slots.
	// Zero means 64, or four times its slots when that is more; less than zero
	// means none.
	MaxPrefetch int
}

func (cfg *Config) setDefaults() {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.MaxInflightBytes = cmp.Or(cfg.MaxInflightBytes, 64<<20)
	cfg.MaxPendingLogBytes = cmp.Or(cfg.MaxPendingLogBytes, 64<<20)
	cfg.MaxGroupBytes = cmp.Or(cfg.MaxGroupBytes, 1<<30)
	cfg.MaxMetricLabels = max(0, cmp.Or(cfg.MaxMetricLabels, 100))
	cfg.RecordStartAfter = cmp.Or(cfg.RecordStartAfter, time.Second)
	cfg.AuditInterval = cmp.Or(cfg.AuditInterval, defaultAuditInterval)
}

// Scheduler takes the leader's decisions. Its methods may be called by several
// goroutines, on every node and at any time; all but Lead do nothing much on a node
// that does not lead.
type Scheduler struct {
	cfg     Config
	machine stateMachine
	metrics *metrics
	// proposeWithRetry is Config.Propose with retries.
	proposeWithRetry leader.ProposeFunc

	activeTerm atomic.Pointer[leaderTerm]
	// lastMessageSeq is the last that the term before gave. Only Lead uses it.
	lastMessageSeq uint64

	// preTermMu guards preTermEnvelopes, which holds the envelopes that arrived while there was no term.
	// A OpenSessionHello may arrive before Lead is called.
	preTermMu        sync.Mutex
	preTermEnvelopes []preTermEnvelope
}

// preTermEnvelope is an envelope that came before the term.
type preTermEnvelope struct {
	receivedAt time.Time
	envelope   wire.Envelope
}

// Early envelopes are kept for a moment, and not more than a bound: a node that is
// not about to lead gets none.
const (
	preTermEnvelopeTTL  = 10 * time.Second
	maxPreTermEnvelopes = 20_000
	// maxPreTermResultBytes bounds the results among them.
	maxPreTermResultBytes = 8 << 20
)

// New returns a Scheduler. It starts nothing.
func New(cfg Config) *Scheduler { return newScheduler(cfg, newMachineAdapter(cfg.Machine)) }

func newScheduler(cfg Config, m stateMachine) *Scheduler {
	cfg.setDefaults()
	s := &Scheduler{cfg: cfg, machine: m, proposeWithRetry: leader.WithRetry(cfg.Propose, cfg.Log)}
	s.metrics = newMetrics(s, cfg.Registerer)
	return s
}

// Lead takes the decisions of one term, until ctx ends or the state machine cannot
// be read. When it returns, nothing of the term runs any more, and it may be called
// again, for the same term as well.
func (s *Scheduler) Lead(ctx context.Context, number uint64) error {
	t := newTerm(s, number)
	t.sequencer.lastSeq = max(t.sequencer.lastSeq, s.lastMessageSeq)
	defer func() { s.lastMessageSeq = t.sequencer.lastSeq }()
	s.preTermMu.Lock()
	for _, e := range s.preTermEnvelopes {
		if time.Since(e.receivedAt) < preTermEnvelopeTTL {
			t.pushToInbox([]wire.Envelope{e.envelope})
		}
	}
	s.preTermEnvelopes = nil
	s.activeTerm.Store(t)
	s.preTermMu.Unlock()
	defer s.activeTerm.CompareAndSwap(t, nil)
	return t.run(ctx)
}

// FeedIndex returns the log index up to which this node's term has followed the feed, 0
// when it does not lead.
func (s *Scheduler) FeedIndex() uint64 {
	t := s.loadedTerm()
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.feedCursor.logIndex
}

// Deliver takes what agents and their nodes say. It does not block.
func (s *Scheduler) Deliver(envelopes []wire.Envelope) {
	if t := s.activeTerm.Load(); t != nil {
		t.pushToInbox(envelopes)
		return
	}
	s.preTermMu.Lock()
	defer s.preTermMu.Unlock()
	if t := s.activeTerm.Load(); t != nil {
		t.pushToInbox(envelopes)
		return
	}
	now := time.Now()
	s.preTermEnvelopes = slices.DeleteFunc(s.preTermEnvelopes, func(e preTermEnvelope) bool { return now.Sub(e.receivedAt) >= preTermEnvelopeTTL })
	size := int64(0)
	for i := range s.preTermEnvelopes {
		size += envelopeResultBytes(&s.preTermEnvelopes[i].envelope)
	}
	for _, env := range envelopes {
		if size += envelopeResultBytes(&env); len(s.preTermEnvelopes) < maxPreTermEnvelopes && size <= maxPreTermResultBytes {
			s.preTermEnvelopes = append(s.preTermEnvelopes, preTermEnvelope{now, env})
		}
	}
}
