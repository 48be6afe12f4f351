package fsm

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"

	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/tinylib/msgp/msgp"
)

// writeFlush writes a flush in one transaction and returns the size of the feed after
// it. It runs inside the connection's Raw.
func (s *store) writeFlush(f *flushBatch, feedBytes int64, sync bool, list []schema.Migration) (_ int64, err error) {
	if sync {
		if err := s.setSynchronous("FULL"); err != nil {
			return 0, err
		}
		defer func() {
			if e := s.setSynchronous("NORMAL"); err == nil {
				err = e
			}
		}()
	}
	if err := s.stmts.begin.exec(); err != nil {
		return 0, err
	}
	if f.migrateTo > s.version {
		// Rows may need the new tables and columns.
		if err = schema.Migrate(s.execRaw, list, s.version, f.migrateTo); err == nil {
			err = s.stmts.prepareJobs(context.Background(), s.raw, f.migrateTo)
		}
	}
	if err == nil {
		feedBytes, err = s.writeFlushRows(f, feedBytes)
	}
	if err == nil {
		err = s.stmts.commit.exec()
	}
	if err != nil {
		_ = s.stmts.rollback.exec() // SQLite may have done so itself
		return 0, err
	}
	if f.migrateTo > s.version {
		s.version = f.migrateTo
	}
	s.publishSchemaVersion()
	if s.segments.rewritten {
		s.segments.rewritten = false
		s.blockCache.clear()
	}
	return feedBytes, nil
}

// publishSchemaVersion notes what tables and columns there are, for those who read.
func (s *store) publishSchemaVersion() {
	s.hasSegments.Store(s.version >= schema.Segments)
}

// setSynchronous sets what a commit waits for. SQLite does that when it compiles the
// PRAGMA, not when it runs it: as a prepared statement it would do nothing. It runs
// inside the connection's Raw.
func (s *store) setSynchronous(level string) error { return s.execRaw("PRAGMA synchronous = " + level) }

// execRaw runs SQL, also several statements, inside the connection's Raw.
func (s *store) execRaw(query string) error {
	x, ok := s.raw.(driver.ExecerContext)
	if !ok {
		return fmt.Errorf("the SQLite driver's %T cannot execute", s.raw)
	}
	_, err := x.ExecContext(context.Background(), query, nil)
	return err
}

// queryRaw reads rows inside the connection's Raw. f may keep their values.
func (s *store) queryRaw(query string, args []int64, f func([]driver.Value) error) error {
	q, ok := s.raw.(driver.QueryerContext)
	if !ok {
		return fmt.Errorf("the SQLite driver's %T cannot query", s.raw)
	}
	named := make([]driver.NamedValue, len(args))
	for i, x := range args {
		named[i] = driver.NamedValue{Ordinal: i + 1, Value: x}
	}
	rows, err := q.QueryContext(context.Background(), query, named)
	if err != nil {
		return err
	}
	defer rows.Close() // once: the driver would free its memory twice
	values := make([]driver.Value, len(rows.Columns()))
	for {
		if err = rows.Next(values); err == nil {
			err = f(values)
		}
		if err != nil {
			break
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// feedBytesThrough is the size of what a trim drops.
func (s *store) feedBytesThrough(through uint64) (n int64, err error) {
	err = s.queryRaw(sqlFeedSum, []int64{int64(through)}, func(row []driver.Value) error { //nolint:gosec // a log index
		n, _ = row[0].(int64)
		return nil
	})
	return n, err
}

func (s *store) writeFlushRows(f *flushBatch, feedBytes int64) (int64, error) {
	for _, k := range f.tables {
		if err := k.write(s, f); err != nil {
			return 0, err
		}
	}
	if f.rowCount() < maxRowsForCompaction && s.segments.put != nil {
		if err := s.compactOneRange(f.lastID); err != nil {
			return 0, err
		}
	}
	feedBytes, err := s.writeFeed(f, feedBytes)
	if err != nil {
		return 0, err
	}
	if m := f.marker; m != nil {
		if err := s.stmts.putMarker.exec(int64(m.Index), int64(m.Term), int64(m.ConfigurationIndex), record.CopyWithChecksum(m.Configuration)); err != nil { //nolint:gosec // log indexes
			return 0, err
		}
	}
	if err := s.writeDigest(f.digest); err != nil {
		return 0, err
	}
	next := s.stamp.next()
	err = s.stmts.putMeta.exec(int64(f.index), int64(f.term), int64(f.lastTime), int64(f.lastID), f.lastChunk, f.clusterID, //nolint:gosec // log indexes
		int64(f.feedTrimmed), feedBytes, int64(f.conf.index), record.CopyWithChecksum(f.conf.data), next[:]) //nolint:gosec // log indexes
	s.stamp = next // after an error the machine is at its end
	return feedBytes, err
}

// encode encodes a document into the flush's buffer, which the next one reuses.
func (f *flushBatch) encode(v msgp.Marshaler) ([]byte, error) {
	doc, err := v.MarshalMsg(f.buf[:0])
	if err != nil {
		return nil, err
	}
	f.buf = record.AppendChecksum(doc)
	return f.buf, nil
}

func (s *store) writeFeed(f *flushBatch, size int64) (int64, error) {
	for _, x := range f.feed {
		f.buf = record.AppendChecksum(appendFeedEntry(f.buf[:0], x))
		size += int64(len(f.buf))
		if err := s.stmts.putFeed.exec(int64(x.index), f.buf); err != nil { //nolint:gosec // a log index
			return 0, err
		}
	}
	// A recovery hides the stored events but keeps them until the next trim: see SubscribeStored.
	if f.feedTrimmed > max(s.feedTrimmed, f.base) {
		gone, err := s.feedBytesThrough(f.feedTrimmed)
		if err != nil {
			return 0, err
		}
		if err := s.stmts.trimFeed.exec(int64(f.feedTrimmed)); err != nil { //nolint:gosec // a log index
			return 0, err
		}
		size -= gone
		s.feedTrimmed = f.feedTrimmed
	}
	for i := range f.requests {
		f.buf = record.AppendChecksum(append(f.buf[:0], f.requests[i].doc...))
		if err := s.stmts.putRequests.exec(f.requests[i].row, f.buf); err != nil {
			return 0, err
		}
	}
	if f.dropRequests {
		if err := s.stmts.trimRequests.exec(f.expiredRequestRow); err != nil {
			return 0, err
		}
	}
	return size, nil
}
