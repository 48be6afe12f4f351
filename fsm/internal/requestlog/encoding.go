package requestlog

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// requestTime is the time of a log entry on two clocks: the entry's own timestamp, and the expiry
// clock, which determines when results expire.
//
// The expiry clock follows the timestamps, but advances by at most MaxClockStep at a time. For
// example, if the timestamps jump ahead by an hour, the expiry clock advances by one minute.
type requestTime struct {
	entryTime   job.Time
	expiryClock job.Duration
}

// requestKey identifies a request. It is the first half of the SHA-256 of the request ID.
type requestKey [16]byte

func keyOfRequest(id string) (k requestKey) {
	sum := sha256.Sum256([]byte(id))
	copy(k[:], sum[:])
	return k
}

func (k *requestKey) hash() uint32 { return binary.BigEndian.Uint32(k[:]) }

// storedResult is the stored result of a command. A request can contain several commands, which are
// called its parts. If consecutive parts created jobs with consecutive IDs, they share one
// storedResult.
type storedResult struct {
	key             requestKey
	requestDigest   [16]byte
	firstPart       uint32
	partCount       uint32       // at least 1
	expiresAt       job.Duration // on the expiry clock
	firstPartResult command.Result
}

// isJobOnlyResult reports whether a result contains only the ID of a new job.
func isJobOnlyResult(r *command.Result) bool {
	if r.Err != nil || r.Existing || r.Replayed || r.DedupOutcome != 0 || len(r.Jobs)+len(r.Duplicates) > 0 {
		return false
	}
	return r.AffectedCount == 0 && r.LastLogLineSeq == 0 && r.EventPosition == 0
}

// coversPart reports whether s includes the result of the given part.
func (s *storedResult) coversPart(part uint32) bool {
	return part >= s.firstPart && part-s.firstPart < s.partCount
}

// resultFor returns the result to replay when a request is retried. The part number selects one
// command of the request, and must be in the range that s covers.
func (s *storedResult) resultFor(part uint32) command.Result {
	r := s.firstPartResult
	if part != s.firstPart {
		r.Job += job.ID(part - s.firstPart)
	}
	r.Replayed = true
	r.Dispatched = false
	r.Run = 0
	r.Transitioned = false
	return r
}

// appendOrMergeResult appends r to results, or merges r into the last element if r continues that
// element's sequence. For example, if the last element records that parts 0 to 2 created jobs 10 to
// 12, a result in which part 3 created job 13 is merged.
func appendOrMergeResult(results []storedResult, r *storedResult) []storedResult {
	if n := len(results); n > 0 && r.continues(&results[n-1]) {
		results[n-1].partCount++
		return results
	}
	return append(results, *r)
}

// rowFormatVersion is the first byte of an encoded row.
const rowFormatVersion = 1

// Encodings of a stored result.
const (
	encodingJobID      = 0 // only a job ID
	encodingJobRange   = 1 // a range of consecutive job IDs (first ID and count), then the other fields in MessagePack
	encodingFullResult = 2 // the whole result in MessagePack
)

var errMalformedRequestRow = errors.New("malformed row of request results")

// encodeResults encodes the results of one log entry. The encoding starts with the format byte, the
// entry's time and the expiry clock. Each result then has its key, request digest, first part
// number, part count, TTL and value.
func encodeResults(recordedAt requestTime, results []storedResult) ([]byte, error) {
	const usualResultBytes = 48
	doc := slices.Grow(encodeRowHeader(recordedAt), len(results)*usualResultBytes)
	for i := range results {
		result := &results[i]
		doc = append(doc, result.key[:]...)
		doc = append(doc, result.requestDigest[:]...)
		doc = binary.AppendUvarint(doc, uint64(result.firstPart))
		doc = binary.AppendUvarint(doc, uint64(result.partCount))
		doc = binary.AppendVarint(doc, int64(result.expiresAt-recordedAt.expiryClock))

		value := result.firstPartResult
		// Index is already the row's key, and a retry never returns the other three fields.
		value.Index = 0
		value.Dispatched = false
		value.Run = 0
		value.Transitioned = false

		switch {
		case isJobOnlyResult(&value):
			doc = append(doc, encodingJobID)
			doc = binary.AppendUvarint(doc, uint64(value.Job))
			continue
		case areConsecutive(value.Jobs):
			doc = append(doc, encodingJobRange)
			doc = binary.AppendUvarint(doc, uint64(value.Jobs[0]))
			doc = binary.AppendUvarint(doc, uint64(len(value.Jobs)))
			value.Jobs = nil
		default:
			doc = append(doc, encodingFullResult)
		}

		var err error
		doc, err = value.MarshalMsg(doc)
		if err != nil {
			return nil, err
		}
	}
	return doc, nil
}

