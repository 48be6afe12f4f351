package machinetest

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// State is the content of a Machine.
type State struct {
	AppliedIndex, AppliedTerm uint64
	LastEntryTime             job.Time
	SnapshotMarker            *fsm.SnapshotMarker
	RaftConfigurationIndex    uint64
	RaftConfiguration         []byte
	ClusterID                 string
	SchemaVersion             int
	JobPayloads               []string // submitted payloads, in order
	ResultByRequestID         map[string]command.Result
}

// Clone returns a deep copy.
func (s *State) Clone() State {
	state := *s
	state.JobPayloads = slices.Clone(s.JobPayloads)
	state.ResultByRequestID = maps.Clone(s.ResultByRequestID)
	return state
}

// DurableState holds the state that survives a restart of a Machine.
type DurableState struct {
	mu    sync.Mutex
	State State
}

// Machine is an in-memory state machine. It records submitted payloads, deduplicates request IDs
// and checks that the time and term of log entries never decrease. Its state reaches Disk only
// when it is flushed.
type Machine struct {
	// BeforeCopy, if it is set before the machine is used, is called at the start of CopyDatabaseTo.
	BeforeCopy func(path string)

	Disk           *DurableState
	InFlush        atomic.Bool   // a result of FlushProgress
	FlushedIndex   atomic.Uint64 // a result of FlushProgress
	ApplyBlockedCh chan struct{} // signaled when Apply starts to block; see BlockApply

	Mu                sync.Mutex // guards the fields below
	State             State
	DatabaseCopyCount int   // number of calls of CopyDatabaseTo
	CopyErr           error // returned by CopyDatabaseTo
	ApplyErr          error // returned by Apply
	syncedIndex       uint64
	appliedIndexes    []uint64      // indexes passed to Apply
	appliedSignal     chan struct{} // closed and replaced when the applied index may have changed
	applyGate         chan struct{} // if not nil, Apply blocks until this channel is closed
	isUnknownCommand  func(command.Command) bool
}

// New returns a Machine that starts with the state stored on disk. If disk is nil, the Machine gets a
// new, empty Disk.
func New(disk *DurableState) *Machine {
	if disk == nil {
		disk = &DurableState{}
	}

	disk.mu.Lock()
	defer disk.mu.Unlock()
	return &Machine{
		Disk:           disk,
		State:          disk.State.Clone(),
		syncedIndex:    disk.State.AppliedIndex,
		ApplyBlockedCh: make(chan struct{}, 1),
		appliedSignal:  make(chan struct{}),
	}
}

// Apply implements cluster.Machine.
func (m *Machine) Apply(entries []fsm.Entry) ([][]command.Result, error) {
	m.Mu.Lock()
	gate := m.applyGate
	m.Mu.Unlock()
	if gate != nil {
		chanutil.Notify(m.ApplyBlockedCh)
		<-gate
	}

	m.Mu.Lock()
	defer m.Mu.Unlock()
	if m.ApplyErr != nil {
		return nil, m.ApplyErr
	}

	results := make([][]command.Result, len(entries))
	for i, entry := range entries {
		m.appliedIndexes = append(m.appliedIndexes, entry.Index)
		if entry.Index <= m.State.AppliedIndex {
			continue
		}

		decoded, err := command.Decode(entry.Data)
		if err != nil {
			return nil, fmt.Errorf("log entry %d: %w", entry.Index, err)
		}
		if decoded.LeaderTime < m.State.LastEntryTime || entry.Term < m.State.AppliedTerm {
			return nil, errors.New("the time or term of the log entries decreased")
		}
		for _, item := range decoded.Items {
			if m.isUnknownCommand != nil && m.isUnknownCommand(item.Command) {
				return nil, fmt.Errorf("log entry %d: %w",
					entry.Index, &command.UnknownKindError{Kind: item.Command.Kind(), WriterVersion: decoded.WriterVersion})
			}
		}

		results[i] = m.State.apply(entry.Index, decoded.Items)
		m.State.AppliedIndex = entry.Index
		m.State.AppliedTerm = entry.Term
		m.State.LastEntryTime = decoded.LeaderTime
	}

	close(m.appliedSignal)
	m.appliedSignal = make(chan struct{})
	return results, nil
}

