package feed

import (
	"math"
	"strconv"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// Feed is the event feed of one node. It keeps recent events in an in-memory ring and all retained
// events in SQLite.
//
// Consumers use the Subscribe methods, OldestCursor, LastEvent and CheckCursorAfterRestore, which
// are safe for concurrent use. Only the state machine calls Publish, Write, CommitStoredSize, Reset
// and WakeSubscribers.
type Feed struct {
	liveStore           *tables.LiveState
	ring                eventRing
	trimmedThroughIndex atomic.Uint64 // events up to this log index are hidden from clients
	storedBytes         atomic.Int64  // size of the feed in SQLite

	// The following fields are accessed only by the flusher.
	deletedThroughIndex   uint64 // events up to this log index have been deleted from SQLite
	storedBytesAfterFlush int64  // value of storedBytes once the current flush commits
}

// New returns an empty feed whose in-memory ring holds about ringBytes bytes of events.
func New(live *tables.LiveState, ringBytes int) *Feed {
	f := &Feed{liveStore: live, ring: eventRing{maxBytes: ringBytes, filteredWaiters: map[*Subscription]chan struct{}{}}}
	f.ring.reset(0)
	return f
}

// Reset empties the ring after a database has been opened. The arguments describe that database:
//   - The index of the last applied log entry.
//   - The log index up to which events have been trimmed.
//   - The size of the stored events in bytes.
func (f *Feed) Reset(applied, trimmed uint64, size int64) {
	f.trimmedThroughIndex.Store(trimmed)
	f.deletedThroughIndex = trimmed
	f.storedBytes.Store(size)
	f.ring.reset(applied)
}

// Publish delivers the events of a log entry to subscribers. Pass a nil Entry if the log entry
// emitted no events.
//
// The "trimmed" argument is the log index up to which events have been trimmed. The "stored"
// argument is the log index up to which events have been flushed to SQLite.
func (f *Feed) Publish(e *Entry, trimmed, stored uint64) {
	if trimmed != f.trimmedThroughIndex.Load() {
		f.trimmedThroughIndex.Store(trimmed)
	}
	if e != nil {
		f.ring.add(e, stored)
	}
}

// WakeSubscribers makes waiting subscribers check whether the state machine has stopped.
func (f *Feed) WakeSubscribers() {
	f.ring.mu.Lock()
	defer f.ring.mu.Unlock()
	f.ring.wakeAll()
}

// TrimmedIndex returns the log index up to which events have been trimmed.
func (f *Feed) TrimmedIndex() uint64 { return f.trimmedThroughIndex.Load() }

// SizeOnDisk returns the size of the events stored in SQLite, in bytes.
func (f *Feed) SizeOnDisk() int64 { return f.storedBytes.Load() }

// LastEventIDOfEntry returns an ID that sorts after every event of the given log entry.
func LastEventIDOfEntry(index uint64) job.EventID {
	return job.EventID{Index: index, N: math.MaxUint32}
}

// FormatCursor formats a position in the feed for a client. If the position is at the end of a log
// entry, the result is just the entry's index, such as "42". job.ParseEventID converts that form
// back to the same position.
func FormatCursor(id job.EventID) string {
	if id == LastEventIDOfEntry(id.Index) {
		return strconv.FormatUint(id.Index, 10)
	}
	return id.String()
}

// OldestCursor returns the position before the oldest retained event.
func (f *Feed) OldestCursor() job.EventID {
	if t := f.trimmedThroughIndex.Load(); t > 0 {
		return LastEventIDOfEntry(t)
	}
	return job.EventID{}
}

// LastEvent returns the position of the newest event. A subscription that starts there receives
// only future events.
func (f *Feed) LastEvent() job.EventID {
	f.ring.mu.RLock()
	defer f.ring.mu.RUnlock()
	return f.ring.lastEventID
}

// CheckCursorAfterRestore returns an "events_trimmed" error if a consumer's cursor predates the
// cluster's last restore or recovery. Such a consumer cannot resume, because events that it has
// seen may have been rolled back.
func (f *Feed) CheckCursorAfterRestore(after job.EventID) error {
	f.liveStore.SwapMu.RLock()
	restoreIndex := f.liveStore.Tables.SettingsRow().RestoreIndex
	f.liveStore.SwapMu.RUnlock()

	if after.Index >= restoreIndex {
		return nil
	}
	return job.Errorf(job.NotFound, codeTrimmed, "the events after %s are no longer available: the cluster was restored or recovered, "+
		"and earlier events may have been rolled back", FormatCursor(after)).
		WithHint("reload the current state, then resume after event %d", f.OldestCursor().Index)
}

const codeTrimmed = "events_trimmed"

// IsTrimmed reports whether err means that a subscription fell behind the oldest stored event.
func IsTrimmed(err error) bool {
	return model.HasErrorCode(err, codeTrimmed)
}

func newTrimmedError(after job.EventID, trimmed uint64) error {
	return job.Errorf(job.NotFound, codeTrimmed, "the events after %s are no longer available", FormatCursor(after)).
		WithHint("resume after event %d", trimmed)
}

// Entry holds the events of one log entry.
type Entry struct {
	logIndex            uint64
	time                job.Time
	events              []model.Event
	retainedBytes       int // estimated memory that the entry keeps alive
	UnsharedMemoryBytes int // estimated memory use, excluding job specs that current jobs also refer to
}

// eventOverheadBytes is the approximate size of a model.Event, without the values that it points to.
const eventOverheadBytes = 256

// customEventBytes returns the total size of the data of the custom events in a list.
func customEventBytes(events []model.Event) (n int) {
	for i := range events {
		n += len(events[i].Data)
	}
	return n
}

// NewEntry returns an Entry that holds a copy of the events.
//
// If the log entry replaced any job specs, pass the size of the old specs as replacedBytes. Only
// events still refer to those specs, so their size counts toward UnsharedMemoryBytes.
func NewEntry(index uint64, now job.Time, events []model.Event, replacedBytes int) *Entry {
	entry := &Entry{logIndex: index, time: now, events: make([]model.Event, len(events))}
	entry.retainedBytes = eventOverheadBytes*len(events) + customEventBytes(events)
	entry.UnsharedMemoryBytes = entry.retainedBytes + replacedBytes
	copy(entry.events, events)

	for i := range events {
		if j := events[i].Row; j != nil {
			entry.retainedBytes += record.JobSize(j)
			entry.UnsharedMemoryBytes += record.JobVersionSize(j)
		}
	}
	return entry
}
