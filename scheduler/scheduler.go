package scheduler

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/telemetry/tracing"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// Config holds a Scheduler's dependencies and resource limits. Scheduling policies, such as the
// lease duration, are cluster settings that the Scheduler reads from the state machine.
type Config struct {
	// Machine is this node's state machine.
	Machine *fsm.Machine
	// Admitter admits failure handlers and the options that agents supply. DecodeSubmission decodes those options.
	Admitter         *admission.Admitter
	DecodeSubmission admission.DecodeFunc
	// Propose appends commands to the Raft log and returns their results.
	Propose leader.ProposeFunc
	// ConfirmLeadership asks a quorum whether this node is still the leader in the given term, and
	// returns nil if it is. It must not reuse a confirmation that was obtained before the call
	// began. If the field is nil, the scheduler assumes that this node is the leader, as in a
	// single-node cluster.
	ConfirmLeadership func(ctx context.Context, term uint64) error
	// SendToAgents forwards each envelope to the node that holds the envelope's session. It must
	// not block, and it must preserve the order within each session. It is called from several
	// goroutines.
	//
	// The scheduler reuses the Messages slices after the call returns, so do not keep them. The
	// values that the messages point to are not reused.
	SendToAgents func(envelopes []wire.Envelope)
	// DiskFull reports whether dispatching must stop for lack of disk space. It must not block.
	// If the field is nil, dispatching never stops for this reason.
	DiskFull func() bool
	// Tracer is nil if tracing is off.
	Tracer *tracing.Tracer
	// SecretKeys decrypts the secrets of jobs. If it is nil, the attempts of jobs with secrets fail.
	SecretKeys *secret.Keyring
	// Log receives the scheduler's log messages. Nil discards them.
	Log *slog.Logger
	// Registerer registers the scheduler's metrics. If it is nil, they are not registered.
	Registerer prometheus.Registerer

	// MaxInflightBytes limits the total size of dispatches that agents have not acknowledged yet.
	// MaxPendingLogBytes limits the total size of uncommitted log lines and other reports. For each
	// field, zero means 64 MiB.
	MaxInflightBytes, MaxPendingLogBytes int
	// MaxGroupBytes limits the memory for groups of pending jobs. Each distinct combination of
	// selector, placement and keys needs its own group. Zero means 1 GiB.
	MaxGroupBytes int
	// MaxMetricLabels is the maximum number of queues that have their own metric series. The
	// remaining queues are added together. Job types are limited in the same way, with their own
	// count. Zero means 100. With a negative value, no queue or job type has its own series.
	MaxMetricLabels int
}

func (cfg *Config) setDefaults() {
	cfg.Log = obs.OrDiscard(cfg.Log)
	cfg.MaxInflightBytes = cmp.Or(cfg.MaxInflightBytes, 64<<20)
	cfg.MaxPendingLogBytes = cmp.Or(cfg.MaxPendingLogBytes, 64<<20)
	cfg.MaxGroupBytes = cmp.Or(cfg.MaxGroupBytes, 1<<30)
	cfg.MaxMetricLabels = max(0, cmp.Or(cfg.MaxMetricLabels, 100))
}

// Scheduler dispatches jobs to agents while this node is the leader. It is safe for concurrent use,
// and its methods may be called on any node at any time. On a follower, its queries return zero
// values or job.ErrNotLeader.
type Scheduler struct {
	cfg     Config
	machine stateMachine
	metrics *metrics
	// proposeWithRetry is Config.Propose with retries.
	proposeWithRetry leader.ProposeFunc

	activeTerm atomic.Pointer[leaderTerm]
	// lastMessageSeq is the last sequence number that the previous term assigned to a message for
	// an agent. Only the Lead method uses this field.
	lastMessageSeq uint64

	// preTermMu guards preTermEnvelopes, which holds the envelopes that arrived while there was no
	// term. The envelopes are kept because nodes may announce their sessions to a new leader before
	// the Lead method is called.
	preTermMu        sync.Mutex
	preTermEnvelopes preTermBuffer
}

// New returns a Scheduler. It starts no goroutines until Lead is called.
func New(cfg Config) *Scheduler { return newScheduler(cfg, newMachineAdapter(cfg.Machine)) }

func newScheduler(cfg Config, m stateMachine) *Scheduler {
	cfg.setDefaults()
	s := &Scheduler{cfg: cfg, machine: m, proposeWithRetry: leader.WithRetry(cfg.Propose, cfg.Log)}
	s.metrics = newMetrics(s, cfg.Registerer)
	return s
}

// Lead runs the scheduler for the Raft term with the given number. It returns nil when ctx is done,
// or an error if the state machine cannot be read.
//
// When Lead returns, all of the term's goroutines have stopped. Lead may then be called again, even
// for the same term.
func (s *Scheduler) Lead(ctx context.Context, number uint64) error {
	t := newTerm(s, number)
	t.sequencer.lastSeq = max(t.sequencer.lastSeq, s.lastMessageSeq)
	defer func() { s.lastMessageSeq = t.sequencer.lastSeq }()

	s.preTermMu.Lock()
	for _, e := range s.preTermEnvelopes.take(time.Now()) {
		t.pushToInbox([]wire.Envelope{e.envelope})
	}
	s.activeTerm.Store(t)
	s.preTermMu.Unlock()

	defer s.activeTerm.CompareAndSwap(t, nil)
	return t.run(ctx)
}

// FeedIndex returns the log index up to which the scheduler has processed the event feed, or 0 if
// this node is not the leader.
func (s *Scheduler) FeedIndex() uint64 {
	t := s.loadedTerm()
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.feedCursor.logIndex
}

// Deliver queues envelopes from agents and their nodes for processing. It does not block.
func (s *Scheduler) Deliver(envelopes []wire.Envelope) {
	if t := s.activeTerm.Load(); t != nil {
		t.pushToInbox(envelopes)
		return
	}

	// Check again under the lock, because Lead may have emptied the buffer in the meantime.
	s.preTermMu.Lock()
	defer s.preTermMu.Unlock()
	if t := s.activeTerm.Load(); t != nil {
		t.pushToInbox(envelopes)
		return
	}
	s.preTermEnvelopes.add(envelopes, time.Now())
}

// maxFeedWait limits the wait in termForRead, so that an overloaded scheduler still serves reads.
const maxFeedWait = time.Second

// termForRead is like loadedTerm, but first waits until the scheduler has processed the writes that were
// applied before the call.
func (s *Scheduler) termForRead() *leaderTerm {
	last, start := s.machine.LastEvent().Index, time.Now()
	for s.loadedTerm() != nil && s.FeedIndex() < last && time.Since(start) < maxFeedWait {
		time.Sleep(2 * time.Millisecond)
	}
	return s.loadedTerm()
}
