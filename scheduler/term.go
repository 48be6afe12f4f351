package scheduler

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// term is the scheduler's state for one term of leadership. It wires the components together, runs
// the loops, and handles the agent messages and feed events that involve several of them.
//
// One mutex guards all components. It is held while a batch of events or messages is handled, and
// never while proposing, sending or reading the database. Components do not refer to the term.
type term struct {
	scheduler *Scheduler
	log       *slog.Logger
	raftTerm  uint64
	clock     termClock
	// loaded is set once loadState has finished. Until then only loadState may use the guarded fields.
	loaded atomic.Bool

	// These fields are safe for concurrent use.
	inbox     *mailbox[wire.Envelope]
	proposals *mailbox[pendingProposal]
	dueJobs   dueJobProcessor
	loader    *groupLoader // takes mu itself
	// resultBytes is the size of the results that wait to be committed.
	resultBytes atomic.Int64

	// mu guards the remaining fields.
	mu sync.Mutex
	// settings is replaced, never modified.
	settings *model.Settings
	feed     *feedCursor
	timers   *timerq.Queue

	// The matcher, and those of its components that the handlers use directly.
	matcher   *matcher
	ready     *readyGroups
	gates     *dispatchGates
	limiters  *limiters
	placement *placement
	credits   *creditTracker
	backoffs  *rejectBackoffs

	// Agents and their attempts.
	agents         *agentRegistry
	leases         leaseManager
	attempts       *attemptTable
	sequence       sequencer
	confirms       *leaderConfirmQueue
	outbox         envelopeOutbox
	reports        *reportBuffer
	localSchedules *localSchedules

	// Decisions that read the components above.
	outcomePolicy  outcomePolicy
	whenFullPolicy whenFullPolicy
	explainer      explainer
}

// termClock is a monotonic clock that starts with the term. Deadlines are durations on this clock.
type termClock struct{ start time.Time }

func (c termClock) now() time.Duration { return time.Since(c.start) }

// feedCursor is the log index up to which the term has handled the change feed.
type feedCursor struct{ index uint64 }

func newTerm(s *Scheduler, number uint64) *term {
	cfg, store := &s.cfg, s.machine
	t := &term{
		scheduler: s, raftTerm: number, log: cfg.Log.With(obs.Term(number)), clock: termClock{time.Now()},
		inbox: newMailbox[wire.Envelope](), proposals: newMailbox[pendingProposal](),
		feed: new(feedCursor), timers: timerq.New(),
		agents: newAgentRegistry(), sequence: sequencer{last: number << seqBits}, confirms: newConfirmQueue(),
		outcomePolicy: outcomePolicy{store: store},
	}
	t.setSettings(nil) // the defaults, until loadState
	t.dueJobs = dueJobProcessor{
		machine: store, propose: s.propose, log: t.log,
		dueAlarm: wallAlarm{kick: newWakeChannel()}, expiryAlarm: wallAlarm{kick: newWakeChannel()},
	}

	m := newMatcher(matcherConfig{
		store: store, clock: t.clock, feed: t.feed, timers: t.timers, agents: t.agents, log: t.log, breakerTripCounters: s.metrics.breakerTrips,
		maxGroupBytes: cfg.MaxGroupBytes, maxInflightBytes: cfg.MaxInflightBytes, maxPrefetch: cfg.MaxPrefetch,
	})
	t.matcher, t.ready, t.gates, t.limiters = m, m.ready, m.gates, m.limiters
	t.placement, t.credits, t.backoffs = m.placement, m.credits, m.backoffs

	t.leases = leaseManager{timers: t.timers}
	t.attempts = newAttemptTable(t.timers, m)
	t.reports = &reportBuffer{maxBytes: cfg.MaxPendingLogBytes, attempts: t.attempts, store: store, log: t.log, droppedLines: s.metrics.droppedLogLines}
	t.localSchedules = &localSchedules{store: store, agents: t.agents, confirms: t.confirms, log: t.log}
	t.whenFullPolicy = whenFullPolicy{attempts: t.attempts, log: t.log}
	t.loader = &groupLoader{
		mu: &t.mu, store: store, clock: t.clock, log: t.log, refillCounter: s.metrics.windowRefills,
		ready: m.ready, placement: m.placement, attempts: t.attempts,
	}
	t.explainer = explainer{
		store: store, clock: t.clock, agents: t.agents, attempts: t.attempts,
		ready: m.ready, limiters: m.limiters, placement: m.placement, credits: m.credits, backoffs: m.backoffs,
	}
	return t
}

// setSettings applies the cluster's settings. A nil row selects the defaults.
func (t *term) setSettings(row *model.SettingsRow) {
	t.settings = row.EffectiveSettings()
	t.outcomePolicy.maxSnoozes = t.settings.MaxSnoozes
}