func encodeRowHeader(recordedAt requestTime) []byte {
	b := binary.AppendVarint([]byte{rowFormatVersion}, int64(recordedAt.entryTime))
	return binary.AppendVarint(b, int64(recordedAt.expiryClock))
}

// areConsecutive reports whether jobs is a non-empty sequence of consecutive IDs.
func areConsecutive(jobs []job.ID) bool {
	for i := range jobs {
		if jobs[i] != jobs[0]+job.ID(i) {
			return false
		}
	}
	return len(jobs) > 0
}

// decodeResults calls visit for each result in a row, and returns the time at which the row was
// recorded. The result passed to visit is reused after visit returns.
func decodeResults(index int64, doc []byte,
	visit func(recordedAt requestTime, result *storedResult),
) (recordedAt requestTime, _ error) {
	r := resultReader{unread: doc}
	if r.byte() != rowFormatVersion {
		return recordedAt, errMalformedRequestRow
	}
	recordedAt = requestTime{entryTime: job.Time(r.varint()), expiryClock: job.Duration(r.varint())}

	var result storedResult
	for len(r.unread) > 0 && !r.malformed {
		result = storedResult{}
		copy(result.key[:], r.bytes(len(result.key)))
		copy(result.requestDigest[:], r.bytes(len(result.requestDigest)))
		result.firstPart = r.uint32()
		result.partCount = r.uint32()
		result.expiresAt = recordedAt.expiryClock + job.Duration(r.varint())
		r.readResult(&result.firstPartResult)
		result.firstPartResult.Index = uint64(index)

		if r.malformed || result.partCount == 0 {
			return recordedAt, errMalformedRequestRow
		}
		visit(recordedAt, &result)
	}

	if r.malformed {
		return recordedAt, errMalformedRequestRow
	}
	return recordedAt, nil
}

// resultReader decodes a row. It sets malformed if the data is truncated or invalid.
type resultReader struct {
	unread    []byte
	malformed bool
}

func (r *resultReader) bytes(n int) []byte {
	if len(r.unread) < n {
		r.malformed = true
		r.unread = nil
		return nil
	}
	x := r.unread[:n]
	r.unread = r.unread[n:]
	return x
}

func (r *resultReader) byte() byte {
	if x := r.bytes(1); x != nil {
		return x[0]
	}
	return 0
}

func (r *resultReader) uvarint() uint64 {
	x, n := binary.Uvarint(r.unread)
	if n <= 0 {
		r.malformed = true
		r.unread = nil
		return 0
	}
	r.unread = r.unread[n:]
	return x
}

func (r *resultReader) varint() int64 {
	x, n := binary.Varint(r.unread)
	if n <= 0 {
		r.malformed = true
		r.unread = nil
		return 0
	}
	r.unread = r.unread[n:]
	return x
}

func (r *resultReader) uint32() uint32 {
	x := r.uvarint()
	r.malformed = r.malformed || x > math.MaxUint32
	return uint32(x)
}

func (r *resultReader) readResult(result *command.Result) {
	switch kind := r.byte(); kind {
	case encodingJobID:
		result.Job = job.ID(r.uvarint())
	case encodingJobRange, encodingFullResult:
		var firstJob, count uint64
		if kind == encodingJobRange {
			firstJob = r.uvarint()
			count = r.uvarint()
			if count > command.MaxItemsPerEntry {
				r.malformed = true
				return
			}
		}

		rest, err := result.UnmarshalMsg(r.unread)
		if err != nil {
			r.malformed = true
			r.unread = nil
			return
		}
		r.unread = rest
		for i := range count {
			result.Jobs = append(result.Jobs, job.ID(firstJob+i))
		}
	default:
		r.malformed = true
	}
}

// continues reports whether s is the next part of the same request, and created the next job.
func (s *storedResult) continues(last *storedResult) bool {
	lastResult, result := &last.firstPartResult, &s.firstPartResult
	sameRequest := last.key == s.key && last.requestDigest == s.requestDigest && last.expiresAt == s.expiresAt
	isNextPart := lastResult.Index == result.Index && s.firstPart == last.firstPart+last.partCount
	isNextJob := lastResult.Job != 0 && result.Job == lastResult.Job+job.ID(last.partCount)
	return sameRequest && isNextPart && isNextJob && isJobOnlyResult(lastResult) && isJobOnlyResult(result)
}
