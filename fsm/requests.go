package fsm

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// maxRequestBytes is how much room the remembered requests may take in the database.
// One that made a single job takes about 45 bytes, and so does a batch: enough for
// 29,000 requests in each second that one is remembered, which is more than any cluster has
// taken so far (docs/performance.md). Beyond it new ones are refused. It may not differ
// between nodes.
const maxRequestBytes = 768 << 20

// rowBytes is what a row of SQLite takes besides its document, roughly.
const rowBytes = 16

// longestStep is the most that the clock of the requestLog goes on from one entry to the
// next: what a wall clock that jumps ahead takes from a request's time. It may not
// differ between nodes.
const longestStep = job.Minute

// fullStep is how far apart the rows are that only let the clock go on.
const fullStep = job.Second

// requestLog remembers the answers to requests for as long as each says, so that one
// that comes again gets the first answer instead of happening twice, and another one
// with its id is refused. The answers of an entry are one row of SQLite; in memory is
// only an index of them. It belongs to apply, under the machine's applyMu.
type requestLog struct {
	limit int64
	load  func(context.Context, int64) ([]byte, error) // a row, nil when there is none
	index requestIndex

	// last is the newest entry with requests that were carried out. How long a request is
	// remembered goes by the time that has passed between such entries.
	last requestTime

	rows    []requestSum // remembered, oldest first
	answers int64        // in them
	bytes   int64
	drop    int64 // rows up to this one are forgotten
	dropped int64 // the same, as SQLite knows it

	given   []answer     // by the entry that is applied
	full    bool         // it held a request that was refused
	asked   askedRequest // the one that apply looked for last
	pending []requestRow // not taken by a flush yet
	flying  []requestRow // not in SQLite yet, oldest first; the last of them are pending

	refused, mismatched int64 // for the metrics
}

// requestSum is what is known of a row without reading it.
type requestSum struct {
	row   int64
	at    requestTime
	until job.Duration // when the last of its answers expires
	n     int32        // answers
	bytes int32
}

// requestRow is a row to be written: the answers of one entry.
type requestRow struct {
	row int64
	doc []byte
}

// askedRequest are all remembered answers to one id.
type askedRequest struct {
	id      string
	key     requestKey
	answers []answer
}

func newRequestLog(limit int64, load func(context.Context, int64) ([]byte, error)) *requestLog {
	return &requestLog{limit: limit, load: load}
}

// recall fills in the result of an item that must not happen: because it has happened
// already, because its id belongs to another request, or because there is no room to
// remember it. It returns false when it shall happen.
func (l *requestLog) recall(it *command.Item, r *command.Result, index uint64, now job.Time) (bool, error) {
	if err := l.ask(it.Request.ID, l.moment(now)); err != nil {
		return false, err
	}
	for i := range l.asked.answers {
		x := &l.asked.answers[i]
		if x.digest != it.Request.Digest {
			l.mismatched++
			*r = command.Result{Index: index, Err: errRequestReused(it.Request.ID)}
			return true, nil
		}
		if x.has(it.Part) {
			*r = x.to(it.Part)
			return true, nil
		}
	}
	if len(l.asked.answers) == 0 && l.bytes >= l.limit {
		l.refused++
		l.full = true
		*r = command.Result{Index: index, Err: errRequestsFull(l.limit)}
		return true, nil
	}
	return false, nil
}

func errRequestReused(key string) *job.Error {
	_, id := job.Key(key).Split()
	return job.Errorf(job.IdempotencyMismatch, "request_id_reused", "the request id %q was used before for a different request", id).
		WithHint("use a new id for each request, and repeat one with exactly the same method, path and body")
}

func errRequestsFull(limit int64) *job.Error {
	return job.Errorf(job.Overloaded, "request_ids_full", "the cluster remembers as many request ids as it may (%d MiB), and takes no new ones until some expire", limit>>20).
		WithHint("try again in a few seconds, put many jobs into one batch, or leave Orrery-Request-Id out where doing it twice does no harm")
}

// moment is the time of the entry that is applied.
func (l *requestLog) moment(now job.Time) requestTime {
	step := max(0, job.Duration(now-l.last.time))
	return requestTime{time: now, clock: l.last.clock + min(step, longestStep)}
}

// ask makes asked the answers to an id.
func (l *requestLog) ask(id string, now requestTime) error {
	if l.asked.id == id {
		return nil
	}
	l.asked.id, l.asked.key, l.asked.answers = "", keyOfRequest(id), l.asked.answers[:0]
	var err error
	if l.asked.answers, err = l.find(l.asked.answers, l.asked.key, now.clock); err != nil {
		return err
	}
	for i := range l.given {
		if l.given[i].key == l.asked.key {
			l.asked.answers = append(l.asked.answers, l.given[i])
		}
	}
	l.asked.id = id
	return nil
}

// find appends the answers of earlier entries to a key.
func (l *requestLog) find(to []answer, key requestKey, clock job.Duration) ([]answer, error) {
	for _, row := range l.index.rows(nil, key, l.drop) {
		doc, err := l.read(row)
		if err == nil {
			_, err = decodeAnswers(row, doc, func(_ requestTime, x *answer) {
				if x.key == key && x.until > clock {
					to = append(to, *x)
				}
			})
		}
		if err != nil {
			return to, fmt.Errorf("read the request ids of log entry %d: %w", row, err)
		}
	}
	return to, nil
}

// read returns a row, which may not be in SQLite yet.
func (l *requestLog) read(row int64) ([]byte, error) {
	if i, ok := slices.BinarySearchFunc(l.flying, row, func(x requestRow, row int64) int { return int(x.row - row) }); ok {
		return l.flying[i].doc, nil
	}
	return l.load(context.Background(), row)
}

