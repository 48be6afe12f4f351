package fsm

import (
	"bytes"
	"context"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// search walks the jobs that a filter selects, by id: down from the newest, or up. It reads
// several sources at once, each a part at a time, and merges what it finds. Where no index
// answers for all of the filter it looks at one job after the other, and may stop in time:
// what was found up to there is complete.
type search struct {
	filter *job.Filter
	up     bool
	// low and high bound the ids, both excluded. A high of zero is no bound.
	low, high job.ID
	// most is how many jobs are wanted, and bytes about how large they may be.
	most, bytes int
	// until is when to stop; zero is never.
	until time.Time
	// newest means that the caller asks the overlay for the newest versions of jobs.
	newest bool

	q      queryer
	schema int
	alone  bool // the default namespace is the only one
	// narrow means that the filter asks for more than states: then jobs in segments are
	// looked at one by one.
	narrow  bool
	streams []*stream
	// scanned counts the jobs that were looked at one by one.
	scanned int64
	// folded is a reusable buffer for hasFold.
	folded []byte
}

// stream is one source being read.
type stream struct {
	source
	where string // what is left of the filter for SQL
	left  []any  // its arguments
	// at is up to where the source was read: what comes next is behind it. end is the last
	// id that may be read.
	at, end job.ID
	done    bool
	found   []*job.Job
	blocks  *jobScan // of a packed source
	block   []packed // of it, not looked at yet
	// want is how many jobs are read at a time, and each how many rows are looked at before
	// the clock is.
	want, each int
	// unchecked counts the document bytes scanned since the deadline and context were checked.
	unchecked int
}

// checkBytes is how many document bytes a stream scans between checks of the deadline and context.
const checkBytes = 1 << 20

// How many rows are looked at in one go, where an index does not answer for all of the
// filter: as many as take 10 to 40 ms.
const (
	eachLeast = 1000
	eachMost  = 64_000
	eachTime  = 10 * time.Millisecond
)

// searching calls f with a search that has its sources.
func (m *Machine) searching(ctx context.Context, x *search, f func() error) error {
	m.gate.RLock()
	defer m.gate.RUnlock()
	x.schema, x.alone = m.SchemaVersion(), true
	m.state.namespaces.Each(func(job.Key, *job.Namespace) { x.alone = false })
	if t := m.state.jobs; x.newest {
		unpin := t.Pin()
		defer unpin()
	}
	err := m.store.view(ctx, func(q queryer) error {
		x.q = q
		if err := x.open(ctx); err != nil {
			return err
		}
		return f()
	})
	if err != nil {
		return m.readError(err)
	}
	return nil
}

// open makes the streams.
func (x *search) open(ctx context.Context) error {
	if x.high == 0 {
		x.high = math.MaxInt64
	}
	beyond := *x.filter
	beyond.States = nil
	x.narrow = beyond.String() != ""
	low, high, err := x.created(ctx, sqlCreated)
	if err != nil {
		return err
	}
	sources, err := x.sources(ctx)
	for _, from := range sources {
		s := &stream{source: from, at: high, end: low + 1, want: x.most/len(sources) + 1, each: eachLeast}
		if x.up {
			s.at, s.end = low, high-1
		}
		if from.packed {
			if err := x.openSegments(ctx, s); err != nil {
				return err
			}
		} else {
			s.where, s.left = x.conditions(&from)
		}
		x.streams = append(x.streams, s)
	}
	x.bytes /= max(1, len(sources))
	return err
}

// openSegments has a stream read the segments that may have jobs which were created when the
// filter says.
func (x *search) openSegments(ctx context.Context, s *stream) error {
	low, high, err := x.created(ctx, sqlSegmentCreated)
	if err != nil {
		return err
	}
	s.at = high
	if x.up {
		s.at = low
	}
	s.blocks = &jobScan{q: x.q, up: x.up, from: s.at, plain: x.schema < schemaBrief}
	s.blocks.where, s.blocks.args = segmentConditions(x.filter, x.schema)
	s.blocks.where += " AND id >= ? AND id < ?"
	s.blocks.args = append(s.blocks.args, int64(blockOf(low+1)), int64(high))
	return nil
}

// begin is before the first id on the way.
func (x *search) begin() job.ID {
	if x.up {
		return x.low
	}
	return x.high
}

// before reports whether a comes before b on the way.
func (x *search) before(a, b job.ID) bool { return a != b && (a < b) == x.up }

// next returns the next job. Without one it is the end, or with more, the time is over: then
// at is up to where everything was found.
func (x *search) next(ctx context.Context) (j *job.Job, at job.ID, more bool, err error) {
	for {
		var first, behind *stream
		for _, s := range x.streams {
			if err := x.unpack(s); err != nil {
				return nil, 0, false, err
			}
			switch {
			case len(s.found) > 0:
				if first == nil || x.before(s.found[0].ID, first.found[0].ID) {
					first = s
				}
			case !s.done && (behind == nil || x.before(s.at, behind.at)):
				behind = s
			}
		}
		switch {
		case behind == nil && first == nil:
			return nil, 0, false, nil
		case behind == nil || first != nil && !x.before(behind.at, first.found[0].ID):
			j, first.found = first.found[0], first.found[1:]
			return j, j.ID, true, nil
		case x.over() && x.before(x.begin(), behind.at):
			return nil, behind.at, true, nil
		}
		if err := x.read(ctx, behind); err != nil {
			return nil, 0, false, err
		}
	}
}

func (x *search) over() bool { return !x.until.IsZero() && !time.Now().Before(x.until) }

// read reads the next part of a source.
func (x *search) read(ctx context.Context, s *stream) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	s.unchecked = 0
	if s.blocks == nil {
		return x.readRows(ctx, s)
	}
	if len(s.block) > 0 {
		return nil // unpack resumes the current block
	}
	if err := s.blocks.load(ctx); err != nil {
		return err
	}
	s.block, s.blocks.block = s.blocks.block, nil
	s.at, s.done = s.blocks.from, len(s.block) == 0
	return x.skip(s)
}

