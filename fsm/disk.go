package fsm

import (
	"context"
	"database/sql/driver"
	"fmt"
	"path/filepath"

	"github.com/orrery-io/orrery/internal/disk"
)

// minFreeBytes is what SQLite needs to open a database, in bytes.
const minFreeBytes = 256 << 10

// isDiskFull reports whether the file system that holds path has hardly any room.
func isDiskFull(path string) bool {
	free, err := disk.Free(filepath.Dir(path))
	return err == nil && free < minFreeBytes
}

// DiskUsage returns the space that the database uses and is about to use.
func (m *Machine) DiskUsage(ctx context.Context) (disk.DatabaseUsage, error) {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	d := disk.DatabaseUsage{Promised: m.state.batches.callbackBytes.Load()}
	err := m.store.lookupPool.QueryRowContext(ctx, `SELECT (page_count - freelist_count) * page_size, freelist_count * page_size
FROM pragma_page_count, pragma_freelist_count, pragma_page_size`).Scan(&d.Used, &d.Reusable)
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	_, bytes := m.state.dirtyTotals()
	d.Unflushed = int64(bytes)
	return d, err
}

// shrinkPages is the number of pages that one call of Shrink releases: 4 MiB.
const shrinkPages = 1024

// Shrink returns some free pages of the database, and its write-ahead log, to the file system. It
// delays flushes only briefly, so call it repeatedly. A database that was created without
// auto_vacuum keeps its free pages.
func (m *Machine) Shrink() error {
	m.flushMu.Lock()
	defer m.flushMu.Unlock()
	if err := m.fatalError(); err != nil {
		return err
	}
	if err := m.store.conn.Raw(func(any) error { return m.store.shrink() }); err != nil {
		return fmt.Errorf("shrink the database: %w", explainError(m.store.path, err))
	}
	return nil
}

// shrink runs inside the connection's Raw.
func (s *store) shrink() error {
	var pages int64
	err := s.queryRaw("SELECT freelist_count FROM pragma_freelist_count, pragma_auto_vacuum WHERE auto_vacuum = 2", nil, func(row []driver.Value) error {
		pages, _ = row[0].(int64)
		return nil
	})
	if err != nil {
		return err
	}
	if pages > 0 {
		if err := s.vacuum(); err != nil {
			return err
		}
	}
	// The files shrink at a checkpoint. It must not wait for a long reader such as a backup.
	return s.execRaw("PRAGMA busy_timeout = 0; PRAGMA wal_checkpoint(TRUNCATE); PRAGMA " + busyTimeout)
}

// vacuum releases up to shrinkPages free pages in one transaction.
func (s *store) vacuum() error {
	if err := s.stmts.begin.exec(); err != nil {
		return err
	}
	next := s.stamp.next()
	// The pragma releases one page for each row that is read.
	err := s.queryRaw(fmt.Sprintf("PRAGMA incremental_vacuum(%d)", shrinkPages), nil, func([]driver.Value) error { return nil })
	if err == nil {
		err = s.execRaw(fmt.Sprintf("UPDATE meta SET stamp = x'%x'", next[:]))
	}
	if err == nil {
		err = s.stmts.commit.exec()
	}
	if err != nil {
		_ = s.stmts.rollback.exec() // SQLite may have done so itself
		return err
	}
	s.stamp = next
	return nil
}
