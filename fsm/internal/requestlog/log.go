package requestlog

import (
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// MaxStoredBytes is the maximum total size of the stored results. It must be the same on every
// node. The result of a request for one job or one batch takes about 45 bytes and is kept for
// command.RequestTTL. The limit therefore allows a sustained rate of 29,000 requests per second.
const MaxStoredBytes = 768 << 20

// sqliteRowOverhead is the approximate size of a SQLite row, excluding its document.
const sqliteRowOverhead = 16

// MaxClockStep limits how far the expiry clock advances between two entries. Without a limit, a
// forward jump of the wall clock could expire all stored results. The value must be the same on
// every node.
const MaxClockStep = job.Minute

// minClockStepWhenFull is the minimum interval between the empty rows that are written while the
// request log is full.
//
// The expiry clock advances only when a row is written. A full request log rejects new requests, so
// it has no results to write. Without the empty rows, the clock would stop, and no result would
// ever expire to free space.
const minClockStepWhenFull = job.Second

// Log stores the results of requests until they expire. The caller must hold the state machine's
// apply lock when calling any method except Write.
type Log struct {
	maxBytes int64
	db       *database.DB
	index    requestIndex

	// lastRecordedAt is the time at which the most recent row was recorded. Each new row advances
	// the expiry clock by the time since lastRecordedAt, but by no more than MaxClockStep.
	lastRecordedAt requestTime

	rowSummaries        []requestRowSummary // unexpired rows, oldest first
	resultCount         int64               // total results in rowSummaries
	storedBytes         int64
	expiredThroughIndex int64 // rows up to this log index have expired

	currentEntryResults    []storedResult // results of the entry being applied
	entryHadFullRejection  bool           // the current entry had a request rejected for lack of space
	lastLookup             requestResults // cache of the most recent lookup
	flushingRows           []unflushedRow // being written by the flusher
	flushingExpiredThrough int64          // the current flush deletes rows up to this index
	uncommittedRows        []unflushedRow // not in SQLite yet, oldest first; includes flushingRows

	rejectedCount, reusedIDCount int64 // for the metrics
}

// requestRowSummary holds the metadata of a row that is kept in memory.
type requestRowSummary struct {
	logIndex    int64
	recordedAt  requestTime
	expiresAt   job.Duration // when the row's last result expires
	resultCount int32
	bytes       int32
}

// unflushedRow holds the encoded results of one log entry until they are written to SQLite.
type unflushedRow struct {
	logIndex int64
	doc      []byte
}

// requestResults holds all unexpired results for one request ID.
type requestResults struct {
	id      string
	key     requestKey
	results []storedResult
}

// ReplayOrReject reports whether the state machine must skip an item. If so, it fills in
// result. An item is skipped in these cases:
//   - The item has already been applied. The result is the original result.
//   - The item's request ID was used for a different request. The result is an error.
//   - The request ID is new, and the request log is full. The result is an error.
func (l *Log) ReplayOrReject(item *command.Item, result *command.Result, index uint64, now job.Time) (bool, error) {
	if err := l.lookUpAndCacheResults(item.Request.ID, l.clockAt(now)); err != nil {
		return false, err
	}

	for i := range l.lastLookup.results {
		stored := &l.lastLookup.results[i]
		if stored.requestDigest != item.Request.Digest {
			l.reusedIDCount++
			*result = command.Result{Index: index, Err: errRequestReused(item.Request.ID)}
			return true, nil
		}
		if stored.coversPart(item.RequestPart) {
			*result = stored.resultFor(item.RequestPart)
			return true, nil
		}
	}

	if len(l.lastLookup.results) == 0 && l.isFullFor(item) {
		l.rejectedCount++
		l.entryHadFullRejection = true
		*result = command.Result{Index: index, Err: errRequestsFull(l.maxBytes)}
		return true, nil
	}
	return false, nil
}

// isFullFor reports whether an item's new request ID must be rejected. Token-file administrators
// may exceed the limit by a sixteenth, so that they can revoke the token that filled it.
func (l *Log) isFullFor(item *command.Item) bool {
	if strings.HasPrefix(item.Actor, access.FilePrefix) {
		return l.storedBytes >= l.maxBytes+l.maxBytes/16
	}
	return l.storedBytes >= l.maxBytes
}

func errRequestReused(key string) *job.Error {
	_, id := model.Key(key).Split()
	return fact.RequestIDReused.Reject(id)
}

func errRequestsFull(limit int64) *job.Error {
	return fact.RequestIDsFull.Reject(limit >> 20)
}

// clockAt computes the request log's time for a new log entry with the given timestamp. The expiry
// clock advances by the time since the last recorded entry, but by at most MaxClockStep.
func (l *Log) clockAt(now job.Time) requestTime {
	step := max(0, job.Duration(now-l.lastRecordedAt.entryTime))
	return requestTime{entryTime: now, expiryClock: l.lastRecordedAt.expiryClock + min(step, MaxClockStep)}
}

// lookUpAndCacheResults loads the stored results of a request ID into lastLookup.
func (l *Log) lookUpAndCacheResults(id string, now requestTime) error {
	if l.lastLookup.id == id {
		return nil
	}

	l.lastLookup.id = ""
	l.lastLookup.key = keyOfRequest(id)
	l.lastLookup.results = l.lastLookup.results[:0]
	var err error
	l.lastLookup.results, err = l.findStoredResults(l.lastLookup.results, l.lastLookup.key, now.expiryClock)
	if err != nil {
		return err
	}

	for i := range l.currentEntryResults {
		if l.currentEntryResults[i].key == l.lastLookup.key {
			l.lastLookup.results = append(l.lastLookup.results, l.currentEntryResults[i])
		}
	}
	l.lastLookup.id = id
	return nil
}

// findStoredResults looks up the results that earlier log entries stored for a request. It appends
// the unexpired results to the given slice.
func (l *Log) findStoredResults(results []storedResult, key requestKey, clock job.Duration) ([]storedResult, error) {
	for _, row := range l.index.candidateRows(nil, key, l.expiredThroughIndex) {
		doc, err := l.readRow(row)
		if err == nil {
			_, err = decodeResults(row, doc, func(_ requestTime, r *storedResult) {
				if r.key == key && r.expiresAt > clock {
					results = append(results, *r)
				}
			})
		}
		if err != nil {
			return results, fmt.Errorf("read request results of log entry %d: %w", row, err)
		}
	}
	return results, nil
}

// Add records the result of an item that was applied. Call it after ReplayOrReject has returned false
// for the same item, because Add uses the request's key and results that the lookup cached.
func (l *Log) Add(item *command.Item, r *command.Result, now job.Time) {
	result := storedResult{
		key:             l.lastLookup.key,
		requestDigest:   item.Request.Digest,
		firstPart:       item.RequestPart,
		partCount:       1,
		expiresAt:       l.clockAt(now).expiryClock + item.Request.TTL,
		firstPartResult: *r,
	}
	l.currentEntryResults = appendOrMergeResult(l.currentEntryResults, &result)
	l.lastLookup.results = appendOrMergeResult(l.lastLookup.results, &result)
}

// FinishEntry queues the results of a log entry for the next flush and drops expired results.
//
// The expiry clock is stored in the same rows as the results, so it advances only when FinishEntry
// creates a row. FinishEntry creates a row in two cases:
//   - The entry has results.
//   - One of the entry's requests was rejected because the request log was full. See
//     minClockStepWhenFull.
func (l *Log) FinishEntry(index uint64, now job.Time) error {
	next := l.clockAt(now)
	needsEmptyRow := l.entryHadFullRejection && next.expiryClock >= l.lastRecordedAt.expiryClock+minClockStepWhenFull
	l.lastLookup.id = ""
	l.entryHadFullRejection = false
	if len(l.currentEntryResults) == 0 && !needsEmptyRow {
		return nil
	}

	l.lastRecordedAt = next
	l.dropExpiredRows()
	doc, err := encodeResults(l.lastRecordedAt, l.currentEntryResults)
	if err != nil {
		return err
	}
	row := unflushedRow{logIndex: int64(index), doc: doc}
	l.uncommittedRows = append(l.uncommittedRows, row)

	summary := requestRowSummary{logIndex: row.logIndex, recordedAt: l.lastRecordedAt, bytes: storedRowBytes(doc)}
	for i := range l.currentEntryResults {
		l.indexResult(&summary, &l.currentEntryResults[i])
	}
	l.appendSummary(summary)

	clear(l.currentEntryResults)
	l.currentEntryResults = l.currentEntryResults[:0]
	return nil
}

// storedRowBytes returns the size that a row counts toward the limit. The conversion cannot overflow,
// because the size of a log entry bounds that of doc.
func storedRowBytes(doc []byte) int32 {
	return int32(len(doc) + record.ChecksumSize + sqliteRowOverhead)
}

// indexResult adds a result to the index and to its row's summary.
func (l *Log) indexResult(summary *requestRowSummary, r *storedResult) {
	summary.resultCount++
	summary.expiresAt = max(summary.expiresAt, r.expiresAt)
	l.index.add(r.key, summary.logIndex, summary.recordedAt.expiryClock)
}

func (l *Log) appendSummary(summary requestRowSummary) {
	l.rowSummaries = append(l.rowSummaries, summary)
	l.resultCount += int64(summary.resultCount)
	l.storedBytes += int64(summary.bytes)
}

// dropExpiredRows drops the oldest rows, stopping at the first row with an unexpired result. All
// nodes drop the same rows at the same log entry.
func (l *Log) dropExpiredRows() {
	n := 0
	for n < len(l.rowSummaries) && l.rowSummaries[n].expiresAt <= l.lastRecordedAt.expiryClock {
		l.resultCount -= int64(l.rowSummaries[n].resultCount)
		l.storedBytes -= int64(l.rowSummaries[n].bytes)
		l.expiredThroughIndex = l.rowSummaries[n].logIndex
		n++
	}

	if n == 0 {
		return
	}
	l.rowSummaries = l.rowSummaries[n:]
	if len(l.rowSummaries) == 0 {
		l.rowSummaries = nil
	}
	l.index.dropExpiredGenerations(l.expiredThroughIndex)
}

// Stats describes the contents of a Log.
type Stats struct {
	// ResultCount is the number of stored results, and Bytes is their total size. A request
	// normally has one result, even if it submits many jobs. It has more if some of its jobs were
	// rejected, or if it spans several log entries.
	ResultCount, Bytes int64
	// OldestResultAge is the age of the oldest stored result, as measured by the timestamps of log
	// entries.
	OldestResultAge job.Duration
	// RejectedWhenFull counts the requests that were rejected because the request log was full.
	// ReusedIDCount counts the requests that were rejected because their ID belonged to another
	// request. Both start at zero when the node starts.
	RejectedWhenFull, ReusedIDCount int64
	// IndexGenerations is the number of hash tables in the index.
	IndexGenerations int
}

// Stats returns statistics. The parameter "now" is the time of the last applied entry.
func (l *Log) Stats(now job.Time) Stats {
	s := Stats{
		ResultCount:      l.resultCount,
		Bytes:            l.storedBytes,
		RejectedWhenFull: l.rejectedCount,
		ReusedIDCount:    l.reusedIDCount,
		IndexGenerations: len(l.index.generations),
	}
	if len(l.rowSummaries) > 0 {
		s.OldestResultAge = max(0, job.Duration(now-l.rowSummaries[0].recordedAt.entryTime))
	}
	return s
}

// Result returns the stored result for one part of a request, and reports whether it was found. The
// parameter "now" is the time of the last applied entry. Result returns an error if the ID was used
// for a different request.
func (l *Log) Result(request *command.IdempotentRequest, part uint32, now job.Time) (command.Result, bool, error) {
	found, err := l.findStoredResults(nil, keyOfRequest(request.ID), l.clockAt(now).expiryClock)
	if err != nil {
		return command.Result{}, false, err
	}

	for i := range found {
		result := &found[i]
		switch {
		case result.requestDigest != request.Digest:
			return command.Result{}, false, errRequestReused(request.ID)
		case result.coversPart(part):
			return result.resultFor(part), true, nil
		}
	}
	return command.Result{}, false, nil
}