// run loads the term and runs its loops until ctx ends or one of them fails.
func (t *term) run(ctx context.Context) error {
	start := time.Now()
	sub, err := t.load(ctx)
	if err != nil {
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the term is over
		}
		return fmt.Errorf("load: %w", err)
	}
	t.log.InfoContext(ctx, "term loaded", obs.Count(len(t.attempts.byID)), obs.Elapsed(time.Since(start)))
	defer t.log.InfoContext(ctx, "term ended")

	parent := ctx
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	var wg sync.WaitGroup
	for _, loop := range []func(context.Context) error{
		func(ctx context.Context) error { return t.feedLoop(ctx, sub) },
		t.inboxLoop, t.confirmLeadershipLoop, t.proposeLoop,
		// Two, so that decisions need not wait for the entry before theirs.
		t.dispatchLoop, t.dispatchLoop,
		t.timerLoop, t.loader.refillLoop, t.overflowLoop, t.pruneRatesLoop, t.dueJobs.dueLoop, t.dueJobs.expiryLoop, t.auditLoop,
		func(ctx context.Context) error { return t.placement.selectionLoop(ctx, &t.mu) },
		t.loader.spillLoop,
	} {
		wg.Go(func() {
			if err := loop(ctx); err != nil {
				cancel(err)
			}
		})
	}
	<-ctx.Done()
	wg.Wait()
	if parent.Err() != nil {
		return nil //nolint:nilerr // the term is over
	}
	return context.Cause(ctx)
}

// load reads what the term needs: what the agents have, who they are, which queues
// are paused, and which groups of jobs wait. Leases start anew. It returns the place in
// the feed from which events follow.
func (t *term) load(ctx context.Context) (subscription, error) {
	m := t.scheduler.machine
	// In this order, so that nothing falls between the lists and the feed: what
	// was applied before the Flush is in the lists, what comes after last is in
	// the feed, and handling a change twice does no harm.
	last := m.LastEvent()
	sub := m.Subscribe(last)
	if err := m.Flush(ctx); err != nil {
		return nil, err
	}
	t.feed.index = last.Index
	t.setSettings(m.Settings())
	t.holdAfterRestore(m.Settings())
	if t.scheduler.cfg.DiskCritical != nil {
		t.gates.installDiskGate()
		t.pollDisk(t.clock.now())
	}
	t.limiters.initRateClock(m.LastEntryTime())
	t.loadLimits()
	for _, q := range m.Queues() {
		if q.Paused {
			t.gates.setQueuePaused(q.Key(), true)
		}
	}
	for _, row := range m.Types() {
		t.gates.setTypePaused(row.Key(), row.Paused)
	}
	for _, row := range m.LocalSchedules() {
		t.localSchedules.add(row)
	}
	for _, row := range m.Agents() {
		if row.Status == job.AgentLost {
			continue
		}
		a := t.getOrAddAgent(row.Key())
		a.row, a.session, a.node = *row, row.Session, row.Node
		a.row.Slots, a.row.History = max(1, row.Slots), nil // that is for the log to keep
		a.connectedAt, a.byeReceived = row.ConnectedAt.Time(), row.Status == job.AgentLeft
		t.agents.unannouncedRows[row.Key()] = row
	}
	if err := m.EachActive(ctx, func(row *job.Job) error { return t.resumeAttempt(ctx, row) }); err != nil {
		return nil, fmt.Errorf("active jobs: %w", err)
	}
	if err := t.loader.loadGroups(ctx); err != nil {
		return nil, fmt.Errorf("groups: %w", err)
	}
	t.loaded.Store(true)
	return sub, nil
}

// resumeAttempt takes over an attempt that was dispatched in a term before.
func (t *term) resumeAttempt(ctx context.Context, row *job.Job) (err error) {
	a := t.getOrAddAgent(row.AgentKey())
	att := t.attempts.add(a, row)
	if row.Attempts[len(row.Attempts)-1].HasLog {
		if att.logSeq, err = t.scheduler.machine.LastLogLineSeq(ctx, row.ID, row.Fence); err != nil {
			return fmt.Errorf("log of job %d: %w", row.ID, err)
		}
		att.committedLogSeq = att.logSeq
	}
	if uint64(att.fence) > a.row.SessionIndex {
		// If the agent is still on this connection, the dispatch may be on its way to it.
		att.session = a.session
	}
	return nil
}

// deliver takes envelopes into the inbox. It is bounded by what the agents may have
// outstanding, which their credit limits.
func (t *term) deliver(envelopes []wire.Envelope) {
	t.countResultBytes(envelopes)
	t.inbox.push(envelopes)
}
