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

// applyEntry applies one entry and wakes the readers that wait for its changes. The flusher normally
// writes those changes later, but a few commands need an immediate flush (see flushAndVerify).
func (m *Machine) applyEntry(entry *Entry) ([]command.Result, error) {
	if err := m.fatalError(); err != nil {
		return nil, err
	}

	// After a restart, Raft replays from its last snapshot, and the database is usually ahead of that.
	if entry.Index <= m.appliedIndex.Load() {
		m.metrics.alreadyAppliedEntries.Inc()
		return nil, nil
	}

	decoded, err := command.Decode(entry.Data)
	if err != nil {
		return nil, &EntryError{Index: entry.Index, Err: err}
	}
	if err := m.flushIfOverBudget(); err != nil {
		return nil, err
	}

	applier, previousClusterID := m.state.applier, m.ClusterID()
	applier.Begin(entry.Index, decoded.LeaderTime)
	defer applier.End()
	results, events, flushSoon, err := m.applyLocked(entry, applier, decoded.Items)
	if err != nil {
		return nil, err
	}
	m.metrics.appliedCommands.Add(float64(len(decoded.Items)))
	decoded.Release()

	// Wake readers only now that ApplyMu is free, because many of them need it.
	m.feed.Publish(events, m.state.FeedTrimmedIndex, m.flusher.flushedIndex.Load())
	m.appliedSignal.Broadcast()
	if applier.AccessChanged {
		m.accessSignal.Broadcast()
	}
	for _, id := range applier.RevokedWatchTokens {
		m.watchSignals.For(id).Broadcast()
	}
	for _, id := range applier.LoggedJobs {
		m.logSignals.For(id.String()).Broadcast()
	}

	m.metrics.appliedEntries.Inc()
	chanutil.Notify(m.flusher.wakeCh)
	if flushSoon {
		chanutil.Notify(m.flusher.urgentWakeCh)
	}

	// Store a new cluster ID immediately, because a node that restarts without one joins as a new member.
	clusterIDChanged := m.ClusterID() != previousClusterID
	migrationPending := m.state.SchemaVersion != m.liveStore.SchemaVersion()
	if clusterIDChanged || migrationPending || applier.VerifyRequested {
		if err := m.flushAndVerify(applier); err != nil {
			return nil, err
		}
	}
	return results, nil
}

// applyLocked applies the items while holding ApplyMu, so that a flush never sees a partly applied
// entry. It also reports whether a flush has become urgent.
func (m *Machine) applyLocked(
	entry *Entry, applier *apply.Applier, items []command.Item,
) (_ []command.Result, events *feed.Entry, flushSoon bool, err error) {
	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()
	defer func() {
		if err != nil {
			// The entry may be partly applied. Stop the machine while ApplyMu is still held, so that
			// no flush can store it.
			m.stopWithError(err)
		}
	}()

	if entry.Term < m.state.appliedTerm {
		return nil, nil, false, fmt.Errorf("log entry %d has term %d, but term %d was already applied: the log does not belong to this database",
			entry.Index, entry.Term, m.state.appliedTerm)
	}
	results, err := m.applyItems(entry, applier, items)
	if err != nil {
		return nil, nil, false, &EntryError{
			Index:   entry.Index,
			Command: command.Describe(applier.CurrentCommand),
			Err:     err,
		}
	}

	// Advance the applied position last. Readers load it without the lock, and then expect the digest
	// and the cluster ID to include this entry.
	m.state.extendDigest(entry, results, applier.Events.Events)
	m.digests.add(m.state.digest, m.state.terms)
	if id := m.state.ClusterID; id != *m.clusterID.Load() {
		m.clusterID.Store(&id)
	}
	m.setAppliedPosition(entry.Index, entry.Term)

	if len(applier.Events.Events) > 0 {
		events = feed.NewEntry(applier.Index, applier.Now, applier.Events.Events, applier.Events.ReplacedSpecBytes)
		m.state.unflushedFeedEntries = append(m.state.unflushedFeedEntries, events)
		m.state.unflushedFeedBytes += events.UnsharedMemoryBytes
	}
	return results, events, m.flushIsUrgent(), nil
}

// applyItems applies the items of an entry, and converts a panic into an error. The node stops either
// way, but an error names the entry, and keeps a flush from storing half of it.
func (m *Machine) applyItems(entry *Entry, applier *apply.Applier, items []command.Item) (_ []command.Result, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v", v)
			m.log.Error("applying a log entry panicked; report this bug",
				obs.LogIndex(entry.Index), obs.Err(err), slog.String("stack", string(debug.Stack())))
		}
	}()
	return applier.ApplyEntry(entry.Term, items)
}

// urgentArtifactBytes is the amount of unflushed artifact data that makes a flush urgent. It is small
// because each artifact chunk is written only once, so delaying the flush saves no writes.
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
func (m *Machine) flushAndVerify(applier *apply.Applier) error {
	if err := m.flushNow(flushOptions{}); err != nil {
		return err
	}

	if !applier.VerifyRequested {
		return nil
	}
	if err := m.startVerification(applier.Index); err != nil {
		return fmt.Errorf("verify at log entry %d: %w", applier.Index, err)
	}
	return nil
}
