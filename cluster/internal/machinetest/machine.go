package machinetest

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
)

// State is what a Machine stores.
type State struct {
	Applied, Term uint64
	Time          job.Time
	Marker        *fsm.SnapshotMarker
	ConfIndex     uint64
	Conf          []byte
	Cluster       string
	Schema        int
	Jobs          []string // payloads, in order
}

// Clone returns a copy.
func (s State) Clone() State {
	s.Jobs = append([]string(nil), s.Jobs...)
	return s
}

// Disk survives a restart of the machine.
type Disk struct {
	mu    sync.Mutex
	State State
}

// Machine keeps submitted payloads in memory, and writes when it is told to.
type Machine struct {
	Disk    *Disk       // what was flushed
	InFlush atomic.Bool // the result of Flushing

	Mu             sync.Mutex // held while a field is read or changed
	changed        *sync.Cond
	State          State
	synced         uint64
	appliedIndexes []uint64      // indexes given to Apply
	Entries        int           // that held a Submit
	Copies         int           // that CopyTo has made
	CopyErr        error         // returned by CopyTo
	ApplyErr       error         // of Apply
	applyGate      chan struct{} // Apply waits for it while it is not nil
	ApplyBlocked   chan struct{} // gets a signal when Apply waits
}

// New starts a machine on what d has; nil is an empty disk.
func New(d *Disk) *Machine {
	if d == nil {
		d = &Disk{}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	m := &Machine{Disk: d, State: d.State.Clone(), synced: d.State.Applied, ApplyBlocked: make(chan struct{}, 1)}
	m.changed = sync.NewCond(&m.Mu)
	return m
}

// Apply implements cluster.Machine.
func (m *Machine) Apply(entries []fsm.Entry) ([][]command.Result, error) {
	m.Mu.Lock()
	gate := m.applyGate
	m.Mu.Unlock()
	if gate != nil {
		select {
		case m.ApplyBlocked <- struct{}{}:
		default:
		}
		<-gate
	}
	m.Mu.Lock()
	defer m.Mu.Unlock()
	if m.ApplyErr != nil {
		return nil, m.ApplyErr
	}
	var out [][]command.Result
	for _, e := range entries {
		m.appliedIndexes = append(m.appliedIndexes, e.Index)
		d, err := command.Decode(e.Data)
		if err != nil {
			return nil, err
		}
		if e.Index > m.State.Applied && d.Time < m.State.Time {
			return nil, errors.New("time went back")
		}
		results := make([]command.Result, len(d.Items))
		submits := 0
		for i, it := range d.Items {
			results[i].Index = e.Index
			if e.Index <= m.State.Applied {
				continue
			}
			switch c := it.Command.(type) {
			case *command.Submit:
				submits++
				m.State.Jobs = append(m.State.Jobs, string(c.Spec.Payload))
				results[i].Job = job.ID(len(m.State.Jobs))
			case *command.Init:
				m.State.Cluster = c.ClusterID
			case *command.Migrate:
				m.State.Schema = c.To
			}
		}
		if submits > 0 {
			m.Entries++
		}
		if e.Index > m.State.Applied {
			m.State.Applied, m.State.Term, m.State.Time = e.Index, e.Term, d.Time
		}
		out = append(out, results)
	}
	m.changed.Broadcast()
	return out, nil
}

// Applied implements cluster.Machine.
func (m *Machine) Applied() (index, term uint64) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.State.Applied, m.State.Term
}

// WaitApplied implements cluster.Machine.
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	defer context.AfterFunc(ctx, m.changed.Broadcast)()
	m.Mu.Lock()
	defer m.Mu.Unlock()
	for m.State.Applied < index && ctx.Err() == nil {
		m.changed.Wait()
	}
	return ctx.Err()
}

// LastTime implements cluster.Machine.
func (m *Machine) LastTime() job.Time {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.State.Time
}

// LastID implements cluster.Machine.
func (*Machine) LastID() job.ID { return 0 }

// ClusterID implements cluster.Machine.
func (m *Machine) ClusterID() string {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.State.Cluster
}