// skip drops the jobs at the beginning of a block that were created at another time than the
// filter says, without a look at each.
func (x *search) skip(s *stream) (err error) {
	outside := func(i int) bool {
		j, bad := s.block[i].job()
		if bad != nil {
			err = bad
			return false
		}
		if x.up {
			return j.CreatedAt < x.filter.CreatedAfter
		}
		return x.filter.CreatedBefore != 0 && j.CreatedAt >= x.filter.CreatedBefore
	}
	if len(s.block) > 0 && outside(0) {
		s.block = s.block[sort.Search(len(s.block), func(i int) bool { return !outside(i) }):]
	}
	return err
}

// unpack looks at the jobs of a segment until one is found.
// It pauses after checkBytes until read is called.
func (x *search) unpack(s *stream) error {
	for len(s.found) == 0 && len(s.block) > 0 && s.unchecked < checkBytes {
		p := s.block[0]
		s.block, s.at = s.block[1:], p.id
		if len(s.block) == 0 {
			s.at = s.blocks.from
		}
		if p.id <= x.low || p.id >= x.high {
			continue
		}
		if x.narrow {
			x.scanned++
		}
		doc, err := p.doc()
		if err != nil {
			return err
		}
		s.unchecked += len(doc)
		if !x.mayHave(doc) {
			continue
		}
		j, err := decodeDoc[job.Job](doc)
		if err != nil {
			return err
		}
		if x.filter.Matches(j) {
			s.found = append(s.found, j)
		}
	}
	return nil
}

// inDoc reports whether the filter needs the documents of rows.
func (x *search) inDoc() bool { return len(x.filter.Metadata) > 0 || x.filter.Text != "" }

// scans reports whether a source may have rows that the filter does not select.
func (x *search) scans(s *stream) bool { return s.where != "" || x.inDoc() }

// span is the condition for what lies between two ids on the way, the first excluded, and
// way has it in order.
func (x *search) span() string {
	if x.up {
		return " AND id > ? AND id <= ?"
	}
	return " AND id < ? AND id >= ?"
}

