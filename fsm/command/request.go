package command

import (
	"crypto/sha256"

	"github.com/orrery-io/orrery/api/job"
	"github.com/tinylib/msgp/msgp"
)

// RequestTTL is how long a request is remembered from when it was recorded, by the
// log's time. It goes into each request as a fact, so nodes need not agree on it.
const RequestTTL = 10 * job.Minute

// MaxRequestIDBytes is how long the id of a request may be, in bytes.
const MaxRequestIDBytes = 192

// Request makes what is proposed repeatable: while the state machine remembers it, the
// same request gets its first answer again, and another one with its id is refused.
type Request struct {
	// ID was chosen by who asks. It is never empty.
	ID string
	// Digest tells what is asked for: the operation and all that it is given.
	Digest [16]byte
	// TTL is how long it is remembered; RequestTTL.
	TTL job.Duration
}

// NewRequest makes a request of an id and everything that it asks for, each part with
// its length, so that no two that differ have the same digest.
func NewRequest(id string, parts ...[]byte) *Request {
	r := &Request{ID: id, TTL: RequestTTL}
	var scratch [256]byte
	b := scratch[:0]
	for _, part := range parts {
		b = msgp.AppendBytes(b, part)
	}
	sum := sha256.Sum256(b)
	copy(r.Digest[:], sum[:])
	return r
}

// maxEncodedSize is an upper bound of the encoded size.
func (r *Request) maxEncodedSize() int {
	if r == nil {
		return 1
	}
	return 1 + 5 + len(r.ID) + 2 + len(r.Digest) + 5 + 9
}

// appendRequest encodes which part of which request an item is: nil for none, true for
// the part after that of the item before, else an array of four.
func (it *Item) appendRequest(b []byte, before *Item) []byte {
	r := it.Request
	if r == nil {
		return msgp.AppendNil(b)
	}
	if before != nil && before.Request != nil && it.RequestPart == before.RequestPart+1 && (r == before.Request || *r == *before.Request) {
		return msgp.AppendBool(b, true)
	}
	b = msgp.AppendArrayHeader(b, 4)
	b = msgp.AppendString(b, r.ID)
	b = msgp.AppendBytes(b, r.Digest[:])
	b = msgp.AppendUint32(b, it.RequestPart)
	return msgp.AppendInt64(b, int64(r.TTL))
}

func (it *Item) decodeRequest(b []byte, before *Item) ([]byte, error) {
	next := msgp.NextType(b)
	if next == msgp.NilType {
		return msgp.ReadNilBytes(b)
	}
	if next == msgp.BoolType {
		same, b, err := msgp.ReadBoolBytes(b)
		if err != nil || !same || before == nil || before.Request == nil || before.RequestPart+1 == 0 {
			return nil, errMalformedEntry
		}
		it.Request, it.RequestPart = before.Request, before.RequestPart+1
		return b, nil
	}
	n, b, err := msgp.ReadArrayHeaderBytes(b)
	if err != nil || n != 4 {
		return nil, errMalformedEntry
	}
	r := &Request{}
	if r.ID, b, err = msgp.ReadStringBytes(b); err != nil {
		return nil, err
	}
	digest, b, err := msgp.ReadBytesZC(b)
	if err != nil {
		return nil, err
	}
	if r.ID == "" || len(r.ID) > MaxRequestIDBytes || len(digest) != len(r.Digest) {
		return nil, errMalformedEntry
	}
	copy(r.Digest[:], digest)
	if it.RequestPart, b, err = msgp.ReadUint32Bytes(b); err != nil {
		return nil, err
	}
	ttl, b, err := msgp.ReadInt64Bytes(b)
	r.TTL = job.Duration(ttl)
	it.Request = r
	return b, err
}
