package feed

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/tinylib/msgp/msgp"
)

// entryFormatByte is the first byte of an encoded Entry.
const entryFormatByte = 2

// These flags mark the optional field groups that are present in an encoded event. Most events
// concern a job in the default namespace and need only fieldJob and fieldAttempt.
const (
	fieldJob     = 1 << iota // job ID (as a delta from the previous event), state, type and queue
	fieldAttempt             // fencing token, attempt number and agent
	fieldDetail
	fieldSubjectName
	fieldSubjectID // subject ID; present if it differs from the job ID
	fieldNamespace // namespace; present if it differs from the previous event's namespace
	fieldFromQueue
	fieldInitiator
	fieldSchedule
)

// appendEntry appends the encoding of an entry to b. The format byte is followed by the time and
// the number of events in MessagePack. Each event then consists of its type, its field flags and
// the flagged fields. The subject's kind is not stored, because the event type determines it.
// A custom event has the type code zero, and its type name, run and data precede the flagged fields.
//
// Events in the same entry usually repeat the same strings. To save space, the first occurrence of
// a string is encoded as a one-element array. A repetition of a recent string is encoded as that
// string's index in the entry's stringTable.
func appendEntry(b []byte, entry *Entry) []byte {
	b = append(b, entryFormatByte)
	b = msgp.AppendInt64(b, int64(entry.time))
	b = msgp.AppendInt(b, len(entry.events))
	t := stringTable{}
	last, namespace := job.ID(0), job.DefaultNamespace
	for i := range entry.events {
		e := &entry.events[i]
		fields := presentFields(e, namespace)
		code := model.EventTypeCode(e.Type)
		b = msgp.AppendUint8(b, code)
		b = msgp.AppendUint16(b, fields)
		if code == 0 {
			b = t.appendString(b, string(e.Type))
			b = msgp.AppendInt64(b, int64(e.Run))
			b = msgp.AppendBytes(b, e.Data)
		}
		if fields&fieldJob != 0 {
			b = msgp.AppendInt64(b, int64(e.Job-last))
			last = e.Job
			b = msgp.AppendUint8(b, uint8(e.State))
			b = t.appendString(b, e.JobType)
			b = t.appendString(b, e.Queue)
		}
		if fields&fieldAttempt != 0 {
			b = msgp.AppendUint64(b, uint64(e.Fence))
			b = msgp.AppendInt(b, e.Attempt)
			b = t.appendString(b, e.Agent)
		}
		if fields&fieldDetail != 0 {
			b = t.appendString(b, e.Detail)
		}
		if fields&fieldInitiator != 0 {
			b = t.appendString(b, e.Initiator)
		}
		if fields&fieldSchedule != 0 {
			b = t.appendString(b, e.Schedule)
		}
		if fields&fieldSubjectName != 0 {
			b = t.appendString(b, e.Subject.Name)
		}
		if fields&fieldSubjectID != 0 {
			b = msgp.AppendInt64(b, int64(e.Subject.ID))
		}
		if fields&fieldNamespace != 0 {
			namespace = e.Subject.Namespace
			b = t.appendString(b, namespace)
		}
		if fields&fieldFromQueue != 0 {
			b = t.appendString(b, e.FromQueue)
		}
	}
	return b
}

// presentFields returns the flags of the fields to encode for e, given the namespace of the
// previous event.
func presentFields(e *model.Event, namespace string) (fields uint16) {
	if e.Job != 0 || e.State != 0 || e.JobType != "" || e.Queue != "" {
		fields |= fieldJob
	}
	if e.Fence != 0 || e.Attempt != 0 || e.Agent != "" {
		fields |= fieldAttempt
	}
	if e.Detail != "" {
		fields |= fieldDetail
	}
	if e.Subject.Name != "" {
		fields |= fieldSubjectName
	}
	if e.Subject.ID != e.Job {
		fields |= fieldSubjectID
	}
	if e.Subject.Namespace != namespace {
		fields |= fieldNamespace
	}
	if e.FromQueue != "" {
		fields |= fieldFromQueue
	}
	if e.Initiator != "" {
		fields |= fieldInitiator
	}
	if e.Schedule != "" {
		fields |= fieldSchedule
	}
	return fields
}

// stringTable deduplicates the strings in an entry. It searches only the most recent strings for a
// duplicate, because searching all of them would make encoding take quadratic time.
type stringTable struct{ seenStrings []string }

const maxStringsSearched = 8

func (t *stringTable) appendString(b []byte, s string) []byte {
	for i := len(t.seenStrings) - 1; i >= max(0, len(t.seenStrings)-maxStringsSearched); i-- {
		if t.seenStrings[i] == s {
			return msgp.AppendInt(b, i)
		}
	}
	t.seenStrings = append(t.seenStrings, s)
	return msgp.AppendString(msgp.AppendArrayHeader(b, 1), s)
}

func (t *stringTable) readString(b []byte) (string, []byte, error) {
	if msgp.NextType(b) == msgp.ArrayType {
		n, b, err := msgp.ReadArrayHeaderBytes(b)
		if err != nil || n != 1 {
			return "", nil, errors.Join(errMalformedFeedRow, err)
		}
		s, b, err := msgp.ReadStringBytes(b)
		t.seenStrings = append(t.seenStrings, s)
		return s, b, err
	}
	i, b, err := msgp.ReadIntBytes(b)
	if err != nil || i < 0 || i >= len(t.seenStrings) {
		return "", nil, errors.Join(errMalformedFeedRow, err)
	}
	return t.seenStrings[i], b, nil
}

