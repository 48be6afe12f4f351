package query

import (
	"bytes"
	"context"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// jobSearch walks the jobs that a filter selects, by id: down from the newest, or up. It reads
// several sources at once, each a part at a time, and merges what it finds. Where no index
// answers for all of the filter it looks at one job after the other, and may stop in time:
// what was found up to there is complete.
type jobSearch struct {
	filter    *model.Filter
	ascending bool
	// lowID and highID are exclusive bounds on the job IDs. A highID of zero means no upper bound.
	lowID, highID job.ID
	// maxJobs is the number of jobs to return, and maxBytes their approximate total size.
	maxJobs, maxBytes int
	// deadline is when to stop; zero is never.
	deadline time.Time
	// pinJobCache is set if the caller passes the results to the row cache to get their latest
	// versions.
	pinCache bool

	q               database.Queryer
	schemaVersion   int
	singleNamespace bool // the default namespace is the only one
	// filtersBeyondState means that the filter asks for more than states: then jobs in segments are
	// looked at one by one.
	filtersBeyondState bool
	cursors            []*sourceCursor
	// scannedCount counts the jobs that were looked at one by one.
	scannedCount int64
	// lowerBuf is a reusable buffer for containsFold.
	lowerBuf []byte
}

// sourceCursor is one source being read.
type sourceCursor struct {
	indexSource
	where     string // what is left of the filter for SQL
	whereArgs []any
	// readThroughID is the ID up to which the source has been read. endID is the last ID that may be
	// read.
	position, end job.ID
	done          bool
	found         []*job.Job
	segmentScan   *segment.Scan // of a packed source
	packed        []segment.PackedJob
	// maxMatchesPerRead limits the jobs that one read returns, and maxRowsPerScan the rows that it
	// examines before the deadline is checked.
	readLimit, scanLimit int
	// uncheckedBytes counts the document bytes scanned since the deadline and context were checked.
	uncheckedBytes int
}

// deadlineCheckBytes is how many document bytes a cursor scans between checks of the deadline and context.
const deadlineCheckBytes = 1 << 20

// How many rows are looked at in one go, where an index does not answer for all of the
// filter: as many as take 10 to 40 ms.
const (
	minScanRows    = 1000
	maxScanRows    = 64_000
	targetScanTime = 10 * time.Millisecond
)

// withSearch calls f with a search that has its sources.
func (rd *Reader) withSearch(ctx context.Context, x *jobSearch, f func() error) error {
	rd.live.SwapMu.RLock()
	defer rd.live.SwapMu.RUnlock()
	x.schemaVersion, x.singleNamespace = rd.live.SchemaVersion(), true
	rd.live.Tables.Namespaces.Each(func(job.Key, *job.Namespace) { x.singleNamespace = false })
	if t := rd.live.Tables.Jobs; x.pinCache {
		unpin := t.Pin()
		defer unpin()
	}
	err := rd.live.DB.InReadTx(ctx, func(q database.Queryer) error {
		x.q = q
		if err := x.openCursors(ctx); err != nil {
			return err
		}
		return f()
	})
	if err != nil {
		return rd.live.HandleReadError(err)
	}
	return nil
}

// openCursors creates a cursor for each source.
func (js *jobSearch) openCursors(ctx context.Context) error {
	if js.highID == 0 {
		js.highID = math.MaxInt64
	}
	remaining := *js.filter
	remaining.States = nil
	js.filtersBeyondState = remaining.String() != ""
	low, high, err := js.idBoundsByCreation(ctx, sqlSearchByCreationTime)
	if err != nil {
		return err
	}
	sources, err := js.sources(ctx)
	for _, from := range sources {
		s := &sourceCursor{indexSource: from, position: high, end: low + 1, readLimit: js.maxJobs/len(sources) + 1, scanLimit: minScanRows}
		if js.ascending {
			s.position, s.end = low, high-1
		}
		if from.isSegments {
			if err := js.openSegments(ctx, s); err != nil {
				return err
			}
		} else {
			s.where, s.whereArgs = js.remainingConditionsSQL(&from)
		}
		js.cursors = append(js.cursors, s)
	}
	js.maxBytes /= max(1, len(sources))
	return err
}

// openSegments sets up a cursor on the segments that may hold jobs in the filter's range of
// creation times.
func (js *jobSearch) openSegments(ctx context.Context, s *sourceCursor) error {
	low, high, err := js.idBoundsByCreation(ctx, sqlSearchSegmentsByCreationTime)
	if err != nil {
		return err
	}
	s.position = high
	if js.ascending {
		s.position = low
	}
	s.segmentScan = &segment.Scan{DB: js.q, Ascending: js.ascending, From: s.position, NoSegmentIndex: js.schemaVersion < schema.VersionSegmentIndex}
	s.segmentScan.Where, s.segmentScan.Args = segment.FilterSQL(js.filter, js.schemaVersion)
	s.segmentScan.Where += " AND id >= ? AND id < ?"
	s.segmentScan.Args = append(s.segmentScan.Args, int64(segment.RangeStart(low+1)), int64(high))
	return nil
}

// startID is before the first id on the way.
func (js *jobSearch) startID() job.ID {
	if js.ascending {
		return js.lowID
	}
	return js.highID
}

// precedes reports whether a comes before b on the way.
func (js *jobSearch) precedes(a, b job.ID) bool { return a != b && (a < b) == js.ascending }

// next returns the next job. Without one it is the end, or with more, the time is over: then
// at is up to where everything was found.
func (js *jobSearch) next(ctx context.Context) (j *job.Job, at job.ID, more bool, err error) {
	for {
		var first, lagging *sourceCursor
		for _, s := range js.cursors {
			if err := js.scanPacked(s); err != nil {
				return nil, 0, false, err
			}
			switch {
			case len(s.found) > 0:
				if first == nil || js.precedes(s.found[0].ID, first.found[0].ID) {
					first = s
				}
			case !s.done && (lagging == nil || js.precedes(s.position, lagging.position)):
				lagging = s
			}
		}
		switch {
		case lagging == nil && first == nil:
			return nil, 0, false, nil
		case lagging == nil || first != nil && !js.precedes(lagging.position, first.found[0].ID):
			j, first.found = first.found[0], first.found[1:]
			return j, j.ID, true, nil
		case js.pastDeadline() && js.precedes(js.startID(), lagging.position):
			return nil, lagging.position, true, nil
		}
		if err := js.readNext(ctx, lagging); err != nil {
			return nil, 0, false, err
		}
	}
}

func (js *jobSearch) pastDeadline() bool {
	return !js.deadline.IsZero() && !time.Now().Before(js.deadline)
}

// readNext reads the next part of a source.
func (js *jobSearch) readNext(ctx context.Context, s *sourceCursor) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	s.uncheckedBytes = 0
	if s.segmentScan == nil {
		return js.readRows(ctx, s)
	}
	if len(s.packed) > 0 {
		return nil // scanPacked resumes the current block
	}
	if err := s.segmentScan.LoadNextRange(ctx); err != nil {
		return err
	}
	s.packed, s.segmentScan.Pending = s.segmentScan.Pending, nil
	s.position, s.done = s.segmentScan.From, len(s.packed) == 0
	return js.skipByCreationTime(s)
}

