package fsm

import (
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"

	"github.com/tinylib/msgp/msgp"
)

// batch is what one log entry gave to the feed.
type batch struct {
	index  uint64
	time   job.Time
	events []job.Event
	bytes  int // that the batch keeps in memory, roughly
	own    int // of those, without what the newest versions of the jobs keep as well
}

// feedFormat is the first byte of a stored batch.
const feedFormat = 2

// The parts of an event that are stored when there is something in them. Most events are
// about a job of the default namespace, and have only the first or the first two.
const (
	partJob     = 1 << iota // job, as the difference to the event before, state, type, queue
	partAttempt             // fence, number, agent
	partDetail
	partName      // of the subject
	partID        // of the subject, when it is not the job's
	partNamespace // when it is another one than that of the event before
	partFromQueue
	partsEnd
)

// appendBatch encodes a batch at the end of b. After the format byte comes, in
// MessagePack: the time, the number of events, and for each event its type, which parts
// follow, and those. The kind of the subject is that of the type. A string is an array of
// one when it is new, and otherwise the number of the earlier one: most events of an entry
// have theirs in common.
func appendBatch(b []byte, x *batch) []byte {
	b = append(b, feedFormat)
	b = msgp.AppendInt64(b, int64(x.time))
	b = msgp.AppendInt(b, len(x.events))
	w := words{}
	last, namespace := job.ID(0), job.DefaultNamespace
	for i := range x.events {
		e := &x.events[i]
		parts := partsOf(e, namespace)
		b = msgp.AppendUint8(b, uint8(e.Type))
		b = msgp.AppendUint8(b, parts)
		if parts&partJob != 0 {
			b = msgp.AppendInt64(b, int64(e.Job-last))
			last = e.Job
			b = msgp.AppendUint8(b, uint8(e.State))
			b = w.append(b, e.JobType)
			b = w.append(b, e.Queue)
		}
		if parts&partAttempt != 0 {
			b = msgp.AppendUint64(b, uint64(e.Fence))
			b = msgp.AppendInt(b, e.Attempt)
			b = w.append(b, e.Agent)
		}
		if parts&partDetail != 0 {
			b = w.append(b, e.Detail)
		}
		if parts&partName != 0 {
			b = w.append(b, e.Subject.Name)
		}
		if parts&partID != 0 {
			b = msgp.AppendInt64(b, int64(e.Subject.ID))
		}
		if parts&partNamespace != 0 {
			namespace = e.Subject.Namespace
			b = w.append(b, namespace)
		}
		if parts&partFromQueue != 0 {
			b = w.append(b, e.FromQueue)
		}
	}
	return b
}

// partsOf says which parts of an event are stored, after one of a namespace.
func partsOf(e *job.Event, namespace string) (parts uint8) {
	if e.Job != 0 || e.State != 0 || e.JobType != "" || e.Queue != "" {
		parts |= partJob
	}
	if e.Fence != 0 || e.Attempt != 0 || e.Agent != "" {
		parts |= partAttempt
	}
	if e.Detail != "" {
		parts |= partDetail
	}
	if e.Subject.Name != "" {
		parts |= partName
	}
	if e.Subject.ID != e.Job {
		parts |= partID
	}
	if e.Subject.Namespace != namespace {
		parts |= partNamespace
	}
	if e.FromQueue != "" {
		parts |= partFromQueue
	}
	return parts
}

// words are the strings of a batch. Only the newest few are looked through, so
// that encoding stays linear.
type words struct{ seen []string }

const wordsBack = 8

func (w *words) append(b []byte, s string) []byte {
	for i := len(w.seen) - 1; i >= max(0, len(w.seen)-wordsBack); i-- {
		if w.seen[i] == s {
			return msgp.AppendInt(b, i)
		}
	}
	w.seen = append(w.seen, s)
	return msgp.AppendString(msgp.AppendArrayHeader(b, 1), s)
}

func (w *words) word(b []byte) (string, []byte, error) {
	if msgp.NextType(b) == msgp.ArrayType {
		n, b, err := msgp.ReadArrayHeaderBytes(b)
		if err != nil || n != 1 {
			return "", nil, errors.Join(errFeedRow, err)
		}
		s, b, err := msgp.ReadStringBytes(b)
		w.seen = append(w.seen, s)
		return s, b, err
	}
	i, b, err := msgp.ReadIntBytes(b)
	if err != nil || i < 0 || i >= len(w.seen) {
		return "", nil, errors.Join(errFeedRow, err)
	}
	return w.seen[i], b, nil
}

