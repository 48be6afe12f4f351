package fsm

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/obs"
	"modernc.org/sqlite"
)

// MarkSnapshot makes the database stand for a snapshot: everything dirty and the marker
// are written in one transaction and fsynced. Apply goes on meanwhile. Applied is
// at least the marker's index afterwards, because a barrier or the like moves the
// log without reaching apply.
func (m *Machine) MarkSnapshot(ctx context.Context, marker SnapshotMarker) error {
	if old, ok := m.Marker(); ok && marker.Index < old.Index {
		return fmt.Errorf("marker %d is older than %d", marker.Index, old.Index)
	}
	start := time.Now()
	if err := m.flushNow(flushOptions{marker: &marker, sync: true, force: true}); err != nil {
		return fmt.Errorf("mark snapshot %d: %w", marker.Index, err)
	}
	m.appliedSignal.Broadcast()
	m.log.DebugContext(ctx, "snapshot marked", obs.Index(marker.Index), obs.Term(marker.Term), obs.Took(time.Since(start)))
	return nil
}

// copyPages is how many pages are copied between two looks at ctx.
const copyPages = 2048

// CopyTo writes a consistent copy of the live database to a new file and returns
// its size. The copy holds the marker, and rows that may be newer than it. The
// writer goes on meanwhile.
func (m *Machine) CopyTo(ctx context.Context, path string) (size int64, err error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, err
	}
	c, done, err := m.beginReadSnapshot(ctx)
	if err != nil {
		return 0, m.readError(err)
	}
	defer func() { err = errors.Join(err, done()) }()
	if before, err := os.Stat(m.store.path); err != nil {
		return 0, err
	} else if err := disk.CheckSnapshot(filepath.Dir(path), before.Size(), m.cfg.DiskReserve()); err != nil {
		return 0, err
	} else if err := preallocate(path, before.Size()); err != nil {
		_ = os.Remove(path)
		return 0, err
	}
	if err := c.Raw(func(raw any) error { return copyDatabase(ctx, raw, path) }); err != nil {
		_ = os.Remove(path)
		return 0, fmt.Errorf("copy the database to %s: %w", path, explainError(path, err))
	}
	if err := syncPath(path); err != nil {
		return 0, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	return info.Size(), os.Truncate(path, info.Size()) // gives back what was reserved in vain
}

// beginReadSnapshot returns a connection inside a read transaction, which sees everything that was applied
// before, each job with its row. Without a transaction a copy would begin again after every
// flush, and never end. Install waits until done was called.
func (m *Machine) beginReadSnapshot(ctx context.Context) (c *sql.Conn, done func() error, err error) {
	m.flushMu.Lock()
	defer m.flushMu.Unlock()
	if err := m.flushLocked(flushOptions{allRows: true}); err != nil {
		return nil, nil, err
	}
	m.swapMu.RLock()
	// A connection of its own: those of the pool may be busy, and the flusher waits.
	address, err := readerDSN(m.store.path)
	if err != nil {
		m.swapMu.RUnlock()
		return nil, nil, err
	}
	db, err := sql.Open("sqlite", address)
	if err != nil {
		m.swapMu.RUnlock()
		return nil, nil, err
	}
	done = func() error {
		defer m.swapMu.RUnlock()
		if c != nil {
			_ = c.Close()
		}
		return db.Close() // which ends the transaction
	}
	if c, err = db.Conn(ctx); err == nil {
		_, err = c.ExecContext(ctx, "BEGIN")
	}
	if err == nil {
		var index int64
		err = c.QueryRowContext(ctx, "SELECT applied_index FROM meta").Scan(&index) // now it has its view
	}
	if err != nil {
		return nil, nil, errors.Join(explainError(m.store.path, err), done())
	}
	return c, done, nil
}

// copyDatabase copies the database of a driver connection to a file.
func copyDatabase(ctx context.Context, raw any, path string) error {
	src, ok := raw.(interface {
		NewBackup(string) (*sqlite.Backup, error)
	})
	if !ok {
		return fmt.Errorf("the SQLite driver's %T cannot copy", raw)
	}
	to, err := fileDSN(path, "rwc", "journal_mode(OFF)", "synchronous(OFF)")
	if err != nil {
		return err
	}
	b, err := src.NewBackup(to)
	if err != nil {
		return err
	}
	for more := true; more && err == nil; {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
			break
		}
		more, err = b.Step(copyPages)
	}
	return errors.Join(err, b.Finish())
}

