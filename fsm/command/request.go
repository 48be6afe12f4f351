package command

import (
	"crypto/sha256"
	"math"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/api/job"
)

// RequestTTL is how long the result of an applied request is kept, as measured by the timestamps of
// log entries. The state machine does not read this constant. It reads IdempotentRequest.TTL from the log, so
// nodes expire results at the same time even if their builds define different values here.
const RequestTTL = 10 * job.Minute

// MaxRequestIDBytes is the maximum length of a request ID.
const MaxRequestIDBytes = 192

// IdempotentRequest makes a proposal idempotent by giving it an ID. Repeating the request returns the
// original result. A different request with the same ID is rejected. Both rules apply until the
// request's TTL expires.
type IdempotentRequest struct {
	// ID is chosen by the caller. It is never empty.
	ID string
	// Digest is a hash of the operation and all of its arguments.
	Digest [16]byte
	// TTL is how long the result is kept. NewIdempotentRequest sets it to RequestTTL.
	TTL job.Duration
}

// NewIdempotentRequest returns a request with the given ID and a digest of parts. Each part is hashed with
// its length, so splitting the same bytes differently produces a different digest.
func NewIdempotentRequest(id string, parts ...[]byte) *IdempotentRequest {
	r := &IdempotentRequest{ID: id, TTL: RequestTTL}
	var scratch [256]byte
	b := scratch[:0]
	for _, part := range parts {
		b = msgp.AppendBytes(b, part)
	}
	sum := sha256.Sum256(b)
	copy(r.Digest[:], sum[:])
	return r
}

// maxEncodedSize returns an upper bound on the bytes that appendRequest writes for r, which may be nil.
func (r *IdempotentRequest) maxEncodedSize() int {
	if r == nil {
		return msgp.NilSize
	}
	const arrayHeaderBytes, digestHeaderBytes = 1, 2 // both are short enough for MessagePack's smallest headers
	return arrayHeaderBytes +
		msgp.StringPrefixSize + len(r.ID) +
		digestHeaderBytes + len(r.Digest) +
		msgp.Uint32Size + // the part number
		msgp.Int64Size // the TTL
}

// appendRequest encodes the item's request and part number in one of three forms:
//   - If the item has no request, it writes nil.
//   - If the item is the next part of the previous item's request, it writes true.
//   - Otherwise it writes an array of the ID, digest, part number and TTL.
func (it *Item) appendRequest(b []byte, previous *Item) []byte {
	request := it.Request
	if request == nil {
		return msgp.AppendNil(b)
	}
	isNextPart := previous.hasNextPart() && it.RequestPart == previous.RequestPart+1 && *request == *previous.Request
	if isNextPart {
		return msgp.AppendBool(b, true)
	}

	b = msgp.AppendArrayHeader(b, 4)
	b = msgp.AppendString(b, request.ID)
	b = msgp.AppendBytes(b, request.Digest[:])
	b = msgp.AppendUint32(b, it.RequestPart)
	return msgp.AppendInt64(b, int64(request.TTL))
}

// decodeRequest reads any of the three forms that appendRequest writes.
func (it *Item) decodeRequest(b []byte, previous *Item) ([]byte, error) {
	nextType := msgp.NextType(b)
	if nextType == msgp.NilType {
		return msgp.ReadNilBytes(b)
	}
	if nextType == msgp.BoolType {
		isNextPart, b, err := msgp.ReadBoolBytes(b)
		if err != nil || !isNextPart || !previous.hasNextPart() {
			return nil, errMalformedEntry
		}
		it.Request = previous.Request
		it.RequestPart = previous.RequestPart + 1
		return b, nil
	}

	fieldCount, b, err := msgp.ReadArrayHeaderBytes(b)
	if err != nil || fieldCount != 4 {
		return nil, errMalformedEntry
	}

	request := &IdempotentRequest{}
	request.ID, b, err = msgp.ReadStringBytes(b)
	if err != nil {
		return nil, err
	}
	digest, b, err := msgp.ReadBytesZC(b)
	if err != nil {
		return nil, err
	}
	if request.ID == "" || len(request.ID) > MaxRequestIDBytes || len(digest) != len(request.Digest) {
		return nil, errMalformedEntry
	}
	copy(request.Digest[:], digest)

	it.RequestPart, b, err = msgp.ReadUint32Bytes(b)
	if err != nil {
		return nil, err
	}
	ttl, b, err := msgp.ReadInt64Bytes(b)
	request.TTL = job.Duration(ttl)
	it.Request = request
	return b, err
}

// hasNextPart reports whether the next item can continue this one's request. The receiver may be nil.
func (it *Item) hasNextPart() bool {
	return it != nil && it.Request != nil && it.RequestPart < math.MaxUint32
}
