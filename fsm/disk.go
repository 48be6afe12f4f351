package fsm

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/internal/overload/disk"
)

// DiskUsage returns the disk space that the database uses now, and the space that it is about to
// use.
func (m *Machine) DiskUsage(ctx context.Context) (disk.DatabaseUsage, error) {
	m.liveStore.SwapMu.RLock()
	defer m.liveStore.SwapMu.RUnlock()

	var usage disk.DatabaseUsage
	var err error
	usage.UsedBytes, usage.FreePageBytes, err = m.liveStore.DB.UsedAndFreeBytes(ctx)

	m.liveStore.ApplyMu.Lock()
	defer m.liveStore.ApplyMu.Unlock()
	_, bytes := m.state.dirtyJobsAndBytes()
	usage.UnflushedBytes = int64(bytes)
	return usage, err
}

// HistoryBytes returns the uncompressed size of the finished work in all namespaces.
func (m *Machine) HistoryBytes() int64 {
	return m.memory().StoredBytes.HistoryBytes()
}

// ArtifactBytes estimates the space that all artifacts and uploads take once they are flushed.
func (m *Machine) ArtifactBytes() int64 {
	return m.memory().ArtifactBytes()
}

// AuditEvictions returns the number of audit entries that have been deleted because the log was full.
func (m *Machine) AuditEvictions() int64 {
	return m.memory().AccessState().AuditEvictions
}

// ShrinkDatabase returns disk space to the file system by truncating the write-ahead log and
// releasing some of the database's free pages. Each call releases only a small amount, because it
// blocks flushes while it runs. Call it repeatedly to release more. If the database was created
// without auto_vacuum, its free pages cannot be released.
func (m *Machine) ShrinkDatabase() error {
	m.flusher.mu.Lock()
	defer m.flusher.mu.Unlock()
	if err := m.fatalError(); err != nil {
		return err
	}
	if err := m.liveStore.DB.Shrink(); err != nil {
		return fmt.Errorf("shrink the database: %w", m.RecordIfDamage(err))
	}
	return nil
}

// WALBytes returns the size of the database's write-ahead log file.
func (m *Machine) WALBytes() int64 {
	_, wal := m.databaseAndWALSizes()
	return wal
}
