package clustertest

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
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
)

// Machine is a state machine in memory: a list of the payloads that were submitted, and
// the answers to request ids. It checks what the log promises: indexes and times that
// never go back.
type Machine struct {
	disk *fakeDisk

	mu            sync.Mutex
	appliedSignal chan struct{} // closed when something was applied
	state         machineState
	synced        uint64
	applyGate     chan struct{} // Apply waits for it while it isn't nil
	rejects       func(command.Command) bool
}

var _ cluster.Machine = (*Machine)(nil)

// machineState is what a Machine stores.
type machineState struct {
	Applied, Term uint64
	Time          job.Time
	Marker        *fsm.SnapshotMarker
	ConfIndex     uint64
	Conf          []byte
	Cluster       string
	Schema        int
	Jobs          []string // payloads, in order
	Answers       map[string]command.Result
}

func (s *machineState) clone() machineState {
	c := *s
	c.Jobs = append([]string(nil), s.Jobs...)
	c.Answers = make(map[string]command.Result, len(s.Answers))
	maps.Copy(c.Answers, s.Answers)
	return c
}

// fakeDisk is what survives a restart of a Machine.
type fakeDisk struct {
	mu    sync.Mutex
	state machineState
}

func newMachine(d *fakeDisk) *Machine {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &Machine{disk: d, appliedSignal: make(chan struct{}), state: d.state.clone(), synced: d.state.Applied}
}

// Apply implements cluster.Machine.
func (m *Machine) Apply(entries []fsm.Entry) ([][]command.Result, error) {
	m.mu.Lock()
	gate := m.applyGate
	m.mu.Unlock()
	if gate != nil {
		<-gate
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make([][]command.Result, len(entries))
	for i, e := range entries {
		if e.Index <= m.state.Applied {
			continue
		}
		d, err := command.Decode(e.Data)
		if err != nil {
			return nil, fmt.Errorf("log entry %d: %w", e.Index, err)
		}
		if d.Time < m.state.Time || e.Term < m.state.Term {
			return nil, errors.New("time or term went back")
		}
		for _, it := range d.Items {
			if m.rejects != nil && m.rejects(it.Command) {
				return nil, fmt.Errorf("log entry %d: %w", e.Index, &command.UnknownKindError{Kind: it.Command.Kind(), Version: d.Version})
			}
		}
		out[i] = m.state.apply(e.Index, d.Items)
		m.state.Applied, m.state.Term, m.state.Time = e.Index, e.Term, d.Time
	}
	close(m.appliedSignal)
	m.appliedSignal = make(chan struct{})
	return out, nil
}

func (s *machineState) apply(index uint64, items []command.Item) []command.Result {
	results := make([]command.Result, len(items))
	for i, it := range items {
		id := ""
		if it.Request != nil {
			id = it.Request.ID
		}
		if first, ok := s.Answers[id]; ok && id != "" {
			results[i] = first
			results[i].Replayed, results[i].Dispatched = true, false
			continue
		}
		results[i].Index = index
		switch c := it.Command.(type) {
		case *command.Submit:
			s.Jobs = append(s.Jobs, string(c.Spec.Payload))
			results[i].Job = job.ID(len(s.Jobs))
		case *command.Init:
			s.Cluster = c.ClusterID
		case *command.Migrate:
			s.Schema = c.To
		}
		if id != "" {
			s.Answers[id] = results[i]
		}
	}
	return results
}

func (s *machineState) hash() []byte {
	h := sha256.New()
	for _, p := range s.Jobs {
		_ = binary.Write(h, binary.BigEndian, uint64(len(p))) // a hash never fails
		h.Write([]byte(p))
	}
	return h.Sum(nil)
}

// Jobs returns the payloads in order.
func (m *Machine) Jobs() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]string(nil), m.state.Jobs...)
}

// Len is the number of jobs.
func (m *Machine) Len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.state.Jobs)
}

// HasRequestID reports whether a request id was applied.
func (m *Machine) HasRequestID(id string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, ok := m.state.Answers[id]
	return ok
}

// JobsChecksum is that of all jobs.
func (m *Machine) JobsChecksum() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return hex.EncodeToString(m.state.hash())
}

// BlockApply makes Apply wait from now on; release lets it go on.
func (m *Machine) BlockApply() (release func()) {
	gate := make(chan struct{})
	m.mu.Lock()
	m.applyGate = gate
	m.mu.Unlock()
	return sync.OnceFunc(func() {
		m.mu.Lock()
		m.applyGate = nil
		m.mu.Unlock()
		close(gate)
	})
}

// RejectCommands makes the machine one of a version that doesn't know some commands.
func (m *Machine) RejectCommands(f func(command.Command) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rejects = f
}

// Flush writes everything to the disk, as far as a Machine has one.
func (m *Machine) Flush() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	m.disk.state = m.state.clone()
	m.synced = m.state.Applied
}

// Applied implements cluster.Machine.
func (m *Machine) Applied() (index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Applied, m.state.Term
}