var errMalformedFeedRow = errors.New("feed: malformed row")

// decodeEntry is the inverse of appendEntry.
func decodeEntry(index uint64, b []byte) (*Entry, error) {
	if len(b) == 0 || b[0] != entryFormatByte {
		return nil, fmt.Errorf("feed: row %d has a format that this version does not support", index)
	}
	t, b, err := msgp.ReadInt64Bytes(b[1:])
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformedFeedRow, err)
	}
	n, b, err := msgp.ReadIntBytes(b)
	if err != nil || n < 0 || n > len(b) {
		return nil, errors.Join(errMalformedFeedRow, err)
	}
	entry := &Entry{logIndex: index, time: job.Time(t), events: make([]model.Event, n)}
	r := eventReader{previousNamespace: job.DefaultNamespace}
	for i := range entry.events {
		e := &entry.events[i]
		e.ID = job.EventID{Index: index, N: uint32(i)} //nolint:gosec // below len(b)
		e.Time = entry.time
		if b, err = r.read(e, b); err != nil {
			return nil, fmt.Errorf("%w: event %d.%d: %w", errMalformedFeedRow, index, i, err)
		}
	}
	if len(b) != 0 {
		return nil, errMalformedFeedRow
	}
	return entry, nil
}

// eventReader decodes the events of one entry. It holds the state that each event inherits from
// earlier events.
type eventReader struct {
	stringTable
	previousJobID     job.ID
	previousNamespace string
}

func (r *eventReader) read(e *model.Event, b []byte) (_ []byte, err error) {
	var typ uint8
	var fields uint16
	if typ, b, err = msgp.ReadUint8Bytes(b); err != nil {
		return nil, err
	}
	if fields, b, err = msgp.ReadUint16Bytes(b); err != nil {
		return nil, err
	}
	var builtin bool
	if typ == 0 {
		if b, err = r.readCustom(e, b); err != nil {
			return nil, err
		}
	} else if e.Type, builtin = model.EventTypeOfCode(typ); !builtin {
		return nil, fmt.Errorf("unknown event type code %d", typ)
	}
	e.Subject.Kind = e.Type.Kind()
	if fields&fieldJob != 0 {
		if b, err = r.readJob(e, b); err != nil {
			return nil, err
		}
	}
	if fields&fieldAttempt != 0 {
		if b, err = r.readAttempt(e, b); err != nil {
			return nil, err
		}
	}
	if fields&fieldDetail != 0 {
		if e.Detail, b, err = r.readString(b); err != nil {
			return nil, err
		}
	}
	if fields&fieldInitiator != 0 {
		if e.Initiator, b, err = r.readString(b); err != nil {
			return nil, err
		}
	}
	if fields&fieldSchedule != 0 {
		if e.Schedule, b, err = r.readString(b); err != nil {
			return nil, err
		}
	}
	return r.readSubject(e, b, fields)
}

func (r *eventReader) readCustom(e *model.Event, b []byte) (_ []byte, err error) {
	var name string
	var run int64
	var data []byte
	if name, b, err = r.readString(b); err != nil {
		return nil, err
	}
	if run, b, err = msgp.ReadInt64Bytes(b); err != nil {
		return nil, err
	}
	if data, b, err = msgp.ReadBytesZC(b); err != nil {
		return nil, err
	}
	if e.Type, e.Run = job.EventType(name), job.ID(run); !e.Type.IsCustom() {
		return nil, fmt.Errorf("a custom event has the built-in type %s", name)
	}
	if len(data) > 0 {
		e.Data = bytes.Clone(data)
	}
	return b, nil
}

func (r *eventReader) readJob(e *model.Event, b []byte) (_ []byte, err error) {
	var delta int64
	var state uint8
	if delta, b, err = msgp.ReadInt64Bytes(b); err != nil {
		return nil, err
	}
	if state, b, err = msgp.ReadUint8Bytes(b); err != nil {
		return nil, err
	}
	r.previousJobID += job.ID(delta)
	e.Job, e.State = r.previousJobID, job.State(state)
	if e.JobType, b, err = r.readString(b); err != nil {
		return nil, err
	}
	e.Queue, b, err = r.readString(b)
	return b, err
}

func (r *eventReader) readAttempt(e *model.Event, b []byte) (_ []byte, err error) {
	var fence uint64
	if fence, b, err = msgp.ReadUint64Bytes(b); err != nil {
		return nil, err
	}
	e.Fence = job.Fence(fence)
	if e.Attempt, b, err = msgp.ReadIntBytes(b); err != nil {
		return nil, err
	}
	e.Agent, b, err = r.readString(b)
	return b, err
}

func (r *eventReader) readSubject(e *model.Event, b []byte, fields uint16) (_ []byte, err error) {
	if fields&fieldSubjectName != 0 {
		if e.Subject.Name, b, err = r.readString(b); err != nil {
			return nil, err
		}
	}
	e.Subject.ID = e.Job
	if fields&fieldSubjectID != 0 {
		var id int64
		if id, b, err = msgp.ReadInt64Bytes(b); err != nil {
			return nil, err
		}
		e.Subject.ID = job.ID(id)
	}
	if fields&fieldNamespace != 0 {
		if r.previousNamespace, b, err = r.readString(b); err != nil {
			return nil, err
		}
	}
	e.Subject.Namespace = r.previousNamespace
	if fields&fieldFromQueue != 0 {
		e.FromQueue, b, err = r.readString(b)
	}
	return b, err
}