var errFeedRow = errors.New("feed: malformed row")

// decodeBatch is the inverse of appendBatch.
func decodeBatch(index uint64, b []byte) (*batch, error) {
	if len(b) == 0 || b[0] != feedFormat {
		return nil, fmt.Errorf("feed: row %d has a layout that this version does not know", index)
	}
	t, b, err := msgp.ReadInt64Bytes(b[1:])
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errFeedRow, err)
	}
	n, b, err := msgp.ReadIntBytes(b)
	if err != nil || n < 0 || n > len(b) {
		return nil, errors.Join(errFeedRow, err)
	}
	x := &batch{index: index, time: job.Time(t), events: make([]job.Event, n)}
	r := eventReader{namespace: job.DefaultNamespace}
	for i := range x.events {
		e := &x.events[i]
		e.ID = job.EventID{Index: index, N: uint32(i)} //nolint:gosec // below len(b)
		e.Time = x.time
		if b, err = r.read(e, b); err != nil {
			return nil, fmt.Errorf("%w: event %d.%d: %w", errFeedRow, index, i, err)
		}
	}
	if len(b) != 0 {
		return nil, errFeedRow
	}
	return x, nil
}

// eventReader reads the events of a batch, with what they have from those before them.
type eventReader struct {
	words
	job       job.ID
	namespace string
}

func (r *eventReader) read(e *job.Event, b []byte) (_ []byte, err error) {
	var typ, parts uint8
	if typ, b, err = msgp.ReadUint8Bytes(b); err != nil {
		return nil, err
	}
	if parts, b, err = msgp.ReadUint8Bytes(b); err != nil {
		return nil, err
	}
	if parts >= partsEnd {
		return nil, fmt.Errorf("unknown parts %x", parts)
	}
	e.Type = job.EventType(typ)
	e.Subject.Kind = e.Type.Kind()
	if parts&partJob != 0 {
		if b, err = r.readJob(e, b); err != nil {
			return nil, err
		}
	}
	if parts&partAttempt != 0 {
		if b, err = r.readAttempt(e, b); err != nil {
			return nil, err
		}
	}
	if parts&partDetail != 0 {
		if e.Detail, b, err = r.word(b); err != nil {
			return nil, err
		}
	}
	return r.readSubject(e, b, parts)
}

func (r *eventReader) readJob(e *job.Event, b []byte) (_ []byte, err error) {
	var delta int64
	var state uint8
	if delta, b, err = msgp.ReadInt64Bytes(b); err != nil {
		return nil, err
	}
	if state, b, err = msgp.ReadUint8Bytes(b); err != nil {
		return nil, err
	}
	r.job += job.ID(delta)
	e.Job, e.State = r.job, job.State(state)
	if e.JobType, b, err = r.word(b); err != nil {
		return nil, err
	}
	e.Queue, b, err = r.word(b)
	return b, err
}

func (r *eventReader) readAttempt(e *job.Event, b []byte) (_ []byte, err error) {
	var fence uint64
	if fence, b, err = msgp.ReadUint64Bytes(b); err != nil {
		return nil, err
	}
	e.Fence = job.Fence(fence)
	if e.Attempt, b, err = msgp.ReadIntBytes(b); err != nil {
		return nil, err
	}
	e.Agent, b, err = r.word(b)
	return b, err
}

func (r *eventReader) readSubject(e *job.Event, b []byte, parts uint8) (_ []byte, err error) {
	if parts&partName != 0 {
		if e.Subject.Name, b, err = r.word(b); err != nil {
			return nil, err
		}
	}
	e.Subject.ID = e.Job
	if parts&partID != 0 {
		var id int64
		if id, b, err = msgp.ReadInt64Bytes(b); err != nil {
			return nil, err
		}
		e.Subject.ID = job.ID(id)
	}
	if parts&partNamespace != 0 {
		if r.namespace, b, err = r.word(b); err != nil {
			return nil, err
		}
	}
	e.Subject.Namespace = r.namespace
	if parts&partFromQueue != 0 {
		e.FromQueue, b, err = r.word(b)
	}
	return b, err
}
