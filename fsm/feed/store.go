package feed

import (
	"context"
	"database/sql/driver"
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	sqlReadFeed          = "SELECT idx, doc FROM feed WHERE idx >= ? AND idx <= ? ORDER BY idx"
	sqlFeedRowSizes      = "SELECT idx, length(doc) FROM feed ORDER BY idx LIMIT 10000"
	sqlFeedHasRowThrough = "SELECT idx FROM feed WHERE idx <= ? LIMIT 1"
	sqlPutFeed           = "INSERT INTO feed (idx, doc) VALUES (?, ?)"
	sqlTrimFeed          = "DELETE FROM feed WHERE idx <= ?"
	sqlFeedBytesThrough  = "SELECT coalesce(sum(length(doc)), 0) FROM feed WHERE idx <= ?"
)

// storedEvents reads the events after the cursor from SQLite, up to and including the log index
// "last". It always returns all remaining events of a log entry together. The result may therefore
// exceed both the limit on the number of events and maxData bytes.
func (f *Feed) storedEvents(ctx context.Context, cursor job.EventID, last uint64, limit, maxData int) ([]model.Event, error) {
	first := cursor.Index
	if cursor == LastEventIDOfEntry(first) {
		first++ // an entry can hold thousands of events, so do not decode one that has been read
	}

	var events []model.Event
	err := f.eachStoredFeedEntry(ctx, first, last, func(e *Entry) bool {
		rest := eventsAfterCursor(e, cursor)
		events = append(events, rest...)
		maxData -= customEventBytes(rest)
		return len(events) < limit && maxData > 0
	})
	return events, err
}

// storesEventsThrough reports whether SQLite contains any events at or before the given log index.
func (f *Feed) storesEventsThrough(ctx context.Context, index uint64) (found bool, err error) {
	err = f.liveStore.QueryRows(ctx, sqlFeedHasRowThrough, []any{int64(index)}, func(database.RowScanner) (bool, error) {
		found = true
		return false, nil
	})
	return found, err
}

// eachStoredFeedEntry calls visit for each stored entry in an inclusive range of log indexes, until
// visit returns false.
func (f *Feed) eachStoredFeedEntry(ctx context.Context, first, last uint64, visit func(*Entry) bool) error {
	args := []any{int64(first), int64(min(last, math.MaxInt64))}
	return f.liveStore.QueryRows(ctx, sqlReadFeed, args, func(r database.RowScanner) (bool, error) {
		var index int64
		doc, err := r.ScanDoc(&index)
		if err != nil {
			return false, err
		}
		e, err := decodeEntry(uint64(index), doc)
		if err != nil {
			return false, err
		}
		return visit(e), nil
	})
}

// TrimIndexForSize returns the log index up to which events must be trimmed for the feed to fit in
// limit bytes, or 0 if the feed already fits.
func (f *Feed) TrimIndexForSize(limit int64) (through uint64, err error) {
	excess := f.storedBytes.Load() - limit
	if excess <= 0 {
		return 0, nil
	}
	excess += limit / 16 // trim extra so that the next trim is not needed immediately

	err = f.liveStore.QueryRows(context.Background(), sqlFeedRowSizes, nil, func(r database.RowScanner) (bool, error) {
		var index, rowBytes int64
		if err := r.Scan(&index, &rowBytes); err != nil {
			return false, err
		}
		through = uint64(index)
		excess -= rowBytes
		return excess > 0, nil
	})
	if err != nil {
		return 0, err
	}

	// Advance the trim index by at least one, because Write deletes events only when that index
	// advances. After a restore, the backup's events are marked as trimmed but are still stored.
	// Without an advance, they would stay on disk.
	return max(through, f.trimmedThroughIndex.Load()+1), nil
}

// Write stores entries in SQLite and deletes trimmed events. It returns the new size of the stored
// feed in bytes.
//
// The feed has been trimmed through the log index in the "trimmed" argument. restoreIndex is the
// log index of the last restore or recovery.
func (f *Feed) Write(tx *database.Tx, entries []*Entry, trimmed, restoreIndex uint64) (size int64, err error) {
	f.storedBytesAfterFlush = f.storedBytes.Load()
	var doc []byte
	for _, e := range entries {
		doc = record.AppendChecksum(appendEntry(doc[:0], e))
		f.storedBytesAfterFlush += int64(len(doc))
		if err := tx.Exec(sqlPutFeed, int64(e.logIndex), doc); err != nil {
			return 0, err
		}
	}

	// Delete stored events only if the trim index has moved past both deletedThroughIndex and
	// restoreIndex.
	//
	// A restore or recovery sets the trim index to restoreIndex, which hides the earlier events
	// from clients. Those events must stay in the database for now, because workflow triggers may
	// still need them (see SubscribeIncludingTrimmed).
	if trimmed <= max(f.deletedThroughIndex, restoreIndex) {
		return f.storedBytesAfterFlush, nil
	}

	through := int64(trimmed)
	err = tx.Query(sqlFeedBytesThrough, []int64{through}, func(row []driver.Value) error {
		trimmedBytes, _ := row[0].(int64)
		f.storedBytesAfterFlush -= trimmedBytes
		return nil
	})
	if err != nil {
		return 0, err
	}

	f.deletedThroughIndex = trimmed
	return f.storedBytesAfterFlush, tx.Exec(sqlTrimFeed, through)
}

// CommitStoredSize updates the value of SizeOnDisk. It must be called after the transaction passed
// to Write has committed.
func (f *Feed) CommitStoredSize() { f.storedBytes.Store(f.storedBytesAfterFlush) }
