package snapshot

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/internal/sys/bulkio"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// databaseCopy is a copy of the database for other nodes. If a node is unreachable, Raft repeatedly
// retries sending the snapshot. To avoid copying the database for each retry, a copy is reused for
// CopyRetention.
type databaseCopy struct {
	meta               raft.SnapshotMeta
	path               string
	finishedAt         time.Time
	retentionPoint     *retentionPoint
	openReaders        int
	lastReaderClosedAt time.Time
}

// openCopy opens a recent copy of the database, and creates one if necessary.
func (s *Store) openCopy() (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.markerMu.Lock()
	defer s.markerMu.Unlock()

	dbCopy := s.reuseLatestCopy()
	if dbCopy == nil {
		var err error
		dbCopy, err = s.makeCopy()
		s.recordCopyResult(err)
		if err != nil {
			return nil, nil, err
		}
	}

	reader := &databaseCopyReader{store: s, source: dbCopy}
	file, err := os.Open(dbCopy.path)
	if err != nil {
		// Closing the reader releases the copy, which already counts it as open.
		return nil, nil, errors.Join(err, reader.Close())
	}
	reader.File = file
	meta := dbCopy.meta
	return &meta, reader, nil
}

// reuseLatestCopy adds a reader to the latest copy and returns it, or nil if none is recent enough.
func (s *Store) reuseLatestCopy() *databaseCopy {
	s.mu.Lock()
	defer s.mu.Unlock()
	latest := s.latestCopy
	if latest == nil || time.Since(latest.finishedAt) >= s.cfg.CopyRetention {
		return nil
	}
	latest.openReaders++
	return latest
}

// makeCopy copies the database. It first retains the log from the current snapshot marker, so that this
// entry and later entries are not trimmed (see retentionPoint).
func (s *Store) makeCopy() (_ *databaseCopy, err error) {
	marker, ok := s.machine.LatestSnapshotMarker()
	if !ok {
		return nil, errors.New("there is no snapshot yet")
	}

	dbCopy := &databaseCopy{
		meta:           *snapshotMeta(marker),
		path:           s.newPath("copy"),
		retentionPoint: &retentionPoint{index: marker.Index, term: marker.Term},
		openReaders:    1,
	}
	s.mu.Lock()
	s.retentionPoints[dbCopy.retentionPoint] = struct{}{}
	s.mu.Unlock()

	start := time.Now()
	s.unfinishedCopy.Store(&unfinishedCopy{path: dbCopy.path, estimatedSize: s.machine.Stats().DatabaseBytes})
	defer s.unfinishedCopy.Store(nil)
	dbCopy.meta.Size, err = s.machine.CopyDatabaseTo(s.cfg.RunContext(), dbCopy.path)
	if err != nil {
		s.discardCopy(dbCopy)
		if s.cfg.OnCopyError != nil {
			s.cfg.OnCopyError(err)
		}
		return nil, fmt.Errorf("copy the database: %w", err)
	}

	dbCopy.finishedAt = time.Now()
	s.mu.Lock()
	s.latestCopy = dbCopy
	s.mu.Unlock()

	s.metrics.databaseCopies.Inc()
	s.cfg.Log.Info("copied the database for another node",
		obs.LogIndex(marker.Index), slog.Int64("bytes", dbCopy.meta.Size), obs.Elapsed(time.Since(start)))
	return dbCopy, nil
}

// unfinishedCopy describes the file that makeCopy is writing.
type unfinishedCopy struct {
	path          string
	estimatedSize int64
}

// CopyProgress returns the bytes written and the estimated size of the database copy that is being
// made for another node. It returns zeros if there is none.
func (s *Store) CopyProgress() (copied, size int64) {
	c := s.unfinishedCopy.Load()
	if c == nil {
		return 0, 0
	}
	if info, err := os.Stat(c.path); err == nil {
		copied = info.Size()
	}
	return copied, max(copied, c.estimatedSize)
}

// retireCopy prevents the reuse of a copy that has had no readers for the given time, and reports
// whether it did. The caller may then delete the file.
func (s *Store) retireCopy(c *databaseCopy, idle time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.openReaders > 0 || time.Since(c.lastReaderClosedAt) < idle {
		return false
	}
	if s.latestCopy == c {
		s.latestCopy = nil
	}
	return true
}

// discardCopy stops retaining the log and deletes the copy.
func (s *Store) discardCopy(c *databaseCopy) {
	s.mu.Lock()
	delete(s.retentionPoints, c.retentionPoint)
	s.mu.Unlock()
	s.removeCopyFile(c)
}

// removeCopyFile deletes the copy's file, if it still exists. That can take seconds.
func (s *Store) removeCopyFile(c *databaseCopy) {
	if err := bulkio.Remove(c.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		s.cfg.Log.Warn("cannot delete a temporary copy of the database", obs.Path(c.path), obs.Err(err))
	}
}

// releaseCopy records that a reader has finished with the database copy c.
//
// The follower still needs the log entries that come after the copy, so the log is protected from
// compaction for CopyRetention. The file is kept for the same time, so that a retry or another
// follower can reuse it. If disk space is low, the file is deleted as soon as it has no readers.
func (s *Store) releaseCopy(c *databaseCopy) {
	s.mu.Lock()
	c.openReaders--
	c.lastReaderClosedAt = time.Now()
	s.mu.Unlock()

	isDiskLow := s.cfg.DiskLow != nil && s.cfg.DiskLow()
	if isDiskLow && s.retireCopy(c, 0) {
		s.removeCopyFile(c)
	}
	// Every reader starts a timer, but retireCopy succeeds only for that of the last reader to finish.
	time.AfterFunc(s.cfg.CopyRetention, func() {
		if s.retireCopy(c, s.cfg.CopyRetention) {
			s.discardCopy(c)
		}
	})
}

// databaseCopyReader reads a copy that is being sent to another node.
type databaseCopyReader struct {
	*os.File
	store  *Store
	source *databaseCopy
	once   sync.Once
}

// Close closes the file and releases the copy. It is idempotent.
func (r *databaseCopyReader) Close() (err error) {
	r.once.Do(func() {
		if r.File != nil {
			err = r.File.Close()
		}
		r.store.releaseCopy(r.source)
	})
	return err
}