// WaitApplied implements cluster.Machine.
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	for {
		m.mu.Lock()
		applied, moved := m.state.Applied, m.appliedSignal
		m.mu.Unlock()
		if applied >= index {
			return nil
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// LastTime implements cluster.Machine.
func (m *Machine) LastTime() job.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Time
}

// LastID implements cluster.Machine.
func (*Machine) LastID() job.ID { return 0 }

// ClusterID implements cluster.Machine.
func (m *Machine) ClusterID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Cluster
}

// Settings implements cluster.Machine.
func (m *Machine) Settings() *job.SettingsRow { return nil }

// ResidentMemoryFull implements cluster.Machine.
func (m *Machine) ResidentMemoryFull() bool { return false }

// CheckTriggers implements cluster.Machine.
func (m *Machine) CheckTriggers(*command.Item) *job.Error { return nil }

// ExpandedBytes implements cluster.Machine.
func (m *Machine) ExpandedBytes(*command.Item) int { return 0 }

// GrowsResidentMemory implements cluster.Machine.
func (m *Machine) GrowsResidentMemory(*command.Item) bool { return false }

// Operation reports that there are no operations.
func (m *Machine) Operation(job.Key) (*job.Operation, error) { return nil, job.ErrOperationNotFound }

// Agent reports that there are no agents.
func (m *Machine) Agent(job.Key) (*job.Agent, error) { return nil, job.ErrAgentNotFound }

// SchemaVersion implements cluster.Machine.
func (m *Machine) SchemaVersion() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Schema
}

// Marker implements cluster.Machine.
func (m *Machine) Marker() (fsm.SnapshotMarker, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state.Marker == nil {
		return fsm.SnapshotMarker{}, false
	}
	return *m.state.Marker, true
}

// MarkSnapshot implements cluster.Machine.
func (m *Machine) MarkSnapshot(_ context.Context, marker fsm.SnapshotMarker) error {
	m.mu.Lock()
	if marker.Index > m.state.Applied {
		m.state.Applied, m.state.Term = marker.Index, marker.Term
	}
	m.state.Marker = &marker
	m.state.ConfIndex, m.state.Conf = marker.ConfigurationIndex, marker.Configuration
	m.mu.Unlock()
	m.Flush()
	return nil
}

// StoreConfiguration implements cluster.Machine.
func (m *Machine) StoreConfiguration(index uint64, conf []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.ConfIndex, m.state.Conf = index, conf
}

// Configuration implements cluster.Machine.
func (m *Machine) Configuration() (index uint64, conf []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.ConfIndex, m.state.Conf
}

// CopyTo implements cluster.Machine.
func (m *Machine) CopyTo(_ context.Context, path string) (int64, error) {
	m.mu.Lock()
	b, err := json.Marshal(&m.state)
	m.mu.Unlock()
	if err != nil {
		return 0, err
	}
	return int64(len(b)), os.WriteFile(path, b, 0o600)
}

// Install implements cluster.Machine.
func (m *Machine) Install(_ context.Context, path string, at fsm.SnapshotMarker) (fsm.SnapshotMarker, error) {
	b, err := os.ReadFile(path) //nolint:gosec // the node's own file
	if err != nil {
		return fsm.SnapshotMarker{}, err
	}
	var s machineState
	if err := json.Unmarshal(b, &s); err != nil {
		return fsm.SnapshotMarker{}, err
	}
	m.mu.Lock()
	if s.Marker == nil { // a backup
		s.Marker, s.Applied, s.Term, s.Time, s.Cluster = &at, at.Index, at.Term, max(s.Time, m.state.Time), m.state.Cluster
	}
	m.state = s.clone()
	close(m.appliedSignal)
	m.appliedSignal = make(chan struct{})
	m.mu.Unlock()
	m.Flush()
	return *s.Marker, nil
}

// Reset implements cluster.Machine.
func (m *Machine) Reset(context.Context) (quarantined string, err error) {
	m.mu.Lock()
	m.state = machineState{}
	m.mu.Unlock()
	m.Flush()
	return "nowhere", nil
}

// SyncedIndex implements cluster.Machine.
func (m *Machine) SyncedIndex() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.synced
}

// Backup implements cluster.Machine: there is none in memory.
func (m *Machine) Backup(context.Context, string, time.Time, string) (fsm.BackupInfo, error) {
	return fsm.BackupInfo{}, errors.New("a machine in memory has no backup")
}

// Digest implements cluster.Machine. The fake has no digest.
func (m *Machine) Digest(uint64) fsm.Digest { return fsm.Digest{} }

// Flushing implements cluster.Machine. The fake flushes instantly.
func (m *Machine) Flushing() bool { return false }

// Anomalies implements cluster.Machine.
func (m *Machine) Anomalies(uint64) job.AnomalyReport { return job.AnomalyReport{} }

// Hash implements cluster.Machine.
func (m *Machine) Hash(context.Context, uint64) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.hash(), nil
}

// CorruptSnapshot implements cluster.Machine. It always returns false.
func (m *Machine) CorruptSnapshot() bool { return false }