// Settings implements cluster.Machine.
func (m *Machine) Settings() *job.SettingsRow { return nil }

// ResidentMemoryFull implements cluster.Machine: there is always room.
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
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.State.Schema
}

// Marker implements cluster.Machine.
func (m *Machine) Marker() (fsm.SnapshotMarker, bool) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	if m.State.Marker == nil {
		return fsm.SnapshotMarker{}, false
	}
	return *m.State.Marker, true
}

// MarkSnapshot implements cluster.Machine.
func (m *Machine) MarkSnapshot(_ context.Context, marker fsm.SnapshotMarker) error {
	m.Mu.Lock()
	if marker.Index > m.State.Applied {
		m.State.Applied, m.State.Term = marker.Index, marker.Term
	}
	m.State.Marker = &marker
	m.State.ConfIndex, m.State.Conf = marker.ConfigurationIndex, marker.Configuration
	m.Mu.Unlock()
	m.Flush()
	return nil
}

// Flush writes everything to the disk.
func (m *Machine) Flush() {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.Disk.mu.Lock()
	defer m.Disk.mu.Unlock()
	m.Disk.State = m.State.Clone()
	m.synced = m.State.Applied
}

// StoreConfiguration implements cluster.Machine.
func (m *Machine) StoreConfiguration(index uint64, conf []byte) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.State.ConfIndex, m.State.Conf = index, conf
}

// Configuration implements cluster.Machine.
func (m *Machine) Configuration() (index uint64, conf []byte) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.State.ConfIndex, m.State.Conf
}

// CopyTo implements cluster.Machine.
func (m *Machine) CopyTo(_ context.Context, path string) (int64, error) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	m.Copies++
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
func (m *Machine) Backup(_ context.Context, path string, _ time.Time, _ string) (fsm.BackupInfo, error) {
	return fsm.BackupInfo{}, errors.New("a fake has no backup")
}

// Digest implements cluster.Machine. The fake has no digest.
func (m *Machine) Digest(uint64) fsm.Digest { return fsm.Digest{} }

// Flushing implements cluster.Machine.
func (m *Machine) Flushing() bool { return m.InFlush.Load() }

// Anomalies implements cluster.Machine.
func (m *Machine) Anomalies(uint64) job.AnomalyReport { return job.AnomalyReport{} }

// Hash implements cluster.Machine.
func (m *Machine) Hash(context.Context, uint64) ([]byte, error) {
	return nil, errors.New("a fake has no hash")
}

// Reset implements cluster.Machine.
func (m *Machine) Reset(context.Context) (string, error) {
	m.Mu.Lock()
	m.State = State{}
	m.Mu.Unlock()
	m.Flush()
	return "quarantine", nil
}

// Install implements cluster.Machine.
func (m *Machine) Install(_ context.Context, path string, at fsm.SnapshotMarker) (fsm.SnapshotMarker, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return fsm.SnapshotMarker{}, err
	}
	var s State
	if err := json.Unmarshal(b, &s); err != nil {
		return fsm.SnapshotMarker{}, err
	}
	m.Mu.Lock()
	if s.Marker == nil { // a backup
		s.Marker, s.Applied, s.Term, s.Time = &at, at.Index, at.Term, max(s.Time, m.State.Time)
		s.Cluster = m.State.Cluster
	}
	m.State = s
	m.changed.Broadcast()
	m.Mu.Unlock()
	m.Flush()
	return *s.Marker, nil
}

// SyncedIndex implements cluster.Machine.
func (m *Machine) SyncedIndex() uint64 {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return m.synced
}

// RecordedJobs returns the payloads of all jobs, in order.
func (m *Machine) RecordedJobs() []string {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return append([]string(nil), m.State.Jobs...)
}

// AppliedIndexes returns the indexes that were given to Apply.
func (m *Machine) AppliedIndexes() []uint64 {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return append([]uint64(nil), m.appliedIndexes...)
}

// BlockApply makes Apply wait from now on; what it returns lets it go on.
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

// CorruptSnapshot implements cluster.Machine. It always returns false.
func (m *Machine) CorruptSnapshot() bool { return false }