// Install replaces the database by a received file: it is checked, becomes the
// next generation, and is opened. The file is moved away. Nobody calls Apply
// meanwhile; readers wait.
//
// A backup has no marker and is installed at the given one, which is ignored for other files. The
// cluster keeps its ID. New IDs are above at.Index, and earlier events count as trimmed.
//
// A file that is refused leaves everything as it was.
func (m *Machine) Install(ctx context.Context, path string, at SnapshotMarker) (SnapshotMarker, error) {
	m.flushMu.Lock()
	defer m.flushMu.Unlock()
	if err := m.fatalError(); err != nil {
		return SnapshotMarker{}, err
	}
	start := time.Now()
	if err := checkWALMatches(path); err != nil {
		return SnapshotMarker{}, err
	}
	restoring := at.Index > 0 && isBackup(ctx, path)
	if restoring {
		if err := m.backupToSnapshot(ctx, path, at); err != nil {
			return SnapshotMarker{}, err
		}
	}
	marker, err := m.checkSnapshotFile(ctx, path)
	if err != nil {
		return SnapshotMarker{}, err
	}
	// It is another file than the one that it is a copy of.
	if err := assignNewStamp(ctx, path); err != nil {
		return SnapshotMarker{}, fmt.Errorf("install snapshot %d: %w", marker.Index, explainError(path, err))
	}
	next, err := m.dir.adopt(path)
	if err == nil && !restoring { // a backup has been checked already
		err = m.markIfCorrupt(ctx, next)
	}
	if err != nil {
		return SnapshotMarker{}, fmt.Errorf("install snapshot %d: %w", marker.Index, err)
	}
	m.verifications.stop()
	m.swapMu.Lock()
	defer m.swapMu.Unlock()
	if err := m.switchGeneration(ctx, next); err != nil {
		return SnapshotMarker{}, fmt.Errorf("install snapshot %d: %w", marker.Index, err)
	}
	m.appliedSignal.Broadcast()
	m.log.InfoContext(ctx, "snapshot installed", obs.Index(m.applied.Load()), obs.Path(m.store.path), obs.Took(time.Since(start)))
	return marker, nil
}

// switchGeneration switches to a generation once that has been opened, loaded and synced. The
// caller has exclusive use of the machine. What was there is deleted last: an error
// before leaves it in use, and a crash leaves one of the two to the next start.
func (m *Machine) switchGeneration(ctx context.Context, next generation) error {
	m.unpinFiles()
	defer m.pinFiles()
	old, before := m.dir, m.store
	m.dir = next
	if err := m.openGeneration(ctx); err != nil {
		m.dir, m.store = old, before
		return errors.Join(err, old.removeOthers([]int{next.number}))
	}
	before.close()
	if err := m.dir.commit(); err != nil {
		m.fail(fmt.Errorf("take the received database into use: %w", err))
		return err
	}
	return m.dir.removeOthers([]int{old.number})
}

// checkSnapshotFile looks at a received database before it is used: every page, the
// schema, that it is a snapshot, and that it does not take this node back.
func (m *Machine) checkSnapshotFile(ctx context.Context, path string) (marker SnapshotMarker, err error) {
	if err := checkOpenable(path); err != nil {
		return marker, err
	}
	address, err := fileDSN(path, "rw", "journal_mode(DELETE)", "cache_size(-8000)")
	if err != nil {
		return marker, err
	}
	db, err := sql.Open("sqlite", address)
	if err != nil {
		return marker, err
	}
	defer db.Close()
	db.SetMaxOpenConns(1)
	c, err := db.Conn(ctx)
	if err != nil {
		return marker, explainError(path, err)
	}
	defer c.Close()
	if err := integrityCheck(ctx, c, path); err != nil {
		// One turned bit of the sender may be in an index, which can be made anew.
		m.log.WarnContext(ctx, "the received database is damaged; its indexes are made anew", obs.Err(err))
		if _, e := c.ExecContext(ctx, "REINDEX"); e != nil || integrityCheck(ctx, c, path) != nil {
			return marker, explainError(path, err)
		}
	}
	var app, version int
	if err := c.QueryRowContext(ctx, "SELECT (SELECT * FROM pragma_application_id), (SELECT * FROM pragma_user_version)").Scan(&app, &version); err != nil {
		return marker, explainError(path, err)
	}
	if app != schema.ApplicationID || version < 1 {
		return marker, job.Errorf(job.Unavailable, "database_foreign", "%s is not a snapshot of Orrery", path)
	}
	if version > schema.LastVersion(m.cfg.migrations) {
		return marker, schema.ErrTooNew(version, schema.LastVersion(m.cfg.migrations))
	}
	if detail, err := checkSchemaObjects(ctx, c, m.cfg.migrations); err != nil || detail != "" {
		return marker, cmp.Or(explainError(path, err), errDamaged(path, detail))
	}
	if detail, err := checkInvariants(ctx, c, databaseInvariants); err != nil || detail != "" {
		return marker, cmp.Or(explainError(path, err), errDamaged(path, detail))
	}
	var applied, index, term, confIndex int64
	err = c.QueryRowContext(ctx, "SELECT applied_index, marker_index, marker_term, marker_conf_index, marker_conf FROM meta").
		Scan(&applied, &index, &term, &confIndex, &marker.Configuration)
	if err != nil {
		return marker, explainError(path, err)
	}
	if marker.Configuration, err = record.VerifyChecksum(marker.Configuration); err != nil {
		return marker, explainError(path, err)
	}
	marker.Index, marker.Term, marker.ConfigurationIndex = uint64(index), uint64(term), uint64(confIndex) //nolint:gosec // log indexes
	switch have := m.applied.Load(); {
	case index == 0:
		return marker, job.Errorf(job.Invalid, "snapshot_unmarked", "%s holds no snapshot marker; it is a copy of a database that never was a snapshot", path)
	case applied < index:
		return marker, job.Errorf(job.Invalid, "snapshot_behind", "%s holds rows up to log index %d, but claims to be a snapshot of %d", path, applied, index)
	case uint64(applied) < have: //nolint:gosec // a log index
		return marker, job.Errorf(job.Invalid, "snapshot_older", "%s ends at log index %d, and this node is at %d already", path, applied, have)
	}
	return marker, nil
}