// add remembers the result of an item that has happened.
func (l *requestLog) add(it *command.Item, r *command.Result, now job.Time) {
	x := answer{
		key: l.asked.key, digest: it.Request.Digest, from: it.Part, count: 1,
		until: l.moment(now).clock + it.Request.Keep, result: *r,
	}
	l.given = appendAnswer(l.given, &x)
	l.asked.answers = appendAnswer(l.asked.answers, &x)
}

// complete stores what an entry gave with the next flush, and forgets what has expired.
// The clock is stored with answers: an entry that gave none leaves everything as it is.
// But while new requests are refused it goes on by rows without answers.
func (l *requestLog) complete(index uint64, now job.Time) error {
	next, full := l.moment(now), l.full
	l.asked.id, l.full = "", false
	if len(l.given) == 0 && (!full || next.clock < l.last.clock+fullStep) {
		return nil
	}
	l.last = next
	l.expire()
	doc, err := encodeAnswers(l.last, l.given)
	if err != nil {
		return err
	}
	row := requestRow{row: int64(index), doc: doc} //nolint:gosec // a log index
	l.pending = append(l.pending, row)
	l.flying = append(l.flying, row)
	sum := requestSum{row: row.row, at: l.last, bytes: int32(len(doc) + sealBytes + rowBytes)} //nolint:gosec // an entry's
	for i := range l.given {
		l.remember(&sum, &l.given[i])
	}
	l.append(sum)
	clear(l.given)
	l.given = l.given[:0]
	return nil
}

// remember takes an answer of a row into the index.
func (l *requestLog) remember(sum *requestSum, x *answer) {
	sum.n++
	sum.until = max(sum.until, x.until)
	l.index.add(x.key, sum.row, sum.at.clock)
}

func (l *requestLog) append(sum requestSum) {
	l.rows = append(l.rows, sum)
	l.answers += int64(sum.n)
	l.bytes += int64(sum.bytes)
}

// expire forgets rows, the oldest first, as long as everything in them has expired. All
// nodes forget the same ones at the same entry.
func (l *requestLog) expire() {
	n := 0
	for n < len(l.rows) && l.rows[n].until <= l.last.clock {
		l.answers -= int64(l.rows[n].n)
		l.bytes -= int64(l.rows[n].bytes)
		l.drop = l.rows[n].row
		n++
	}
	if n == 0 {
		return
	}
	if l.rows = l.rows[n:]; len(l.rows) == 0 {
		l.rows = nil
	}
	l.index.drop(l.drop)
}

// fill takes in a row of SQLite, the oldest first.
func (l *requestLog) fill(row int64, doc []byte) error {
	sum := requestSum{row: row, bytes: int32(len(doc) + sealBytes + rowBytes)} //nolint:gosec // an entry's
	at, err := decodeAnswers(row, doc, func(at requestTime, x *answer) {
		sum.at = at
		l.remember(&sum, x)
	})
	if err != nil {
		return fmt.Errorf("of log entry %d: %w", row, err)
	}
	sum.at, l.last = at, at
	l.append(sum)
	return nil
}

// flushed lets go of what SQLite has. The caller holds applyMu.
func (l *requestLog) flushed(index uint64) {
	n := 0
	for n < len(l.flying) && l.flying[n].row <= int64(index) { //nolint:gosec // a log index
		n++
	}
	clear(l.flying[:n])
	if l.flying = l.flying[n:]; len(l.flying) == 0 {
		l.flying = nil
	}
}

// RequestStats is what a machine remembers of requests.
type RequestStats struct {
	// Answers is how many runs of parts are remembered: one for each request but for
	// batches with refusals in them or of several log entries. Bytes is their room.
	Answers, Bytes int64
	// Age is that of the oldest, by the log's time.
	Age job.Duration
	// Refused and Mismatched count, since the start, the requests that there was no room
	// for, and those whose id belonged to another one.
	Refused, Mismatched int64
}

// Requests says what is remembered of requests.
func (m *Machine) Requests() RequestStats {
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	l := m.state.requests
	s := RequestStats{Answers: l.answers, Bytes: l.bytes, Refused: l.refused, Mismatched: l.mismatched}
	if len(l.rows) > 0 {
		s.Age = max(0, job.Duration(m.state.lastTime-l.rows[0].at.time))
	}
	return s
}

// Answer returns the result of a part of a request that was recorded before, as far as
// this node has applied; false when it is not remembered. The error is that the id
// belongs to another request, or that the database can't be read.
func (m *Machine) Answer(r *command.Request, part uint32) (command.Result, bool, error) {
	m.gate.RLock()
	defer m.gate.RUnlock()
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	found, err := m.state.requests.find(nil, keyOfRequest(r.ID), m.state.requests.moment(m.state.lastTime).clock)
	if err != nil {
		return command.Result{}, false, m.readError(err)
	}
	for i := range found {
		switch x := &found[i]; {
		case x.digest != r.Digest:
			return command.Result{}, false, errRequestReused(r.ID)
		case x.has(part):
			return x.to(part), true, nil
		}
	}
	return command.Result{}, false, nil
}

// HasKey reports whether a job has an idempotency key, as far as this node has applied.
func (m *Machine) HasKey(ctx context.Context, key job.Key) (bool, error) {
	m.gate.RLock()
	defer m.gate.RUnlock()
	row, err := m.state.keys.Get(ctx, key)
	if err != nil {
		return false, m.readError(err)
	}
	return row != nil, nil
}