// apply applies the items of one entry. An item whose request ID is already known gets the first
// result again, marked as a replay.
func (s *State) apply(index uint64, items []command.Item) []command.Result {
	results := make([]command.Result, len(items))
	for i, item := range items {
		requestID := ""
		if item.Request != nil {
			requestID = item.Request.ID
		}
		if first, ok := s.ResultByRequestID[requestID]; ok && requestID != "" {
			results[i] = first
			results[i].Replayed = true
			results[i].Dispatched = false
			continue
		}

		results[i].Index = index
		switch c := item.Command.(type) {
		case *command.Submit:
			s.JobPayloads = append(s.JobPayloads, string(c.Spec.Payload))
			results[i].Job = job.ID(len(s.JobPayloads))
		case *command.InitCluster:
			s.ClusterID = c.ClusterID
		case *command.Migrate:
			s.SchemaVersion = c.ToVersion
		}

		if requestID != "" {
			if s.ResultByRequestID == nil {
				s.ResultByRequestID = map[string]command.Result{}
			}
			s.ResultByRequestID[requestID] = results[i]
		}
	}
	return results
}

// AppliedPosition implements cluster.Machine.
func (m *Machine) AppliedPosition() (index, term uint64) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.State.AppliedIndex, m.State.AppliedTerm
}

// WaitApplied implements cluster.Machine.
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	for {
		m.Mu.Lock()
		applied, changed := m.State.AppliedIndex, m.appliedSignal
		m.Mu.Unlock()
		if applied >= index {
			return nil
		}

		if !chanutil.Wait(ctx, changed) {
			return context.Cause(ctx)
		}
	}
}

// LastEntryTime implements cluster.Machine.
func (m *Machine) LastEntryTime() job.Time {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.State.LastEntryTime
}

// LastID implements cluster.Machine.
func (*Machine) LastID() job.ID { return 0 }

// ClusterID implements cluster.Machine.
func (m *Machine) ClusterID() string {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.State.ClusterID
}

// Settings implements cluster.Machine.
func (m *Machine) Settings() *model.SettingsRow { return nil }

// ItemsFittingInEntry implements cluster.Machine. All items fit.
func (m *Machine) ItemsFittingInEntry(items []command.Item, _ int) (n, bytes int) {
	return len(items), 0
}

// CheckResidentMemory implements cluster.Machine. It accepts every item.
func (m *Machine) CheckResidentMemory(*command.Item) *job.Error { return nil }

// Operation always returns job.ErrOperationNotFound, because the fake stores no operations.
func (m *Machine) Operation(model.Key) (*model.Operation, error) {
	return nil, job.ErrOperationNotFound
}

// StoredArtifact is the digest of the only artifact that the fake has.
const StoredArtifact = "sha256:stored"

// HasArtifact implements cluster.Machine.
func (m *Machine) HasArtifact(_, digest string) bool { return digest == StoredArtifact }

// SchemaVersion implements cluster.Machine.
func (m *Machine) SchemaVersion() int {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.State.SchemaVersion
}

// LatestSnapshotMarker implements cluster.Machine.
func (m *Machine) LatestSnapshotMarker() (fsm.SnapshotMarker, bool) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	if m.State.SnapshotMarker == nil {
		return fsm.SnapshotMarker{}, false
	}
	return *m.State.SnapshotMarker, true
}

// MarkSnapshot implements cluster.Machine.
func (m *Machine) MarkSnapshot(_ context.Context, marker fsm.SnapshotMarker) error {
	m.Mu.Lock()
	if marker.Index > m.State.AppliedIndex {
		m.State.AppliedIndex = marker.Index
		m.State.AppliedTerm = marker.Term
	}
	m.State.SnapshotMarker = &marker
	m.State.RaftConfigurationIndex = marker.ConfigurationIndex
	m.State.RaftConfiguration = marker.Configuration
	m.Mu.Unlock()
	m.Flush()
	return nil
}

// Flush copies the state to Disk.
func (m *Machine) Flush() {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.Disk.mu.Lock()
	defer m.Disk.mu.Unlock()
	m.Disk.State = m.State.Clone()
	m.syncedIndex = m.State.AppliedIndex
}

// StoreConfiguration implements cluster.Machine.
func (m *Machine) StoreConfiguration(index uint64, conf []byte) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.State.RaftConfigurationIndex = index
	m.State.RaftConfiguration = conf
}

// Configuration implements cluster.Machine.
func (m *Machine) Configuration() (index uint64, conf []byte) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.State.RaftConfigurationIndex, m.State.RaftConfiguration
}

// CopyDatabaseTo implements cluster.Machine.
func (m *Machine) CopyDatabaseTo(_ context.Context, path string) (int64, error) {
	if m.BeforeCopy != nil {
		m.BeforeCopy(path)
	}

	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.DatabaseCopyCount++
	if m.CopyErr != nil {
		return 0, m.CopyErr
	}

	b, err := json.Marshal(m.State)
	if err != nil {
		return 0, err
	}
	return int64(len(b)), os.WriteFile(path, b, 0o600)
}

// Backup implements cluster.Machine.
func (m *Machine) Backup(_ context.Context, path string, _ time.Time, _ string) (backupfile.Info, error) {
	return backupfile.Info{}, errors.New("the fake machine does not support backups")
}