// skipByCreationTime drops the jobs at the beginning of a block that were created at another time than the
// filter says, without a look at each.
func (js *jobSearch) skipByCreationTime(s *sourceCursor) (err error) {
	outside := func(i int) bool {
		j, bad := s.packed[i].Decode()
		if bad != nil {
			err = bad
			return false
		}
		if js.ascending {
			return j.CreatedAt < js.filter.CreatedAfter
		}
		return js.filter.CreatedBefore != 0 && j.CreatedAt >= js.filter.CreatedBefore
	}
	if len(s.packed) > 0 && outside(0) {
		s.packed = s.packed[sort.Search(len(s.packed), func(i int) bool { return !outside(i) }):]
	}
	return err
}

// scanPacked examines the loaded segment jobs until one matches. After deadlineCheckBytes it pauses
// until readNextChunk is called.
func (js *jobSearch) scanPacked(s *sourceCursor) error {
	for len(s.found) == 0 && len(s.packed) > 0 && s.uncheckedBytes < deadlineCheckBytes {
		p := s.packed[0]
		s.packed, s.position = s.packed[1:], p.ID
		if len(s.packed) == 0 {
			s.position = s.segmentScan.From
		}
		if p.ID <= js.lowID || p.ID >= js.highID {
			continue
		}
		if js.filtersBeyondState {
			js.scannedCount++
		}
		doc, err := p.Doc()
		if err != nil {
			return err
		}
		s.uncheckedBytes += len(doc)
		if !js.mayMatch(doc) {
			continue
		}
		j, err := record.DecodeDoc[job.Job](doc)
		if err != nil {
			return err
		}
		if js.filter.Matches(j) {
			s.found = append(s.found, j)
		}
	}
	return nil
}

// needsDocument reports whether the filter needs the documents of rows.
func (js *jobSearch) needsDocument() bool { return len(js.filter.Metadata) > 0 || js.filter.Text != "" }

// needsScan reports whether a source may have rows that the filter does not select.
func (js *jobSearch) needsScan(s *sourceCursor) bool { return s.where != "" || js.needsDocument() }

// rangeSQL returns the condition for the IDs between two bounds in scan order. The first bound is
// exclusive.
func (js *jobSearch) rangeSQL() string {
	if js.ascending {
		return " AND id > ? AND id <= ?"
	}
	return " AND id < ? AND id >= ?"
}