func (x *search) way() string {
	if x.up {
		return x.span() + " ORDER BY id"
	}
	return x.span() + " ORDER BY id DESC"
}

// part returns how many rows an index has between two ids, up to most, and the last of them.
func (x *search) part(ctx context.Context, s *stream, from, to job.ID, most int) (n int64, last job.ID, err error) {
	end := "min"
	if x.up {
		end = "max"
	}
	query := "SELECT count(*), coalesce(" + end + "(id), 0) FROM (SELECT id" + s.sql + x.way() + " LIMIT ?)"
	err = x.q.QueryRowContext(ctx, query, slices.Concat(s.args, []any{int64(from), int64(to), most})...).Scan(&n, &last)
	return n, last, err
}

// chunk returns up to where a source is to be read in one go. all means that it ends there.
func (x *search) chunk(ctx context.Context, s *stream) (end job.ID, all bool, err error) {
	if !x.scans(s) {
		return s.end, true, nil
	}
	n, last, err := x.part(ctx, s, s.at, s.end, s.each)
	x.scanned += n
	if err != nil || n < int64(s.each) {
		return s.end, true, err
	}
	return last, false, nil
}

// readRows reads the next rows of a source.
func (x *search) readRows(ctx context.Context, s *stream) error {
	began := time.Now()
	end, all, err := x.chunk(ctx, s)
	if err != nil {
		return err
	}
	size, stopped := 0, false
	var id job.ID // the last row scanned
	query := "SELECT id, doc" + s.sql + s.where + x.way()
	err = selectRows(ctx, x.q, query, slices.Concat(s.args, s.left, []any{int64(s.at), int64(end)}), func(r row) (bool, error) {
		if s.unchecked >= checkBytes {
			s.unchecked = 0
			if stopped = x.over() || ctx.Err() != nil; stopped {
				return false, context.Cause(ctx)
			}
		}
		doc, err := r.scanDoc(&id)
		s.unchecked += len(doc)
		if err != nil || !x.mayHave(doc) {
			return true, err
		}
		j, err := decodeDoc[job.Job](doc)
		if err != nil || x.inDoc() && !x.filter.Matches(j) {
			return true, err
		}
		s.found = append(s.found, j)
		size += jobWeight(j)
		stopped = len(s.found) >= s.want || size >= x.bytes
		return !stopped, nil
	})
	if err != nil {
		return err
	}
	if s.want < x.most/2 {
		s.want *= 2
	}
	if !stopped {
		s.at, s.done = end, all
		s.pace(time.Since(began))
		return nil
	}
	s.at = id
	if x.scans(s) { // the rest of the chunk was not looked at
		left, _, err := x.part(ctx, s, s.at, end, math.MaxInt32)
		x.scanned -= left
		return err
	}
	return nil
}

// pace has more rows looked at in one go while that is quick.
func (s *stream) pace(took time.Duration) {
	switch {
	case took < eachTime:
		s.each = min(2*s.each, eachMost)
	case took > 4*eachTime:
		s.each = max(s.each/2, eachLeast)
	}
}

// mayHave reports whether a document may be that of a job that the filter selects. Texts
// stand in it as they are, so most others need not be decoded.
func (x *search) mayHave(doc []byte) bool {
	f := x.filter
	has := func(text string) bool { return bytes.Contains(doc, []byte(text)) }
	if !has(f.CorrelationID) || !x.hasFold(doc, f.Text) {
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

// hasFold reports whether a text may be in a document, without regard to the case of the
// letters a to z. Of a text with others it does not know.
func (x *search) hasFold(doc []byte, text string) bool {
	for i := range len(text) {
		if text[i] >= 0x80 {
			return true
		}
	}
	if text == "" {
		return true
	}
	b := append(append(x.folded[:0], text...), doc...)
	for i, c := range b {
		b[i] = lower(c)
	}
	x.folded = b
	return bytes.Contains(b[len(text):], b[:len(text)])
}

func lower(c byte) byte {
	if c >= 'A' && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}
