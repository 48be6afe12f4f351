package fsm

import (
	"fmt"
	"log/slog"
	"runtime/debug"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/internal/apply"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Entry is a Raft log entry. Data is an encoded command.Entry.
type Entry struct {
	Index, Term uint64
	Data        []byte
}

// Apply applies entries in order and returns, for each entry, the results of its items. An entry
// that has already been applied is skipped and has no results. Apply must be called from a single
// goroutine.
//
// Rejected commands are reported in the results. An error means that this node can no longer apply
// the log, so the process must stop. After an error, Machine.Run and all later calls to Apply
// return the same error.
func (m *Machine) Apply(entries []Entry) ([][]command.Result, error) {
	resultsByEntry := make([][]command.Result, len(entries))
	for i := range entries {
		results, err := m.applyEntry(&entries[i])
		if err != nil {
			m.stopWithError(err)
			return nil, m.fatalError()
		}
		resultsByEntry[i] = wordResults(results)
	}
	return resultsByEntry, nil
}

func (m *Machine) applyEntry(e *Entry) ([]command.Result, error) {
	if err := m.fatalError(); err != nil {
		return nil, err
	}

	// After a restart, Raft replays from its last snapshot, and the database is usually ahead of that.
	if e.Index <= m.appliedIndex.Load() {
		m.metrics.alreadyAppliedEntries.Inc()
		return nil, nil
	}

	decoded, err := command.Decode(e.Data)
	if err != nil {
		return nil, &EntryError{Index: e.Index, Err: err}
	}
	if err := m.flushIfOverBudget(); err != nil {
		return nil, err
	}

	a, clusterID := m.state.applier, m.ClusterID()
	a.Begin(e.Index, decoded.LeaderTime)
	defer a.End()
	results, events, flushSoon, err := m.applyLocked(e, a, decoded.Items)
	if err != nil {
		return nil, err
	}
	m.metrics.appliedCommands.Add(float64(len(decoded.Items)))
	decoded.Release()

	// Wake readers only now that ApplyMu is free, because many of them need it.
	m.feed.Publish(events, m.state.FeedTrimmedIndex, m.flusher.flushedIndex.Load())
	m.appliedSignal.Broadcast()
	if a.AccessChanged {
		m.accessSignal.Broadcast()
	}
	for _, id := range a.RevokedWatchTokens {
		m.watchSignals.For(id).Broadcast()
	}
	for _, id := range a.LoggedJobs {
		m.logSignals.For(id.String()).Broadcast()
	}

	m.metrics.appliedEntries.Inc()
	chanutil.Notify(m.flusher.wakeCh)
	if flushSoon {
		chanutil.Notify(m.flusher.urgentWakeCh)
	}

	// Store a new cluster ID immediately, because a node that restarts without one joins as a new member.
	clusterIDChanged := m.ClusterID() != clusterID
	migrationPending := m.state.SchemaVersion != m.liveStore.SchemaVersion()
	if clusterIDChanged || migrationPending || a.VerifyRequested {
		if err := m.flushAndVerify(a); err != nil {
			return nil, err
		}
	}
	return results, nil
}

// applyLocked applies the items while holding ApplyMu, so that a flush never sees a partly applied
// entry. It also reports whether a flush has become urgent.
func (m *Machine) applyLocked(
	e *Entry, a *apply.Applier, items []command.Item,
) (_ []command.Result, events *feed.Entry, flushSoon bool, err error) {
	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()
	defer func() {
		if err != nil {
			m.stopWithError(err) // before a flush can collect the partly applied entry
		}
	}()

	if e.Term < m.state.appliedTerm {
		return nil, nil, false, fmt.Errorf("log entry %d has term %d, but term %d was already applied: the log does not belong to this database",
			e.Index, e.Term, m.state.appliedTerm)
	}
	results, err := m.applyItems(e, a, items)
	if err != nil {
		return nil, nil, false, &EntryError{Index: e.Index, Command: command.Describe(a.CurrentCommand), Err: err}
	}

	// Advance the position last: a reader that sees it without the lock expects the digest and ID to be current.
	m.state.extendDigest(e, results, a.Events.Events)
	m.digests.add(m.state.digest, m.state.terms)
	if id := m.state.ClusterID; id != *m.clusterID.Load() {
		m.clusterID.Store(&id)
	}
	m.setAppliedPosition(e.Index, e.Term)

	if len(a.Events.Events) > 0 {
		events = feed.NewEntry(a.Index, a.Now, a.Events.Events, a.Events.ReplacedSpecBytes)
		m.state.unflushedFeedEntries = append(m.state.unflushedFeedEntries, events)
		m.state.unflushedFeedBytes += events.UnsharedMemoryBytes
	}
	return results, events, m.flushIsUrgent(), nil
}

// applyItems returns a panic as an error. The node stops either way, but an error names the entry,
// and keeps a flush from storing half of it.
func (m *Machine) applyItems(e *Entry, a *apply.Applier, items []command.Item) (_ []command.Result, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v", v)
			m.log.Error("applying a log entry panicked; report this bug",
				obs.LogIndex(e.Index), obs.Err(err), slog.String("stack", string(debug.Stack())))
		}
	}()
	return a.ApplyEntry(e.Term, items)
}

// urgentArtifactBytes is small because artifact chunks are written once, so waiting saves no writes.
const urgentArtifactBytes = 1 << 20

// flushIsUrgent reports whether the flusher should skip its pause. The caller holds ApplyMu.
func (m *Machine) flushIsUrgent() bool {
	jobs, bytes := m.state.dirtyJobsAndBytes()
	artifactBytes := m.state.tables.ArtifactChunks.Stats.DirtyBytes()

	// Starting at half of the budget lets apply fill the other half while the flush runs.
	halfFull := jobs >= m.cfg.MaxDirtyJobs/2 || bytes > m.cfg.MaxDirtyBytes/2
	return halfFull || artifactBytes > urgentArtifactBytes
}

// flushIfOverBudget applies backpressure by flushing synchronously when MaxDirtyJobs or
// MaxDirtyBytes is reached.
func (m *Machine) flushIfOverBudget() error {
	m.liveStore.ApplyMu.Lock()
	jobs, bytes := m.state.dirtyJobsAndBytes()
	m.liveStore.ApplyMu.Unlock()
	if jobs < m.cfg.MaxDirtyJobs && bytes < m.cfg.MaxDirtyBytes {
		return nil
	}

	m.metrics.backpressureFlushes.Inc()
	return m.flushNow(flushOptions{})
}

// flushAndVerify is called after an entry that contains an InitCluster, Migrate or VerifyState command. It flushes,
// and then starts the verification if one was requested. Migrate needs the flush because migrations
// are executed as part of a flush. Verify needs the flush because only flushed rows are included in
// the state hash.
func (m *Machine) flushAndVerify(a *apply.Applier) error {
	if err := m.flushNow(flushOptions{}); err != nil {
		return err
	}

	if !a.VerifyRequested {
		return nil
	}
	if err := m.startVerification(a.Index); err != nil {
		return fmt.Errorf("verify at log entry %d: %w", a.Index, err)
	}
	return nil
}