// Digest implements cluster.Machine. The fake has no digest.
func (m *Machine) Digest(uint64) fsm.Digest { return fsm.Digest{} }

// TermHistory returns an empty history.
func (m *Machine) TermHistory() fsm.TermHistory { return nil }

// FlushProgress implements cluster.Machine.
func (m *Machine) FlushProgress() (index uint64, flushing bool) {
	return m.FlushedIndex.Load(), m.InFlush.Load()
}

// Anomalies implements cluster.Machine.
func (m *Machine) Anomalies(uint64) job.AnomalyReport { return job.AnomalyReport{} }

// WaitForStateHash implements cluster.Machine.
func (m *Machine) WaitForStateHash(context.Context, uint64) ([]byte, error) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.State.hash(), nil
}

// Reset implements cluster.Machine.
func (m *Machine) Reset(context.Context) (string, error) {
	m.Mu.Lock()
	m.State = State{}
	m.Mu.Unlock()
	m.Flush()
	return "quarantine", nil
}

// Stats implements cluster.Machine. The size is fixed.
func (m *Machine) Stats() fsm.Stats { return fsm.Stats{DatabaseBytes: 1000} }

// InstallSnapshot implements cluster.Machine.
func (m *Machine) InstallSnapshot(_ context.Context, path string, marker fsm.SnapshotMarker) (fsm.SnapshotMarker, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return fsm.SnapshotMarker{}, err
	}
	var state State
	if err := json.Unmarshal(data, &state); err != nil {
		return fsm.SnapshotMarker{}, err
	}

	m.Mu.Lock()
	if state.SnapshotMarker == nil { // a file without a snapshot marker is a backup that is being restored
		state.SnapshotMarker = &marker
		state.AppliedIndex = marker.Index
		state.AppliedTerm = marker.Term
		state.LastEntryTime = max(state.LastEntryTime, m.State.LastEntryTime)
		state.ClusterID = m.State.ClusterID
	}
	m.State = state
	close(m.appliedSignal)
	m.appliedSignal = make(chan struct{})
	m.Mu.Unlock()

	m.Flush()
	return *state.SnapshotMarker, nil
}

// SyncedIndex implements cluster.Machine.
func (m *Machine) SyncedIndex() uint64 {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.syncedIndex
}

// JobPayloads returns the payloads of all jobs, in order.
func (m *Machine) JobPayloads() []string {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return append([]string(nil), m.State.JobPayloads...)
}

// AppliedIndexes returns the indexes that were passed to Apply.
func (m *Machine) AppliedIndexes() []uint64 {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return append([]uint64(nil), m.appliedIndexes...)
}

// BlockApply makes Apply wait until release is called.
func (m *Machine) BlockApply() (release func()) {
	gate := make(chan struct{})
	m.Mu.Lock()
	m.applyGate = gate
	m.Mu.Unlock()
	return sync.OnceFunc(func() {
		m.Mu.Lock()
		m.applyGate = nil
		m.Mu.Unlock()
		close(gate)
	})
}

// HasCorruptSnapshot implements cluster.Machine. It always returns false.
func (m *Machine) HasCorruptSnapshot() bool { return false }

func (s *State) hash() []byte {
	h := sha256.New()
	for _, p := range s.JobPayloads {
		_ = binary.Write(h, binary.BigEndian, uint64(len(p))) // writing to a hash never fails
		h.Write([]byte(p))
	}
	return h.Sum(nil)
}

// HasRequestID reports whether a command with the request ID was applied.
func (m *Machine) HasRequestID(id string) bool {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	_, ok := m.State.ResultByRequestID[id]
	return ok
}

// JobsChecksum returns a checksum of all payloads.
func (m *Machine) JobsChecksum() string {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return hex.EncodeToString(m.State.hash())
}

// FailApplyOnCommands makes Apply fail on each command for which isUnknown returns true. This simulates an
// older version of Orrery that does not know the command.
func (m *Machine) FailApplyOnCommands(isUnknown func(command.Command) bool) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.isUnknownCommand = isUnknown
}

// SetDivergenceAlarm implements cluster.Machine. It does nothing, because the alarm is used to mark
// backups, which the fake does not support.
func (m *Machine) SetDivergenceAlarm(bool) {}

// RolloutTerminations returns no commands, because the state has no runs.
func (*Machine) RolloutTerminations(context.Context) ([]command.Item, error) { return nil, nil }

// RecoveryDispatchDelay returns the delay of a state without explicit leases.
func (*Machine) RecoveryDispatchDelay(context.Context) (job.Duration, error) {
	return job.MaxAutomaticLease, nil
}

// Schedules implements cluster.Machine.
func (*Machine) Schedules() []*model.Schedule { return nil }
