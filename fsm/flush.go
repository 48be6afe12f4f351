package fsm

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
)

// flush is everything that one transaction writes: the state between two entries,
// as far as it changed since the flush before.
type flush struct {
	index, term uint64
	before      uint64 // the index of the flush before
	lastTime    job.Time
	lastID      job.ID
	lastChunk   int64
	clusterID   string
	trimmed     uint64
	base        uint64
	digest      Digest
	conf        configuration
	marker      *Marker
	migrate     int
	young       bool // some jobs have no row yet

	kinds    []rowKind // with the rows that they have taken
	feed     []*batch
	requests []requestRow
	// Rows of requests up to drop are deleted if dropRequests is set.
	drop         int64
	dropRequests bool

	doc []byte // buffer
}

// rows is how many rows are written.
func (f *flush) rows() int {
	n := len(f.feed) + len(f.requests)
	for _, k := range f.kinds {
		n += k.taken()
	}
	return n
}

// flushReason says what a flush is for, beyond writing what is dirty.
type flushReason struct {
	marker *Marker // to store
	sync   bool    // and fsync
	force  bool    // even when nothing changed
	whole  bool    // so that queries find every job
}

// With more than busyRows changed rows a second there are busyFlush between two flushes: most
// jobs end before the next one then, and are written once instead of three times. Who must
// see everything calls Flush.
const (
	busyRows  = 3000
	busyFlush = 500 * time.Millisecond
)

// Run writes what apply changes to SQLite until ctx ends, then once more with
// fsync, and returns nil. It returns an error when the database can no longer be
// written, or apply failed: the process must stop then.
func (m *Machine) Run(ctx context.Context) error {
	pace := time.NewTimer(0)
	defer pace.Stop()
	for {
		if m.flushed.Load() < m.stored.Load() { // young jobs are left
			m.nudge(0)
		}
		select {
		case <-ctx.Done():
			return m.flushNow(flushReason{sync: true, force: true, whole: true})
		case <-m.dead:
			return m.failed()
		case <-m.wake:
		}
		start := time.Now()
		if err := m.flushNow(flushReason{}); err != nil {
			return err
		}
		every := m.cfg.FlushEvery
		if m.busy.Load() {
			every = max(every, busyFlush)
		}
		pace.Reset(max(0, every-time.Since(start)))
		select {
		case <-ctx.Done():
		case <-m.dead:
		case <-pace.C:
		case <-m.urgent:
		}
	}
}

// Flush makes everything that was applied before the call readable in SQLite.
func (m *Machine) Flush(context.Context) error {
	index := m.applied.Load()
	if m.flushed.Load() >= index {
		return m.failed()
	}
	m.flushMu.Lock()
	defer m.flushMu.Unlock()
	if m.flushed.Load() >= index {
		return m.failed() // the flush that was under way had it
	}
	return m.flushLocked(flushReason{whole: true})
}

// WaitFlushed blocks until queries see everything that was applied before the call. Unlike Flush
// it does not force a flush, so frequent callers do not reduce throughput. It takes up to a second
// under load.
func (m *Machine) WaitFlushed(ctx context.Context) error {
	index := m.applied.Load()
	for {
		flushed := m.flushDone.wait()
		if m.flushed.Load() >= index {
			return nil
		}
		select {
		case <-flushed:
		case <-m.dead:
			return m.failed()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Flushing reports whether a flush is writing to SQLite. It never waits.
func (m *Machine) Flushing() bool { return m.writing.Load() }

// flushNow writes what is dirty now. It waits for a flush under way.
func (m *Machine) flushNow(why flushReason) error {
	m.flushMu.Lock()
	defer m.flushMu.Unlock()
	return m.flushLocked(why)
}

func (m *Machine) flushLocked(why flushReason) error {
	if err := m.failed(); err != nil {
		return err
	}
	start := time.Now()
	f := &m.pending
	if !m.take(f, why) {
		return nil
	}
	m.busy.Store(float64(f.rows()) > busyRows*start.Sub(m.last).Seconds())
	m.last = start
	m.writing.Store(true)
	if f.migrate != 0 { // readers ask for the columns that there are
		m.gate.Lock()
		defer m.gate.Unlock()
	}
	var feedBytes int64
	err := m.store.conn.Raw(func(any) (err error) {
		if err := m.store.paceCheckpoints(m.busy.Load()); err != nil {
			return err
		}
		feedBytes, err = m.store.write(f, m.feedSize.Load(), why.sync, m.cfg.migrations)
		return err
	})
	m.writing.Store(false)
	if err != nil {
		err = fmt.Errorf("flush up to log index %d: %w", f.index, explain(m.store.path, err))
		m.fail(err)
		m.log.Error("the database can't be written; this node stops", obs.Err(err))
		return err
	}
	if f.migrate != 0 {
		m.schema.Store(int64(f.migrate))
	}
	m.wrote(f, feedBytes, why)
	m.metrics.flushed(f.rows(), time.Since(start))
	f.release()
	return nil
}

// take collects what is dirty, between two entries. It reports whether there is
// anything to write.
func (m *Machine) take(f *flush, why flushReason) bool {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	s := m.state
	if why.marker != nil {
		m.marker = *why.marker
		if why.marker.Index > s.index {
			// Entries that never reach apply, such as a barrier, move the log too.
			m.moveTo(why.marker.Index, max(s.term, why.marker.Term))
		}
		m.configure(m.marker)
	}
	if s.index == m.stored.Load() && s.migrate == 0 && !why.force && !s.jobs.young {
		return false
	}
	select {
	case <-m.urgent: // it was about these rows, and another flush at once would write the young ones
	default:
	}
	f.index, f.term, f.lastTime = s.index, s.term, s.lastTime
	f.before = m.stored.Load()
	f.lastID, f.lastChunk, f.clusterID, f.trimmed = s.lastID, s.lastChunk, s.clusterID, s.trimmed
	f.conf, f.digest, f.base = s.conf, s.digest, s.inForce.RestoreIndex
	f.marker, f.migrate = why.marker, s.migrate
	s.migrate = 0
	f.kinds = s.rows
	s.jobs.whole = why.whole || !m.busy.Load() || s.schema < schemaYoung
	for _, k := range f.kinds {
		k.take()
	}
	f.young = s.jobs.young
	s.jobs.seen = s.lastID
	f.feed, s.feed, s.feedSize = s.feed, f.feed[:0], 0
	f.requests, s.requests.pending = s.requests.pending, f.requests[:0]
	f.drop, f.dropRequests = s.requests.drop, s.requests.drop != s.requests.dropped
	s.requests.dropped = f.drop
	return true
}

// wrote tells everybody that SQLite has what the flush held.
func (m *Machine) wrote(f *flush, feedBytes int64, why flushReason) {
	m.feedSize.Store(feedBytes)
	m.stored.Store(f.index)
	if f.young {
		m.flushed.Store(f.before) // what was young then has rows now
	} else {
		m.flushed.Store(f.index)
	}
	if why.sync {
		m.synced.Store(f.index)
	}
	for _, k := range f.kinds {
		k.wrote()
	}
	m.applyMu.Lock()
	m.state.requests.flushed(f.index)
	m.applyMu.Unlock()
	m.flushDone.broadcast()
}

// release lets go of rows, and keeps the room.
func (f *flush) release() {
	for _, k := range f.kinds {
		k.forget()
	}
	clear(f.feed)
	clear(f.requests)
	if cap(f.doc) > 1<<20 {
		f.doc = nil
	}
}