func (js *jobSearch) orderedRangeSQL() string {
	if js.ascending {
		return js.rangeSQL() + " ORDER BY id"
	}
	return js.rangeSQL() + " ORDER BY id DESC"
}

// countIndexRange counts up to limit index rows between two IDs, and returns the ID of the last
// one.
func (js *jobSearch) countIndexRange(ctx context.Context, s *sourceCursor, from, to job.ID, limit int) (n int64, last job.ID, err error) {
	end := "min"
	if js.ascending {
		end = "max"
	}
	query := "SELECT count(*), coalesce(" + end + "(id), 0) FROM (SELECT id" + s.sql + js.orderedRangeSQL() + " LIMIT ?)"
	err = js.q.QueryRowContext(ctx, query, slices.Concat(s.args, []any{int64(from), int64(to), limit})...).Scan(&n, &last)
	return n, last, err
}

// nextChunkEnd returns up to where a source is to be read in one go. all means that it ends there.
func (js *jobSearch) nextChunkEnd(ctx context.Context, s *sourceCursor) (end job.ID, all bool, err error) {
	if !js.needsScan(s) {
		return s.end, true, nil
	}
	n, last, err := js.countIndexRange(ctx, s, s.position, s.end, s.scanLimit)
	js.scannedCount += n
	if err != nil || n < int64(s.scanLimit) {
		return s.end, true, err
	}
	return last, false, nil
}

// readRows reads the next rows of a source.
func (js *jobSearch) readRows(ctx context.Context, s *sourceCursor) error {
	start := time.Now()
	end, all, err := js.nextChunkEnd(ctx, s)
	if err != nil {
		return err
	}
	size, stopped := 0, false
	var id job.ID // the last row scanned
	query := "SELECT id, doc" + s.sql + s.where + js.orderedRangeSQL()
	err = database.SelectRows(ctx, js.q, query, slices.Concat(s.args, s.whereArgs, []any{int64(s.position), int64(end)}), func(r database.Row) (bool, error) {
		if s.uncheckedBytes >= deadlineCheckBytes {
			s.uncheckedBytes = 0
			if stopped = js.pastDeadline() || ctx.Err() != nil; stopped {
				return false, context.Cause(ctx)
			}
		}
		doc, err := r.ScanDoc(&id)
		s.uncheckedBytes += len(doc)
		if err != nil || !js.mayMatch(doc) {
			return true, err
		}
		j, err := record.DecodeDoc[job.Job](doc)
		if err != nil || js.needsDocument() && !js.filter.Matches(j) {
			return true, err
		}
		s.found = append(s.found, j)
		size += record.JobSize(j)
		stopped = len(s.found) >= s.readLimit || size >= js.maxBytes
		return !stopped, nil
	})
	if err != nil {
		return err
	}
	if s.readLimit < js.maxJobs/2 {
		s.readLimit *= 2
	}
	if !stopped {
		s.position, s.done = end, all
		s.adjustScanLimit(time.Since(start))
		return nil
	}
	s.position = id
	if js.needsScan(s) { // the rest of the chunk was not looked at
		left, _, err := js.countIndexRange(ctx, s, s.position, end, math.MaxInt32)
		js.scannedCount -= left
		return err
	}
	return nil
}

// adjustScanLimit has more rows looked at in one go while that is quick.
func (s *sourceCursor) adjustScanLimit(elapsed time.Duration) {
	switch {
	case elapsed < targetScanTime:
		s.scanLimit = min(2*s.scanLimit, maxScanRows)
	case elapsed > 4*targetScanTime:
		s.scanLimit = max(s.scanLimit/2, minScanRows)
	}
}

// mayMatch reports whether a document may be that of a job that the filter selects. Texts
// stand in it as they are, so most others need not be decoded.
func (js *jobSearch) mayMatch(doc []byte) bool {
	f := js.filter
	has := func(text string) bool { return bytes.Contains(doc, []byte(text)) }
	if !has(f.CorrelationID) || !js.containsFold(doc, f.Text) {
		return false
	}
	if len(f.Types) > 0 && !slices.ContainsFunc(f.Types, has) {
		return false
	}
	for _, t := range f.Tags {
		if !has(t) {
			return false
		}
	}
	for _, l := range f.Metadata {
		if !has(l.Key) || !has(l.Value) {
			return false
		}
	}
	return true
}

// containsFold reports whether a text may be in a document, without regard to the case of the
// letters a to z. Of a text with others it does not know.
func (js *jobSearch) containsFold(doc []byte, text string) bool {
	for i := range len(text) {
		if text[i] >= 0x80 {
			return true
		}
	}
	if text == "" {
		return true
	}
	b := append(append(js.lowerBuf[:0], text...), doc...)
	for i, c := range b {
		b[i] = lowerASCII(c)
	}
	js.lowerBuf = b
	return bytes.Contains(b[len(text):], b[:len(text)])
}

func lowerASCII(c byte) byte {
	if c >= 'A' && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}
