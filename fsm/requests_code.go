package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// requestTime is when an entry with requests was recorded: by its own time, and by the
// clock of the requestLog.
type requestTime struct {
	time  job.Time
	clock job.Duration
}

// requestKey stands for the id of a request: half of its SHA-256.
type requestKey [16]byte

func keyOfRequest(id string) (k requestKey) {
	sum := sha256.Sum256([]byte(id))
	copy(k[:], sum[:])
	return k
}

func (k *requestKey) hash() uint32 { return binary.BigEndian.Uint32(k[:]) }

// answer is what is remembered of a request: the result of one of its parts, or of
// many in a row of which each made the job after the one before.
type answer struct {
	key    requestKey
	digest [16]byte
	from   uint32         // the first part
	count  uint32         // parts, at least one
	until  job.Duration   // by the clock of the requestLog
	result command.Result // of the first part
}

// plain reports whether a result says no more than which job was made.
func plainResult(r *command.Result) bool {
	return r.Err == nil && len(r.Jobs) == 0 && r.Count == 0 && !r.Existing && r.Joined == 0 && !r.Repeated && r.LogSeq == 0
}

// has reports whether the answer is one to a part.
func (x *answer) has(part uint32) bool { return part >= x.from && part-x.from < x.count }

// to returns the answer to a part that it has.
func (x *answer) to(part uint32) command.Result {
	r := x.result
	if part != x.from {
		r.Job += job.ID(part - x.from)
	}
	r.Repeated, r.Dispatched, r.Run, r.Turned = true, false, 0, false
	return r
}

// appendAnswer adds an answer to a list, as a part of the last one when it follows it.
func appendAnswer(list []answer, x *answer) []answer {
	if n := len(list); n > 0 {
		last := &list[n-1]
		if last.key == x.key && last.from+last.count == x.from && last.until == x.until && last.digest == x.digest &&
			last.result.Index == x.result.Index && last.result.Job != 0 && last.result.Job+job.ID(last.count) == x.result.Job &&
			plainResult(&last.result) && plainResult(&x.result) {
			last.count++
			return list
		}
	}
	return append(list, *x)
}

// requestFormat is the first byte of a stored row of answers.
const requestFormat = 1

// What the result of an answer is stored as.
const (
	answerJob  = iota // the job
	answerJobs        // a result whose jobs follow one another: the first, how many, and the rest of it
	answerFull        // a result
)

var errAnswers = errors.New("a row of request ids is malformed")

// encodeAnswers encodes the answers that one entry gave. After the format byte and the
// times come, for each: key, digest, first part, parts, how long it is kept, and the
// result.
func encodeAnswers(at requestTime, list []answer) ([]byte, error) {
	b := binary.AppendVarint([]byte{requestFormat}, int64(at.time))
	b = binary.AppendVarint(b, int64(at.clock))
	for i := range list {
		x := &list[i]
		b = append(b, x.key[:]...)
		b = append(b, x.digest[:]...)
		b = binary.AppendUvarint(b, uint64(x.from))
		b = binary.AppendUvarint(b, uint64(x.count))
		b = binary.AppendVarint(b, int64(x.until-at.clock))
		r := x.result
		r.Index, r.Dispatched, r.Run, r.Turned = 0, false, 0, false // the row's; see command.Result
		switch {
		case plainResult(&r):
			b = append(b, answerJob)
			b = binary.AppendUvarint(b, uint64(r.Job)) //nolint:gosec // not negative
			continue
		case follow(r.Jobs):
			b = append(b, answerJobs)
			b = binary.AppendUvarint(b, uint64(r.Jobs[0])) //nolint:gosec // not negative
			b = binary.AppendUvarint(b, uint64(len(r.Jobs)))
			r.Jobs = nil
		default:
			b = append(b, answerFull)
		}
		var err error
		if b, err = r.MarshalMsg(b); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// follow reports whether there are jobs, and each is the one after the one before.
func follow(jobs []job.ID) bool {
	for i := range jobs {
		if jobs[i] != jobs[0]+job.ID(i) {
			return false
		}
	}
	return len(jobs) > 0
}

// decodeAnswers calls f with every answer of a row, which is another one after f has
// returned. It returns when the row was recorded.
func decodeAnswers(index int64, b []byte, f func(at requestTime, x *answer)) (at requestTime, _ error) {
	r := answerReader{b: b}
	if r.byte() != requestFormat {
		return at, errAnswers
	}
	at = requestTime{time: job.Time(r.varint()), clock: job.Duration(r.varint())}
	var x answer
	for len(r.b) > 0 && !r.bad {
		x = answer{}
		copy(x.key[:], r.bytes(len(x.key)))
		copy(x.digest[:], r.bytes(len(x.digest)))
		x.from, x.count = r.uint32(), r.uint32()
		x.until = at.clock + job.Duration(r.varint())
		r.result(&x.result)
		x.result.Index = uint64(index) //nolint:gosec // a log index
		if r.bad || x.count == 0 {
			break
		}
		f(at, &x)
	}
	if r.bad {
		return at, errAnswers
	}
	return at, nil
}

// answerReader reads a row; bad is set by whatever is not there.
type answerReader struct {
	b   []byte
	bad bool
}

func (r *answerReader) bytes(n int) []byte {
	if len(r.b) < n {
		r.bad, r.b = true, nil
		return nil
	}
	x := r.b[:n]
	r.b = r.b[n:]
	return x
}

func (r *answerReader) byte() byte {
	if x := r.bytes(1); x != nil {
		return x[0]
	}
	return 0
}

func (r *answerReader) uvarint() uint64 {
	x, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return x
}

func (r *answerReader) varint() int64 {
	x, n := binary.Varint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return x
}

func (r *answerReader) uint32() uint32 {
	x := r.uvarint()
	r.bad = r.bad || x > 1<<32-1
	return uint32(x) //nolint:gosec // checked
}

func (r *answerReader) result(to *command.Result) {
	switch kind := r.byte(); kind {
	case answerJob:
		to.Job = job.ID(r.uvarint()) //nolint:gosec // what was an id is one
	case answerJobs, answerFull:
		var first, n uint64
		if kind == answerJobs {
			if first, n = r.uvarint(), r.uvarint(); n > command.MaxItems {
				r.bad = true
				return
			}
		}
		rest, err := to.UnmarshalMsg(r.b)
		if err != nil {
			r.bad, r.b = true, nil
			return
		}
		r.b = rest
		for i := range n {
			to.Jobs = append(to.Jobs, job.ID(first+i)) //nolint:gosec // what was an id is one
		}
	default:
		r.bad = true
	}
}
