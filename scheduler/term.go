package scheduler

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// term is all that the leader knows in one term of leadership. What it needs to
// match jobs and agents is guarded by one mutex, held for as long as it takes to
// handle a batch of events or messages; never while proposing, sending or reading
// the database.
type term struct {
	s         *Scheduler
	log       *slog.Logger
	raftTerm  uint64
	startedAt time.Time

	// loaded means that the term knows enough to decide. Before that, the state
	// below is the loader's alone.
	loaded atomic.Bool

	mu sync.Mutex
	// settings are those in force, never changed in place.
	settings *job.Settings
	agents   map[job.Key]*agent
	attempts map[job.ID]*attempt
	matching
	// avoided are the jobs that an agent has rejected.
	avoided map[job.ID]*rejectBackoff
	timers  *timerq.Queue
	mail
	confirmations
	inflightBytes
	lastListID    uint64
	dispatchCount uint64
	// seq is the last that was given to a dispatch, or to what vouches for those
	// before it. It has the term in its upper bits, so it grows over terms as well.
	seq uint64
	// storedAgents are the rows of agents from earlier terms that have not come Up yet.
	storedAgents map[job.Key]*job.Agent
	// idleWithOrder are agents whose last job has ended, and that were told to stop or to restart then.
	idleWithOrder []*agent
	// feedIndex is the log index up to which the feed has been handled.
	feedIndex uint64

	proposals proposalQueue
	due       dueJobs
	inbox     inbox
	local     localSchedules
}

func newTerm(s *Scheduler, number uint64) *term {
	signal := func() chan struct{} { return make(chan struct{}, 1) }
	log := s.cfg.Log.With(obs.Term(number))
	t := &term{
		s: s, raftTerm: number, seq: number << seqBits, startedAt: time.Now(), log: log,
		settings: (*job.SettingsRow)(nil).Settings(), // until load
		agents:   make(map[job.Key]*agent), attempts: make(map[job.ID]*attempt), matching: newMatching(s.cfg.GroupBytes),
		avoided: make(map[job.ID]*rejectBackoff), storedAgents: make(map[job.Key]*job.Agent),
		proposals: proposalQueue{wake: signal()}, timers: timerq.New(), confirmations: confirmations{confirmKick: signal()},
		inbox: inbox{kick: signal()},
		due: dueJobs{
			machine: s.machine, propose: s.propose, log: log,
			due: wallAlarm{kick: signal()}, expiry: wallAlarm{kick: signal()},
		},
	}
	t.limiters.t = t
	return t
}

// now is the term's clock, which only goes forward.
func (t *term) now() time.Duration { return time.Since(t.startedAt) }

// run loads the term and runs its loops until ctx ends or one of them fails.
func (t *term) run(ctx context.Context) error {
	began := time.Now()
	sub, err := t.load(ctx)
	if err != nil {
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the term is over
		}
		return fmt.Errorf("load: %w", err)
	}
	t.log.InfoContext(ctx, "term loaded", obs.Count(len(t.attempts)), obs.Took(time.Since(began)))
	defer t.log.InfoContext(ctx, "term ended")

	parent := ctx
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	var wg sync.WaitGroup
	for _, loop := range []func(context.Context) error{
		func(ctx context.Context) error { return t.feedLoop(ctx, sub) },
		t.inboxLoop, t.confirmLoop, t.proposeLoop,
		// Two, so that decisions need not wait for the entry before theirs.
		t.dispatchLoop, t.dispatchLoop,
		t.timerLoop, t.refillLoop, t.overflowLoop, t.pruneRatesLoop, t.due.dueLoop, t.due.expiryLoop, t.auditLoop,
		t.selectionLoop, t.spillLoop,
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
	m := t.s.machine
	// In this order, so that nothing falls between the lists and the feed: what
	// was applied before the Flush is in the lists, what comes after last is in
	// the feed, and handling a change twice does no harm.
	last := m.LastEvent()
	sub := m.Subscribe(last)
	if err := m.Flush(ctx); err != nil {
		return nil, err
	}
	t.feedIndex = last.Index
	t.settings = m.Settings().Settings()
	t.holdAfterRestore(m.Settings())
	t.watchDisk()
	t.limiters.startClock(m.LastTime())
	t.loadLimits()
	for _, q := range m.Queues() {
		if q.Paused {
			t.setQueuePaused(q.Key(), true)
		}
	}
	for _, row := range m.Types() {
		t.setTypePaused(row.Key(), row.Paused)
	}
	for _, row := range m.LocalSchedules() {
		t.local.add(row)
	}
	for _, row := range m.Agents() {
		if row.Status == job.AgentLost {
			continue
		}
		a := t.getOrAddAgent(row.Key())
		a.row, a.session, a.node = *row, row.Session, row.Node
		a.row.Slots, a.row.History = max(1, row.Slots), nil // that is for the log to keep
		a.connectedAt, a.left = row.ConnectedAt.Time(), row.Status == job.AgentLeft
		t.storedAgents[row.Key()] = row
	}
	if err := m.EachActive(ctx, func(row *job.Job) error { return t.resumeAttempt(ctx, row) }); err != nil {
		return nil, fmt.Errorf("active jobs: %w", err)
	}
	if err := t.loadGroups(ctx); err != nil {
		return nil, fmt.Errorf("groups: %w", err)
	}
	t.loaded.Store(true)
	return sub, nil
}

// resumeAttempt takes over an attempt that was dispatched in a term before.
func (t *term) resumeAttempt(ctx context.Context, row *job.Job) (err error) {
	a := t.getOrAddAgent(row.AgentKey())
	att := t.addAttempt(a, row)
	if row.Attempts[len(row.Attempts)-1].HasLog {
		if att.logSeq, err = t.s.machine.LogSeq(ctx, row.ID, row.Fence); err != nil {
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
	t.inbox.put(envelopes)
}
